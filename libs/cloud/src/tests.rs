//! The client against scripted responses, in the formats of EC2's API reference.

use crate::ec2::{Ec2, Launch, Location, Template};
use crate::{Credentials, metadata};
use axum::Router;
use axum::extract::Request;
use axum::http::StatusCode;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

type Response = (u16, String);

/// Returns the URL, and the requests so far as text.
async fn serve(responses: Vec<Response>) -> (String, Arc<Mutex<Vec<String>>>) {
    let responses = Arc::new(Mutex::new(VecDeque::from(responses)));
    let requests = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&requests);
    let respond = move |request: Request| async move {
        let (head, body) = request.into_parts();
        let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
        let text = format!(
            "{} {} {:?} {}",
            head.method,
            head.uri,
            head.headers,
            String::from_utf8_lossy(&body)
        );
        log.lock().unwrap().push(text);
        let (status, body) = responses
            .lock()
            .unwrap()
            .pop_front()
            .expect("an expected request");
        (StatusCode::from_u16(status).unwrap(), body)
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async { axum::serve(listener, Router::new().fallback(respond)).await });
    (url, requests)
}

fn client(url: &str) -> Ec2 {
    let credentials = Credentials::new("AKIA1", "sesame", Some("session-1")).unwrap();
    Ec2::new(Location::new("eu-west-1", Some(url)).unwrap(), credentials).unwrap()
}

fn error(status: u16, code: &str, message: &str) -> Response {
    let error = format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>");
    (
        status,
        format!("<Response><Errors>{error}</Errors><RequestID>7</RequestID></Response>"),
    )
}

fn instances(id: &str) -> String {
    let state = "<instanceState><code>0</code><name>pending</name></instanceState>";
    format!("<instancesSet><item><instanceId>{id}</instanceId>{state}</item></instancesSet>")
}

fn page(ids: &[&str], next: &str) -> Response {
    let items = String::from_iter(ids.iter().map(|id| format!("<item>{}</item>", instances(id))));
    let body = format!("<reservationSet>{items}</reservationSet>{next}");
    (
        200,
        format!(
            "<DescribeInstancesResponse xmlns=\"http://ec2.amazonaws.com/doc/2016-11-15/\">{body}</DescribeInstancesResponse>"
        ),
    )
}

async fn launch(url: &str) -> Result<String, crate::ec2::Error> {
    let launch = Launch {
        template: &Template::default(),
        client_token: "first",
        user_data: "",
        tags: &[],
    };
    Ok(client(url).run_instance(&launch).await?.id)
}

#[tokio::test]
async fn a_listing_follows_every_page_through_errors_and_empty_pages() {
    let (url, requests) = serve(vec![
        page(&["i-1", "i-2"], "<nextToken>a+b=</nextToken>"),
        error(500, "InternalError", "An internal error has occurred"),
        page(&[], "<nextToken>c</nextToken>"),
        page(&["i-3"], ""),
    ])
    .await;
    let listed = client(&url).instances(&[]).await.unwrap();
    assert_eq!(
        Vec::from_iter(listed.iter().map(|it| it.id.as_str())),
        ["i-1", "i-2", "i-3"]
    );
    let requests = requests.lock().unwrap();
    let tokens = requests
        .iter()
        .map(|it| it.split_once("&NextToken=").map(|(_, token)| token));
    assert_eq!(
        Vec::from_iter(tokens),
        [None, Some("a%2Bb%3D"), Some("a%2Bb%3D"), Some("c")]
    );
}

#[tokio::test]
async fn a_throttled_launch_is_repeated_with_the_same_token() {
    let launched = (
        200,
        format!(
            "<RunInstancesResponse>{}</RunInstancesResponse>",
            instances("i-1")
        ),
    );
    let (url, requests) = serve(vec![
        error(503, "RequestLimitExceeded", "Request limit exceeded."),
        launched,
    ])
    .await;
    assert_eq!(launch(&url).await.unwrap(), "i-1");
    let requests = requests.lock().unwrap();
    assert!(requests.len() == 2 && requests.iter().all(|it| it.contains("&ClientToken=first&")));
}

#[tokio::test]
async fn a_failed_launch_is_not_repeated_and_reports_whether_it_may_have_happened() {
    for (response, text, is_unconfirmed) in [
        (
            error(500, "InsufficientInstanceCapacity", "No capacity."),
            "InsufficientInstanceCapacity: No capacity.",
            false,
        ),
        (
            error(400, "VcpuLimitExceeded", "Too\n many."),
            "VcpuLimitExceeded: Too many.",
            false,
        ),
        (
            error(403, "SignatureDoesNotMatch", "AKIA1 session-1"),
            "(hidden) (hidden)",
            false,
        ),
        (
            error(503, "Unavailable", "The server is overloaded."),
            "Unavailable",
            true,
        ),
        ((502, "Bad Gateway".to_owned()), "502", true),
        (
            (200, "<html>Sign in</html>".to_owned()),
            "not from an EC2 API",
            true,
        ),
    ] {
        let (url, requests) = serve(vec![response]).await;
        let error = launch(&url).await.unwrap_err();
        assert!(error.to_string().contains(text), "{error}");
        assert_eq!(
            (error.is_unconfirmed, requests.lock().unwrap().len()),
            (is_unconfirmed, 1),
            "{error}"
        );
    }
}

#[tokio::test]
async fn the_instance_role_is_read_within_a_session() {
    let keys = r#"{"Code":"Success","AccessKeyId":"ASIA1","SecretAccessKey":"a/b","Token":"c=","Expiration":"2027-01-01T00:00:00Z"}"#;
    let (url, requests) = serve(
        ["handle", "onward\n", keys]
            .map(|body| (200, body.to_owned()))
            .into(),
    )
    .await;
    assert_eq!(
        metadata::fetch(&url).await,
        Credentials::new("ASIA1", "a/b", Some("c="))
    );
    let requests = requests.lock().unwrap();
    assert!(requests[0].starts_with("PUT /latest/api/token "));
    assert!(requests[2].contains("security-credentials/onward ") && requests[2].contains("\"handle\""));
}

#[test]
fn invalid_templates_name_the_option() {
    let valid = [
        ("region", "eu-west-1"),
        ("image", "ami-1"),
        ("instance_type", "t3.small"),
    ];
    let parse = |name: &str, value: &str| {
        let options = valid
            .into_iter()
            .chain([(name, value)])
            .map(|(name, value)| (name.to_owned(), value.to_owned()));
        let mut options = BTreeMap::from_iter(options);
        options.retain(|_, value| !value.is_empty());
        Template::parse(&options)
    };
    assert_eq!(
        parse("security_groups", "sg-1, sg-2").unwrap().1.security_groups,
        ["sg-1", "sg-2"]
    );
    for (name, value) in [
        ("image", ""),
        ("image", "debian-13"),
        ("ami", "ami-1"),
        ("region", "eu-west-1a"),
        ("region", "evil.example/1"),
        ("disk_gib", "40G"),
        ("spot", "yes"),
        ("endpoint", "https://ann:sesame@ec2.example"),
    ] {
        let error = parse(name, value).unwrap_err();
        assert!(error.contains(name) && !error.contains("sesame"), "{error}");
    }
}
