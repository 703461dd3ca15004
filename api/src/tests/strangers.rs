//! Unauthenticated callers get an answer, but no access to the log or to other callers' names.

use super::Site;
use super::access::{SECRET, give_keys};
use crate::{Dependencies, Peer, router};
use axum::Router;
use axum::body::Body;
use http::{Request, StatusCode};
use http_body_util::BodyExt;
use onward_access::hash;
use onward_node::testing::SingleNode;
use onward_node::{BoxFuture, Freshness, Past, PastError, ReadError, Reader, Stamp};
use onward_statemachine::{Fault, Revision, View, journal, system};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use tower::ServiceExt;

const SERVER: &str = "01890000-0000-7000-8000-000000000001";

/// A node that has nothing until it asks the leader, and counts how often it does.
struct Behind {
    node: Arc<SingleNode>,
    empty: SingleNode,
    asked: AtomicUsize,
    cut_off_ms: AtomicU64,
}

impl Reader for Behind {
    fn barrier(&self, freshness: Freshness) -> BoxFuture<'_, Result<Stamp, ReadError>> {
        if freshness == Freshness::Linearizable {
            self.asked.fetch_add(1, Relaxed);
        }
        self.node.barrier(freshness)
    }
    fn with_view(&self, read: &mut dyn FnMut(&dyn View) -> Result<(), Fault>) {
        match self.asked.load(Relaxed) {
            0 => self.empty.with_view(read),
            _ => self.node.with_view(read),
        }
    }
    fn confirm_state(&self, seen: Revision) -> BoxFuture<'_, Result<(), ReadError>> {
        self.node.confirm_state(seen)
    }
    fn stamp(&self) -> Stamp {
        self.node.stamp()
    }
    fn cut_off_ms(&self) -> u64 {
        self.cut_off_ms.load(Relaxed)
    }
    fn past(&self, at: Revision) -> BoxFuture<'_, Result<Arc<dyn Past>, PastError>> {
        self.node.past(at)
    }
    fn changed(&self, after: Revision) -> BoxFuture<'_, Revision> {
        self.node.changed(after)
    }
}

/// Another node of the site's cluster, which lags behind.
fn behind(site: &Site) -> (Arc<Behind>, Router) {
    let reader = Arc::new(Behind {
        node: site.node.clone(),
        empty: SingleNode::new(),
        asked: AtomicUsize::new(0),
        cut_off_ms: AtomicU64::new(0),
    });
    let dependencies = Dependencies {
        reader: reader.clone(),
        ..site.dependencies.clone()
    };
    (reader, router(dependencies))
}

/// Asks as a stranger from the network.
async fn ask(
    router: &Router,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: Value,
) -> (StatusCode, Value) {
    let mut request = Request::builder().method(method).uri(path);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let request = request.header("content-type", "application/json");
    let request = request.extension(Peer::at([10, 0, 0, 9].into()));
    let request = request.body(Body::from(body.to_string())).expect("a request");
    let answer = router.clone().oneshot(request).await.expect("an answer");
    let status = answer.status();
    let body = answer.into_body().collect().await.expect("a body").to_bytes();
    (status, serde_json::from_slice(&body).unwrap_or_default())
}

async fn invite(site: &Site, secret: &str) {
    let invitation = json!({"hash": hash(secret).to_vec(), "valid_ms": 60_000});
    site.propose(json!({"Access": {"Invite": invitation}})).await;
}

fn revision(site: &Site) -> Revision {
    site.node.stamp().applied
}

/// The actor of the last write.
fn last_author(site: &Site) -> String {
    let reader: &dyn Reader = site.node.as_ref();
    let record = reader.read(|view| journal::at(view, system::clock(view)?.revision));
    record.expect("an entry").actor.to_string()
}

#[tokio::test]
async fn a_join_with_a_wrong_secret_is_no_entry_of_the_log() {
    let mut site = Site::closed().await;
    give_keys(&mut site);
    invite(&site, "right").await;
    let before = revision(&site);
    let join = async |secret: &str, id: &str| {
        let join = json!({"secret": secret, "id": id});
        ask(&site.router, "POST", "/v1/cluster/join", &[], join).await
    };
    let (status, problem) = join("wrong", SERVER).await;
    assert_eq!(
        (status.as_u16(), &problem["code"]),
        (403, &json!("invitation_invalid"))
    );
    assert_eq!(problem["revision"], before.0);
    assert_eq!(revision(&site), before);
    for _ in 0..2 {
        assert_eq!(join("right", SERVER).await.0, 200);
    }
    let used = revision(&site);
    let (status, _) = join("right", "01890000-0000-7000-8000-000000000002").await;
    assert_eq!((status.as_u16(), revision(&site)), (403, used));
}

