//! The ingress's own answers: short, and stating the problem.

use crate::answer::Body;
use crate::headers;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use http_body_util::Full;
use std::net::IpAddr;

/// Why the ingress answers by itself.
pub(crate) type Refusal = (StatusCode, String);

const PAGE: &str = include_str!("page.html");
const HTML: &str = "text/html; charset=utf-8";
/// What visitors learn about a failure. Its cause may name apps, nodes and settings.
const TRY_LATER: &str = "this site is temporarily unavailable; please try again in a few minutes";

/// Who reads the ingress's own response to a request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reader {
    format: Format,
    /// Whether the client is on this machine, and is not a proxy.
    is_local: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Format {
    Text,
    Json,
    Html,
}

impl Reader {
    pub(crate) fn of(headers: &HeaderMap, client: IpAddr) -> Self {
        let accepts = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
        Reader {
            format: match accepts.unwrap_or_default() {
                types if types.contains("json") => Format::Json,
                types if types.contains("text/html") => Format::Html,
                _ => Format::Text,
            },
            is_local: client.is_loopback() && !headers::is_forwarded(headers),
        }
    }

    /// An error of the ingress. A browser gets `page` if there is one.
    pub(crate) fn problem(self, status: StatusCode, detail: &str, page: Option<Bytes>) -> Response<Body> {
        let is_hidden = status.is_server_error() && status != StatusCode::NOT_IMPLEMENTED && !self.is_local;
        let heading = match status.as_u16() {
            401 => "Password required",
            403 => "Access denied",
            404 => "Page not found",
            429 => "Too many requests",
            500.. => "Temporarily unavailable",
            _ => "Invalid request",
        };
        self.respond(status, heading, if is_hidden { TRY_LATER } else { detail }, page)
    }

    pub(crate) fn maintenance(self, message: Option<&str>, page: Option<Bytes>) -> Response<Body> {
        let message = message.unwrap_or("this site is down for maintenance, and will be back soon");
        self.respond(
            StatusCode::SERVICE_UNAVAILABLE,
            "Down for maintenance",
            message,
            page,
        )
    }

    fn respond(self, status: StatusCode, heading: &str, detail: &str, page: Option<Bytes>) -> Response<Body> {
        let (code, title) = (status.as_u16(), status.canonical_reason().unwrap_or("Error"));
        match self.format {
            Format::Text => text(status, detail),
            Format::Json => {
                let document = serde_json::json!({"title": title, "status": code, "detail": detail});
                own(status, "application/problem+json", document.to_string().into())
            }
            Format::Html => {
                let default = || {
                    let page = PAGE
                        .replace("{title}", heading)
                        .replace("{status}", &format!("{code} {title}"));
                    page.replace("{text}", &sentence(detail)).into()
                };
                own(status, HTML, page.unwrap_or_else(default))
            }
        }
    }
}

/// A message as a sentence in HTML.
fn sentence(message: &str) -> String {
    let mut sentence = message.replace('&', "&amp;").replace('<', "&lt;");
    if let Some(first) = sentence.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    if sentence.ends_with(|last: char| last.is_ascii_alphanumeric() || last == ')') {
        sentence.push('.');
    }
    sentence
}

fn text(status: StatusCode, detail: &str) -> Response<Body> {
    let title = status.canonical_reason().unwrap_or("Error");
    let line = format!("{} {title}: {detail}\n", status.as_u16());
    own(status, "text/plain; charset=utf-8", line.into())
}

fn own(status: StatusCode, kind: &'static str, body: Bytes) -> Response<Body> {
    let mut response = Response::new(Body::Left(Full::new(body)));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    headers.insert(header::SERVER, HeaderValue::from_static("onward-ingress"));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    if matches!(
        status,
        StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS
    ) {
        headers.insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
    }
    response
}

/// The ingress's own answer to `OPTIONS`: it has no methods of its own, and forwards all but `CONNECT`.
pub(crate) fn allowed() -> Response<Body> {
    let mut response = Response::new(Body::Left(Full::default()));
    let methods = HeaderValue::from_static("GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS, TRACE");
    response.headers_mut().insert(header::ALLOW, methods);
    response
}

/// The response to a health check of an app that sleeps. An error would make a load balancer withhold the request that wakes it.
pub(crate) fn asleep() -> Response<Body> {
    let mut response = text(
        StatusCode::OK,
        "the app is scaled to zero, and health checks do not wake it",
    );
    response
        .headers_mut()
        .insert("onward-app-state", HeaderValue::from_static("asleep"));
    response
}
