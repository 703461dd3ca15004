//! A change to an app and what follows from it take one revision.

use super::Site;
use super::app_fields::spec_with;
use super::settings::site;
use serde_json::json;

async fn site_with_web() -> Site {
    let site = Site::new();
    site.propose(json!({"System": {"RaiseFeatureLevel": {"level": 12}}}))
        .await;
    site.json("PUT", "/v1/apps/web", &spec_with(&json!({})))
        .await
        .ok();
    site.deploy_web().await;
    site
}

#[tokio::test]
async fn an_add_on_is_rolled_out_when_it_is_ready() {
    let site = site().await.with_secrets().await;
    site.run_app("web").await;
    let id = json!({"app": "web", "kind": "postgres"});
    site.propose(json!({"Addons": {"AddAndDeploy": {"id": id}}}))
        .await;
    let requested = site.get("/v1/summary").await.ok()["revision"].take();
    let assigned = json!({"Assigned": {"app": "web-postgres-1", "database": "web_1", "server_secret": "db"}});
    let ready = json!({"Ensured": {"instance": 0, "variables": ["DATABASE_URL"]}});
    for (report, rollouts) in [(assigned, 1), (ready.clone(), 2), (ready, 2)] {
        site.propose(json!({"Addons": {"Report": {"id": id, "requested": requested, "report": report}}}))
            .await;
        let listed = site.get("/v1/apps/web/rollouts").await.ok();
        assert_eq!(
            listed["items"].as_array().map(Vec::len),
            Some(rollouts),
            "{report}"
        );
    }
}

#[tokio::test]
async fn ports_and_served_routes_stay_taken_when_their_indexes_are_built() {
    let site = Site::new();
    site.propose(json!({"System": {"RaiseFeatureLevel": {"level": 11}}}))
        .await;
    let ports = json!({"ports": [{"listen": 5000}]});
    let mut spec = spec_with(&ports);
    spec["routes"] = json!([{"host": "shop.example", "path": "/"}]);
    site.json("PUT", "/v1/apps/web", &spec).await.ok();
    site.deploy_web().await;
    site.propose(json!({"System": {"RaiseFeatureLevel": {"level": 12}}}))
        .await;
    let violations = site.node.read(onward_statemachine::check::check);
    assert!(violations.is_empty(), "{violations:?}");
    let refused = site.json("PUT", "/v1/apps/other", &spec_with(&ports)).await;
    assert!(
        refused.body["detail"].to_string().contains("`web`"),
        "{}",
        refused.body
    );
}

#[tokio::test]
async fn a_change_and_its_release_succeed_or_fail_together() {
    let site = site_with_web().await;
    let before = site.declared().await;
    let spec = spec_with(&json!({"build": "make all"}));
    for refused in [
        json!({"spec": spec, "from": "missing"}),
        json!({"spec": spec, "expect_revision": 1}),
    ] {
        assert!(
            site.json("POST", "/v1/apps/web/release", &refused)
                .await
                .status
                .is_client_error()
        );
        assert_eq!(site.declared().await, before);
    }
    let queued = site
        .json("POST", "/v1/apps/web/release", &json!({"spec": spec}))
        .await
        .ok();
    assert_eq!(queued["rollout"], 2);
    assert_ne!(site.declared().await, before);
}

#[tokio::test]
async fn a_repeated_change_is_rolled_out_once() {
    let site = site_with_web().await;
    for (replicas, query, rollout) in [
        (1, "false", None),
        (2, "true&fields=replicas", None),
        (3, "true&fields=env,replicas", Some(2)),
        (4, "true&fields=env,replicas", Some(2)),
        (4, "true", Some(2)),
        (5, "true&fields=replicas", None),
    ] {
        let spec = spec_with(&json!({"env": {"A": "9"}, "replicas": replicas}));
        let done = site
            .json("PUT", &format!("/v1/apps/web?deploy={query}"), &spec)
            .await
            .ok();
        assert_eq!(done["rollout"].as_u64(), rollout, "{replicas} {query}");
    }
}

#[tokio::test]
async fn a_secret_stays_while_the_live_release_uses_it() {
    let site = site().await.with_secrets().await;
    site.json(
        "PUT",
        "/v1/apps/web",
        &spec_with(&json!({"secrets": {"A": "db"}})),
    )
    .await
    .ok();
    site.deploy_web().await;
    site.json("PUT", "/v1/apps/web", &spec_with(&json!({})))
        .await
        .ok();
    assert_eq!(site.send("DELETE", "/v1/secrets/db", &[], "").await.status, 409);
    site.deploy_web().await;
    site.send("DELETE", "/v1/secrets/db", &[], "").await.ok();
}

#[tokio::test]
async fn a_push_to_an_app_that_is_being_deleted_is_refused() {
    let site = Site::new();
    site.propose(json!({"System": {"RaiseFeatureLevel": {"level": 12}}}))
        .await;
    let spec = json!({"source": {"repository": "onward:web", "ref": "main"}, "run": "./serve"});
    site.json("PUT", "/v1/apps/web", &spec).await.ok();
    site.send("DELETE", "/v1/apps/web", &[], "").await.ok();
    let response = site
        .raw("GET", "/git/web/info/refs?service=git-receive-pack", &[], "")
        .await;
    let body = axum::body::to_bytes(response.into_body(), 1 << 20)
        .await
        .expect("a body");
    let text = String::from_utf8_lossy(&body);
    assert!(text.contains("ERR app `web` is being deleted"), "{text}");
}
