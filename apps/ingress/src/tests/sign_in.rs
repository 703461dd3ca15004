//! Sign-in in front of an app. The test's client is a trusted proxy, so it can claim to use HTTPS.

use super::*;
use onward_access::hash_digits;
use onward_access::visitors::{Signer, Visitor};
use onward_statemachine::deployments::apps::{Auth, AuthMode};

const PAGE: (&str, &str) = ("sec-fetch-mode", "navigate");

pub(super) fn signer(secret: &str) -> Signer {
    Signer::derive(secret.as_bytes(), "https://id.test", "https://onward.test")
}

pub(super) fn ann() -> Visitor {
    Visitor {
        aud: "https://h".to_owned(),
        sub: "7".to_owned(),
        exp: u64::MAX,
        name: "Zoë".to_owned(),
        groups: vec!["staff".to_owned(), "a,ops".to_owned()],
        is_member: true,
        browser: hash_digits("mine"),
        ..Visitor::default()
    }
}

pub(super) fn cookies(token: &str) -> String {
    format!("__Host-onward-browser=mine; cart=3; __Host-onward-token={token}")
}

/// An app that responds with the headers that it gets.
async fn protected() -> Bed {
    let bed = Bed::new().await;
    let port = server(|request| async move { format!("{:?}", request.headers()) }).await;
    let rules = [
        ("/", AuthMode::Hard, None),
        ("/news", AuthMode::Soft, None),
        ("/health", AuthMode::Off, None),
        ("/ops", AuthMode::Hard, Some("group:ops".to_owned())),
    ];
    let rules = rules.map(|(path, mode, allow)| {
        let route = Route {
            host: String::new(),
            path: path.to_owned(),
        };
        let allow = allow.into_iter().collect();
        (route, Auth { mode, allow })
    });
    bed.swap(
        1,
        Some(AppRoutes {
            auth: rules.into(),
            ..routes(1, port)
        }),
    );
    bed.ingress.trust(Some(signer("key").issuer), &Default::default());
    bed
}

pub(super) async fn send(bed: &Bed, line: &str, headers: &[(&str, &str)]) -> (u16, String) {
    let (method, path) = line.split_once(' ').unwrap();
    let mut request = Request::builder().method(method).uri(path).header("host", "h");
    for (name, value) in headers.iter().chain(&[("x-forwarded-proto", "https")]) {
        request = request.header(*name, *value);
    }
    let (status, text) = bed.send(request.body(Full::default()).unwrap()).await;
    (status.as_u16(), text)
}

#[tokio::test]
async fn the_app_learns_only_what_a_token_proves() {
    let bed = protected().await;
    let token = signer("key").sign(&ann());
    let cookie = cookies(&token);
    let forged = [
        ("x-onward-email", "forged"),
        ("X_Onward_User", "forged"),
        ("x.onward.groups", "forged"),
    ];
    let signed_in = [
        &forged[..],
        &[("cookie", &cookie), ("connection", "x-onward-user")],
    ]
    .concat();
    for path in ["GET /", "POST /news"] {
        let (status, seen) = send(&bed, path, &signed_in).await;
        assert_eq!(status, 200, "{seen}");
        for header in [
            r#""x-onward-user": "Zo%C3%AB""#,
            r#""x-onward-user-id": "7""#,
            r#""x-onward-groups": "staff,a%2Cops""#,
            r#""cookie": "cart=3""#,
            &format!(r#""x-onward-token": "{token}""#),
        ] {
            assert!(seen.contains(header), "{header}: {seen}");
        }
        assert!(!seen.contains("forged") && !seen.contains("mine"), "{seen}");
    }
    for (path, headers) in [("GET /health", &signed_in[..]), ("GET /news", &forged)] {
        let (status, seen) = send(&bed, path, headers).await;
        assert!(
            status == 200 && !seen.contains("onward-") && !seen.contains("forged"),
            "{path}: {seen}"
        );
    }
    assert_eq!(send(&bed, "GET /ops", &signed_in).await.0, 403);
    assert_eq!(send(&bed, "GET /OPS", &signed_in).await.0, 403);
    assert_eq!(send(&bed, "GET /health/../ops", &signed_in).await.0, 400);
}

#[tokio::test]
async fn a_token_works_only_for_its_host_browser_and_time() {
    let bed = protected().await;
    let changed = |change: fn(&mut Visitor)| {
        let mut visitor = ann();
        change(&mut visitor);
        signer("key").sign(&visitor)
    };
    let valid = changed(|_| ());
    let wrong = [
        changed(|it| it.aud = "https://other".to_owned()),
        changed(|it| it.exp = 1),
        changed(|it| it.browser = hash_digits("theirs")),
        signer("another key").sign(&ann()),
        valid.rsplit_once('.').unwrap().0.to_owned() + ".",
    ];
    for token in &wrong {
        let cookie = cookies(token);
        assert_eq!(
            send(&bed, "GET /", &[("cookie", &cookie)]).await.0,
            401,
            "{token}"
        );
        assert_eq!(
            send(&bed, "GET /", &[("cookie", &cookie), PAGE]).await.0,
            302,
            "{token}"
        );
        let callback = [("cookie", &*cookie), ("onward-token", token)];
        assert_eq!(
            send(&bed, "POST /.onward/callback", &callback).await.0,
            403,
            "{token}"
        );
    }
    let outsider = cookies(&changed(|it| it.is_member = false));
    assert_eq!(send(&bed, "GET /", &[("cookie", &outsider)]).await.0, 403);

    let cookie = cookies(&valid);
    for (header, status) in [
        (("origin", "https://h"), 200),
        (("origin", "https://neighbor"), 403),
        (("origin", "null"), 403),
        (("x-forwarded-proto", "http"), 401),
    ] {
        assert_eq!(
            send(&bed, "POST /", &[("cookie", &cookie), header]).await.0,
            status,
            "{header:?}"
        );
    }
    bed.ingress
        .trust(Some(signer("another key").issuer), &Default::default());
    assert_eq!(send(&bed, "GET /", &[("cookie", &cookie)]).await.0, 401);
    bed.ingress.trust(None, &Default::default());
    assert_eq!(send(&bed, "GET /", &[("cookie", &cookie)]).await.0, 503);
    assert_eq!(send(&bed, "GET /news", &[("cookie", &cookie)]).await.0, 200);
}
