//! Every field of an app is set, deployed, changed and rolled back.

use super::Site;
use super::access::give_keys;
use super::settings::site;
use onward_statemachine::deployments::apps::{Name, SourceId};
use onward_statemachine::deployments::instances::{self, Kind, Step};
use onward_statemachine::deployments::{builds, releases};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// These involve several apps. `tests/compose` changes them and rolls them back.
const OF_GROUPS: [&str; 3] = ["service", "services", "volume_names"];

/// By field: what a change requires, its new value, and other fields that the app needs from the start.
fn changes() -> Vec<(&'static str, &'static str, Value, Value)> {
    let none = || json!({});
    let container = || json!({"dockerfile": "Dockerfile"});
    let routed = || json!({"routes": [{"host": "shop.example", "path": "/"}]});
    let job = || json!({"mail": {"run": "./mail"}});
    vec![
        (
            "source",
            "build",
            json!({"repository": "/srv/git/app", "ref": "next"}),
            none(),
        ),
        (
            "image",
            "build",
            json!("nginx:2"),
            json!({"source": null, "image": "nginx:1"}),
        ),
        (
            "archive",
            "build",
            json!("b.tar"),
            json!({"source": null, "archive": "a.tar"}),
        ),
        ("dockerfile", "build", json!("Other"), container()),
        ("base_image", "build", json!("debian:13"), none()),
        ("build", "build", json!("make"), none()),
        ("build_env", "build", json!({"A": "1"}), none()),
        ("build_secrets", "build", json!({"A": "db"}), none()),
        (
            "static",
            "build",
            json!("dist"),
            json!({"run": null, "static": "public"}),
        ),
        ("detect", "build", json!(true), none()),
        ("directory", "build", json!("web"), none()),
        (
            "system_packages",
            "build",
            json!(["curl"]),
            json!({"detect": true}),
        ),
        (
            "runtime",
            "build",
            json!({"python": "3.12"}),
            json!({"detect": true}),
        ),
        ("install", "build", json!("make deps"), json!({"detect": true})),
        (
            "files",
            "release",
            json!({"conf/db.ini": {"secret": "db"}}),
            none(),
        ),
        ("apply_manifest", "nothing", json!(false), none()),
        ("target", "build", json!("app"), container()),
        (
            "container",
            "release",
            json!({"user": "7", "mounts": {"/run/db": {"secret": "db"}}}),
            container(),
        ),
        (
            "compose",
            "nothing",
            json!(["compose.yaml"]),
            json!({"source": {"repository": "onward:web", "ref": "main"}}),
        ),
        ("port", "release", json!(8080), container()),
        ("resources", "release", json!({"memory_mib": 64}), none()),
        ("volumes", "release", json!({"uploads": "/uploads"}), container()),
        ("ignore", "release", json!(["entrypoint"]), container()),
        ("before", "release", json!("./migrate"), none()),
        ("jobs", "release", job(), none()),
        (
            "job_options",
            "release",
            json!({"mail": {"retries": 1}}),
            json!({"jobs": job()}),
        ),
        (
            "spa",
            "release",
            json!(true),
            json!({"run": null, "static": "public"}),
        ),
        ("run", "release", json!("./other"), none()),
        ("protocol", "release", json!("tcp"), none()),
        ("env", "release", json!({"A": "1"}), none()),
        ("secrets", "release", json!({"A": "db"}), none()),
        (
            "login_secret",
            "release",
            json!("db"),
            json!({"source": {"repository": "https://git.test/app", "ref": "main"}}),
        ),
        ("routes", "release", routed()["routes"].take(), none()),
        ("health", "release", json!({"http_path": "/up"}), none()),
        ("stop_grace_ms", "release", json!(1234), none()),
        ("drain_ms", "release", json!(1234), none()),
        ("processes", "release", json!({"mail": {"run": "./mail"}}), none()),
        ("uses", "release", json!(["other"]), none()),
        ("needs", "release", json!(["postgres"]), none()),
        ("reserve", "release", json!({"memory_mib": 64}), none()),
        ("replicas", "nothing", json!(2), none()),
        ("single", "nothing", json!(true), none()),
        ("paused", "nothing", json!(true), none()),
        ("every_node", "nothing", json!(true), none()),
        ("placement", "nothing", json!({"spread": "zone"}), none()),
        ("ports", "nothing", json!([{"listen": 5000}]), none()),
        (
            "publish_at",
            "nothing",
            json!("10.0.0.9/24"),
            json!({"ports": [{"listen": 5000}]}),
        ),
        ("hung_after_s", "nothing", json!(77), none()),
        ("log_requests", "nothing", json!(true), none()),
        (
            "backup",
            "nothing",
            json!({"keep": 9, "keep_daily": 7, "keep_weekly": 4}),
            none(),
        ),
        (
            "route_options",
            "nothing",
            json!({"shop.example": {"sticky": true}}),
            routed(),
        ),
        ("auth", "nothing", json!({"/": {"mode": "hard"}}), routed()),
        ("ingress", "nothing", json!({"/": {"basic_auth": "db"}}), routed()),
        ("push", "nothing", json!({"deploy": true}), none()),
        ("environments", "nothing", json!({"staging": {}}), none()),
        ("previews", "nothing", json!({"limit": 2}), none()),
        ("scale", "nothing", json!({"min": 1, "max": 3}), routed()),
        ("rollout_batch", "nothing", json!(2), none()),
    ]
}

