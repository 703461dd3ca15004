//! Operations are listed in pages, and only to those who may read their apps.

use super::Site;
use super::access::SECRET;
use onward_statemachine::operations::{FEATURE_LEVEL, RETAINED};
use serde_json::{Value, json};

async fn site() -> Site {
    let site = Site::new();
    site.propose(json!({"System": {"RaiseFeatureLevel": {"level": FEATURE_LEVEL}}}))
        .await;
    site
}

/// Requests a backup of a new app with data, and returns the operation's ID.
async fn back_up(site: &Site, app: &str) -> u64 {
    site.run_app(app).await;
    let found = json!({"app": app, "store": uuid::Uuid::nil(), "node": 1, "path": "/data"});
    site.propose(json!({"AppData": {"Found": found}})).await;
    back_up_again(site, app).await
}

async fn back_up_again(site: &Site, app: &str) -> u64 {
    let begun = site
        .json("POST", &format!("/v1/apps/{app}/backups"), &json!({}))
        .await;
    begun.ok()["operation"].as_u64().expect("an ID")
}

fn ids(page: &Value) -> Vec<u64> {
    let items = page["items"].as_array().expect("a page").iter();
    items.map(|it| it["id"].as_u64().expect("an ID")).collect()
}

#[tokio::test]
async fn the_operations_of_other_apps_are_hidden() {
    let site = site().await;
    let (own, shown, hidden) = (
        back_up(&site, "own").await,
        back_up(&site, "shown").await,
        back_up(&site, "hidden").await,
    );
    site.token("root", SECRET, "admin").await;
    site.propose(json!({"Access": "Require"})).await;
    site.dependencies.required.set(true);
    site.role("users", &["write app/own", "read app/own", "read app/shown"])
        .await;
    site.token("user", "onward_user", "users").await;
    let call = async |method, path: String| site.as_token("onward_user", method, &path, &json!({})).await;
    let cancel = async |id| call("POST", format!("/v1/operations/{id}/cancel")).await;

    assert_eq!(
        ids(&call("GET", "/v1/operations".to_owned()).await.ok()),
        [shown, own]
    );
    assert!(ids(&call("GET", "/v1/operations?app=hidden".to_owned()).await.ok()).is_empty());
    assert_eq!(call("GET", format!("/v1/operations/{hidden}")).await.status, 404);
    assert_eq!(cancel(hidden).await.status, 404);
    assert_eq!(cancel(shown).await.status, 403);
    cancel(own).await.ok();
    cancel(own).await.problem(409, "operation_ended", &[]);
}

#[tokio::test]
async fn only_the_latest_are_kept() {
    let site = site().await;
    let mut last = back_up(&site, "web").await;
    for _ in 0..RETAINED + 2 {
        site.json("POST", &format!("/v1/operations/{last}/cancel"), &json!({}))
            .await
            .ok();
        last = back_up_again(&site, "web").await;
    }
    let first = site.get("/v1/operations?state=canceled&limit=4").await.ok();
    let cursor = first["next"].as_str().expect("another page");
    let rest = site
        .get(&format!("/v1/operations?state=canceled&cursor={cursor}"))
        .await
        .ok();
    let expected = Vec::from_iter((last - RETAINED as u64..last).rev());
    assert_eq!([ids(&first), ids(&rest)].concat(), expected);
    site.get("/v1/operations?state=done")
        .await
        .problem(400, "query_invalid", &["running"]);
}

#[tokio::test]
async fn those_on_nodes_and_teams_are_for_operators() {
    let site = site().await;
    site.propose(json!({"Teams": {"Set": {"name": "red", "quota": {}}}}))
        .await;
    let mut begun = Vec::new();
    for path in ["/v1/nodes/7/evacuate", "/v1/teams/red/purge"] {
        let receipt = site.json("POST", path, &json!({})).await.ok();
        begun.push(receipt["operation"].as_u64().expect("an ID"));
    }
    let listed = site.get("/v1/operations").await.ok();
    let shown = |index: usize| json!(["kind", "subject", "step"].map(|field| &listed["items"][index][field]));
    assert_eq!(shown(0), json!(["purge", "team/red", "deleting"]));
    assert_eq!(shown(1), json!(["evacuation", "node/7", "moving"]));
    let removal = site
        .json("POST", "/v1/nodes/7/evacuate?remove=true", &json!({}))
        .await;
    assert_eq!(removal.status, 404, "node 7 is not an agent");

    site.token("root", SECRET, "admin").await;
    site.propose(json!({"Access": "Require"})).await;
    site.dependencies.required.set(true);
    site.role(
        "users",
        &["write app/own", "read app/own", "read cluster", "read team/red"],
    )
    .await;
    site.token("user", "onward_user", "users").await;
    assert!(
        ids(&site
            .as_token("onward_user", "GET", "/v1/operations", &json!({}))
            .await
            .ok())
        .is_empty()
    );
    for id in begun {
        let path = format!("/v1/operations/{id}/cancel");
        let cancel = async |token| site.as_token(token, "POST", &path, &json!({})).await;
        assert_eq!(cancel("onward_user").await.status, 404);
        cancel(SECRET).await.ok();
        cancel(SECRET).await.problem(409, "operation_ended", &[]);
    }
    let team = site
        .as_token(SECRET, "GET", "/v1/teams/red", &json!({}))
        .await
        .ok();
    assert_eq!(team["suspended"], false);
}

#[tokio::test]
async fn a_move_that_cannot_finish_is_refused_before_the_app_stops() {
    let site = site().await;
    let backup = back_up(&site, "web").await;
    let offer = async |node: u64, processes: bool| {
        let offer = json!({"containers": true, "processes": processes, "memory_mib": 100});
        site.propose(json!({"Nodes": {"ReportOffer": {"node": node, "offer": offer}}}))
            .await;
    };
    let found = json!({"app": "web", "store": uuid::Uuid::nil(), "node": 9, "path": "/data"});
    site.propose(json!({"AppData": {"Found": found}})).await;
    offer(8, true).await;
    offer(1, false).await;
    for (node, code) in [
        (8, "app_data_destination_unavailable"),
        (1, "app_data_destination_unsuitable"),
    ] {
        let planned = site
            .get(&format!("/v1/apps/web/data/plan?kind=move&node={node}"))
            .await;
        planned.problem(409, code, &["nothing was changed"]);
        let requested = site
            .json("POST", "/v1/apps/web/data/move", &json!({"node": node}))
            .await;
        requested.problem(409, code, &[]);
    }
    offer(1, true).await;
    let plan = site.get("/v1/apps/web/data/plan?kind=move&node=1").await.ok();
    assert_eq!(
        plan["steps"],
        json!(["saving", "unpacking", "switching", "starting"])
    );
    assert_eq!(plan["ends"], json!([backup]));
    assert_eq!(
        ids(&site.get("/v1/operations?state=running").await.ok()),
        [backup]
    );
}
