//! Machines by host name, and the addresses of servers.

use super::Site;
use super::access::SECRET;
use super::settings::site as upgraded;
use onward_statemachine::system::FEATURE_LEVEL_MAX;
use serde_json::{Value, json};

fn machine(serial: &str, name: &str, index: u32) -> Value {
    json!({"kind": "machine", "serial": serial, "name": name, "rack": 0, "index": index, "role": "worker",
        "bmc": {"kind": "redfish", "address": format!("10.9.0.{index}")}})
}

/// A plan that gives index 1 of rack 0 the address of the test's server.
fn loopback_plan() -> Value {
    json!({"kind": "address_plan", "index_offset": 1, "machines_per_rack_max": 40, "addresses_per_machine": 1,
        "machines": {"cidr": "127.0.0.0/16", "range_bits": 8, "mask_bits": 16, "gateway_offset": 254}})
}

async fn apply(site: &Site, objects: &[Value]) -> super::Answered {
    site.json("POST", "/v1/apply", &json!({"objects": objects})).await
}

#[tokio::test]
async fn history_knows_host_names_power_orders_and_reboots() {
    let site = upgraded().await;
    let to = apply(&site, &[machine("S1", "hpc-08", 5)]).await.ok()["revision"].clone();
    let mut changed = machine("S1", "web-1", 5);
    changed["notes"] = json!({"owner": "physics"});
    changed["client_id"] = json!("lab");
    apply(&site, &[changed]).await.ok();
    site.json(
        "POST",
        "/v1/machines/web-1/labels",
        &json!({"set": {"gpu": "yes"}}),
    )
    .await
    .ok();
    site.json("POST", "/v1/machines/web-1/power", &json!({"action": "on"}))
        .await
        .ok();
    site.json("POST", "/v1/reboots", &json!({"serials": ["web-1"]}))
        .await
        .ok();
    site.propose(json!({"Reboots": {"Begin": {"round": 1, "serial": "S1"}}}))
        .await;
    for path in [
        "/v1/why?object=machine/WEB-1",
        // No machine has this name any more.
        "/v1/why?object=machine/hpc-08",
        "/v1/timeline?object=machine/web-1",
    ] {
        let events = site.get(path).await.ok().to_string();
        for event in ["registered", "ordered", "began"] {
            assert!(events.contains(event), "{event}: {events}");
        }
    }

    let revert = async |object: &str| {
        site.json("POST", "/v1/revert", &json!({"to": to, "objects": [object]}))
            .await
    };
    for unknown in ["machine/hpc-80", "kv/missing", "zone/missing.example"] {
        revert(unknown).await.problem(404, "not_found", &[unknown]);
    }
    // The name that the machine had at that revision.
    revert("machine/hpc-08").await.ok();
    let reverted = site.get("/v1/machines/hpc-08").await.ok();
    assert_eq!(reverted["labels"], json!({}));
    assert!(
        reverted["notes"].is_null() && reverted["client_id"].is_null(),
        "{reverted}"
    );
}

#[tokio::test]
async fn roles_match_host_names() {
    let site = Site::closed().await;
    let objects =
        json!({"objects": [machine("S1", "hpc-08", 5), machine("S2", "web-1", 6), machine("S3", "hpd", 7)]});
    site.as_token(SECRET, "POST", "/v1/apply", &objects).await.ok();
    site.role("hpc", &["read,write machine/hpc-*", "read machine/web-1"])
        .await;
    site.token("hpc", "onward_hpc", "hpc").await;
    let list = async || {
        site.as_token("onward_hpc", "GET", "/v1/machines?show=serial", &Value::Null)
            .await
            .ok()
    };
    assert_eq!(
        list().await["items"],
        json!([]),
        "members of earlier releases match only serials"
    );
    site.propose(json!({"System": {"RaiseFeatureLevel": {"level": FEATURE_LEVEL_MAX}}}))
        .await;
    let listed = list().await;
    assert_eq!(listed["items"], json!([{"serial": "S1"}, {"serial": "S2"}]));
    let label = async |machine: &str| {
        let path = format!("/v1/machines/{machine}/labels");
        site.as_token("onward_hpc", "POST", &path, &json!({"set": {"gpu": "yes"}}))
            .await
    };
    label("S1").await.ok();
    label("hpc-08").await.ok();
    for other in ["S2", "web-1", "S3"] {
        label(other).await.problem(403, "forbidden", &[]);
    }
}

#[tokio::test]
async fn a_machine_does_not_get_the_address_of_a_server() {
    let refused = |response: super::Answered| {
        response.problem(409, "machine_address_taken", &["`S1`", "127.0.0.1", "server 1"])
    };
    let site = upgraded().await;
    apply(&site, &[machine("S1", "a", 1)]).await.ok();
    refused(apply(&site, &[loopback_plan()]).await);

    let site = upgraded().await;
    apply(&site, &[loopback_plan()]).await.ok();
    let machines = json!({"machines": [{"serial": "S1", "rack": 0, "index": 1, "role": "worker"}]});
    for path in ["/v1/machines", "/v1/placements"] {
        refused(site.json("POST", path, &machines).await);
    }
    apply(&site, &[machine("S1", "a", 2)]).await.ok();
    let mut moved = machine("S1", "a", 1);
    refused(apply(&site, &[moved.clone()]).await);
    moved["labels"] = json!({"onward-server": "true"});
    apply(&site, &[moved]).await.ok();
}
