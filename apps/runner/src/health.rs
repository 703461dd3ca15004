//! Health checks of instances. An HTTP check looks like a visitor's request that came through the ingress over HTTPS.

use bytes::Bytes;
use http::{Request, Response, Uri, header};
use http_body_util::Empty;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use onward_statemachine::deployments::apps::{Health, Name, Probe, Spec};
use onward_statemachine::deployments::instances::Process;
use std::path::Path;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::Instant;

const REFUSED_DELAY_MIN: Duration = Duration::from_millis(5);

/// The address and host name for an instance's health check.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    /// The instance's assigned address.
    pub(crate) address: String,
    /// The instance's assigned port.
    pub(crate) port: u16,
    /// The host that requests are for. Many frameworks answer for the names that they know and no others.
    pub(crate) host: Option<String>,
    /// Whether the ingress sends such a request over HTTP/2.
    pub(crate) is_http2: bool,
}

impl Target {
    /// The instance of `app` behind `process`, under the name by which its users ask for it: the host of its first route,
    /// or its name below `domain`.
    pub(crate) fn new(app: &Name, process: &Process, spec: &Spec, domain: Option<&str>) -> Self {
        let route = spec.routes.iter().find(|route| !route.host.contains('*'));
        let host = route
            .map(|route| route.host.clone())
            .or_else(|| domain.map(|domain| format!("{app}.{domain}")));
        let path = match &spec.health.probe {
            Probe::Http { path } => Path::new(path.split('?').next().unwrap_or_default()),
            Probe::Tcp => Path::new("/"),
        };
        // The most specific route is the last one.
        let mut options = spec.route_options.iter().rev().filter(|(route, _)| {
            (route.host.is_empty() || Some(&route.host) == host.as_ref()) && path.starts_with(&route.path)
        });
        let is_http2 = options.find_map(|(_, options)| options.http2).unwrap_or(false);
        Target {
            address: process.address.clone(),
            port: process.port,
            host,
            is_http2,
        }
    }

    /// `ADDRESS:PORT`, an IPv6 address in brackets (RFC 3986, section 3.2.2).
    fn authority(&self) -> String {
        match self.address.contains(':') {
            true => format!("[{}]:{}", self.address, self.port),
            false => format!("{}:{}", self.address, self.port),
        }
    }
}

/// Why an instance is not healthy.
#[derive(Debug)]
pub(crate) struct Unhealthy {
    pub(crate) reason: String,
    /// Whether another instance would most likely fare the same: it does not listen, or does not know the path.
    pub(crate) is_lasting: bool,
    is_refused: bool,
}

impl From<String> for Unhealthy {
    fn from(reason: String) -> Self {
        Unhealthy {
            reason,
            is_lasting: false,
            is_refused: false,
        }
    }
}

/// Probes once, for as long as a probe may take.
pub(crate) async fn ask(target: &Target, health: &Health) -> Result<(), Unhealthy> {
    let asking = tokio::time::timeout(
        Duration::from_millis(health.timeout_ms),
        probe(target, &health.probe),
    );
    asking.await.unwrap_or_else(|_| {
        let what = asked(target, &health.probe);
        Err(format!("{what}: timed out after {} ms", health.timeout_ms).into())
    })
}

/// Probes until the instance answers or its deadline has passed; then returns the last error.
pub(crate) async fn until_healthy(target: &Target, health: &Health) -> Result<(), Unhealthy> {
    let began = Instant::now();
    let give_up = began + Duration::from_millis(health.deadline_ms);
    while let Err(wrong) = ask(target, health).await {
        let mut delay = Duration::from_millis(health.interval_ms);
        // A refused connection costs the app nothing, and a request may be waiting for it to listen.
        if wrong.is_refused {
            delay = delay.min((began.elapsed() / 50).max(REFUSED_DELAY_MIN));
        }
        let next = Instant::now() + delay;
        if next > give_up {
            let reason = format!(
                "health check did not pass within {} ms: {}",
                health.deadline_ms, wrong.reason
            );
            return Err(Unhealthy { reason, ..wrong });
        }
        tokio::time::sleep_until(next).await;
    }
    Ok(())
}

