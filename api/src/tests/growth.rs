//! A request reads as many rows in a large site as in a small one.

use super::Site;
use super::settings::site;
use onward_statemachine::teams;
use serde_json::{Value, json};

/// Each request follows the changes before it, so a summary has to catch up with them.
fn requests() -> Vec<(&'static str, &'static str, Value)> {
    let app = json!({"source": {"repository": "/srv/git/app", "ref": "main"}, "run": "./changed"});
    let mut routed = app.clone();
    routed["routes"] = json!([{"host": "new.example", "path": "/"}]);
    let machine = json!({"serial": "NEW", "rack": 0, "role": "worker"});
    vec![
        ("PUT", "/v1/apps/web?deploy=true", app),
        ("GET", "/v1/summary", Value::Null),
        ("POST", "/v1/apps/web/rollback", json!({})),
        ("POST", "/v1/apps/web/deploy", json!({})),
        ("POST", "/v1/apps/web/release", json!({"rebuild": true})),
        ("GET", "/v1/apps/web?state=true", Value::Null),
        ("PUT", "/v1/apps/new", routed),
        ("POST", "/v1/apps/new/stop", json!({})),
        ("DELETE", "/v1/apps/new", Value::Null),
        ("GET", "/v1/cluster", Value::Null),
        ("PUT", "/v1/machines/NEW", machine),
        ("POST", "/v1/machines/NEW/state", json!({"state": "healthy"})),
        ("GET", "/v1/alarms", Value::Null),
        ("PUT", "/v1/secrets/new", json!({"value": "c2VjcmV0"})),
        ("GET", "/metrics", Value::Null),
        ("GET", "/v1/apps?limit=5&state=true", Value::Null),
        ("GET", "/v1/machines?limit=5", Value::Null),
    ]
}

impl Site {
    async fn call(&self, method: &str, path: &str, body: &Value) {
        let answer = if body.is_null() {
            self.send(method, path, &[], "").await
        } else {
            self.json(method, path, body).await
        };
        assert!(answer.status.is_success(), "{method} {path}: {}", answer.body);
    }
}

async fn site_of_size(size: usize) -> Site {
    let site = site().await.with_secrets().await;
    for number in 0..size {
        site.run_app(&format!("app-{number}")).await;
        let serial = format!("S{number}");
        let machine = json!({"serial": serial, "rack": 1 + number / 10, "role": "worker"});
        site.call("PUT", &format!("/v1/machines/{serial}"), &machine)
            .await;
        site.call(
            "PUT",
            &format!("/v1/secrets/s{number}"),
            &json!({"value": "c2VjcmV0"}),
        )
        .await;
    }
    site.run_app("web").await;
    site.get("/v1/summary").await.ok();
    site
}

#[tokio::test]
async fn requests_read_no_more_rows_in_a_site_ten_times_as_large() {
    let (small, large) = (site_of_size(10).await, site_of_size(100).await);
    let mut growing = Vec::new();
    for (method, path, body) in requests() {
        let mut rows = Vec::new();
        for site in [&small, &large] {
            site.node.take_rows_read();
            site.call(method, path, &body).await;
            rows.push(site.node.take_rows_read());
        }
        // The log's own housekeeping adds a few rows to some revisions.
        if rows[0] == 0 || rows[1] > rows[0] + 10 {
            growing.push(format!("{method} {path}: {rows:?}"));
        }
    }
    assert!(growing.is_empty(), "{growing:#?}");
}

#[tokio::test]
async fn a_team_claims_a_name_without_reading_the_apps() {
    let site = site_of_size(30).await;
    let spec = json!({"archive": "taken", "run": "./serve"});
    site.call("PUT", "/v1/apps/web", &spec).await;
    for (object, is_free) in [("secret/free", true), ("file/free", true), ("file/taken", false)] {
        site.node.take_rows_read();
        let object = object.parse().expect("an object");
        assert_eq!(site.node.read(|view| teams::is_free(view, &object)), is_free);
        assert!(site.node.take_rows_read() < 10);
    }
}

#[tokio::test]
async fn the_maintained_summary_equals_one_that_is_counted_anew() {
    let site = site_of_size(3).await;
    for (method, path, body) in requests() {
        site.call(method, path, &body).await;
        let maintained = site.get("/v1/summary").await.ok();
        let counted = site
            .get(&format!("/v1/summary?at={}", maintained["revision"]))
            .await
            .ok();
        for part in ["apps", "machines", "services"] {
            assert_eq!(maintained[part], counted[part], "{part} after {method} {path}");
        }
    }
}
