//! Each fault of a site has its alarm in the summary and in the status of the cluster, and its metric.

use super::Site;
use super::settings::site;
use onward_node::testing::services::{instance, propose};
use onward_node::testing::zones;
use onward_statemachine::Millis;
use onward_statemachine::dns::zones::{Command as ZoneCommand, Denial, SIGNED_FOR, SigningKey, Stage};
use onward_statemachine::services::catalog::{self, Health, Id};
use serde_json::{Value, json};

impl Site {
    async fn summary(&self) -> Value {
        self.get("/v1/summary").await.ok()
    }

    async fn is_well(&self) {
        assert_eq!(self.summary().await["alarms"], json!([]));
    }

    /// The site has one alarm, with these words, and this line among its metrics.
    async fn has_alarm(&self, topic: &str, words: &str, metric: &str) {
        let summary = self.summary().await;
        let [alarm] = summary["alarms"].as_array().expect("a list").as_slice() else {
            panic!("{summary}");
        };
        let text = alarm["text"].as_str().expect("text");
        assert!(
            alarm["topic"] == topic && text.contains(words) && text.contains("`onward "),
            "{alarm}"
        );
        assert_eq!(self.get("/v1/cluster").await.ok()["alarms"], json!([text]));
        let answer = self.raw("GET", "/metrics", &[], "").await;
        let body = http_body_util::BodyExt::collect(answer.into_body()).await;
        let metrics = String::from_utf8(body.expect("a body").to_bytes().into()).expect("is text");
        for line in [metric, &format!("onward_alarms{{topic=\"{topic}\"}} 1")] {
            assert!(
                metrics.lines().any(|found| found == line),
                "{line} is not in {metrics}"
            );
        }
    }

    pub(super) async fn register(&self, serial: &str, states: &[&str]) {
        let path = format!("/v1/machines/{serial}");
        self.json(
            "PUT",
            &path,
            &json!({"serial": serial, "rack": 0, "role": "worker"}),
        )
        .await
        .ok();
        for state in states {
            self.json("POST", &format!("{path}/state"), &json!({"state": state}))
                .await
                .ok();
        }
    }
}

#[tokio::test]
async fn an_empty_site_says_what_to_do_first_and_the_past_what_it_lacks() {
    let site = site().await;
    let empty = site.summary().await;
    assert!(
        empty["first_steps"].to_string().contains("onward machine import"),
        "{empty}"
    );
    site.register("S1", &[]).await;
    let now = site.summary().await;
    assert_eq!((&now["first_steps"], &now["left_out"]), (&json!([]), &json!([])));
    assert_eq!(
        (&now["machines"]["uninitialized"], &now["servers"]["leader"]),
        (&json!(1), &json!(1))
    );
    let past = site
        .get(&format!("/v1/summary?at={}", empty["revision"]))
        .await
        .ok();
    assert_eq!(
        (&past["machines"]["uninitialized"], &past["servers"]),
        (&json!(0), &Value::Null)
    );
    assert!(past["left_out"].to_string().contains("certificates"), "{past}");
}

#[tokio::test]
async fn machines_that_fail() {
    let site = site().await;
    site.register("S1", &["healthy"]).await;
    site.is_well().await;
    site.register("S2", &["healthy", "unhealthy"]).await;
    site.has_alarm(
        "machines",
        "machine `S2` is unhealthy",
        "onward_machines{state=\"unhealthy\"} 1",
    )
    .await;
    site.register("S2", &["healthy", "unreachable"]).await;
    site.register("S1", &["unreachable"]).await;
    let summary = site.summary().await;
    assert_eq!(summary["machines"]["unreachable"], 2);
    let texts = summary["alarms"].to_string();
    for serial in ["S1", "S2"] {
        assert!(
            texts.contains(&format!("machine `{serial}` is unreachable")),
            "{texts}"
        );
    }
}

#[tokio::test]
async fn a_pool_that_fills_up_whether_the_site_or_a_file_has_it() {
    const POOL: &str = "10.0.0.1-10.0.0.10/24 via 10.0.0.254";
    for is_in_file in [false, true] {
        let site = site().await;
        match is_in_file {
            true => {
                site.report(1, json!({"dhcp.pools": json!([POOL]).to_string()}), &[])
                    .await;
            }
            false => drop(site.set(json!({"dhcp.pools": [POOL]})).await.ok()),
        }
        // The first and the last lie beside the pool.
        for number in [0, 11, 1, 2, 3, 4, 5, 6, 7, 8, 10] {
            site.is_well().await;
            let (address, client) = (format!("10.0.0.{number}"), format!("52:54:00:00:00:{number:02}"));
            let take = json!({"address": address, "client": client, "host": null, "duration_ms": 60_000});
            site.propose(json!({"Leases": {"Take": take}})).await;
        }
        site.has_alarm(
            "dhcp",
            "is nearly full (9 of 10",
            "onward_dhcp_pool_used{pool=\"10.0.0.1-10.0.0.10\"} 9",
        )
        .await;
        site.node.set_now(Millis(60_001));
        site.is_well().await;

        for (port, is_disabled) in [(json!(null), true), (json!(67), false), (json!(0), true)] {
            site.set(json!({"dhcp.port": port})).await.ok();
            assert_eq!(site.get("/v1/summary").await.ok()["dhcp_disabled"], is_disabled);
        }
    }
}

