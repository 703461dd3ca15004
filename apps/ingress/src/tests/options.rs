//! Options of routes, and what goes before an answer.

use super::*;
use hyper_util::rt::TokioExecutor;
use onward_statemachine::deployments::apps::RouteOptions;
use std::fmt::Write;

/// Leads host `h` to instances on these ports, with options by path.
fn route_with(bed: &Bed, ports: &[u16], options: &[(&str, RouteOptions)]) {
    let mut web = routes(1, 0);
    let copies = ports
        .iter()
        .zip(1..)
        .flat_map(|(port, number)| routes(number, *port).replicas);
    web.replicas = copies.collect();
    let of_path = |path: &str| Route {
        host: String::new(),
        path: path.into(),
    };
    web.options = options.iter().map(|(path, it)| (of_path(path), *it)).collect();
    bed.swap(1, Some(web));
}

/// Sends the rest of a request behind its first line, and returns all that comes back.
async fn exchange(bed: &Bed, line: &str, rest: &str) -> String {
    let mut stream = TcpStream::connect(bed.address).await.unwrap();
    let request = format!("{line} HTTP/1.1\r\nHost: h\r\nConnection: close\r\n{rest}");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = Vec::new();
    // A reset may follow a refusal.
    let _ = stream.read_to_end(&mut answer).await;
    String::from_utf8(answer).unwrap()
}

/// An instance that answers the head of each request with these bytes.
async fn saying(bytes: String) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(stream.read_u8().await.unwrap());
            }
            stream.write_all(bytes.as_bytes()).await.unwrap();
        }
    });
    port
}

#[tokio::test]
async fn a_cookie_leads_a_client_to_its_copy_while_that_serves() {
    let bed = Bed::new().await;
    let ports = [
        server(async |_| "one".to_owned()).await,
        server(async |_| "two".to_owned()).await,
    ];
    let sticky = RouteOptions {
        sticky: Some(true),
        ..RouteOptions::default()
    };
    route_with(&bed, &ports, &[("/chat", sticky)]);
    for path in ["/chat/room", "/socket.io/"] {
        let line = format!("GET {path}");
        assert!(
            exchange(&bed, &line, "\r\n")
                .await
                .contains("set-cookie: onward-web=")
        );
        for _ in 0..5 {
            let answer = exchange(&bed, &line, "Cookie: a=b; onward-web=2\r\n\r\n").await;
            assert!(
                answer.ends_with("two") && !answer.contains("set-cookie"),
                "{answer}"
            );
        }
    }
    assert!(!exchange(&bed, "GET /", "\r\n").await.contains("set-cookie"));
    route_with(&bed, &ports[..1], &[("/chat", sticky)]);
    let answer = exchange(&bed, "GET /chat", "Cookie: onward-web=2\r\n\r\n").await;
    assert!(
        answer.ends_with("one") && answer.contains("onward-web=1;"),
        "{answer}"
    );
}

#[tokio::test]
async fn the_narrowest_limit_counts() {
    let bed = Bed::new().await;
    let port = server(async |request: Request<Incoming>| request.collect().await.is_ok().to_string()).await;
    let body = |mib| RouteOptions {
        body_mib: Some(mib),
        ..RouteOptions::default()
    };
    let slow = RouteOptions {
        requests_per_s: Some(1),
        ..RouteOptions::default()
    };
    route_with(
        &bed,
        &[port],
        &[("/", body(1)), ("/upload", body(0)), ("/login", slow)],
    );
    let large = "x".repeat((1 << 20) + 1);
    let whole = format!("Content-Length: {}\r\n\r\n", large.len());
    let chunked = format!(
        "Transfer-Encoding: chunked\r\n\r\n{:x}\r\n{large}\r\n0\r\n\r\n",
        large.len()
    );
    for (path, rest, status) in [
        ("/login", &whole, 413),
        ("/", &chunked, 413),
        ("/upload", &chunked, 200),
    ] {
        let answer = exchange(&bed, &format!("POST {path}"), rest).await;
        assert!(
            answer.starts_with(&format!("HTTP/1.1 {status}")),
            "{path}: {answer}"
        );
    }
    while bed.get("/login").await.0 != StatusCode::TOO_MANY_REQUESTS {}
    assert_eq!(bed.get("/").await.0, StatusCode::OK);
    assert!(
        exchange(&bed, "GET /login", "X-Forwarded-For: 192.0.2.1\r\n\r\n")
            .await
            .contains("200 OK")
    );
}

