//! The ingress's own answers: short, and stating the problem.

use crate::answer::Body;
use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode, header};
use http_body_util::Full;

/// Why the ingress answers by itself.
pub(crate) type Refusal = (StatusCode, String);

/// An error of the ingress: a problem document for clients that accept JSON, a line of text for others.
pub(crate) fn problem(status: StatusCode, accepts: Option<&HeaderValue>, detail: &str) -> Response<Body> {
    let json = accepts
        .and_then(|value| value.to_str().ok())
        .is_some_and(|value| value.contains("json"));
    let title = status.canonical_reason().unwrap_or("Error");
    let (kind, text) = if json {
        let document = serde_json::json!({"title": title, "status": status.as_u16(), "detail": detail});
        ("application/problem+json", document.to_string())
    } else {
        (
            "text/plain; charset=utf-8",
            format!("{} {title}: {detail}\n", status.as_u16()),
        )
    };
    let mut response = Response::new(Body::Left(Full::new(Bytes::from(text))));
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
    let mut response = problem(
        StatusCode::OK,
        None,
        "the app is scaled to zero, and health checks do not wake it",
    );
    response
        .headers_mut()
        .insert("onward-app-state", HeaderValue::from_static("asleep"));
    response
}