impl Site {
    /// Gives the site a sealing key and the secret `db`.
    pub(super) async fn with_secrets(mut self) -> Site {
        let (key, _) = give_keys(&mut self).first_key();
        self.node
            .accept(onward_statemachine::Command::Secrets(key.command()));
        self.json("PUT", "/v1/secrets/db", &json!({"value": "c2VjcmV0"}))
            .await
            .ok();
        self
    }

    pub(super) async fn declared(&self) -> Value {
        self.get("/v1/apps/web").await.ok()["spec"].take()
    }

    /// Deploys `web`, and reports each step as a node would, until the new release serves.
    pub(super) async fn deploy_web(&self) {
        self.json("POST", "/v1/apps/web/deploy", &json!({})).await.ok();
        let app = Name("web".into());
        for turn in 0..50 {
            let (number, rollout) = self
                .node
                .read(|view| instances::rollouts(view, &app, None, 1))
                .items
                .remove(0);
            let progress = match (rollout.step, &rollout.kind) {
                (Step::Queued, _) => {
                    self.propose(
                        json!({"Instances": {"Assign": {"app": app, "rollout": number, "node": 1}}}),
                    )
                    .await;
                    continue;
                }
                (Step::Fetching, Kind::Deploy { spec: Some(spec), .. }) => {
                    let id = match spec.source.repository() {
                        Some(_) => "1".repeat(40),
                        None => "1".repeat(64),
                    };
                    let commit: SourceId = rollout
                        .commit
                        .unwrap_or(serde_json::from_value(json!(id)).expect("an ID"));
                    let inputs = spec.inputs(commit.clone());
                    self.propose(json!({"Builds": {"Queue": {"app": app, "inputs": inputs}}}))
                        .await;
                    let (build, row) = self
                        .node
                        .read(|view| builds::newest(view, &app))
                        .expect("a build");
                    if row.state == builds::State::Queued {
                        self.propose(json!({"Builds": {"Start": {"app": app, "number": build, "node": 1}}}))
                            .await;
                        self.propose(json!({"Builds": {"Finish": {"app": app, "number": build, "node": 1, "attempt": 1}}})).await;
                    }
                    json!({"Fetched": {"commit": commit, "build": build}})
                }
                // A further replica of the same release.
                (Step::Fetching, _) => json!({"Fetched": {"commit": rollout.commit, "build": rollout.build}}),
                (Step::Building, _) => {
                    self.propose(json!({"Releases": {"Create": {"app": app, "rollout": number}}}))
                        .await;
                    let (release, _) = self
                        .node
                        .read(|view| releases::newest(view, &app))
                        .expect("a release");
                    json!({"Built": {"release": release}})
                }
                (Step::Starting, _) => {
                    let port = 4000 + 100 * number.0 + turn;
                    json!({"Started": {"process": {"address": "127.0.0.1", "port": port, "pid": port, "start_ticks": 7}}})
                }
                (Step::Checking, _) => json!("Checked"),
                (Step::Switching, _) => json!("Switched"),
                (Step::Draining | Step::Done, _) => return,
                (step, _) => panic!("the rollout is at {step:?}"),
            };
            let fence = json!({"app": app, "rollout": number, "step": rollout.step, "attempt": rollout.attempt, "node": 1});
            self.propose(json!({"Instances": {"Advance": {"fence": fence, "progress": progress}}}))
                .await;
        }
        panic!("the rollout does not finish");
    }
}

