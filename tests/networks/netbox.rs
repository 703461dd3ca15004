//! Synchronization from a mock of NetBox 4's REST API.

use crate::running::{json, told};
use crate::support::command::words;
use crate::support::{Cluster, eventually};
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::{Json, Router, routing::get};
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};

const TOKEN: &str = "0123456789abcdef0123456789abcdef01234567";
/// NetBox's `MAX_PAGE_SIZE`, which silently overrides a larger `limit`.
const PAGE_ITEMS_MAX: usize = 2;

#[derive(Default)]
struct Data {
    /// The status of each device, whose ID is its position plus one.
    statuses: Vec<&'static str>,
    /// Makes every page after the first fail.
    is_failing: bool,
}

type Shared = Arc<Mutex<Data>>;

fn choice(value: &str) -> Value {
    json!({"value": value, "label": value.to_uppercase()})
}

fn brief(id: usize, name: &str) -> Value {
    json!({"id": id, "url": "http://netbox.invalid/api/", "display": name, "name": name, "slug": name, "description": ""})
}

/// The objects that an endpoint lists for one device.
fn objects(endpoint: &str, id: usize, status: &str) -> Vec<Value> {
    let name = format!("hpc-{id}.example.org");
    let (own, bmc) = (format!("10.20.0.{}/24", 10 + id), format!("10.21.0.{id}/24"));
    // The first devices leave their rack when they are decommissioned.
    let rack = (status != "decommissioning" || id > 2).then(|| brief(40, "Rack 7"));
    let interface = |number: usize, interface: &str, mgmt_only: bool| {
        json!({
            "id": 10 * id + number, "device": brief(id, &name), "name": interface, "type": choice("1000base-t"),
            "enabled": true, "mgmt_only": mgmt_only, "mac_address": format!("52:54:00:AA:0{number}:0{id}"), "mtu": null,
        })
    };
    let address = |number: usize, address: &str, role: Value| {
        json!({
            "id": 10 * id + number, "address": address, "vrf": null, "status": choice("active"), "role": role,
            "assigned_object_type": "dcim.interface", "assigned_object_id": 10 * id + number % 2, "dns_name": "",
        })
    };
    match endpoint {
        "dcim/devices/" => vec![json!({
            "id": id, "name": name, "serial": format!("S{}", id.min(5)),
            "role": brief(1, "compute"), "site": brief(1, "north"), "rack": rack, "position": 12.0,
            "status": choice(status), "primary_ip4": {"id": 10 * id, "address": own}, "primary_ip6": null,
            "oob_ip": {"id": 10 * id + 1, "address": bmc}, "tenant": null, "tags": [], "custom_fields": {},
        })],
        "dcim/interfaces/" => vec![interface(0, "eno1", false), interface(1, "iDRAC", true)],
        "ipam/ip-addresses/" => vec![
            address(0, &own, Value::Null),
            address(1, &bmc, Value::Null),
            address(2, &format!("2001:db8:20::{id}/64"), Value::Null),
            address(4, "10.20.0.250/24", choice("vrrp")),
        ],
        _ => panic!("unknown endpoint {endpoint}"),
    }
}

async fn list(
    State(data): State<Shared>,
    Path(endpoint): Path<String>,
    Query(query): Query<Vec<(String, String)>>,
    headers: HeaderMap,
) -> (StatusCode, Json<Value>) {
    if headers
        .get("authorization")
        .is_none_or(|value| *value != format!("Token {TOKEN}"))
    {
        return (StatusCode::FORBIDDEN, Json(json!({"detail": "Invalid token"})));
    }
    let numbers = |name: &str| -> Vec<usize> {
        let values = query.iter().filter(|(key, _)| key == name);
        values
            .map(|(_, value)| value.parse().expect("a number"))
            .collect()
    };
    let (offset, limit, ids) = (numbers("offset")[0], numbers("limit")[0], numbers("device_id"));
    let data = data.lock().expect("not poisoned");
    if data.is_failing && offset > 0 {
        return (
            StatusCode::INTERNAL_SERVER_ERROR,
            Json(json!({"error": "the database is down"})),
        );
    }
    let devices = (1..)
        .zip(&data.statuses)
        .filter(|(id, _)| ids.is_empty() || ids.contains(id));
    let all = Vec::from_iter(devices.flat_map(|(id, status)| objects(&endpoint, id, status)));
    let end = all.len().min(offset + limit.min(PAGE_ITEMS_MAX));
    let next = (end < all.len()).then(|| format!("http://netbox.invalid/api/{endpoint}?offset={end}"));
    let page = json!({"count": all.len(), "next": next, "previous": null, "results": all[offset..end]});
    (StatusCode::OK, Json(page))
}

