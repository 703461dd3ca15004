//! Stalled request bodies time out, and use only their sender's share of the node's memory.

use super::Site;
use super::access::SECRET;
use crate::{Limits, router};
use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures::{StreamExt, stream};
use serde_json::json;
use std::convert::Infallible;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tower::ServiceExt;

const HOOK: &str = "/v1/apps/none/hook";
const NEVER_MS: u64 = 3_600_000;

async fn site(limits: Limits) -> Site {
    let mut site = Site::closed().await;
    site.token("other", "onward_other", "admin").await;
    site.dependencies.limits = limits;
    site.router = router(site.dependencies.clone());
    site
}

/// A body that arrives as a stream, so that the server cannot know that its only chunk is the last.
fn streamed(bytes: usize) -> Body {
    Body::from_stream(stream::iter([Ok::<_, Infallible>(Bytes::from(vec![
        b' ';
        bytes
    ]))]))
}

/// Sends the first bytes of a body and then nothing. Returns once the server waits for more.
async fn stall(site: &Site, request: http::request::Builder, bytes: usize) -> JoinHandle<Response> {
    let (waits, waiting) = oneshot::channel();
    let rest = stream::once(async move {
        let _ = waits.send(());
        std::future::pending().await
    });
    let body = Body::from_stream(streamed(bytes).into_data_stream().chain(rest));
    let call = site
        .router
        .clone()
        .oneshot(request.body(body).expect("a request"));
    let response = tokio::spawn(async move { call.await.expect("the router never fails") });
    waiting.await.expect("the body is read");
    response
}

fn put() -> http::request::Builder {
    http::Request::put("/v1/kv/slow").header("authorization", format!("Bearer {SECRET}"))
}

#[tokio::test]
async fn stalled_bodies_do_not_block_other_senders() {
    let site = site(Limits {
        receiving_bytes: 800,
        unauthenticated_body_ms: NEVER_MS,
        body_idle_ms: NEVER_MS,
        ..Limits::default()
    })
    .await;
    let hook = stall(&site, http::Request::post(HOOK), 100).await;
    let refused = site.send("POST", HOOK, &[], streamed(1)).await;
    refused.problem(429, "overloaded", &["unauthenticated", "100 bytes"]);
    // A hook that arrives in one chunk still gets as far as its signature check.
    let small = site.json("POST", HOOK, &json!({})).await;
    small.problem(401, "hook_signature", &[]);

    let _write = stall(&site, put(), 400).await;
    let write = async |secret: &str| {
        let bearer = format!("Bearer {secret}");
        site.send("PUT", "/v1/kv/a", &[("authorization", &bearer)], streamed(300))
            .await
    };
    write(SECRET)
        .await
        .problem(429, "overloaded", &["your token", "400 bytes"]);
    write("onward_other").await.ok();

    hook.abort();
    assert!(hook.await.is_err());
    let admitted = site.send("POST", HOOK, &[], streamed(100)).await;
    admitted.problem(401, "hook_signature", &[]);
}

#[tokio::test]
async fn stalled_bodies_time_out() {
    let site = site(Limits {
        unauthenticated_body_ms: 20,
        body_idle_ms: 20,
        ..Limits::default()
    })
    .await;
    let join = http::Request::post("/v1/cluster/join").header("content-type", "application/json");
    for request in [http::Request::post(HOOK), join, put()] {
        let response = stall(&site, request, 10).await.await.expect("it ends");
        assert_eq!(response.status(), 408);
    }
}
