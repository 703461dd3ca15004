//! The operator's client. It calls the real HTTP API, without a network.

use super::Done;
use crate::cluster::server::Server;
use crate::site::Site;
use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::{Method, Request, header};
use onward_api::Dependencies;
use onward_api::wire::operations::Receipt;
use onward_node::{Proposal, Proposer};
use onward_statemachine::{Actor, Command, Outcome};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::sync::Arc;
use tower::ServiceExt;

const DEADLINE_MS: u64 = 5_000;

pub(super) struct Api {
    router: Router,
    server: Arc<Server>,
}

impl Api {
    pub(super) fn new(site: &Site) -> Self {
        let server = Arc::new(Server {
            site: site.clone(),
            daemon: None,
        });
        let mut dependencies =
            Dependencies::new(server.clone(), server.clone(), server.clone(), server.clone());
        dependencies.apps = Some(server.clone());
        dependencies.files = Some(server.clone());
        dependencies.limits.deadline_ms = DEADLINE_MS;
        Api {
            router: onward_api::router(dependencies),
            server,
        }
    }

    async fn request(&self, method: Method, path: &str, body: Option<Value>) -> Option<axum::body::Bytes> {
        let request = Request::builder().method(&method).uri(format!("/v1/{path}"));
        let request = match body {
            Some(body) => request
                .header(header::CONTENT_TYPE, "application/json")
                .body(Body::from(body.to_string())),
            None => request.body(Body::empty()),
        };
        let Ok(response) = Box::pin(self.router.clone().oneshot(request.expect("a valid request"))).await;
        let status = response.status();
        let bytes = to_bytes(response.into_body(), usize::MAX)
            .await
            .expect("a complete response");
        let text = || format!("{method} /v1/{path}: {}", String::from_utf8_lossy(&bytes));
        assert!(!matches!(status.as_u16(), 405 | 415 | 422 | 500), "{}", text());
        if !status.is_success() {
            self.server.site.lock().note(|| format!("{:.400}", text()));
            return None;
        }
        Some(bytes)
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Option<T> {
        let bytes = self.request(Method::GET, path, None).await?;
        Some(serde_json::from_slice(&bytes).expect("the documented response"))
    }

    pub(super) async fn post(&self, path: &str) -> Done {
        self.request(Method::POST, path, None).await.map(drop)
    }

    pub(super) async fn send(&self, path: &str, body: Value) -> Done {
        self.request(Method::POST, path, Some(body)).await.map(drop)
    }

    pub(super) async fn begin(&self, path: &str, body: Option<Value>) -> Option<Receipt> {
        let bytes = self.request(Method::POST, path, body).await?;
        Some(serde_json::from_slice(&bytes).expect("the documented response"))
    }

    pub(super) async fn delete(&self, path: &str) -> Done {
        self.request(Method::DELETE, path, None).await.map(drop)
    }

    /// For requests that the API passes on as they are.
    pub(super) async fn propose(&self, command: Command) -> Done {
        let outcome = self
            .server
            .propose(Proposal::new(Actor::new("operator"), command), DEADLINE_MS)
            .await;
        matches!(outcome, Ok(Outcome::Accepted { .. })).then_some(())
    }
}
