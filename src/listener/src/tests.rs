//! Which clients get a slot, and for how long. Clients are sockets here, since some of them send nothing.

use super::slots::Limits;
use super::{Https, ServerOptions, serve};
use axum::Router;
use axum::extract::Request;
use axum::routing::{any, get};
use onward_access::{KeyRing, Keys, Required};
use onward_api::{Hosts, Peer};
use onward_node::Listener;
use onward_node::Tasks;
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;
use tokio_util::sync::CancellationToken;

/// Longer than a test runs.
const LONG: Duration = Duration::from_secs(3600);
const SHORT: Duration = Duration::from_millis(100);

/// A request that keeps the connection open; with `token`, from a client that signs in.
const ASK: &str = "GET /v1/whoami HTTP/1.1\r\nHost: localhost\r\n\r\n";
const ASK_WITH_TOKEN: &str = "GET /v1/whoami HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer x\r\n\r\n";

/// Begins to listen; the server ends with the test.
async fn listen(limits: Limits, https: Option<Https>) -> SocketAddr {
    onward_access::use_ring();
    let who = async |request: Request| {
        if request.headers().contains_key("authorization") {
            let peer = request.extensions().get::<Peer>().expect("it is known who asks");
            peer.signs_in();
        }
        "you"
    };
    let served = ServerOptions {
        router: Router::new()
            .route("/v1/whoami", get(who))
            .fallback(any(async || "done")),
        https,
        hosts: Hosts::new(&[], Required::default(), Box::new(Vec::new)),
        limits,
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    let task = Tasks::new(Instant::now).add("http", vec![address]);
    tokio::spawn(serve(
        Listener::of(address, listener),
        served,
        task,
        CancellationToken::new(),
    ));
    address
}

async fn connect(address: SocketAddr) -> TcpStream {
    TcpStream::connect(address).await.expect("it listens")
}

/// Sends a request, and reads the head of the answer and its short body; `None` where the connection ends before.
async fn try_ask(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), request: &str) -> Option<String> {
    stream.write_all(request.as_bytes()).await.ok()?;
    let mut answer = Vec::new();
    loop {
        let text = String::from_utf8_lossy(&answer).into_owned();
        let length = text.split("content-length: ").nth(1);
        let length = length.and_then(|rest| rest.split("\r\n").next()?.parse::<usize>().ok());
        if let Some((_, body)) = text.split_once("\r\n\r\n")
            && length.is_some_and(|length| body.len() >= length)
        {
            return Some(text);
        }
        if stream.read_buf(&mut answer).await.ok()? == 0 {
            return None;
        }
    }
}

async fn ask(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), request: &str) -> String {
    try_ask(stream, request).await.expect("the connection is open")
}

/// Waits for the end of a connection, whatever comes before it.
async fn ends(mut stream: impl AsyncRead + Unpin) {
    let mut rest = Vec::new();
    // A reset also counts as an end.
    let _ = stream.read_to_end(&mut rest).await;
}

#[tokio::test]
async fn silent_strangers_take_no_place_from_those_who_ask() {
    let limits = Limits {
        connections: 8,
        first: LONG,
        silent: LONG,
    };
    let address = listen(limits, None).await;
    let mut known = connect(address).await;
    assert!(ask(&mut known, ASK_WITH_TOKEN).await.ends_with("you"));
    let mut silent = Vec::new();
    for _ in 0..40 {
        silent.push(connect(address).await);
    }
    for request in [ASK_WITH_TOKEN, ASK] {
        assert!(ask(&mut connect(address).await, request).await.ends_with("you"));
    }
    for _ in 0..40 {
        let mut idle = connect(address).await;
        assert!(ask(&mut idle, ASK).await.ends_with("you"));
        silent.push(idle);
    }
    assert!(ask(&mut known, ASK).await.ends_with("you"), "it keeps its place");
}

#[tokio::test]
async fn an_oversized_request_head_ends_the_connection() {
    let limits = Limits {
        connections: 8,
        first: LONG,
        silent: LONG,
    };
    let address = listen(limits, None).await;
    let mut head = "GET /v1/whoami HTTP/1.1\r\nHost: localhost\r\nPadding: ".to_owned();
    head.push_str(&"x".repeat(super::HEAD_BYTES_MAX - head.len()));
    // With `pipeline_flush`, hyper does not send its 431 while unparsed input remains.
    assert_eq!(try_ask(&mut connect(address).await, &head).await, None);
}

