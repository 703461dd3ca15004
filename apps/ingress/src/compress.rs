//! Compresses text responses with gzip while they stream.

use crate::headers::list;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode, header};
use std::io::Write;
use tokio::sync::{Semaphore, SemaphorePermit};

/// Smaller responses fit into a packet or two anyway.
const BYTES_MIN: u64 = 1 << 10;
/// Each takes about 300 KiB. Further responses stay uncompressed.
static ENCODERS: Semaphore = Semaphore::const_new(256);

pub(crate) struct Gzip {
    encoder: GzEncoder<Vec<u8>>,
    _permit: SemaphorePermit<'static>,
}

pub(crate) fn is_accepted(method: &Method, headers: &HeaderMap) -> bool {
    let is_gzip = |entry: &str| {
        let (name, weight) = entry.split_once(';').unwrap_or((entry, ""));
        let weight = weight
            .trim()
            .strip_prefix("q=")
            .and_then(|it| it.parse::<f32>().ok());
        name.trim().eq_ignore_ascii_case("gzip") && weight.is_none_or(|weight| weight > 0.0)
    };
    method != Method::HEAD && list(headers, &header::ACCEPT_ENCODING).any(is_gzip)
}

fn is_compressible(headers: &HeaderMap) -> bool {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let kind = text(header::CONTENT_TYPE).and_then(|it| it.split(';').next());
    let kind = kind.unwrap_or_default().trim().to_ascii_lowercase();
    let is_text = kind.starts_with("text/")
        || ["/json", "+json", "/xml", "+xml", "/javascript", "/wasm"]
            .iter()
            .any(|it| kind.ends_with(it));
    let length = text(header::CONTENT_LENGTH).and_then(|it| it.parse::<u64>().ok());
    // An event stream would hold an encoder for hours.
    is_text
        && kind != "text/event-stream"
        && length.is_none_or(|bytes| bytes >= BYTES_MIN)
        && !headers.contains_key(header::CONTENT_ENCODING)
        && !headers.contains_key(header::TRAILER)
        && !list(headers, &header::CACHE_CONTROL).any(|it| it.eq_ignore_ascii_case("no-transform"))
}

impl Gzip {
    /// Adjusts the head of a response on a route with `compress`. Returns the encoder if its body is to be compressed.
    pub(crate) fn start<B>(response: &mut Response<B>, is_accepted: bool) -> Option<Box<Self>> {
        if response.status() != StatusCode::OK || !is_compressible(response.headers()) {
            return None;
        }
        let headers = response.headers_mut();
        if !list(headers, &header::VARY).any(|it| it.eq_ignore_ascii_case("accept-encoding")) {
            headers.append(header::VARY, HeaderValue::from_static("accept-encoding"));
        }
        let permit = ENCODERS.try_acquire().ok().filter(|_| is_accepted)?;
        headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        headers.remove(header::CONTENT_LENGTH);
        headers.remove(header::ACCEPT_RANGES);
        // A strong tag promises the same bytes (RFC 9110 section 8.8.1).
        if let Some(tag) = headers
            .get_mut(header::ETAG)
            .filter(|it| !it.as_bytes().starts_with(b"W/"))
            && let Ok(weak) = HeaderValue::from_bytes(&[b"W/", tag.as_bytes()].concat())
        {
            *tag = weak;
        }
        Some(Box::new(Gzip {
            encoder: GzEncoder::new(Vec::new(), Compression::new(3)),
            _permit: permit,
        }))
    }

    /// Compresses a chunk completely, because the client may be waiting for it.
    pub(crate) fn push(&mut self, chunk: &[u8]) -> Bytes {
        let written = self.encoder.write_all(chunk).and_then(|()| self.encoder.flush());
        written.expect("a vector accepts everything");
        std::mem::take(self.encoder.get_mut()).into()
    }

    pub(crate) fn finish(self) -> Bytes {
        self.encoder.finish().expect("a vector accepts everything").into()
    }
}