/// The status of the home page, if a request gets any response.
pub(crate) async fn home_status(target: &Target) -> Option<http::StatusCode> {
    let host = target.host.clone().unwrap_or_else(|| target.authority());
    let stream = TcpStream::connect((target.address.as_str(), target.port)).await;
    let (Ok(stream), Ok(mut request)) = (stream, request(&host, "/", target.is_http2)) else {
        return None;
    };
    *request.method_mut() = http::Method::HEAD;
    Some(send(stream, request, target.is_http2).await.ok()?.status())
}

/// Describes a probe for people.
fn asked(target: &Target, probe: &Probe) -> String {
    let authority = target.authority();
    match (probe, &target.host) {
        (Probe::Tcp, _) => format!("connecting to {authority}"),
        (Probe::Http { path }, Some(host)) => format!("GET http://{authority}{path} for host {host}"),
        (Probe::Http { path }, None) => format!("GET http://{authority}{path}"),
    }
}

/// Probes once.
async fn probe(target: &Target, probe: &Probe) -> Result<(), Unhealthy> {
    let stream = TcpStream::connect((target.address.as_str(), target.port))
        .await
        .map_err(|error| Unhealthy {
            reason: format!(
                "cannot connect to {} (the app's HOST and PORT): {error}",
                target.authority()
            ),
            is_lasting: error.kind() == std::io::ErrorKind::ConnectionRefused,
            is_refused: error.kind() == std::io::ErrorKind::ConnectionRefused,
        })?;
    let Probe::Http { path } = probe else {
        return Ok(());
    };
    let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", asked(target, probe));
    let host = target.host.clone().unwrap_or_else(|| target.authority());
    let request = request(&host, path, target.is_http2).map_err(|error| failed(&error))?;
    let response = send(stream, request, target.is_http2)
        .await
        .map_err(|error| failed(&error))?;
    let status = response.status();
    let location = response
        .headers()
        .get(header::LOCATION)
        .and_then(|value| value.to_str().ok());
    if status.is_redirection() && location.is_some_and(|location| is_https_url_of(location, &host, path)) {
        return Err(Unhealthy {
            reason: format!(
                "{} returned {status}, redirecting to the same URL over HTTPS even though the request had \
                 `X-Forwarded-Proto: https`; configure the app to trust that header, or visitors will get \
                 a redirect loop",
                asked(target, probe)
            ),
            is_lasting: true,
            is_refused: false,
        });
    }
    if status.is_success() || status.is_redirection() {
        return Ok(());
    }
    Err(Unhealthy {
        reason: format!("{} returned {status} (expected 200 to 399)", asked(target, probe)),
        is_lasting: status.is_client_error(),
        is_refused: false,
    })
}

/// A request with the headers that the ingress adds.
fn request(host: &str, path: &str, is_http2: bool) -> http::Result<Request<Empty<Bytes>>> {
    let request = if is_http2 {
        Request::get(format!("http://{host}{path}"))
    } else {
        Request::get(path)
            .header(header::HOST, host)
            .header(header::CONNECTION, "close")
    };
    request
        .header(header::USER_AGENT, "onward-health")
        .header(header::ACCEPT, "*/*")
        .header(header::VIA, "1.1 onward")
        .header("x-forwarded-for", "127.0.0.1")
        .header("x-forwarded-host", host)
        .header("x-forwarded-proto", "https")
        .body(Empty::new())
}

/// Returns the head of the response. The connection ends with the sender, which lives as long as this call.
async fn send(
    stream: TcpStream,
    request: Request<Empty<Bytes>>,
    is_http2: bool,
) -> hyper::Result<Response<()>> {
    let stream = TokioIo::new(stream);
    let response = if is_http2 {
        let (mut sender, connection) = http2::handshake(TokioExecutor::new(), stream).await?;
        tokio::spawn(connection);
        sender.send_request(request).await?
    } else {
        let (mut sender, connection) = http1::handshake(stream).await?;
        tokio::spawn(connection);
        sender.send_request(request).await?
    };
    Ok(response.map(drop))
}

/// Whether a redirect only changes the scheme to HTTPS. A redirect to a login page or another host is a real response.
fn is_https_url_of(location: &str, host: &str, path: &str) -> bool {
    let (Ok(location), Ok(requested)) = (
        location.parse::<Uri>(),
        format!("https://{host}{path}").parse::<Uri>(),
    ) else {
        return false;
    };
    location.scheme() == requested.scheme()
        && location.host() == requested.host()
        && location.path() == requested.path()
        && location.query() == requested.query()
}

