//! Each dialog does what its review shows, and overwrites nobody's change unseen.

use super::browser::Browser;
use super::{console_of, post};
use crate::support::Cluster;
use serde_json::{Value, json};

const STALE: &str = "something changed after the review";
const OVERWRITES: &str = "overwrites their change";

fn get(cluster: &Cluster, route: &str) -> Value {
    let response = cluster
        .http
        .get(format!("{}/v1/{route}", cluster.nodes[0].http))
        .send();
    response
        .and_then(reqwest::blocking::Response::json)
        .expect("a response")
}

#[test]
fn forms_store_what_their_reviews_show() {
    let cluster = Cluster::start(1);
    let browser = console_of(&cluster.nodes[0]);
    records(&cluster, &browser);
    keys(&cluster, &browser);
    settings(&cluster, &browser);
    machines(&cluster, &browser);
}

fn records(cluster: &Cluster, browser: &Browser) {
    let text = "@ 60 SOA ns admin 1 60 60 600 60\n@ 60 NS ns.other.\nwww 60 A 10.0.0.1\nshop 60 CNAME www\n";
    post(
        cluster,
        "apply",
        &json!({"objects": [{"kind": "zone", "name": "example.org", "text": text}]}),
    );
    let data = |host: &str| {
        get(cluster, &format!("zones/example.org/records?host={host}"))["items"][0]["data"].clone()
    };
    browser.go("zone/example.org");

    browser.press("Edit shop.example.org. CNAME");
    browser.fill("Data", "shop.cdn.example.net");
    browser.press("Review");
    browser.shows("www.example.org. → shop.cdn.example.net.");
    // A change to another record is no conflict.
    cluster.ok(&["dns", "record", "set", "example.org", "other", "A", "10.0.0.9"]);
    browser.confirm("Save");
    assert_eq!(data("shop"), json!(["shop.cdn.example.net."]));

    browser.press("Edit www.example.org. A");
    browser.fill("Data", "999.1.1.1");
    browser.press("Review");
    browser.shows("records[1].data");
    browser.fill("Name", "web");
    browser.fill("Data", "10.0.0.2");
    browser.press("Review");
    browser.shows("10.0.0.1 → none");
    cluster.ok(&["dns", "record", "set", "example.org", "www", "A", "10.0.0.3"]);
    browser.press("Save");
    browser.shows(STALE);
    browser.shows(OVERWRITES);
    browser.shows("10.0.0.3 → none");
    assert_eq!(data("www"), json!(["10.0.0.3"]));
    browser.confirm("Save");
    assert_eq!([data("www"), data("web")], [Value::Null, json!(["10.0.0.2"])]);

    let revision = get(cluster, "zones/example.org")["modified"]
        .as_u64()
        .expect("a revision");
    browser.go(&format!("difference?from={}&to={revision}", revision - 1));
    browser.shows("10.0.0.3");
    browser.shows("set web A; removed www A");
    browser.until(
        "the author and the time are shown",
        "return document.querySelector('.entries time') != null && document.querySelector('.entries .who').innerText > ''",
    );
}

fn keys(cluster: &Cluster, browser: &Browser) {
    let flags = |b: bool, c: bool| format!("a:\n  enabled: true\nb:\n  enabled: {b}\nc:\n  enabled: {c}\n");
    cluster.ok(&["kv", "put", "flags", &flags(true, false)]);
    browser.go("kv/flags");
    browser.press("Edit");
    browser.fill("Value", &flags(false, false));
    browser.press("Review");
    browser.shows("line 2:\n   enabled: true\n b:\n-  enabled: true\n+  enabled: false\n c:");
    assert!(!browser.text().contains(OVERWRITES));
    assert_eq!(browser.barriers(), Vec::<String>::new());

    browser.press("Back");
    cluster.ok(&["kv", "put", "flags", &flags(true, true)]);
    browser.press("Review");
    browser.shows(OVERWRITES);
    browser.confirm("Cancel");
}

