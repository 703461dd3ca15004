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