/// What messages call the command that checks a container.
pub(crate) fn command_name(spec: &Spec) -> &'static str {
    if spec.container.options.health_command.is_some() {
        "its health command"
    } else {
        "the image's HEALTHCHECK"
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    fn health(probe: Probe, deadline_ms: u64) -> Health {
        Health {
            probe,
            interval_ms: 20,
            timeout_ms: 500,
            deadline_ms,
        }
    }

    /// An instance that answers for `shop.example` alone, once it has refused `unready` requests.
    async fn choosy(address: &str, unready: usize) -> u16 {
        let listener = TcpListener::bind((address, 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        tokio::spawn(async move {
            for count in 0..usize::MAX {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut head = [0; 1024];
                let length = stream.read(&mut head).await.unwrap();
                let head = String::from_utf8_lossy(&head[..length]).to_lowercase();
                let known = head.lines().any(|line| line == "host: shop.example");
                let answer = match (known, count < unready) {
                    (false, _) => "400 Unknown Host",
                    (true, true) => "503 Starting",
                    (true, false) => "200 OK",
                };
                let answer = format!("HTTP/1.1 {answer}\r\ncontent-length: 0\r\n\r\n");
                let _ = stream.write_all(answer.as_bytes()).await;
            }
        });
        port
    }

    fn target(address: &str, port: u16, host: &str) -> Target {
        Target {
            address: address.to_owned(),
            port,
            host: Some(host.to_owned()),
            is_http2: false,
        }
    }

    #[tokio::test]
    async fn asks_for_the_apps_own_host_until_the_answer_is_good() {
        let up = || Probe::Http { path: "/up".into() };
        for address in ["127.0.0.1", "::1"] {
            let port = choosy(address, 1).await;
            let good = target(address, port, "shop.example");
            until_healthy(&good, &health(up(), 30_000)).await.unwrap();
            let wrong = until_healthy(&target(address, port, "other.example"), &health(up(), 100)).await;
            let asked = format!(
                "GET http://{}/up for host other.example returned 400",
                good.authority()
            );
            let wrong = wrong.unwrap_err().reason;
            assert!(wrong.contains(&asked), "{wrong}");
        }
    }

    /// An app that forces HTTPS. Only at `/loop` does it ignore the header of the ingress.
    async fn forcing_https() -> u16 {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let service = hyper::service::service_fn(|request: Request<hyper::body::Incoming>| async move {
            let is_https = request
                .headers()
                .get("x-forwarded-proto")
                .is_some_and(|scheme| scheme == "https");
            let (status, to) = match request.uri().path() {
                path if !is_https || path == "/loop" => (301, path),
                "/" => (302, "/login"),
                "/http2" if request.version() == http::Version::HTTP_2 => (200, ""),
                _ => (500, ""),
            };
            let response = Response::builder().status(status);
            response
                .header(header::LOCATION, format!("https://shop.example{to}"))
                .body(Empty::<Bytes>::new())
        });
        tokio::spawn(async move {
            let server = hyper_util::server::conn::auto::Builder::new(TokioExecutor::new());
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(
                    server
                        .serve_connection(TokioIo::new(stream), service)
                        .into_owned(),
                );
            }
        });
        port
    }

    #[tokio::test]
    async fn a_redirect_to_https_does_not_hide_the_real_response() {
        let mut target = target("127.0.0.1", forcing_https().await, "shop.example");
        let get = |path: &str| Probe::Http { path: path.into() };
        probe(&target, &get("/")).await.unwrap();
        for (path, expected) in [("/broken", "returned 500"), ("/loop", "redirect loop")] {
            let reason = probe(&target, &get(path)).await.unwrap_err().reason;
            assert!(reason.contains(expected), "{reason}");
        }
        target.is_http2 = true;
        probe(&target, &get("/http2")).await.unwrap();
    }

    #[tokio::test]
    async fn says_at_which_address_nobody_listened() {
        let closed = tokio::net::TcpSocket::new_v4().unwrap();
        closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let port = closed.local_addr().unwrap().port();
        let target = target("127.0.0.1", port, "shop.example");
        let wrong = until_healthy(&target, &health(Probe::Tcp, 100))
            .await
            .unwrap_err()
            .reason;
        assert!(
            wrong.contains(&format!("cannot connect to 127.0.0.1:{port}")),
            "{wrong}"
        );
    }
}
