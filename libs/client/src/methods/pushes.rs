//! Hooks and the git protocol, for clients.

use crate::endpoints::{GIT_RECEIVE, GIT_REFS, GIT_UPLOAD, HOOK_GET};
use crate::transport::{Answer, Client, Error, innermost};
use crate::wire::pushes::Hook;
use bytes::Bytes;
use http::HeaderName;

const RECEIVE: &str = "git-receive-pack";

const UPLOAD: &str = "git-upload-pack";

const PROTOCOL: HeaderName = HeaderName::from_static("git-protocol");

/// What a node says to git, piece by piece.
#[derive(Debug)]
pub struct GitAnswer {
    server: String,
    response: reqwest::Response,
}

impl GitAnswer {
    /// The next bytes; `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        let broken = |error: reqwest::Error| Error::Unreadable {
            server: self.server.clone(),
            reason: innermost(&error),
        };
        self.response.chunk().await.map_err(broken)
    }
}

/// git's protocol, for programs that carry it over something else. Fetches go by its version 2.
impl Client {
    /// Sends one request of a push or a fetch; without one, asks for the advertisement.
    pub async fn git(&self, app: &str, is_push: bool, request: Option<Vec<u8>>) -> Result<GitAnswer, Error> {
        let (service, endpoint) = if is_push {
            (RECEIVE, GIT_RECEIVE)
        } else {
            (UPLOAD, GIT_UPLOAD)
        };
        let call = match request {
            Some(request) => endpoint.with(&[&app])?.bytes(request).long().one_at_a_time(),
            None => GIT_REFS.with(&[&app])?.query("service", service),
        };
        let (index, response) = self.open(&call.header(PROTOCOL, "version=2")).await?;
        Ok(GitAnswer {
            server: self.server(index),
            response,
        })
    }

    /// Reads what a git server needs to send the hooks for an app.
    pub async fn hook_get(&self, app: &str) -> Answer<Hook> {
        self.call(HOOK_GET.with(&[&app])?).await
    }
}
