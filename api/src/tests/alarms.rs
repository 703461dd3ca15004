//! The list of alarms: kinds and pages.

use super::settings::site;
use serde_json::json;
use std::collections::BTreeSet;

#[tokio::test]
async fn pages_list_every_alarm_once() {
    let site = site().await;
    for number in 0..7 {
        site.register(&format!("S{number}"), &["healthy", "unhealthy"])
            .await;
    }
    let (mut ids, mut path) = (BTreeSet::new(), "/v1/alarms?limit=3".to_owned());
    for is_last in [false, false, true] {
        let page = site.get(&path).await.ok();
        for alarm in page["items"].as_array().expect("a list") {
            assert_eq!(alarm["kind"], json!("health"));
            assert!(ids.insert(alarm["id"].to_string()), "{alarm}");
        }
        assert_eq!(page["next"].is_null(), is_last, "{page}");
        path = format!(
            "/v1/alarms?limit=3&cursor={}",
            page["next"].as_str().unwrap_or_default()
        );
    }
    assert_eq!(ids.len(), 7);
}