#[tokio::test]
async fn an_invitation_that_this_node_has_not_heard_of_yet_is_good() {
    let mut site = Site::closed().await;
    give_keys(&mut site);
    invite(&site, "right").await;
    let (reader, router) = behind(&site);
    let join = json!({"secret": "right", "id": SERVER});
    let (status, joined) = ask(&router, "POST", "/v1/cluster/join", &[], join).await;
    assert_eq!(status, 200, "{joined}");
    assert_eq!(reader.asked.load(Relaxed), 1);
}

#[tokio::test]
async fn many_unknown_secrets_cost_the_leader_few_questions() {
    let site = Site::closed().await;
    let (reader, router) = behind(&site);
    let guesses = (0..200).map(|guess| {
        let router = router.clone();
        async move {
            let bearer = format!("Bearer onward_{guess}");
            ask(
                &router,
                "GET",
                "/v1/kv",
                &[("authorization", &bearer)],
                Value::Null,
            )
            .await
            .0
        }
    });
    let answers = futures::future::join_all(guesses).await;
    assert!(answers.iter().all(|status| *status == 401), "{answers:?}");
    let asked = reader.asked.load(Relaxed);
    assert!(asked < 20, "{asked} rounds for 200 requests");
}

#[tokio::test]
async fn who_does_not_sign_in_signs_as_nobody_else() {
    let mut site = Site::closed().await;
    give_keys(&mut site);
    invite(&site, "right").await;
    let join = json!({"secret": "right", "id": SERVER});
    let claims = [("onward-actor", "token:root")];
    let (status, joined) = ask(&site.router, "POST", "/v1/cluster/join", &claims, join).await;
    assert_eq!(status, 200, "{joined}");
    assert_eq!(last_author(&site), "http:10.0.0.9 (token:root)");

    let open = Site::new();
    for (claimed, actor) in [
        ("cli:alice@rack-1", "cli:alice@rack-1"),
        ("token:root", "http:10.0.0.9 (token:root)"),
        ("Applier:machines", "http:10.0.0.9 (Applier:machines)"),
    ] {
        let pair = json!({"value": claimed});
        let claims = [("onward-actor", claimed)];
        assert_eq!(ask(&open.router, "PUT", "/v1/kv/a", &claims, pair).await.0, 200);
        assert_eq!(last_author(&open), actor);
    }
}

/// By that, connections are told apart where there are too many.
#[tokio::test]
async fn a_connection_is_known_by_a_token_that_is_good() {
    let site = Site::closed().await;
    let peer = Peer::at([10, 0, 0, 9].into());
    let ask = async |path: &str, token: &str| {
        let request = Request::builder().uri(path).extension(peer.clone());
        let request = request.header("authorization", format!("Bearer {token}"));
        let request = request.body(Body::empty()).expect("a request");
        site.router
            .clone()
            .oneshot(request)
            .await
            .expect("an answer")
            .status()
            .as_u16()
    };
    assert_eq!(
        (ask("/v1/kv", "onward_guess").await, peer.has_signed_in()),
        (401, false)
    );
    assert_eq!((ask("/readyz", SECRET).await, peer.has_signed_in()), (200, false));
    assert_eq!((ask("/v1/kv", SECRET).await, peer.has_signed_in()), (200, true));
}

#[tokio::test]
async fn a_server_that_is_cut_off_keeps_confidential_data_from_tokens() {
    let site = Site::closed().await;
    let (reader, router) = behind(&site);
    let bearer = format!("Bearer {SECRET}");
    let code = async |path: &str| {
        let path = format!("{path}?consistency=local");
        ask(&router, "GET", &path, &[("authorization", &bearer)], Value::Null)
            .await
            .1["code"]
            .take()
    };
    let confidential = [
        "/v1/apps",
        "/v1/secrets",
        "/v1/files",
        "/v1/export",
        "/v1/journal",
    ];
    for (age_ms, expected) in [(60_000, Value::Null), (60_001, json!("server_cut_off"))] {
        reader.cut_off_ms.store(age_ms, Relaxed);
        for path in confidential {
            assert_eq!(code(path).await, expected, "{path}");
        }
        for path in ["/v1/whoami", "/v1/kv", "/v1/machines"] {
            assert_eq!(code(path).await, Value::Null, "{path}");
        }
    }
    assert_eq!(code("/v1/cluster/backup").await, "server_cut_off");
}