/// Starts a cluster that is configured for a mock with six devices, of which the last two have the same serial number.
fn site() -> (Cluster, Shared, tokio::runtime::Runtime) {
    let data = Shared::new(Mutex::new(Data {
        statuses: vec![
            "active",
            "active",
            "offline",
            "planned",
            "decommissioning",
            "active",
        ],
        is_failing: false,
    }));
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let listener = runtime
        .block_on(tokio::net::TcpListener::bind("127.0.0.1:0"))
        .expect("a port");
    let address = listener.local_addr().expect("an address");
    let router = Router::new()
        .route("/api/{*endpoint}", get(list))
        .with_state(data.clone());
    runtime.spawn(async { axum::serve(listener, router).await });

    let cluster = Cluster::start_with_keys(1);
    put_token(&cluster, TOKEN);
    told(
        &cluster,
        &format!("settings set netbox.url=http://{address} netbox.token_secret=netbox"),
    );
    (cluster, data, runtime)
}

fn put_token(cluster: &Cluster, token: &str) {
    let file = cluster.file("token", &format!("{token}\r\n"));
    told(cluster, &format!("secret put netbox --file {file}"));
}

fn states(cluster: &Cluster) -> Vec<Value> {
    let list = json(cluster, "machine list");
    let machines = list["items"].as_array().expect("machines").iter();
    machines.map(|machine| machine["state"].clone()).collect()
}

#[test]
fn a_synchronization_shows_its_plan_and_a_second_one_changes_nothing() {
    let (cluster, data, _runtime) = site();
    let plan = told(&cluster, "machine sync --dry-run");
    assert!(
        plan.contains("+ machine S4") && plan.contains("+ network net-10-20-0-0-24"),
        "{plan}"
    );
    assert!(plan.contains("hpc-5.example.org, hpc-6"), "{plan}");

    data.lock().expect("not poisoned").is_failing = true;
    let message = cluster.refusal(&words("machine sync --yes"));
    assert!(message.contains("the database is down"), "{message}");
    data.lock().expect("not poisoned").is_failing = false;
    put_token(&cluster, "expired-token");
    let message = cluster.refusal(&words("machine sync --yes"));
    assert!(
        message.contains("Invalid token") && !message.contains("expired-token"),
        "{message}"
    );
    assert!(states(&cluster).is_empty());

    put_token(&cluster, TOKEN);
    told(&cluster, "machine sync --yes");
    assert_eq!(
        states(&cluster),
        ["healthy", "healthy", "unreachable", "uninitialized"]
    );
    let machine = json(&cluster, "machine get hpc-2");
    assert_eq!(
        (&machine["rack"], &machine["role"]),
        (&json!(7), &json!("compute"))
    );
    assert_eq!(machine["bmc"]["address"], "10.21.0.2");
    assert_eq!(
        machine["interfaces"],
        json!([{"name": "eno1", "mac": "52:54:00:aa:00:02", "addresses": ["10.20.0.12", "2001:db8:20::2"]}])
    );

    // A state that Onward has set since is not overwritten by an unchanged status.
    told(&cluster, "machine state hpc-1 unhealthy");
    let second = json(&cluster, "machine sync --yes");
    assert_eq!(
        (&second["changes"], &second["unchanged"]),
        (&json!([]), &json!(4))
    );
    assert_eq!(
        json(&cluster, "machine get hpc-2")["modified"],
        machine["modified"]
    );
}

#[test]
fn the_schedule_applies_changes_but_not_a_mass_retirement() {
    let (cluster, data, _runtime) = site();
    told(&cluster, "settings set netbox.interval_s=10");
    eventually("the machines are registered", || states(&cluster).len() == 4);
    data.lock().expect("not poisoned").statuses = vec!["decommissioning"; 4];
    eventually("there is an alarm", || {
        String::from_utf8_lossy(&cluster.cli(&["status"]).stdout).contains("would retire or renumber 4")
    });
    assert_eq!(states(&cluster)[0], "healthy");
    // An address conflict does not block a retirement.
    told(&cluster, "machine set S3 --interface eno1=10.20.0.99");
    told(
        &cluster,
        "machine register S9 --rack 1 --role worker --interface eno1=10.20.0.13",
    );
    told(&cluster, "machine sync --yes");
    assert_eq!(states(&cluster)[..4], ["retiring"; 4]);
}
