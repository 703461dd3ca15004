//! Finding things: by a part of a name, by folder, and few fields of many.

use super::Site;
use super::access::SECRET;
use http_body_util::BodyExt;
use serde_json::{Value, json};
use std::io::Read;

fn column(page: &Value, field: &str) -> Vec<String> {
    let items = page["items"].as_array().expect("items").iter();
    items
        .map(|item| item[field].as_str().expect("text").to_owned())
        .collect()
}

fn objects() -> Value {
    let zone = "@ 60 SOA ns admin 1 60 60 600 60\n@ 60 NS ns.other.\nwww 60 A 10.0.0.7\nftp 60 A 10.0.0.8\n";
    let keys = ["a", "a/", "a/b", "a/c/d", "a/c/e", "a0", "b/x", "shop/name"]
        .map(|key| json!({"kind": "kv", "key": key, "value": "v"}));
    let others = [
        json!({"kind": "machine", "serial": "S1", "name": "workshop", "rack": 1, "role": "worker", "macs": ["02:00:00:00:00:0a"]}),
        json!({"kind": "app", "name": "shop", "spec": {"source": {"repository": "/srv/git/shop", "ref": "main"}, "run": "./serve", "routes": [{"host": "buy.example"}]}}),
        json!({"kind": "zone", "name": "example.org", "text": zone}),
    ];
    json!({"objects": keys.into_iter().chain(others).collect::<Vec<_>>()})
}

async fn site() -> Site {
    let site = Site::new();
    site.json("POST", "/v1/apply", &objects()).await.ok();
    site
}

#[tokio::test]
async fn objects_are_found_by_names_and_addresses_the_best_first() {
    let site = site().await;
    for (text, expected) in [
        ("shop", &["app/shop", "kv/shop/name", "machine/S1"][..]),
        ("BUY", &["app/shop"]),
        ("02-00-00-00-00-0A", &["machine/S1"]),
        (
            "www.example.org.",
            &["zone/example.org", "record/example.org/www.example.org"],
        ),
        ("10.0.0.8", &["record/example.org/ftp.example.org"]),
        ("c/e", &["kv/a/c/e"]),
        ("dhcp.lease", &["setting/dhcp.lease_s"]),
        ("nothing", &[]),
    ] {
        assert_eq!(
            column(&site.get(&format!("/v1/search?q={text}")).await.ok(), "object"),
            expected,
            "{text}"
        );
    }
    assert_eq!(site.get("/v1/search?q=shop&limit=2").await.ok()["more"], true);
    site.get("/v1/search?q=+")
        .await
        .problem(400, "query_invalid", &["`q`"]);
    let records = site
        .get("/v1/zones/example.org/records?name=WWW.example.org")
        .await
        .ok();
    assert_eq!(column(&records, "name"), ["www.example.org."]);
}

#[tokio::test]
async fn a_folder_is_one_item_on_pages_of_any_size() {
    let site = site().await;
    for (prefix, expected) in [
        ("", &["a", "a/", "a0", "b/", "shop/"][..]),
        ("a/", &["a/", "a/b", "a/c/"]),
        ("a/c", &["a/c/"]),
    ] {
        for limit in 1..=3 {
            let (mut names, mut cursor) = (Vec::new(), String::new());
            loop {
                let page = site
                    .get(&format!("/v1/folders/kv?prefix={prefix}&limit={limit}{cursor}"))
                    .await
                    .ok();
                names.extend(column(&page, "name"));
                let Some(next) = page["next"].as_str() else { break };
                cursor = format!("&cursor={next}");
            }
            assert_eq!(names, expected, "{prefix}, {limit} a page");
        }
    }
    site.raise_feature_level().await;
    for name in ["boot/a/kernel", "boot/a/\u{10ffff}", "boot/b"] {
        let name = percent_encoding::utf8_percent_encode(name, percent_encoding::CONTROLS);
        site.send("PUT", &format!("/v1/files/{name}"), &[], "content")
            .await
            .ok();
    }
    let files = site.get("/v1/folders/files?prefix=boot/").await.ok();
    assert_eq!(column(&files, "name"), ["boot/a/", "boot/b"]);
    assert_eq!(
        (&files["items"][0]["folder"], &files["items"][1]["size"]),
        (&json!(true), &json!(7))
    );
}

#[tokio::test]
async fn nothing_is_found_that_the_caller_may_not_see() {
    let site = Site::closed().await;
    site.as_token(SECRET, "POST", "/v1/apply", &objects()).await.ok();
    site.role("small", &["read kv/b/*", "read machine"]).await;
    site.token("small", "onward_small", "small").await;
    let get = async |path| {
        site.send("GET", path, &[("authorization", "Bearer onward_small")], "")
            .await
            .ok()
    };
    assert_eq!(column(&get("/v1/search?q=shop").await, "object"), ["machine/S1"]);
    assert_eq!(column(&get("/v1/folders/kv").await, "name"), ["b/"]);
    assert_eq!(get("/v1/timeline?limit=1").await["items"][0]["events_total"], 3);
}

#[tokio::test]
async fn long_lists_come_with_few_fields_or_compressed() {
    let site = Site::new();
    let machines: Vec<Value> = (0..60)
        .map(|n| json!({"serial": format!("S{n}"), "rack": n, "role": "worker"}))
        .collect();
    site.json("POST", "/v1/machines", &json!({"machines": machines}))
        .await
        .ok();
    let few = site.get("/v1/machines?show=serial,state&limit=1").await.ok();
    assert_eq!(few["items"], json!([{"serial": "S0", "state": "uninitialized"}]));
    site.get("/v1/machines?show=colour")
        .await
        .problem(400, "query_invalid", &["`colour`", "serial, name"]);

    let packed = site
        .raw(
            "GET",
            "/v1/machines",
            &[("accept-encoding", "br, GZIP;q=0.5")],
            "",
        )
        .await;
    assert_eq!(packed.headers()["content-encoding"], "gzip");
    let (packed, mut text) = (
        packed.into_body().collect().await.expect("a body").to_bytes(),
        String::new(),
    );
    flate2::read::GzDecoder::new(&packed[..])
        .read_to_string(&mut text)
        .expect("gzip");
    assert_eq!(
        serde_json::from_str::<Value>(&text).expect("JSON"),
        site.get("/v1/machines").await.ok()
    );
    for (path, accepted) in [
        ("/v1/machines", "gzip;q=0.0"),
        ("/v1/machines?limit=1", "gzip"),
        ("/v1/events", "gzip"),
    ] {
        let plain = site.raw("GET", path, &[("accept-encoding", accepted)], "").await;
        assert!(!plain.headers().contains_key("content-encoding"), "{path}");
    }
}

#[tokio::test]
async fn rollouts_under_way_are_listed_over_all_apps() {
    let site = Site::new();
    for app in ["a", "b", "c"] {
        site.json(
            "PUT",
            &format!("/v1/apps/{app}"),
            &json!({"source": {"repository": "/srv/git/shop", "ref": "main"}, "run": "./serve"}),
        )
        .await
        .ok();
    }
    for app in ["a", "c"] {
        site.json("POST", &format!("/v1/apps/{app}/deploy"), &json!({}))
            .await
            .ok();
    }
    let first = site.get("/v1/rollouts?limit=1").await.ok();
    let second = site
        .get(&format!(
            "/v1/rollouts?limit=1&cursor={}",
            first["next"].as_str().expect("more")
        ))
        .await
        .ok();
    assert_eq!([column(&first, "app"), column(&second, "app")], [["a"], ["c"]]);
    assert_eq!(second["next"], Value::Null);
}
