//! The names and media types of git's services over HTTP.

use crate::Error;
use crate::packets::{FLUSH, packet};
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use http::{StatusCode, header};
use onward_statemachine::deployments::apps::Name;
use std::fmt;

/// The app that a path segment names, with or without `.git`.
pub fn repository_name(segment: &str) -> Name {
    Name(segment.strip_suffix(".git").unwrap_or(segment).to_owned())
}

/// The server's side of a push or a fetch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Service {
    ReceivePack,
    UploadPack,
}

impl Service {
    /// Parses the query parameter `service`.
    pub fn parse(name: &str) -> Result<Self, Error> {
        [Service::ReceivePack, Service::UploadPack]
            .into_iter()
            .find(|service| service.name() == name)
            .ok_or(Error::UnknownService)
    }

    fn name(self) -> &'static str {
        match self {
            Service::ReceivePack => "git-receive-pack",
            Service::UploadPack => "git-upload-pack",
        }
    }

    /// Refuses the media types that a web page can make a browser send.
    pub fn check_media_type(self, media_type: &str) -> Result<(), Error> {
        if media_type == format!("application/x-{self}-request") || media_type == "application/octet-stream" {
            Ok(())
        } else {
            Err(Error::MediaType(self))
        }
    }

    /// An error in place of the advertisement. Git shows this message, but would not show a problem document.
    pub fn refusal(self, message: &str) -> Response {
        self.advertisement(Body::from(packet(format!("ERR {message}\n"))))
    }

    /// The packets that precede the advertised refs.
    pub(crate) fn preamble(self) -> Vec<u8> {
        [&packet(format!("# service={self}\n")), FLUSH].concat()
    }

    pub(crate) fn advertisement(self, body: Body) -> Response {
        self.response("advertisement", body)
    }

    pub(crate) fn result(self, body: Body) -> Response {
        self.response("result", body)
    }

    fn response(self, part: &str, body: Body) -> Response {
        let media_type = format!("application/x-{self}-{part}");
        let headers = [
            (header::CONTENT_TYPE, media_type.as_str()),
            (header::CACHE_CONTROL, "no-store"),
        ];
        (headers, body).into_response()
    }
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The response to every Git LFS request.
/// git-lfs shows the field `message`, and not a problem document (docs/api/batch.md of git-lfs).
pub fn lfs_unsupported() -> Response {
    let message = "Git LFS is not supported by this cluster's repositories: commit the files themselves (`git lfs migrate \
                   export --include='*'`), or set `lfs.url` in .lfsconfig to an LFS server";
    (
        StatusCode::UNPROCESSABLE_ENTITY,
        [(header::CONTENT_TYPE, "application/vnd.git-lfs+json")],
        serde_json::json!({ "message": message }).to_string(),
    )
        .into_response()
}
