//! An entry of the trash is visible only to the team that it belonged to.

use super::Site;
use super::access::SECRET;
use onward_statemachine::deployments::trash::FEATURE_LEVEL;
use serde_json::json;

#[tokio::test]
async fn the_next_owner_of_a_name_does_not_get_its_trash() {
    let site = Site::new();
    site.propose(json!({"System": {"RaiseFeatureLevel": {"level": FEATURE_LEVEL}}}))
        .await;
    let spec = json!({"source": {"repository": "https://git.test/web", "ref": "main"}, "run": "./serve"});
    site.json("PUT", "/v1/apps/web", &spec).await.ok();
    site.token("root", SECRET, "admin").await;
    for team in ["red", "blue"] {
        site.propose(json!({"Teams": {"Set": {"name": team, "quota": {}}}}))
            .await;
        site.token(team, &format!("onward_{team}"), &format!("team:{team}"))
            .await;
    }
    let assign =
        |team| json!({"Teams": {"Assign": {"team": team, "objects": [{"kind": "App", "name": "web"}]}}});
    site.propose(assign("red")).await;
    site.propose(json!({"Apps": {"Delete": {"name": "web"}}})).await;
    site.propose(json!({"Apps": {"Remove": {"name": "web"}}})).await;
    site.propose(json!({"Access": "Require"})).await;
    site.dependencies.required.set(true);
    let call = async |token, method, path| site.as_token(token, method, path, &json!({})).await;
    let count = async |token| {
        call(token, "GET", "/v1/trash").await.ok()["items"]
            .as_array()
            .unwrap()
            .len()
    };
    let is_hidden = async |token| {
        count(token).await == 0
            && call(token, "POST", "/v1/trash/1/restore").await.status == 404
            && call(token, "DELETE", "/v1/trash/1").await.status == 404
    };

    assert_eq!(count("onward_red").await, 1);
    assert!(is_hidden("onward_blue").await);
    site.propose(assign("blue")).await;
    assert!(is_hidden("onward_blue").await);
    call(SECRET, "POST", "/v1/trash/1/restore")
        .await
        .problem(409, "trash_other_team", &["web"]);
    site.propose(assign("red")).await;
    assert_eq!(
        call("onward_red", "POST", "/v1/trash/1/restore").await.ok()["app"],
        "web"
    );
    call("onward_red", "GET", "/v1/apps/web").await.ok();
}
