//! The pictures of the README: `make pictures` takes them anew, into the folder that `ONWARD_PICTURES` names.

use super::{console_of, post};
use crate::support::Cluster;
use serde_json::{Value, json};
use std::path::PathBuf;

fn set_state(cluster: &Cluster, selector: &str, state: &str, reason: &str) {
    let listed: Value =
        serde_json::from_str(&cluster.ok(&["machine", "list", "-l", selector, "-o", "json"])).expect("JSON");
    let change = |machine: &Value| json!({"machine_set_state": {"serial": machine["serial"], "state": state, "reason": reason}});
    let commands: Vec<Value> = listed["items"]
        .as_array()
        .expect("machines")
        .iter()
        .map(change)
        .collect();
    post(cluster, "batch", &json!({"commands": commands}));
}

#[test]
#[ignore = "for the README: `make pictures`"]
fn the_readme_shows_what_the_console_shows() {
    let cluster = Cluster::start(3);
    let folder = std::env::var_os("ONWARD_PICTURES").map_or(cluster.dir.path().to_owned(), PathBuf::from);
    cluster.ok(&["apply", "-f", "examples/site"]);
    set_state(&cluster, "rack!=7", "healthy", "");
    cluster.ok(&[
        "app",
        "set",
        "hello",
        "--archive",
        "hello.tar.gz",
        "--replicas",
        "2",
    ]);
    cluster.ok(&["deploy", "hello", "--from", "examples/hello-site"]);
    set_state(
        &cluster,
        "rack in (1, 5),index=17",
        "unhealthy",
        "a fan has failed",
    );
    set_state(
        &cluster,
        "rack=3,index in (7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18)",
        "unreachable",
        "switch is down",
    );
    cluster.ok(&["app", "set", "hello", "GREETING=moon"]);
    for _ in 0..40 {
        crate::pushes::page(&cluster, "hello.localhost");
    }

    let browser = console_of(&cluster.nodes[0]);
    browser.go("app/hello");
    browser.until(
        "requests are counted",
        "return Number(document.querySelector('.chart.requests strong')?.innerText) > 0",
    );
    for (name, page, colours, expected) in [
        ("machines", "machines?rack=3", "light", "switch is down"),
        ("app", "app/hello", "dark", "serving on"),
    ] {
        browser.emulate(1280, colours);
        browser.go(page);
        browser.shows(expected);
        browser.until(
            "the bar of time is drawn",
            "return document.querySelector('.track path').getAttribute('d') > ''",
        );
        std::fs::write(folder.join(format!("{name}.png")), browser.picture()).expect("writable");
    }
    browser.assert_clean();
}