#[tokio::test]
async fn a_copied_zone_that_is_not_answered() {
    let site = site().await;
    let zone = zones::name("example");
    let servers = vec!["192.0.2.1:53".parse().expect("an address")];
    zones::put(
        &site.node,
        ZoneCommand::Follow {
            zone: zone.clone(),
            servers,
            key: None,
        },
    );
    site.has_alarm("zones", "has not been transferred", "onward_dns_zones_failing 1")
        .await;
    zones::put(
        &site.node,
        ZoneCommand::Follow {
            zone: zone.clone(),
            servers: Vec::new(),
            key: None,
        },
    );
    zones::replace(&site.node, 1, Vec::new());
    let servers = vec!["192.0.2.1:53".parse().expect("an address")];
    zones::put(
        &site.node,
        ZoneCommand::Follow {
            zone: zone.clone(),
            servers,
            key: None,
        },
    );
    site.is_well().await;
    site.node.set_now(Millis(30 * 24 * 3_600_000));
    zones::put(&site.node, ZoneCommand::Expire { zone });
    site.has_alarm(
        "zones",
        "could not be refreshed from a primary",
        "onward_dns_zones_failing 1",
    )
    .await;
}

#[tokio::test]
async fn signatures_that_are_not_renewed() {
    let site = site().await;
    zones::replace(&site.node, 1, Vec::new());
    let keys = vec![SigningKey {
        algorithm: 15,
        number: 1,
        public: vec![7; 32],
        stage: Stage::Present,
    }];
    let zone = zones::name("example");
    zones::put(
        &site.node,
        ZoneCommand::Sign {
            zone,
            denial: Denial::Nsec,
            keys,
            expect: None,
        },
    );
    site.is_well().await;
    for (per_mille, words) in [(800, "expire soon"), (1001, "expired DNSSEC signatures")] {
        site.node.set_now(Millis(u64::from(SIGNED_FOR) * per_mille));
        site.has_alarm("zones", words, "onward_dns_zones_failing 1").await;
    }
}

#[tokio::test]
async fn services_without_an_instance_that_serves_share_an_alarm_where_they_are_many() {
    let site = site().await;
    for number in 0..20 {
        let name = format!("web-{number}");
        propose(
            &site.node,
            catalog::Command::Register {
                registrations: vec![instance(&name, "a")],
            },
        );
        propose(
            &site.node,
            catalog::Command::SetHealth {
                id: Id::new(&name, "a"),
                health: Health::Critical,
            },
        );
        if number == 0 {
            site.has_alarm(
                "services",
                "`web-0` has no serving instances",
                "onward_services_failing 1",
            )
            .await;
        }
    }
    let summary = site.summary().await;
    assert_eq!(summary["services"], json!({"count": 20, "failing": 20}));
    assert_eq!(
        summary["alarms"][3]["text"],
        "17 more similar alarms: see `onward alarm list services`"
    );
}

#[tokio::test]
async fn a_storage_near_its_quota() {
    let site = site().await;
    let write = json!({"writes": [{"oid": "1", "text": "x".repeat(950)}]});
    site.json("POST", "/v1/objects/transactions", &write).await.ok();
    site.propose(json!({"Objects": {"OpenStorage": {"name": "1"}}}))
        .await;
    site.is_well().await;
    let settings = json!({"quota": 1000, "history_ms": null, "keep_unreferenced": false});
    site.propose(json!({"Objects": {"SetStorage": {"storage": 0, "settings": settings}}}))
        .await;
    site.has_alarm(
        "storages",
        "storage `1` is using 95%",
        "onward_objects_quota_bytes{storage=\"1\"} 1000",
    )
    .await;
}

#[tokio::test]
async fn files_near_their_quota() {
    let site = site().await;
    let put = json!({"name": "a", "digest": "7".repeat(64), "size": 1 << 20, "expect": null, "quota": null});
    site.propose(json!({"Files": {"Put": put}})).await;
    site.is_well().await;
    site.set(json!({"files.quota_mib": 1})).await.ok();
    site.has_alarm("files", "100% of their quota", "onward_files_quota_bytes 1048576")
        .await;
}