#[tokio::test]
async fn hints_and_many_headers_reach_the_client() {
    let bed = Bed::new().await;
    let many = (0..500).fold(String::new(), |mut lines, number| {
        write!(lines, "x-{number}: 1\r\n").unwrap();
        lines
    });
    let hint = "HTTP/1.1 103 Early Hints\r\nlink: </a.css>; rel=preload\r\n\r\n";
    bed.route(
        1,
        saying(format!(
            "{hint}HTTP/1.1 200 OK\r\n{many}content-length: 2\r\n\r\nhi"
        ))
        .await,
    );
    let answer = exchange(&bed, "GET /", &format!("{many}\r\n")).await;
    assert!(
        answer.starts_with(&format!("{hint}HTTP/1.1 200"))
            && answer.contains("x-499")
            && answer.ends_with("hi"),
        "{answer}"
    );
    assert!(
        exchange(&bed, "GET /", "X-Forwarded-For: 192.0.2.1\r\n\r\n")
            .await
            .starts_with("HTTP/1.1 200")
    );
}

#[tokio::test]
async fn the_instance_says_whether_a_body_is_to_be_sent() {
    let bed = Bed::new().await;
    let asking = "Expect: 100-continue\r\nContent-Length: 4\r\n\r\n";
    bed.route(
        1,
        saying("HTTP/1.1 401 Unauthorized\r\ncontent-length: 0\r\n\r\n".to_owned()).await,
    );
    assert!(exchange(&bed, "PUT /", asking).await.starts_with("HTTP/1.1 401"));
    let echo = async |request: Request<Incoming>| {
        String::from_utf8_lossy(&request.collect().await.unwrap().to_bytes()).into_owned()
    };
    bed.route(2, server(echo).await);
    let mut stream = TcpStream::connect(bed.address).await.unwrap();
    stream
        .write_all(format!("PUT / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n{asking}").as_bytes())
        .await
        .unwrap();
    let mut go_on = [0; 25];
    stream.read_exact(&mut go_on).await.unwrap();
    assert_eq!(&go_on, b"HTTP/1.1 100 Continue\r\n\r\n");
    stream.write_all(b"body").await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    assert!(answer.ends_with("body"), "{answer}");
}

#[tokio::test]
async fn grpc_goes_by_http2_with_its_trailers() {
    let (bed, listener) = (Bed::new().await, TcpListener::bind("127.0.0.1:0").await.unwrap());
    bed.route(1, listener.local_addr().unwrap().port());
    tokio::spawn(async move {
        let service = service_fn(|request: Request<Incoming>| async move {
            let said = format!("{} {:?}", request.uri(), request.headers()["te"]);
            let status =
                http::HeaderMap::from_iter([(http::HeaderName::from_static("grpc-status"), 0.into())]);
            let body = Full::new(Bytes::from(said)).with_trailers(std::future::ready(Some(Ok(status))));
            Ok::<_, std::convert::Infallible>(Response::new(body))
        });
        let stream = TokioIo::new(listener.accept().await.unwrap().0);
        hyper::server::conn::http2::Builder::new(TokioExecutor::new())
            .serve_connection(stream, service)
            .await
    });
    let stream = TokioIo::new(TcpStream::connect(bed.address).await.unwrap());
    let (mut sender, connection) = hyper::client::conn::http2::handshake(TokioExecutor::new(), stream)
        .await
        .unwrap();
    tokio::spawn(connection);
    for _ in 0..2 {
        let call = Request::post("http://h/api/Say").header("content-type", "application/grpc+proto");
        let answer = sender
            .send_request(call.body(Full::new(Bytes::from("you"))).unwrap())
            .await
            .unwrap();
        let answer = answer.collect().await.unwrap();
        assert_eq!(answer.trailers().unwrap()["grpc-status"], "0");
        assert_eq!(answer.to_bytes(), "http://h/api/Say \"trailers\"");
    }
}
