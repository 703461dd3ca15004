//! Reading files: whole or in part, as RFC 9110 has it (sections 13 and 14).

use super::convert;
use super::routes::{FOR_MACHINES, name, name_behind};
use crate::server::answer::{AGE_MS, Answer, ReadResult};
use crate::server::app::App;
use crate::server::params::Read;
use crate::server::problem::{Coded, NOT_FOUND, REVISION, REVISION_COMPACTED};
use crate::server::request::{Fresh, Params, Path};
use axum::body::Body;
use axum::extract::{FromRequestParts, State};
use axum::response::Response;
use bytes::Bytes;
use futures::stream;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use http_range_header::parse_range_header;
use onward_node::{FilePieces, FileStore, FilesError};
use onward_statemachine::files::{self, Digest};
use std::convert::Infallible;
use std::io;
use std::sync::Arc;

/// The parts of a request that select content.
pub(crate) struct ContentRequest {
    method: Method,
    headers: HeaderMap,
}

impl<S: Sync> FromRequestParts<S> for ContentRequest {
    type Rejection = Infallible;
    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(ContentRequest {
            method: parts.method.clone(),
            headers: parts.headers.clone(),
        })
    }
}

pub(super) async fn get(app: App, asked: ContentRequest, uri: Uri, Params(read): Params<Read>) -> Answer {
    let name = name(&uri)?;
    let found = app.read(read.fresh, |view| files::get(view, &name)).await?;
    let found = found.or_else(|| {
        let refusal = files::Refusal::NotFound { name: name.clone() };
        refusal.code().because(refusal.to_string())
    })?;
    let found = found.map(|file| (file.digest, file.size));
    let sent = asked.answer(&app, &found).await;
    sent.map_err(|error| match error {
        FilesError::NotFound { .. } if read.fresh.at.is_some() => REVISION_COMPACTED.because(format!(
            "the content of `{name}` at that revision is no longer stored; the file has since been \
             replaced or deleted"
        )),
        error => error.into(),
    })
}

/// A file below `boot/`, from this node's local state: machines boot without a majority.
pub(crate) async fn for_machines(State(app): State<App>, asked: ContentRequest, uri: Uri) -> Answer {
    let name = format!("boot/{}", name_behind(&uri, FOR_MACHINES)?);
    let fresh = Fresh {
        local: true,
        ..Fresh::default()
    };
    let found = app.read(fresh, |view| files::get(view, &name)).await?;
    let found = found.or_else(|| {
        let refusal = files::Refusal::NotFound { name: name.clone() };
        refusal.code().because(refusal.to_string())
    })?;
    let found = found.map(|file| (file.digest, file.size));
    Ok(asked.answer(&app, &found).await?)
}

/// The content of a file by its digest, for backups.
pub(super) async fn content(
    app: App,
    asked: ContentRequest,
    Path(digest): Path<String>,
    Params(read): Params<Read>,
) -> Answer {
    let digest = convert::digest(&digest)?;
    let found = app
        .read(read.fresh, |view| {
            Ok(files::content(view, &digest)?.map(|it| it.size))
        })
        .await?;
    // A past state lacks the content that only buckets referred to.
    let of_bucket = read.fresh.at.and_then(|_| store(&app).ok()?.local_size(digest));
    let found = found.map(|size| size.or(of_bucket));
    let found = found.or_else(|| NOT_FOUND.because(format!("no file found with digest {digest}")))?;
    let read = |from| async move { store(&app)?.read_for_backup(digest, from).await };
    Ok(asked
        .answer_with(&found, &digest.to_string(), found.value, read)
        .await?)
}

fn store(app: &App) -> Result<Arc<dyn FileStore>, FilesError> {
    let store = app.dependencies.files.clone();
    store.ok_or_else(|| FilesError::Io("this node does not store files".to_owned()))
}

impl ContentRequest {
    pub(crate) async fn answer(
        &self,
        app: &App,
        found: &ReadResult<(Digest, u64)>,
    ) -> Result<Response, FilesError> {
        let (digest, size) = found.value;
        let read = |from| async move { store(app)?.read(digest, from).await };
        self.answer_with(found, &digest.to_string(), size, read).await
    }

