//! What the server supplies for reviews: the state of apps, rollout plans, record plans and text diffs.

use super::Site;
use super::settings::site;
use onward_node::settings::{Kind, OF_THE_SITE};
use serde_json::{Value, json};

impl Site {
    async fn web_state(&self) -> Value {
        self.get("/v1/apps/web?state=true").await.ok()["state"].take()
    }

    /// Declares `web` with these variables, and starts a rollout of the code that serves. Returns the rollout's number.
    async fn start_release(&self, env: Value) -> u64 {
        let spec =
            json!({"source": {"repository": "/srv/git/app", "ref": "main"}, "run": "./serve", "env": env});
        self.json("PUT", "/v1/apps/web", &spec).await.ok();
        let queued = self.json("POST", "/v1/apps/web/release", &json!({})).await.ok();
        let rollout = queued["rollout"].as_u64().expect("a number");
        self.propose_rollout("Assign", json!({"app": "web", "rollout": rollout, "node": 1}))
            .await;
        rollout
    }

    async fn propose_rollout(&self, command: &str, fields: Value) {
        self.propose(json!({"Instances": {command: fields}})).await;
    }

    async fn advance_web(&self, rollout: u64, step: &str, progress: Value) {
        self.propose_rollout(
            "Advance",
            json!({"fence": fence(rollout, step), "progress": progress}),
        )
        .await;
    }

    /// Takes a rollout as far as starting its new release.
    async fn build_release(&self, rollout: u64, release: u64) {
        let fetched = json!({"Fetched": {"commit": "1".repeat(40), "build": 1}});
        self.advance_web(rollout, "Fetching", fetched).await;
        self.propose(json!({"Releases": {"Create": {"app": "web", "rollout": rollout}}}))
            .await;
        self.advance_web(rollout, "Building", json!({"Built": {"release": release}}))
            .await;
    }

    async fn switch_release(&self, rollout: u64) {
        let process = json!({"address": "127.0.0.1", "port": 4002, "pid": 8, "start_ticks": 8});
        self.advance_web(rollout, "Starting", json!({"Started": {"process": process}}))
            .await;
        self.advance_web(rollout, "Checking", json!("Checked")).await;
        self.advance_web(rollout, "Switching", json!("Switched")).await;
    }

    async fn fail_rollout(&self, rollout: u64, step: &str, attempt: u32, permanent: bool) {
        let mut fence = fence(rollout, step);
        fence["attempt"] = json!(attempt);
        self.propose_rollout(
            "Fail",
            json!({"fence": fence, "reason": "MODE is bad", "permanent": permanent}),
        )
        .await;
    }
}

fn fence(rollout: u64, step: &str) -> Value {
    json!({"app": "web", "rollout": rollout, "step": step, "attempt": 1, "node": 1})
}

#[tokio::test]
async fn a_failed_deploy_of_a_serving_app_is_an_alarm_until_it_is_rolled_back() {
    let site = site().await;
    site.run_app("web").await;
    assert_eq!(
        site.web_state().await,
        json!({"text": "serving", "severity": "healthy"})
    );
    assert_eq!(site.get("/v1/apps/web").await.ok()["state"], Value::Null);

    let rollout = site.start_release(json!({"MODE": "bad"})).await;
    let path = format!("/v1/apps/web/rollouts/{rollout}");
    site.fail_rollout(rollout, "Fetching", 1, false).await;
    assert!(site.get(&path).await.ok()["next_attempt_at"].is_string());
    assert_eq!(site.web_state().await["severity"], "healthy");
    site.fail_rollout(rollout, "Fetching", 2, true).await;
    assert_eq!(site.get(&path).await.ok()["next_attempt_at"], Value::Null);

    let listed = site.get("/v1/apps?state=true").await.ok()["items"][0].take();
    assert_eq!(listed["trouble"], "deploy_failed");
    assert_eq!(
        listed["state"],
        json!({"text": "serving, last deploy failed", "severity": "failing", "reason": "MODE is bad"})
    );
    let summary = site.get("/v1/summary").await.ok();
    assert_eq!(summary["apps"]["failing"], 1);
    assert!(
        summary["alarms"].to_string().contains("onward rollout get web 2"),
        "{summary}"
    );

    let plan = site.get("/v1/apps/web/rollout-plan?rollback=true").await.ok();
    assert_eq!(
        [&plan["from"], &plan["to"], &plan["fields"]],
        [&json!(1), &json!(1), &json!([])]
    );
    site.json("POST", "/v1/apps/web/rollback", &json!({})).await.ok();
    assert_eq!(site.get("/v1/summary").await.ok()["alarms"], json!([]));

    // The rollback also took back the variable, so the next deploy does not try it again.
    assert_eq!(
        site.get("/v1/apps/web/rollout-plan").await.ok()["fields"],
        json!([])
    );
}

