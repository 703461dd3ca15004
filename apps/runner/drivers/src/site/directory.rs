//! Serves one directory of an app. Unlike those of a static site, its files may change, and strangers may have uploaded them.

use super::content::{FileMetadata, Page, is_hidden};
use super::file::{is_missing, open, open_folder, step_by_step};
use super::media_types;
pub use super::respond::Body;
use super::respond::{full, plain, send, unreadable};
use bytes::Bytes;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use mime_guess2::Mime;
use percent_encoding::percent_decode_str;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Directory {
    /// A build, or the app's data directory.
    pub base: PathBuf,
    /// The directory within it.
    pub below: PathBuf,
    /// Whether the running app can write there, and so could replace the directory itself with a link.
    pub is_writable: bool,
    /// Whether browsers may run its files as pages and scripts.
    pub is_active: bool,
}

/// Whether a browser only displays a file of this type. SVG and other XML can contain scripts.
fn is_passive(kind: &Mime) -> bool {
    let is_media = matches!(kind.type_().as_str(), "image" | "audio" | "video" | "font");
    (is_media && kind.suffix().is_none()) || matches!(kind.essence_str(), "application/pdf" | "text/plain")
}

/// The response for a directory that this node does not have.
pub fn unavailable() -> Response<Body> {
    plain(
        StatusCode::SERVICE_UNAVAILABLE,
        "the files are temporarily unavailable\n",
    )
}

pub fn not_found() -> Response<Body> {
    plain(StatusCode::NOT_FOUND, "not found\n")
}

impl Directory {
    pub async fn respond(self, mut request: Request<()>) -> Response<Body> {
        let is_head = request.method() == Method::HEAD;
        if is_head {
            // Only GET has ranges (RFC 9110 section 14.2).
            request.headers_mut().remove(header::RANGE);
        } else if request.method() != Method::GET {
            let mut response = plain(
                StatusCode::METHOD_NOT_ALLOWED,
                "files support only GET and HEAD\n",
            );
            response
                .headers_mut()
                .insert(header::ALLOW, HeaderValue::from_static("GET, HEAD"));
            return response;
        }
        let path = percent_decode_str(request.uri().path()).decode_utf8();
        let Some(path) = path.ok().filter(|path| !is_hidden(path)) else {
            return not_found();
        };
        let path: PathBuf = path.split('/').filter(|part| !part.is_empty()).collect();
        let kind = media_types::of_file(&path);
        let is_download = !self.is_active && !is_passive(&kind);
        let content_type = match (kind.type_().as_str(), kind.subtype().as_str()) {
            // An `img` element shows an SVG file without running it, even if it is an attachment.
            ("image", _) => kind.to_string(),
            _ if is_download => "application/octet-stream".to_owned(),
            (_, "javascript") => "text/javascript; charset=utf-8".to_owned(),
            ("text", _) => format!("{}; charset=utf-8", kind.essence_str()),
            _ => kind.to_string(),
        };
        let opened = tokio::task::spawn_blocking(move || self.page(&path, content_type)).await;
        let mut response = match opened.unwrap_or_else(|error| Err(io::Error::other(error))) {
            Ok(Some(page)) => send(page, request.headers()).await,
            Err(error) if !is_missing(&error) => return unreadable(&error, request.uri().path()),
            Ok(None) | Err(_) => return not_found(),
        };
        let headers = response.headers_mut();
        headers.insert(
            header::X_CONTENT_TYPE_OPTIONS,
            HeaderValue::from_static("nosniff"),
        );
        if is_download {
            headers.insert(
                header::CONTENT_DISPOSITION,
                HeaderValue::from_static("attachment"),
            );
            headers.insert(
                header::CONTENT_SECURITY_POLICY,
                HeaderValue::from_static("sandbox"),
            );
        }
        if is_head {
            *response.body_mut() = full(Bytes::new());
        }
        response
    }

    fn page(&self, path: &Path, kind: String) -> io::Result<Option<Page>> {
        let open_root = if self.is_writable { step_by_step } else { open };
        let root = open_root(&open_folder(&self.base)?, &self.below)?;
        let file = open(&root.into(), path)?;
        let metadata = file.metadata()?;
        let known = FileMetadata {
            tag: format!(
                "{:x}.{:x}-{:x}",
                metadata.mtime(),
                metadata.mtime_nsec(),
                metadata.len()
            ),
            gzip: None,
            encodings: Vec::new(),
            is_utf8: true,
        };
        Ok(metadata.is_file().then(|| Page {
            file,
            size: metadata.len(),
            kind,
            known: Arc::new(known),
            encoding: None,
        }))
    }
}