    /// `read` provides the content from an offset on.
    pub(crate) async fn answer_with<T, F: Future<Output = Result<Box<dyn FilePieces>, FilesError>>>(
        &self,
        found: &ReadResult<T>,
        tag: &str,
        size: u64,
        read: impl FnOnce(u64) -> F,
    ) -> Result<Response, FilesError> {
        let tag = format!("\"{tag}\"");
        let part = match is_known(&self.headers, &tag) {
            true => Part::Known,
            // Only GET has ranges (RFC 9110 section 14.2).
            false if self.method == Method::HEAD => Part::Whole,
            false => part(&self.headers, &tag, size),
        };
        let (status, range, sent) = match part {
            Part::Whole => (StatusCode::OK, None, Some((0, size))),
            Part::Some(from, to) => {
                let range = format!("bytes {from}-{}/{size}", to - 1);
                (StatusCode::PARTIAL_CONTENT, Some(range), Some((from, to - from)))
            }
            Part::None => (
                StatusCode::RANGE_NOT_SATISFIABLE,
                Some(format!("bytes */{size}")),
                None,
            ),
            Part::Known => (StatusCode::NOT_MODIFIED, None, None),
        };
        let body = match sent {
            Some((from, size)) if size > 0 && self.method != Method::HEAD => body(read(from).await?, size),
            _ => Body::empty(),
        };
        let mut response = Response::new(body);
        *response.status_mut() = status;
        let headers = response.headers_mut();
        let text = |text: String| HeaderValue::try_from(text).expect("digests and numbers are ASCII");
        headers.insert(header::ETAG, text(tag));
        headers.insert(header::ACCEPT_RANGES, HeaderValue::from_static("bytes"));
        headers.insert(REVISION, found.revision.0.into());
        if let Some(age_ms) = found.age_ms {
            headers.insert(AGE_MS, age_ms.into());
        }
        if let Some((_, size)) = sent {
            let kind = HeaderValue::from_static("application/octet-stream");
            headers.insert(header::CONTENT_TYPE, kind);
            headers.insert(header::CONTENT_LENGTH, size.into());
        }
        if let Some(range) = range {
            headers.insert(header::CONTENT_RANGE, text(range));
        }
        Ok(response)
    }
}

/// Whether the client has this content already.
fn is_known(headers: &HeaderMap, tag: &str) -> bool {
    let tags = headers
        .get(header::IF_NONE_MATCH)
        .and_then(|tags| tags.to_str().ok());
    let tags = tags.unwrap_or_default().split(',').map(str::trim);
    tags.map(|known| known.strip_prefix("W/").unwrap_or(known))
        .any(|known| known == "*" || known == tag)
}

/// The part of a file that a request wants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    Whole,
    /// From the first offset to before the second.
    Some(u64, u64),
    /// A range outside the file.
    None,
    /// Nothing, since the client has it already.
    Known,
}

fn part(headers: &HeaderMap, tag: &str, size: u64) -> Part {
    let other = headers.get(header::IF_RANGE).is_some_and(|known| known != tag);
    let range = headers.get(header::RANGE).filter(|_| !other);
    let range = range.and_then(|range| parse_range_header(range.to_str().ok()?).ok());
    // An invalid range is ignored, and multiple ranges may be.
    let Some(range) = range.filter(|range| range.len() == 1) else {
        return Part::Whole;
    };
    match range.validate(size).as_deref() {
        Ok([range]) => Part::Some(*range.start(), range.end() + 1),
        _ => Part::None,
    }
}

/// A body of `size` bytes; an error breaks the connection, so that a part is not mistaken for the whole.
fn body(pieces: Box<dyn FilePieces>, size: u64) -> Body {
    let pieces = stream::unfold((pieces, size), |(mut pieces, left)| async move {
        if left == 0 {
            return None;
        }
        let piece = match pieces.next().await {
            Some(Ok(piece)) => piece,
            Some(Err(error)) => return Some((Err(io::Error::other(error)), (pieces, 0))),
            None => {
                let short = io::Error::from(io::ErrorKind::UnexpectedEof);
                return Some((Err(short), (pieces, 0)));
            }
        };
        let length = left.min(piece.len() as u64);
        let piece: Bytes = piece.slice(..length as usize);
        Some((Ok(piece), (pieces, left - length)))
    });
    Body::from_stream(pieces)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_those_of_the_rfc() {
        let asked = |range: &str, known: Option<&str>| {
            let mut headers = HeaderMap::new();
            headers.insert(header::RANGE, range.parse().expect("a header"));
            if let Some(known) = known {
                headers.insert(header::IF_RANGE, known.parse().expect("a header"));
            }
            part(&headers, "\"a\"", 10)
        };
        for (range, part) in [
            ("bytes=0-3", Part::Some(0, 4)),
            ("bytes=4-", Part::Some(4, 10)),
            ("bytes=-3", Part::Some(7, 10)),
            ("bytes=5-99", Part::Some(5, 10)),
            ("bytes=10-", Part::None),
            ("bytes=0-1,4-5", Part::Whole),
            ("lines=1-2", Part::Whole),
        ] {
            assert_eq!(asked(range, None), part, "{range}");
        }
        assert_eq!(asked("bytes=4-", Some("\"a\"")), Part::Some(4, 10));
        assert_eq!(asked("bytes=4-", Some("\"b\"")), Part::Whole);
    }
}
