//! Large answers in JSON are compressed for clients that ask for it. Streams and the content of files never are.

use axum::body::{Body, HttpBody};
use axum::response::Response;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::{HeaderMap, HeaderValue, header};
use http_body_util::BodyExt;
use std::io::{self, Write};

/// A smaller answer fits into a few packets as it is.
const BYTES_MIN: u64 = 8192;

/// Whether a request names gzip, and not with the weight 0 (RFC 9110, section 12.5.3).
pub(super) fn is_accepted(headers: &HeaderMap) -> bool {
    let values = headers.get_all(header::ACCEPT_ENCODING).iter();
    let mut codings = values.flat_map(|value| value.to_str().unwrap_or_default().split(','));
    codings.any(|coding| {
        let (name, weight) = coding.split_once(';').unwrap_or((coding, "q=1"));
        name.trim().eq_ignore_ascii_case("gzip") && weight.contains(|digit| ('1'..='9').contains(&digit))
    })
}

pub(super) async fn compress(response: Response) -> Response {
    let kind = response.headers().get(header::CONTENT_TYPE);
    let is_json = kind.is_some_and(|kind| kind == "application/json");
    if !is_json
        || response
            .body()
            .size_hint()
            .exact()
            .is_none_or(|size| size < BYTES_MIN)
    {
        return response;
    }
    let (mut parts, body) = response.into_parts();
    let plain = body.collect().await.expect("the body is in memory").to_bytes();
    let copy = plain.clone();
    let Ok(Ok(packed)) = tokio::task::spawn_blocking(move || gzip(&copy)).await else {
        return Response::from_parts(parts, Body::from(plain));
    };
    parts.headers.remove(header::CONTENT_LENGTH);
    parts
        .headers
        .insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    parts
        .headers
        .append(header::VARY, HeaderValue::from_static("accept-encoding"));
    Response::from_parts(parts, Body::from(packed))
}

fn gzip(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes)?;
    encoder.finish()
}
