//! Answers of a static site, as RFC 9110 has them: conditional, in part, and compressed.

use super::content::{Content, ENCODINGS, Page, PathLookup, Question};
use super::responses::{BODY_BYTES_MAX, Responses};
use super::rules::URL_BYTES_MAX;
use crate::InstanceId;
use bytes::Bytes;
use futures::TryStreamExt;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use http_range_header::parse_range_header;
use hyper::body::{Frame, Incoming};
use percent_encoding::percent_decode_str;
use std::io::{self, SeekFrom};
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncSeekExt};
use tokio::sync::Semaphore;
use tokio_util::io::ReaderStream;

pub type Body = UnsyncBoxBody<Bytes, io::Error>;

/// Browsers ask each time whether they still have the newest, which costs no body.
const CACHED: HeaderValue = HeaderValue::from_static("public, max-age=0, must-revalidate");

/// Limits concurrent lookups over all sites. Each takes a thread, and the first one of a file compresses it in memory.
static LOOKUPS: Semaphore = Semaphore::const_new(16);

/// The request headers that select a path's response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Accepted {
    /// Whether a browser opens the path as a page.
    pub(super) is_page: bool,
    /// For each of [`ENCODINGS`].
    encodings: [bool; ENCODINGS.len()],
}

impl Accepted {
    pub(super) fn by(asked: &HeaderMap) -> Self {
        let text = |name| {
            asked
                .get(name)
                .and_then(|value| value.to_str().ok())
                .unwrap_or_default()
        };
        let mut encodings = [false; ENCODINGS.len()];
        // A range refers to the uncompressed file.
        let listed = if asked.contains_key(header::RANGE) {
            ""
        } else {
            text(header::ACCEPT_ENCODING)
        };
        for encoding in listed.split(',') {
            let (name, weight) = encoding.split_once(';').unwrap_or((encoding, ""));
            let name = if name.trim() == "*" { "gzip" } else { name.trim() };
            if let Some(index) = ENCODINGS
                .iter()
                .position(|(known, _)| name.eq_ignore_ascii_case(known))
            {
                encodings[index] |= !matches!(weight.trim(), "q=0" | "q=0.0" | "q=0.00" | "q=0.000");
            }
        }
        Accepted {
            is_page: text(header::ACCEPT).contains("text/html"),
            encodings,
        }
    }

    pub(super) fn allows(self, encoding: &str) -> bool {
        ENCODINGS
            .iter()
            .zip(self.encodings)
            .any(|((name, _), is_accepted)| is_accepted && *name == encoding)
    }
}

/// A running site.
pub(super) struct Instance {
    pub(super) id: InstanceId,
    pub(super) content: Arc<Content>,
    pub(super) responses: Arc<Responses>,
}

impl Instance {
    pub(super) async fn respond(&self, request: Request<Incoming>) -> Response<Body> {
        let (uri, asked) = (request.uri().clone(), request.headers());
        if let Some(response) = self.responses.find(
            &self.id.app,
            |id, _| *id == self.id,
            request.method(),
            uri.path(),
            asked,
        ) {
            return response.map(full);
        }
        let accepted = Accepted::by(asked);
        let wants_whole = request.method() == Method::GET && !asked.contains_key(header::RANGE);
        let response = from_files(&self.content, request).await;
        let is_small = response.extensions().get::<Small>().is_some();
        if !wants_whole || !is_small || response.status() != StatusCode::OK {
            return response;
        }
        let (head, body) = response.into_parts();
        let body = match body.collect().await {
            // The copy releases the larger buffer that the file was read into.
            Ok(body) => Bytes::copy_from_slice(&body.to_bytes()),
            Err(error) => return unreadable(&error, uri.path()),
        };
        self.responses
            .add(&self.id, uri.path(), accepted, head.headers.clone(), body.clone());
        Response::from_parts(head, full(body))
    }
}

/// Marks a response that is small enough to stay in memory.
#[derive(Clone)]
struct Small;

pub(super) fn unreadable(error: &io::Error, path: &str) -> Response<Body> {
    tracing::warn!(%error, path, "cannot read a static site file");
    plain(
        StatusCode::INTERNAL_SERVER_ERROR,
        "cannot read the requested file\n",
    )
}