#[tokio::test]
async fn who_asks_for_nothing_is_not_waited_for() {
    let keys = Keys::new().expect("are made");
    let ring = KeyRing::fixed(keys.clone()).expect("are whole");
    let https = Https {
        agents: None,
        tls: ring
            .api_tls(vec!["localhost".to_owned()], None)
            .expect("is issued"),
        required: Required::default(),
        open: Router::new(),
    };
    let limits = Limits {
        first: SHORT,
        silent: LONG,
        ..Limits::default()
    };
    let address = listen(limits, Some(https)).await;
    let mut roots = RootCertStore::empty();
    let authority = CertificateDer::from_pem_slice(keys.api_authority_pem().as_bytes());
    roots
        .add(authority.expect("a certificate"))
        .expect("is one of an authority");
    let client = onward_formats::tls::client()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let connector = TlsConnector::from(Arc::new(client));
    // A machine that is busy may be too late at first.
    let encrypted = async || loop {
        let name = ServerName::try_from("localhost").expect("a name");
        if let Ok(stream) = connector.connect(name, connect(address).await).await {
            return stream;
        }
    };
    let mut asked = connect(address).await;
    while try_ask(&mut asked, ASK).await.is_none() {
        asked = connect(address).await;
    }
    let mut asked_encrypted = encrypted().await;
    while try_ask(&mut asked_encrypted, ASK).await.is_none() {
        asked_encrypted = encrypted().await;
    }

    let half = "GET /v1/whoami HTTP/1.1\r\nHost: local";
    let preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
    let says = async |beginning: &str| {
        let mut stream = connect(address).await;
        let _ = stream.write_all(beginning.as_bytes()).await;
        ends(stream).await;
    };
    let says_encrypted = async |beginning: &str| {
        let mut stream = encrypted().await;
        let _ = stream.write_all(beginning.as_bytes()).await;
        ends(stream).await;
    };
    tokio::join!(says(""), says("\x16"), says(half), says(preface));
    tokio::join!(says_encrypted(""), says_encrypted(half), says_encrypted(preface));

    ask(&mut asked, ASK).await;
    ask(&mut asked_encrypted, ASK).await;
}

#[tokio::test]
async fn who_has_asked_may_be_silent_for_a_while() {
    let limits = Limits {
        first: LONG,
        silent: SHORT,
        ..Limits::default()
    };
    let address = listen(limits, None).await;
    let mut asked = connect(address).await;
    ask(&mut asked, ASK).await;
    ends(asked).await;
    let mut begun = connect(address).await;
    ask(&mut begun, ASK).await;
    let _ = begun.write_all(b"GET /v1/who").await;
    ends(begun).await;
}

/// Word by word what Chromium 156 sends for `fetch(URL, {method: 'POST', mode: 'no-cors'})` and `new WebSocket(URL)` in a page of
/// `elsewhere.example`, by plain HTTP.
#[tokio::test]
async fn a_browser_is_not_led_by_foreign_pages() {
    let address = listen(Limits::default(), None).await;
    let status = async |request: String| {
        let answer = ask(&mut connect(address).await, &request).await;
        let code = answer
            .split("\"code\":\"")
            .nth(1)
            .and_then(|rest| rest.split('"').next());
        (answer[9..12].to_owned(), code.unwrap_or_default().to_owned())
    };
    let agent = "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/156.0.0.0 Safari/537.36";
    let foreign = |host: &str, origin: &str| {
        let post = format!(
            "POST /v1/apps/shop/stop HTTP/1.1\r\nHost: {host}\r\nConnection: keep-alive\r\nContent-Length: 0\r\nUser-Agent: \
             {agent}\r\nAccept: */*\r\nOrigin: {origin}\r\nReferer: {origin}/\r\nAccept-Encoding: gzip, deflate\r\n\
             Accept-Language: en-US,en;q=0.9\r\n\r\n"
        );
        let socket = format!(
            "GET /v1/apps/shop/exec HTTP/1.1\r\nHost: {host}\r\nConnection: Upgrade\r\nPragma: no-cache\r\nCache-Control: \
             no-cache\r\nUser-Agent: {agent}\r\nUpgrade: websocket\r\nOrigin: {origin}\r\nSec-WebSocket-Version: 13\r\n\
             Accept-Encoding: gzip, deflate\r\nAccept-Language: en-US,en;q=0.9\r\nSec-WebSocket-Key: \
             AgG5YUgsl6VaCXsx+hI02Q==\r\nSec-WebSocket-Extensions: permessage-deflate; client_max_window_bits\r\n\r\n"
        );
        [post, socket]
    };
    let own = address.to_string();
    for request in foreign(&own, "http://elsewhere.example") {
        assert_eq!(
            status(request).await,
            ("403".to_owned(), "origin_foreign".to_owned())
        );
    }
    // The page's host name now resolves to this server.
    for request in foreign("elsewhere.example:7400", "http://elsewhere.example:7400") {
        assert_eq!(
            status(request).await,
            ("421".to_owned(), "host_unknown".to_owned())
        );
    }
    for request in foreign(&own, &format!("http://{own}")) {
        assert_eq!(status(request).await.0, "200");
    }
}
