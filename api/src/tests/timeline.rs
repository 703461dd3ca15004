//! The journal in short, and in figures.

use super::Site;
use super::streams::Reading;
use onward_node::Proposer;
use serde_json::{Value, json};

#[tokio::test]
async fn entries_are_short_and_without_routine() {
    let site = Site::new();
    let put = |n| json!({"kv_put": {"key": format!("k{n}"), "value": "a long value"}});
    let batch = site
        .json(
            "POST",
            "/v1/batch",
            &json!({"commands": (0..20).map(put).collect::<Vec<_>>()}),
        )
        .await
        .ok();
    let instance = "/v1/services/web/instances/one";
    site.json(
        "PUT",
        instance,
        &json!({"address": "10.0.0.1", "port": 80, "ttl_ms": 30_000}),
    )
    .await
    .ok();
    site.send("POST", &format!("{instance}/renew"), &[], "")
        .await
        .ok();

    let page = site.get("/v1/timeline?limit=2").await.ok();
    assert_eq!(page["items"][0]["events"][0]["event"], "registered");
    let entry = &page["items"][1];
    assert_eq!(
        (&entry["revision"], &entry["events_total"]),
        (&batch["revision"], &json!(20))
    );
    assert_eq!(
        entry["events"][4],
        json!({"area": "kv", "event": "put", "key": "k4"})
    );
    assert_eq!(entry["events"][5], Value::Null);
    assert_eq!(
        site.get("/v1/timeline?object=kv/k17").await.ok()["items"][0]["events"][0]["key"],
        "k17"
    );
    assert_eq!(
        site.get("/v1/timeline?actor=nobody").await.ok()["items"],
        json!([])
    );
}

#[tokio::test]
async fn a_stream_follows_one_object() {
    let site = Site::new();
    let mut whole = Reading::of(site.raw("GET", "/v1/events?object=kv/b", &[], "").await);
    let mut brief = Reading::of(
        site.raw("GET", "/v1/events?object=kv/b&brief=true", &[], "")
            .await,
    );
    site.put("a", "1").await;
    site.put("b", "2").await;
    let (.., entry) = whole.next().await.expect("a message");
    assert_eq!(
        entry["events"],
        json!([{"area": "kv", "event": "put", "key": "b", "value": "2"}])
    );
    let (.., entry) = brief.next().await.expect("a message");
    assert_eq!(
        entry["events"],
        json!([{"area": "kv", "event": "put", "key": "b"}])
    );
    site.get("/v1/events?object=thing/b")
        .await
        .problem(400, "query_invalid", &["`thing/b`"]);
}

#[tokio::test]
async fn revisions_are_counted_by_time_and_area() {
    let site = Site::new();
    let began = site.node.now();
    site.put("a", "1").await;
    site.node.set_now(began.plus(3_600_000));
    for _ in 0..400 {
        site.put("b", "2").await;
    }
    let since = crate::convert::time(began).0.to_rfc3339();
    let counts = site
        .get(&format!("/v1/journal/counts?since={since}&spans=3&by_area=true"))
        .await
        .ok();
    let spans = counts["spans"].as_array().expect("spans");
    let keys: Vec<_> = spans.iter().map(|span| span["areas"]["kv"].as_u64()).collect();
    assert_eq!(keys, [Some(1), None, Some(400)]);
    assert_eq!(spans[2]["last"], counts["revision"]);
    site.get("/v1/journal/counts?spans=0")
        .await
        .problem(400, "query_invalid", &["1 to 400"]);
    site.get("/v1/journal/counts?until=9999-01-01T00:00:00Z&spans=400")
        .await
        .ok();
}
