//! The client library over TLS, over Unix sockets, and with a token.

use super::Site;
use crate::client::{Client, Error, Trust, Url, authority};
use crate::wire::Problem;
use axum::Router;
use axum::serve::Listener;
use chrono::{TimeDelta, Utc};
use http::HeaderMap;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, date_time_ymd};
use rustls::pki_types::PrivateKeyDer;
use sha2::{Digest, Sha256};
use std::fmt::Write;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream, UnixListener};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

/// A TLS listener that presents its authority. It refuses a request without TLS, and reports its time.
struct Encrypted {
    listener: TcpListener,
    acceptor: TlsAcceptor,
    ahead: TimeDelta,
}

impl Listener for Encrypted {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, Self::Addr) {
        loop {
            let (mut stream, address) = self.listener.accept().await.expect("a connection");
            let mut first = [0];
            if stream.peek(&mut first).await.is_ok() && first == *b"G" {
                let date = (Utc::now() + self.ahead).format("%a, %d %b %Y %T GMT");
                let answer = format!("HTTP/1.1 400 Bad Request\r\nDate: {date}\r\nContent-Length: 0\r\n\r\n");
                let _ = stream.write_all(answer.as_bytes()).await;
                continue;
            }
            if let Ok(stream) = self.acceptor.accept(stream).await {
                return (stream, address);
            }
        }
    }

    fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

/// The server at this URL, and the certificate of its authority in PEM, with its fingerprint.
struct TlsServer {
    url: Url,
    authority: String,
    fingerprint: String,
}

async fn serve(router: Router) -> TlsServer {
    serve_at(router, TimeDelta::zero(), TimeDelta::zero()).await
}

/// A server whose clock is ahead by this much, with a certificate that was issued as much later, for 90 days before and after.
async fn serve_at(router: Router, ahead: TimeDelta, issued: TimeDelta) -> TlsServer {
    let issued = u64::try_from((Utc::now() + issued).timestamp()).expect("after 1970");
    let (issued, life) = (Duration::from_secs(issued), Duration::from_secs(90 * 24 * 3600));
    let mut params = CertificateParams::new([]).expect("no names");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate().expect("a key");
    let authority = params.self_signed(&key).expect("a certificate");
    let own_key = KeyPair::generate().expect("a key");
    let mut of_own = CertificateParams::new(["127.0.0.1".to_owned()]).expect("an address");
    of_own.not_before = date_time_ymd(1970, 1, 1) + issued - life;
    of_own.not_after = date_time_ymd(1970, 1, 1) + issued + life;
    let own = of_own
        .signed_by(&own_key, &Issuer::new(params, key))
        .expect("a certificate");
    let chain = vec![own.der().clone(), authority.der().clone()];
    let own_key = PrivateKeyDer::try_from(own_key.serialize_der()).expect("a key");
    onward_access::use_ring();
    let tls = onward_formats::tls::server()
        .with_no_client_auth()
        .with_single_cert(chain, own_key)
        .expect("a chain and its key");
    let listener = Encrypted {
        listener: TcpListener::bind("127.0.0.1:0").await.expect("a free port"),
        acceptor: TlsAcceptor::from(Arc::new(tls)),
        ahead,
    };
    let address = listener.local_addr().expect("an address");
    tokio::spawn(async move { axum::serve(listener, router).await.expect("serves") });
    let mut fingerprint = String::new();
    for byte in Sha256::digest(authority.der()) {
        write!(fingerprint, "{byte:02X}:").expect("into text");
    }
    TlsServer {
        url: format!("https://{address}").parse().expect("a URL"),
        authority: authority.pem(),
        fingerprint: fingerprint.trim_end_matches(':').to_owned(),
    }
}

#[tokio::test]
async fn servers_of_a_trusted_authority_are_asked_over_tls() {
    let site = Site::new();
    let served = serve(site.router.clone()).await;
    let found = authority(&served.url, &served.fingerprint)
        .await
        .expect("it is the one");
    assert_eq!(found, served.authority.replace("\r\n", "\n"));
    let client = Client::trusting(vec![served.url.clone()], Trust::Authority(found)).expect("a client");
    let mut watch = client.kv_watch("", Some(0)).await.expect("a watch");
    client.kv_put("a", b"1".to_vec(), Some(0)).await.expect("puts");
    let change = watch.next().await.expect("streams").expect("a change");
    assert_eq!(change.revision, 1);
}

/// The error of a client that trusts another authority than the server's.
#[tokio::test]
async fn another_authority_is_refused_at_once() {
    let (served, other) = (serve(Router::new()).await, serve(Router::new()).await);
    let client = Client::trusting(vec![served.url.clone()], Trust::Authority(other.authority));
    let asked = Instant::now();
    let error = client
        .expect("a client")
        .kv_get("a")
        .await
        .expect_err("a stranger");
    assert!(
        matches!(&error, Error::Usage(why) if why.contains("--ca") && why.contains("onward login")),
        "{error:?}"
    );
    assert!(asked.elapsed() < Duration::from_secs(10), "it was tried again");
    let error = authority(&served.url, &other.fingerprint)
        .await
        .expect_err("another one");
    assert!(error.to_string().contains("fingerprint"), "{error}");
    let error = authority(&served.url, "12:zz").await.expect_err("no fingerprint");
    assert!(matches!(error, Error::Usage(_)), "{error:?}");
}