fn settings(cluster: &Cluster, browser: &Browser) {
    browser.go("settings?section=dns");
    browser.press("Edit dns.views");
    browser.fill("Value", "inside");
    browser.press("Review");
    browser.shows("a table in JSON or TOML");
    browser.fill("Value", r#"{inside = ["10.0.0.0/8"]}"#);
    cluster.ok(&["settings", "set", "dhcp.lease_s=7200"]);
    browser.press("Review");
    browser.shows(r#"none → ["10.0.0.0/8"]"#);
    browser.confirm("Apply");
    let stored = get(cluster, "export?kind=settings")["objects"][0].take();
    assert_eq!(stored["dns"]["views"], json!({"inside": ["10.0.0.0/8"]}));
    assert_eq!(stored["dhcp"]["lease_s"], 7200);
}

fn machines(cluster: &Cluster, browser: &Browser) {
    let machine =
        json!({"serial": "S1", "rack": 1, "role": "worker", "bmc": {"kind": "none", "address": "127.0.1.1"}});
    post(cluster, "machines", &json!({"machines": [machine]}));
    browser.go("machine/S1");
    browser.press("Edit");
    browser.fill("Role", "storage");
    cluster.ok(&["machine", "label", "S1", "zone=east"]);
    browser.press("Review");
    browser.confirm("Apply");
    let stored = get(cluster, "machines/S1");
    assert_eq!([&stored["role"], &stored["labels"]["zone"]], ["storage", "east"]);

    let healthy = post(cluster, "machines/S1/state", &json!({"state": "healthy"}));
    browser.go(&format!("machine/S1?at={}", healthy - 1));
    browser.press("Revert to this version");
    browser.shows("not the state or power of a machine");
    browser.confirm("Close");

    browser.go("machine/S1");
    post(cluster, "reboots", &json!({"serials": ["S1"]}));
    browser.shows("reboot started (round 1)");
}

#[test]
fn a_rollback_lasts_and_failures_are_visible() {
    let cluster = Cluster::start(1);
    let crash = cluster.dir.path().join("crash");
    let run = format!(
        "python3 -m http.server --bind 127.0.0.1 $PORT & until [ -e {} ]; do sleep 0.1; done; kill $!; exit 3",
        crash.display()
    );
    let source = tempfile::tempdir().expect("a directory");
    std::fs::write(source.path().join("index.html"), "hello").expect("writable");
    cluster.ok(&["app", "set", "web", "--archive", "web.tar.gz", "--run", &run]);
    cluster.ok(&["deploy", "web", "--from", source.path().to_str().expect("UTF-8")]);
    cluster.ok(&["app", "set", "web", "MODE=bad"]);
    let browser = console_of(&cluster.nodes[0]);

    browser.go("app/web");
    browser.press("Roll back");
    browser.shows("Release 1 replaces release 2");
    browser.shows("spec.env.MODE(hidden) → none");
    browser.shows("The saved configuration is restored too.");
    browser.confirm("Roll back");
    assert!(get(&cluster, "apps/web")["spec"]["env"]["MODE"].is_null());
    cluster.ok(&["app", "set", "web", "MODE=bad", "--no-deploy"]);
    browser.shows("The running release differs from the saved configuration");
    browser.press("Scale");
    browser.fill("Replicas", "2");
    browser.press("Review");
    browser.confirm("Scale");
    browser.shows("serving, 2 of 2");
    assert_eq!(get(&cluster, "apps/web")["serving"]["release"], 1);
    assert_eq!(get(&cluster, "apps/web/releases")["items"][0]["release"], 2);
    browser.until(
        "release 2 is newer",
        "return !document.body.innerText.includes('Roll back')",
    );

    // Everything that would bring the variable back announces it.
    for action in ["Deploy", "Roll out"] {
        browser.press(action);
        browser.shows("spec.env.MODEnone → (hidden)");
        browser.confirm("Cancel");
    }
    browser.press("Variables");
    browser.press("Add variable");
    browser.fill("Name", "COLOR");
    browser.press("Review");
    browser.shows("spec.env.MODEnone → (hidden)");
    browser.confirm("Cancel");
    browser.press("Edit MODE");
    browser.fill("Name", "STYLE");
    browser.press("Review");
    browser.shows("spec.env.MODEbad → none");
    browser.confirm("Cancel");

    cluster.ok(&[
        "app",
        "set",
        "web",
        "--build",
        "echo no compiler; exit 1",
        "--no-deploy",
    ]);
    post(&cluster, "apps/web/deploy", &json!({}));
    browser.go("apps");
    browser.shows("serving, last deploy failed");
    browser.shows("1 failing");
    browser.go("");
    browser.shows("the last deploy of app web failed");
    browser.shows("1 failing");
    browser.go("app/web");
    browser.shows("no compiler");
    assert!(!browser.text().contains("retrying at"));

    std::fs::write(crash, "").expect("writable");
    browser.until(
        "the app is down, with a reason",
        "return document.querySelector('.about .state.bad')?.innerText === 'down'
            && document.querySelector('.notice.bad')?.innerText.includes('status 3')
            && !/rolling out|1 [(]active[)]/.test(document.body.innerText)",
    );
    browser.assert_clean();
}
