//! Each request on an app's data has an operation, which outlasts its client and has its own outcome.

use super::directories::deploy;
use super::{RUN, answers, ask, declare, json, told};
use crate::support::command::words;
use crate::support::{Cluster, ONWARD, eventually, signal};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};

/// Sends a request, and returns the ID of its operation.
fn begin(cluster: &Cluster, path: &str) -> u64 {
    let url = format!("{}/v1/apps/web/{path}", cluster.nodes[0].http);
    let begun: Value = cluster
        .http
        .post(url)
        .send()
        .expect("a response")
        .json()
        .expect("JSON");
    begun["operation"].as_u64().unwrap_or_else(|| panic!("{begun}"))
}

fn get(cluster: &Cluster, id: u64) -> Value {
    json(cluster, &format!("operation get {id}"))
}

#[test]
fn are_followed_canceled_and_listed() {
    let cluster = Cluster::start(1);
    // Both commands wait until the app has the word `go`, which a restored directory never has.
    let wait = r#"cd "$DATA_DIR"; until grep -q go kept; do sleep 0.1; done"#;
    let (run, restore) = (
        format!("  run: {wait}; cp kept backup/"),
        format!("  restore: {wait}"),
    );
    deploy(&cluster, &[RUN, "drain_ms: 0", "backup:", &run, &restore], "stop");

    let (first, second) = (begin(&cluster, "backups"), begin(&cluster, "backups"));
    assert_eq!(
        begin(&cluster, "backups"),
        second,
        "queued requests share a backup"
    );
    assert_eq!(get(&cluster, second)["step"], "queued");
    told(&cluster, &format!("operation cancel {first} --yes"));
    ask(&cluster, "web/keep/go");
    told(&cluster, &format!("operation wait {second}"));
    assert_eq!(get(&cluster, second)["backup"], 1);
    assert!(
        cluster
            .refusal(&words(&format!("operation wait {first}")))
            .contains("it was canceled")
    );
    assert!(
        cluster
            .refusal(&words(&format!("operation cancel {second}")))
            .contains("already ended")
    );

    let plan = json(&cluster, "app restore web --dry-run");
    assert_eq!(
        (&plan["backup"], &plan["present_data"]),
        (&json!(1), &json!("kept_as_copy"))
    );
    assert!(
        plan["as_of"].is_string() && plan["required_bytes"].is_u64(),
        "{plan}"
    );
    eventually("the plan has the node's free space", || {
        json(&cluster, "app restore web --dry-run")["free_bytes"].is_u64()
    });

    let mut client = Command::new(ONWARD)
        .args(words("app restore web --yes --verbose --server"))
        .arg(cluster.servers())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut messages = BufReader::new(client.stderr.take().unwrap());
    let has_started = messages
        .by_ref()
        .lines()
        .any(|line| line.unwrap().contains("starting the app"));
    assert!(has_started);
    signal(client.id(), Signal::SIGINT);
    let restore = second + 1;
    let advice = std::io::read_to_string(messages).unwrap();
    assert!(
        advice.contains(&format!("`onward operation wait {restore}`")),
        "{advice}"
    );
    assert_eq!(client.wait().unwrap().code(), Some(4));
    assert_eq!(get(&cluster, restore)["step"], "starting");
    told(&cluster, &format!("operation cancel {restore} --yes"));
    answers(&cluster, "web/kept", "go");

    let listed = json(&cluster, "operation list web")["items"].clone();
    let outcomes = Vec::from_iter(
        listed
            .as_array()
            .unwrap()
            .iter()
            .map(|it| json!([it["kind"], it["state"]])),
    );
    let expected = json!([
        ["restore", "canceled"],
        ["backup", "succeeded"],
        ["backup", "canceled"]
    ]);
    assert_eq!(json!(outcomes), expected);
    let history = told(&cluster, "why app/web");
    assert!(
        history.contains("kind=restore") && !history.contains("step=unpacking"),
        "{history}"
    );

    declare(&cluster, "web", &[RUN, "drain_ms: 0"]);
    assert!(
        cluster
            .refusal(&words("app restore web 1 --yes"))
            .contains("it is a dump")
    );
    let app_id = || {
        let url = format!("{}/v1/apps/web?state=true", cluster.nodes[0].http);
        let app: Value = cluster.http.get(url).send().unwrap().json().unwrap();
        app["id"].as_str().expect("an ID").to_owned()
    };
    let first_id = app_id();
    told(&cluster, "app delete web --yes");
    eventually("the records are deleted with the app", || {
        json(&cluster, "operation list")["items"] == json!([])
    });
    declare(&cluster, "web", &[RUN]);
    assert_ne!(app_id(), first_id);
}