#[tokio::test]
async fn a_crashed_app_is_down_while_it_restarts() {
    let site = site().await;
    site.run_app("web").await;
    let ended = json!({"app": "web", "release": 1, "ordinal": 1, "node": 1, "ending": "Exited", "reason": "exit status 3"});
    site.propose_rollout("ReportEnded", ended).await;
    site.propose_rollout(
        "Restart",
        json!({"app": "web", "replaces": null, "reason": "it crashed"}),
    )
    .await;
    assert_eq!(
        site.web_state().await,
        json!({"text": "down", "severity": "failing", "reason": "exit status 3"})
    );
    assert_eq!(site.get("/v1/summary").await.ok()["apps"]["failing"], 1);
}

#[tokio::test]
async fn only_earlier_releases_that_served_are_rollback_targets() {
    let site = site().await;
    site.run_app("web").await;
    site.get("/v1/apps/web/rollout-plan?rollback=true")
        .await
        .problem(409, "rollout_no_earlier_release", &[]);

    let broken = site.start_release(json!({"MODE": "bad"})).await;
    site.build_release(broken, 2).await;
    site.fail_rollout(broken, "Starting", 1, true).await;
    let good = site.start_release(json!({"MODE": "good"})).await;
    site.build_release(good, 3).await;
    site.switch_release(good).await;
    assert_eq!(
        site.web_state().await,
        json!({"text": "serving", "severity": "healthy", "rollback_targets": [1]})
    );

    assert_eq!(
        site.get("/v1/apps/web/rollout-plan").await.ok()["fields"],
        json!([])
    );
    let plan = site.get("/v1/apps/web/rollout-plan?rollback=true").await.ok();
    assert_eq!([&plan["from"], &plan["to"]], [3, 1]);
    assert_eq!(
        plan["fields"],
        json!([{"field": "spec.env", "from": {"MODE": "good"}, "to": null}])
    );
    site.get("/v1/apps/web/rollout-plan?release=1")
        .await
        .problem(400, "query_invalid", &["rollback=true"]);
    site.get("/v1/apps/other/rollout-plan")
        .await
        .problem(404, "not_found", &["other"]);
}

const ZONE: &str =
    "@ 60 SOA ns admin 1 60 60 600 60\n@ 60 NS ns.other.\nwww 60 A 10.0.0.1\nmail.eu 60 A 10.0.0.2\n";

async fn site_with_zone() -> Site {
    let site = site().await;
    site.json("PUT", "/v1/zones/example.org", &json!({"text": ZONE}))
        .await
        .ok();
    site
}