async fn from_files(content: &Arc<Content>, mut request: Request<Incoming>) -> Response<Body> {
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        let mut response = plain(
            StatusCode::METHOD_NOT_ALLOWED,
            "method not allowed: static sites support only GET and HEAD\n",
        );
        response
            .headers_mut()
            .insert(header::ALLOW, HeaderValue::from_static("GET, HEAD"));
        return response;
    }
    let path = request.uri().path().to_owned();
    if path.len() > URL_BYTES_MAX {
        return plain(StatusCode::URI_TOO_LONG, "path too long (maximum 8 KiB)\n");
    }
    let Ok(decoded) = percent_decode_str(&path).decode_utf8().map(String::from) else {
        return plain(StatusCode::NOT_FOUND, "not found\n");
    };
    // Only GET has ranges (RFC 9110 section 14.2).
    if request.method() == Method::HEAD {
        request.headers_mut().remove(header::RANGE);
    }
    let question = Question {
        path: decoded,
        accepted: Accepted::by(request.headers()),
    };
    let content = Arc::clone(content);
    let permit = LOOKUPS.acquire().await;
    let looked_up = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        (content.find(&question), content.rules.headers(&question.path))
    });
    let (found, custom_headers) = looked_up
        .await
        .unwrap_or_else(|error| (Err(io::Error::other(error)), Some(HeaderMap::new())));
    // Sending only some of them could drop a security header.
    let Some(custom_headers) = custom_headers else {
        return plain(
            StatusCode::INTERNAL_SERVER_ERROR,
            "the site's _headers file sets too many headers for this path (maximum 80 headers and 32 KiB)\n",
        );
    };
    let mut response = match found {
        Ok(PathLookup::File(page, StatusCode::OK)) => send(page, request.headers()).await,
        Ok(PathLookup::File(page, status)) => {
            let mut response = send(page, &HeaderMap::new()).await;
            if response.status() == StatusCode::OK {
                *response.status_mut() = status;
            }
            response
        }
        // A folder is asked for with its slash, so that links in its page lead where they should. Relative, since only the
        // ingress knows under which name the site is; with `./`, a name with a colon is no scheme.
        Ok(PathLookup::Folder) => {
            let to = format!("./{}/", path.rsplit('/').next().unwrap_or_default());
            moved(&to, request.uri().query(), StatusCode::MOVED_PERMANENTLY)
        }
        Ok(PathLookup::Moved(to, status)) => moved(&to, request.uri().query(), status),
        Ok(PathLookup::TargetTooLong) => plain(
            StatusCode::URI_TOO_LONG,
            "redirect target too long (maximum 8 KiB)\n",
        ),
        Ok(PathLookup::Nothing) => plain(StatusCode::NOT_FOUND, "not found\n"),
        Err(error) => unreadable(&error, &path),
    };
    let is_missing = response.status().is_client_error() || response.status().is_server_error();
    response.headers_mut().extend(custom_headers);
    // A file that is missing now may come with the next release.
    if is_missing {
        response.headers_mut().insert(header::CACHE_CONTROL, CACHED);
    }
    if request.method() == Method::HEAD {
        *response.body_mut() = full(Bytes::new());
    }
    response
}

pub(super) fn full(bytes: Bytes) -> Body {
    Full::new(bytes).map_err(|never| match never {}).boxed_unsync()
}

pub(super) fn plain(status: StatusCode, text: &'static str) -> Response<Body> {
    let mut response = Response::new(full(Bytes::from_static(text.as_bytes())));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    let kind = HeaderValue::from_static("text/plain; charset=utf-8");
    headers.insert(header::CONTENT_TYPE, kind);
    headers.insert(header::CONTENT_LENGTH, text.len().into());
    response
}

/// The query goes along, unless the target has its own.
fn moved(to: &str, query: Option<&str>, status: StatusCode) -> Response<Body> {
    let query = query
        .filter(|_| !to.contains(['?', '#']))
        .map(|query| format!("?{query}"));
    let mut response = plain(status, "redirecting\n");
    if let Ok(to) = HeaderValue::try_from(format!("{to}{}", query.unwrap_or_default())) {
        response.headers_mut().insert(header::LOCATION, to);
    }
    response
}