/// A certificate is not valid yet, or has ended: the local clock is the reason, unless the server has the same time.
#[tokio::test]
async fn a_wrong_clock_is_named_where_a_certificate_is_not_valid_by_it() {
    let years = |count: i64| TimeDelta::days(365 * count);
    for (ahead, issued, words) in [
        (
            years(6),
            years(6),
            ["the local clock is 6 years behind the clock of https://", "NTP"],
        ),
        (
            -years(3),
            -years(3),
            ["the local clock is 3 years ahead of the clock of https://", "NTP"],
        ),
        (
            years(0),
            -years(1),
            [
                "the server's certificate expired on",
                "renew the certificate on the server",
            ],
        ),
    ] {
        let served = serve_at(Router::new(), ahead, issued).await;
        let trust = Trust::Authority(served.authority);
        let client = Client::trusting(vec![served.url.clone()], trust).expect("a client");
        let asked = client.kv_get("a").await.expect_err("it is not valid");
        let joined = authority(&served.url, &served.fingerprint).await;
        for error in [asked, joined.expect_err("it is not valid")] {
            let said = error.to_string();
            assert!(words.iter().all(|word| said.contains(word)), "{said}");
        }
    }
}

#[tokio::test]
async fn a_server_without_tls_is_named() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("an address");
    tokio::spawn(async move { axum::serve(listener, Router::new()).await.expect("serves") });
    let url = format!("https://{address}").parse().expect("a URL");
    let trust = Trust::Authority(serve(Router::new()).await.authority);
    let client = Client::trusting(vec![url], trust).expect("a client");
    let error = client.kv_get("a").await.expect_err("it speaks plain HTTP");
    assert!(error.to_string().contains("http://"), "{error}");
}

/// Answers with the token that it was sent.
async fn echo(headers: HeaderMap) -> (http::StatusCode, String) {
    let sent = headers
        .get("authorization")
        .map_or("none", |value| value.to_str().expect("text"));
    let problem = serde_json::json!({"type": "", "title": "", "status": 403, "code": "echo", "detail": sent});
    (http::StatusCode::FORBIDDEN, problem.to_string())
}

#[tokio::test]
async fn a_token_is_sent_and_shown_nowhere() {
    let dir = std::env::temp_dir().join(format!("onward api {}", std::process::id()));
    std::fs::create_dir_all(&dir).expect("writable");
    let path = dir.join("onward.sock");
    let listener = UnixListener::bind(&path).expect("a socket");
    let router = Router::new().fallback(echo);
    let served = serve(router.clone()).await;
    tokio::spawn(async move { axum::serve(listener, router).await.expect("serves") });
    let socket = format!("unix:{}", path.display()).parse().expect("a URL");
    for (url, trust) in [
        (socket, Trust::System),
        (served.url, Trust::Authority(served.authority)),
    ] {
        let client = Client::trusting(vec![url], trust).expect("a client");
        let client = client.with_token("onward_secret").expect("a token");
        let error = client.kv_get("a").await.expect_err("it answers with a problem");
        let told = error.problem().map(|problem: &Problem| problem.detail.as_str());
        assert_eq!(told, Some("Bearer onward_secret"));
        assert!(!format!("{client:?}").contains("secret"), "{client:?}");
    }
    std::fs::remove_dir_all(&dir).expect("ours");
}

#[test]
fn a_token_is_not_sent_where_others_can_read_it() {
    let client = |url: &str| Client::new(vec![url.parse().expect("a URL")]).expect("a client");
    for readable in [
        "http://10.0.0.1:7400",
        "http://[2001:db8::1]",
        "http://onward.example",
    ] {
        let error = client(readable)
            .with_token("onward_secret")
            .expect_err("a network");
        assert!(matches!(&error, Error::Usage(why) if why.contains("https://") && !why.contains("secret")));
    }
    for own in [
        "http://127.0.0.1:7400",
        "http://[::1]:7400",
        "http://localhost:7400",
    ] {
        let client = client(own)
            .with_token("onward_secret")
            .expect("nobody reads along");
        let elsewhere = "http://10.0.0.1:7400".parse().expect("a URL");
        client.of(elsewhere).expect_err("a network");
    }
    client("http://127.0.0.1")
        .with_token("two words")
        .expect_err("no token");
}

#[test]
fn a_socket_stands_alone() {
    let urls = |all: &[&str]| all.iter().map(|url| url.parse().expect("a URL")).collect();
    Client::new(urls(&["unix:/run/onward.sock"])).expect("a client");
    for wrong in [
        &["unix:/run/a.sock", "http://127.0.0.1:1"][..],
        &["unix:a.sock"],
        &["unix://run/a.sock"],
        &["ftp://127.0.0.1"],
    ] {
        let error = Client::new(urls(wrong)).expect_err("no way to go");
        assert!(matches!(error, Error::Usage(_)), "{error:?}");
    }
}