#[tokio::test]
async fn a_record_plan_shows_what_is_stored() {
    let site = site_with_zone().await;
    for (name, kind, typed, stored) in [
        ("shop", "CNAME", "shop.cdn.example.net", "shop.cdn.example.net."),
        ("shop.example.org", "cname", "www", "www.example.org."),
        ("@", "MX", "10 mx.example.net ", "10 mx.example.net."),
        ("@", "MX", "10 mail.eu", "10 mail.eu.example.org."),
        ("example.org.", "MX", "10 mx.example.org", "10 mx.example.org."),
        ("note", "TXT", "see example.net", "\"see example.net\""),
    ] {
        let body = json!({"records": [{"name": name, "type": kind, "data": [typed]}]});
        let plan = site
            .json("POST", "/v1/zones/example.org/records/plan", &body)
            .await
            .ok();
        let after = &plan["changes"][0]["after"];
        assert_eq!(after["data"], json!([stored]), "{typed}");

        let modified = plan["modified"].to_string();
        let body = json!({"records": plan["records"]});
        site.json_with(
            "POST",
            "/v1/zones/example.org/records",
            &[("if-match", &modified)],
            &body,
        )
        .await
        .ok();
        let listed = site
            .get(&format!("/v1/zones/example.org/records?host={name}"))
            .await
            .ok();
        assert!(
            listed["items"].as_array().expect("a list").contains(after),
            "{listed}"
        );
    }
}

#[tokio::test]
async fn a_record_plan_changes_nothing_and_fails_as_the_write_would() {
    let site = site_with_zone().await;
    let plan = async |records: Value| {
        site.json(
            "POST",
            "/v1/zones/example.org/records/plan",
            &json!({"records": records}),
        )
        .await
    };
    let www = json!({"name": "www.example.org.", "type": "A", "ttl": 60, "data": ["10.0.0.1"]});
    let web = json!({"name": "web.example.org.", "type": "A", "ttl": 60, "data": ["10.0.0.1"]});
    let removal = json!({"name": "www", "type": "A"});
    assert_eq!(
        plan(json!([removal, web])).await.ok()["changes"],
        json!([{"before": null, "after": web}, {"before": www, "after": null}])
    );
    assert_eq!(plan(json!([removal, www])).await.ok()["changes"], json!([]));
    plan(json!([{"name": "www", "type": "A", "data": ["999.1.1.1"]}]))
        .await
        .problem(400, "field_invalid", &["records[0].data"]);
    plan(json!([{"name": "www", "type": "CNAME", "data": ["web"]}]))
        .await
        .problem(409, "zone_alias_not_alone", &[]);
}

#[tokio::test]
async fn plans_and_history_have_the_diff_of_a_text() {
    let site = site().await;
    let old = "a:\n  enabled: true\nb:\n  enabled: true\nc:\n  enabled: false\n";
    let new = "a:\n  enabled: true\nb:\n  enabled: false\nc:\n  enabled: false\n";
    let expected = "@@ -2,5 +2,5 @@\n   enabled: true\n b:\n-  enabled: true\n+  enabled: false\n c:\n   enabled: false\n";
    let from = site.put("flags", old).await["revision"].clone();
    let manifest = json!({"objects": [{"kind": "kv", "key": "flags", "value": new}]});
    let plan = site.json("POST", "/v1/plan", &manifest).await.ok();
    assert_eq!(plan["steps"][0]["fields"][0]["diff"], expected);

    site.put("flags", new).await;
    let history = site.get(&format!("/v1/diff?from={from}")).await.ok();
    let fields = history["items"][0]["fields"].as_array().expect("a list");
    let diffs: Vec<_> = fields.iter().filter_map(|field| field["diff"].as_str()).collect();
    assert_eq!(diffs, [expected]);
}

#[tokio::test]
async fn table_settings_accept_the_examples_in_their_descriptions() {
    let site = site().await;
    let mut examples = 0;
    for setting in OF_THE_SITE.iter().filter(|setting| setting.kind == Kind::Table) {
        for example in setting
            .about
            .split('`')
            .filter(|part| part.starts_with('{') && *part != "{version}")
        {
            site.set(json!({setting.name: example})).await.ok();
            examples += 1;
        }
    }
    assert!(examples >= 4);
    site.set(json!({"dns.views": "inside"}))
        .await
        .problem(400, "field_invalid", &["JSON or TOML"]);
}