pub(super) async fn send(page: Page, asked: &HeaderMap) -> Response<Body> {
    let gzip = page
        .known
        .gzip
        .clone()
        .filter(|_| Accepted::by(asked).allows("gzip"));
    let tag = match &gzip {
        Some(_) => format!("\"{}-gzip\"", page.known.tag),
        None => format!("\"{}\"", page.known.tag),
    };
    let mut response = Response::new(full(Bytes::new()));
    if gzip.as_ref().map_or(page.size as usize, Bytes::len) <= BODY_BYTES_MAX {
        response.extensions_mut().insert(Small);
    }
    let headers = response.headers_mut();
    headers.insert(header::ETAG, text(&tag));
    headers.insert(header::CACHE_CONTROL, CACHED);
    if page.known.gzip.is_some() || page.encoding.is_some() || !page.known.encodings.is_empty() {
        headers.insert(header::VARY, HeaderValue::from_static("accept-encoding"));
    }
    if is_known(asked, &tag) {
        *response.status_mut() = StatusCode::NOT_MODIFIED;
        return response;
    }
    headers.insert(header::CONTENT_TYPE, text(&page.kind));
    headers.insert(header::ACCEPT_RANGES, HeaderValue::from_static("bytes"));
    if let Some(encoding) = page.encoding {
        headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static(encoding));
    }
    if let Some(gzip) = gzip {
        headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        headers.insert(header::CONTENT_LENGTH, gzip.len().into());
        *response.body_mut() = full(gzip);
        return response;
    }
    let (from, length) = match part(asked, &tag, page.size) {
        None => (0, page.size),
        Some(Some((from, to))) => {
            let range = format!("bytes {from}-{}/{}", to - 1, page.size);
            headers.insert(header::CONTENT_RANGE, text(&range));
            *response.status_mut() = StatusCode::PARTIAL_CONTENT;
            (from, to - from)
        }
        Some(None) => {
            let all = format!("bytes */{}", page.size);
            headers.insert(header::CONTENT_RANGE, text(&all));
            *response.status_mut() = StatusCode::RANGE_NOT_SATISFIABLE;
            return response;
        }
    };
    response
        .headers_mut()
        .insert(header::CONTENT_LENGTH, length.into());
    let mut file = tokio::fs::File::from_std(page.file);
    if let Err(error) = file.seek(SeekFrom::Start(from)).await {
        tracing::warn!(%error, "cannot read a static site file");
        return plain(
            StatusCode::INTERNAL_SERVER_ERROR,
            "cannot read the requested file\n",
        );
    }
    let pieces = ReaderStream::with_capacity(file.take(length), 64 << 10);
    *response.body_mut() = StreamBody::new(pieces.map_ok(Frame::data)).boxed_unsync();
    response
}

fn text(text: &str) -> HeaderValue {
    HeaderValue::try_from(text).expect("tags, types and numbers are ASCII")
}

/// Whether the client has this already.
pub(super) fn is_known(asked: &HeaderMap, tag: &str) -> bool {
    let known = asked
        .get(header::IF_NONE_MATCH)
        .and_then(|value| value.to_str().ok());
    let mut known = known.unwrap_or_default().split(',').map(str::trim);
    known.any(|known| known == "*" || known.trim_start_matches("W/") == tag)
}

/// The requested byte range, end exclusive: `None` for the whole file, `Some(None)` if the file has no such range. For
/// several ranges, the whole file is sent.
fn part(asked: &HeaderMap, tag: &str, size: u64) -> Option<Option<(u64, u64)>> {
    if asked.get(header::IF_RANGE).is_some_and(|known| known != tag) {
        return None;
    }
    let range = parse_range_header(asked.get(header::RANGE)?.to_str().ok()?).ok()?;
    if range.len() != 1 {
        return None;
    }
    let found = range.validate(size).ok();
    Some(found.and_then(|found| found.first().map(|range| (*range.start(), range.end() + 1))))
}
