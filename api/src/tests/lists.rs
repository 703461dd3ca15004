//! Lists show what the caller may see, and so do their cursors, which anybody can decode.

use super::Site;
use super::access::{SECRET, give_keys};
use crate::server::cursor::List;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};

/// In the order of lists; only the `seen` ones may be read.
const NAMES: [&str; 7] = [
    "a-hidden", "b-hidden", "c-seen", "d-hidden", "e-hidden", "f-seen", "g-hidden",
];

/// A site with one of each of the names in every list, and a token that may read two of them.
async fn site() -> Site {
    let mut site = Site::closed().await;
    site.raise_feature_level().await;
    give_keys(&mut site);
    let admin = async |method: &str, path: String, body: Value| {
        site.as_token(SECRET, method, &path, &body).await.ok();
    };
    admin("POST", "/v1/sealing-key".to_owned(), Value::Null).await;
    let plan = json!({
        "index_offset": 3, "machines_per_rack_max": 28, "addresses_per_machine": 1,
        "machines": {"cidr": "10.69.0.0/20", "range_bits": 6, "mask_bits": 26, "gateway_offset": 1},
    });
    admin("PUT", "/v1/address-plan".to_owned(), plan).await;
    let app = json!({"source": {"repository": "/srv/git/app", "ref": "main"}, "run": "./serve"});
    for name in NAMES {
        let puts = [
            ("kv", json!({"value": "1"})),
            ("secrets", json!({"value": "1"})),
            ("apps", app.clone()),
            ("machines", json!({"serial": name, "rack": 0, "role": "worker"})),
            (
                "boot-templates",
                json!({"name": name, "makes": "ipxe", "body": "#!ipxe"}),
            ),
            ("files", json!({})),
            ("objects/storages", json!({})),
        ];
        for (list, body) in puts {
            admin("PUT", format!("/v1/{list}/{name}"), body).await;
        }
        let instance = json!({"address": "10.0.0.7", "port": 80});
        admin("PUT", format!("/v1/services/{name}/instances/1"), instance).await;
        site.role(name, &[]).await;
        site.token(name, &format!("onward_{name}"), "reader").await;
    }
    let kinds = [
        "kv",
        "secret",
        "app",
        "machine",
        "boot_template",
        "file",
        "storage",
        "service",
        "role",
        "token",
    ];
    let seen = NAMES.iter().filter(|name| name.ends_with("seen"));
    let rules = seen.flat_map(|name| kinds.map(|kind| format!("read {kind}/{name}")));
    let rules: Vec<String> = rules.collect();
    let rules: Vec<&str> = rules.iter().map(String::as_str).collect();
    site.role("some", &rules).await;
    site.token("looker", "onward_looker", "some").await;
    site
}

#[tokio::test]
async fn no_cursor_names_what_the_caller_may_not_see() {
    let site = site().await;
    for list in [
        "kv",
        "secrets",
        "apps",
        "machines",
        "boot-templates",
        "files",
        "objects/storages",
        "services",
        "roles",
        "tokens",
    ] {
        let (mut cursor, mut told) = (String::new(), Vec::new());
        for _ in 0..=NAMES.len() {
            let page = format!("/v1/{list}?limit=1{cursor}");
            let answer = site
                .as_token("onward_looker", "GET", &page, &Value::Null)
                .await
                .ok();
            told.push(answer["items"].to_string());
            let Some(next) = answer["next"].as_str() else {
                break;
            };
            let place = URL_SAFE_NO_PAD.decode(next).expect("Base64");
            let place = String::from_utf8_lossy(&place).into_owned();
            assert!(place.contains("seen"), "{list}: {place}");
            cursor = format!("&cursor={next}");
        }
        let told = told.concat();
        assert!(
            told.contains("c-seen") && told.contains("f-seen"),
            "{list}: {told}"
        );
        assert!(!told.contains("hidden"), "{list}: {told}");
    }
}

/// Earlier releases made cursors of whatever came last.
#[tokio::test]
async fn a_cursor_that_names_something_hidden_still_goes_on_there() {
    let site = site().await;
    let cursor = List("key-value pairs").cursor(b"d-hidden");
    let page = format!("/v1/kv?limit=1&cursor={cursor}");
    let answer = site
        .as_token("onward_looker", "GET", &page, &Value::Null)
        .await
        .ok();
    assert_eq!(answer["items"][0]["key"], "f-seen");
}

/// A caller who may read one of many is answered at once: a page looks at few of the hidden objects before it.
#[tokio::test]
async fn what_is_hidden_is_leapt_over() {
    let site = Site::new();
    for number in 0..2_000 {
        let put = json!({"key": format!("b/{number:04}").into_bytes(), "value": [1], "expect": null});
        site.propose(json!({"Kv": {"Put": put}})).await;
    }
    for key in ["a", "c/1", "c/2", "d"] {
        site.put(key, "1").await;
    }
    site.token("root", SECRET, "admin").await;
    site.propose(json!({"Access": "Require"})).await;
    site.dependencies.required.set(true);
    site.role("some", &["read kv/c/*"]).await;
    site.token("looker", "onward_looker", "some").await;
    let path = "/v1/kv?limit=1";
    let first = site
        .as_token("onward_looker", "GET", path, &Value::Null)
        .await
        .ok();
    assert_eq!(first["items"][0]["key"], "c/1");
    let path = format!("{path}&cursor={}", first["next"].as_str().expect("there is more"));
    let second = site
        .as_token("onward_looker", "GET", &path, &Value::Null)
        .await
        .ok();
    assert_eq!(second["items"][0]["key"], "c/2");
    let path = format!(
        "/v1/kv?limit=1&cursor={}",
        second["next"].as_str().expect("there may be more")
    );
    let last = site
        .as_token("onward_looker", "GET", &path, &Value::Null)
        .await
        .ok();
    assert_eq!((&last["items"], &last["next"]), (&json!([]), &Value::Null));
}
