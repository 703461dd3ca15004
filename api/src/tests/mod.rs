//! The router, driven in-process over a node in memory.

mod access;
mod alarms;
mod app_changes;
mod app_fields;
mod areas;
mod backups;
mod batch;
mod bodies;
mod certificates;
mod client;
mod connections;
mod contract;
mod edges;
mod files;
mod growth;
mod history;
mod lists;
mod logs;
mod machines;
mod manifests;
mod operations;
mod parity;
mod revert;
mod reviews;
mod roles;
mod routes;
mod search;
mod sessions;
mod settings;
mod strangers;
mod streams;
mod summary;
mod timeline;
mod trash;
mod writes;

use crate::{Dependencies, Limits, router};
use axum::Router;
use axum::body::Body;
use axum::response::Response;
use http::{HeaderMap, Method, Request, StatusCode};
use http_body_util::BodyExt;
use onward_node::testing::SingleNode;
use onward_node::{Proposal, Proposer};
use onward_statemachine::{Actor, Outcome};
use serde_json::{Value, json};
use std::sync::Arc;
use tower::ServiceExt;

/// A node with its API.
struct Site {
    node: Arc<SingleNode>,
    files: Arc<files::Memory>,
    dependencies: Dependencies,
    router: Router,
}

/// An answer, taken apart.
struct Answered {
    status: StatusCode,
    headers: HeaderMap,
    body: Value,
}

impl Answered {
    /// The answer, which must be a success.
    #[track_caller]
    fn ok(self) -> Value {
        assert_eq!(self.status, StatusCode::OK, "{}", self.body);
        self.body
    }

    /// The problem, which must have this status and code, and whose detail must hold all of `words`.
    #[track_caller]
    fn problem(self, status: u16, code: &str, words: &[&str]) -> Value {
        assert_eq!(
            (self.status.as_u16(), self.body["code"].as_str()),
            (status, Some(code)),
            "{}",
            self.body
        );
        assert_eq!(self.headers["content-type"], "application/problem+json");
        assert_eq!(self.body["status"], status);
        let detail = self.body["detail"].as_str().expect("a problem has a detail");
        for word in words {
            assert!(detail.contains(word), "`{detail}` does not say `{word}`");
        }
        self.body
    }
}

impl Site {
    fn new() -> Self {
        Site::with(Limits::default())
    }

    fn with(limits: Limits) -> Self {
        let node = Arc::new(SingleNode::new());
        let mut dependencies = Dependencies::new(node.clone(), node.clone(), node.clone(), node.clone());
        dependencies.limits = limits;
        let files = Arc::new(files::Memory::default());
        dependencies.files = Some(files.clone());
        let router = router(dependencies.clone());
        Site {
            node,
            files,
            dependencies,
            router,
        }
    }

    async fn raw(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Body>,
    ) -> Response {
        let mut request = Request::builder()
            .method(Method::from_bytes(method.as_bytes()).expect("a method"))
            .uri(path);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(body.into()).expect("a request");
        self.router
            .clone()
            .oneshot(request)
            .await
            .expect("the router never fails")
    }

    async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Body>,
    ) -> Answered {
        let response = self.raw(method, path, headers, body).await;
        let (parts, body) = response.into_parts();
        let bytes = body.collect().await.expect("a body").to_bytes();
        Answered {
            status: parts.status,
            headers: parts.headers,
            body: serde_json::from_slice(&bytes).unwrap_or(Value::Null),
        }
    }

    async fn get(&self, path: &str) -> Answered {
        self.send("GET", path, &[], "").await
    }

    async fn json(&self, method: &str, path: &str, body: &Value) -> Answered {
        self.json_with(method, path, &[], body).await
    }

    async fn json_with(&self, method: &str, path: &str, headers: &[(&str, &str)], body: &Value) -> Answered {
        let headers = [headers, &[("content-type", "application/json")]].concat();
        self.send(method, path, &headers, body.to_string()).await
    }

    /// Proposes a command of the log.
    async fn propose(&self, command: Value) {
        let command = serde_json::from_value(command).expect("a command");
        let proposal = Proposal::new(Actor::new("test"), command);
        let outcome = self.node.propose(proposal, 1_000).await.expect("an outcome");
        assert!(matches!(outcome, Outcome::Accepted { .. }), "{outcome:?}");
    }

    /// Has an app whose first release serves.
    async fn run_app(&self, app: &str) {
        let spec = json!({"source": {"repository": "/srv/git/app", "ref": "main"}, "run": "./serve"});
        self.json("PUT", &format!("/v1/apps/{app}"), &spec).await.ok();
        let advance = |step: &str, progress: Value| {
            let fence = json!({"app": app, "rollout": 1, "step": step, "attempt": 1, "node": 1});
            json!({"Instances": {"Advance": {"fence": fence, "progress": progress}}})
        };
        let commit = "1".repeat(40);
        let process = json!({"address": "127.0.0.1", "port": 4001, "pid": 7, "start_ticks": 7});
        let mut env = json!({});
        if self
            .dependencies
            .reader
            .read(onward_statemachine::deployments::apps::enforces_isolation)
        {
            env["ONWARD_APP"] = json!(app);
        }
        for command in [
            json!({"Instances": {"Deploy": {"app": app}}}),
            json!({"Instances": {"Assign": {"app": app, "rollout": 1, "node": 1}}}),
            json!({"Builds": {"Queue": {"app": app, "inputs": {"commit": commit, "env": env}}}}),
            advance("Fetching", json!({"Fetched": {"commit": commit, "build": 1}})),
            json!({"Builds": {"Start": {"app": app, "number": 1, "node": 1}}}),
            json!({"Builds": {"Finish": {"app": app, "number": 1, "node": 1, "attempt": 1}}}),
            json!({"Releases": {"Create": {"app": app, "rollout": 1}}}),
            advance("Building", json!({"Built": {"release": 1}})),
            advance("Starting", json!({"Started": {"process": process}})),
            advance("Checking", json!("Checked")),
            advance("Switching", json!("Switched")),
        ] {
            self.propose(command).await;
        }
    }

    async fn put(&self, key: &str, value: &str) -> Value {
        let path = format!("/v1/kv/{key}");
        self.send(
            "PUT",
            &path,
            &[("content-type", "application/octet-stream")],
            value.to_owned(),
        )
        .await
        .ok()
    }
}