pub(super) fn spec_with(fields: &Value) -> Value {
    let mut spec = json!({"source": {"repository": "/srv/git/app", "ref": "main"}, "run": "./serve"});
    let object = spec.as_object_mut().expect("an object");
    object.extend(fields.as_object().expect("an object").clone());
    object.retain(|_, value| !value.is_null());
    spec
}

async fn set_deploy_change_and_roll_back(field: &str, requires: &str, value: Value, context: Value) {
    let site = site().await.with_secrets().await;
    let capacity = json!({"memory_mib": 1000, "cpu_milli": 1000, "gpus": []});
    site.propose(json!({"Nodes": {"ReportCapacity": {"node": 1, "capacity": capacity}}}))
        .await;
    for name in ["a.tar", "b.tar"] {
        let put = json!({"name": name, "digest": "1".repeat(64), "size": 1, "expect": null, "quota": null});
        site.propose(json!({"Files": {"Put": put}})).await;
    }
    let mut spec = spec_with(&context);
    site.json("PUT", "/v1/apps/web", &spec).await.ok();
    site.deploy_web().await;
    let original = site.declared().await;

    spec[field] = value;
    let configured = site.json("PUT", "/v1/apps/web?deploy=false", &spec).await.ok();
    assert_eq!(configured["requires"], requires);
    let changed = site.declared().await;
    assert_ne!(changed[field], original[field]);
    let app = site.get("/v1/apps/web").await.ok();
    assert_eq!(app["needs_deploy"] == true, requires != "nothing");

    if requires == "nothing" {
        // Something for the rollback to undo. A paused app would hold its deploy.
        spec["drain_ms"] = json!(1);
        spec["paused"] = json!(false);
        site.json("PUT", "/v1/apps/web", &spec).await.ok();
    }
    site.deploy_web().await;
    assert_ne!(site.get("/v1/apps/web").await.ok()["needs_deploy"], true);
    if field == "paused" {
        spec["paused"] = json!(true);
        site.json("PUT", "/v1/apps/web", &spec).await.ok();
    }

    site.json("POST", "/v1/apps/web/rollback", &json!({})).await.ok();
    // The app's files may have moved into an added volume.
    let is_kept = requires == "nothing" || field == "volumes";
    assert_eq!(site.declared().await, if is_kept { changed } else { original });
}

#[tokio::test]
async fn a_rollback_restores_the_fields_that_take_a_deploy_and_keeps_the_others() {
    let schema = site().await.get("/v1/openapi.json").await.ok()["components"]["schemas"]["AppSpec"].take();
    let fields = schema["properties"].as_object().expect("an object").keys();
    assert_eq!(
        BTreeSet::from_iter(
            changes()
                .into_iter()
                .map(|(field, ..)| field)
                .chain(OF_GROUPS)
                .chain(["generate"])
        ),
        BTreeSet::from_iter(fields.map(String::as_str))
    );
    let mut failures = Vec::new();
    for (field, requires, value, context) in changes() {
        if let Err(error) =
            tokio::spawn(set_deploy_change_and_roll_back(field, requires, value, context)).await
        {
            failures.push(format!("{field}: {error}"));
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[tokio::test]
async fn a_rollback_respects_the_quota() {
    let site = site().await;
    site.json("PUT", "/v1/teams/lab", &json!({})).await.ok();
    site.json("POST", "/v1/teams/lab/objects", &json!({"objects": ["app/web"]}))
        .await
        .ok();
    for memory_mib in [512, 64] {
        site.json(
            "PUT",
            "/v1/apps/web",
            &spec_with(&json!({"resources": {"memory_mib": memory_mib}})),
        )
        .await
        .ok();
        site.deploy_web().await;
    }
    site.json("PUT", "/v1/teams/lab", &json!({"memory_mib": 128}))
        .await
        .ok();
    let refused = site.json("POST", "/v1/apps/web/rollback", &json!({})).await;
    assert!(
        refused.body["detail"].to_string().contains("quota"),
        "{}",
        refused.body
    );
    assert_eq!(site.declared().await["resources"]["memory_mib"], 64);
}
