//! The server's and the console's side of machine tasks. The test sends the requests of the service image, which `make metal` runs.

use crate::console::console_of;
use crate::running::{RUN, Source, declare, json, told};
use crate::support::command::words;
use crate::support::{Cluster, agents, eventually, http_builder};
use serde_json::{Value, json};
use std::net::IpAddr;

const MAC: &str = "52:54:00:00:00:01";
const POOL: u8 = 200;
const OWN: u8 = 1;

/// A request from the host with this number, which is a POST if it has a body.
fn request(cluster: &Cluster, host: u8, path: &str, body: Option<Value>) -> String {
    let client = http_builder()
        .local_address(IpAddr::from([127, 68, 0, host]))
        .build()
        .expect("a client");
    let url = format!("{}/boot/v1/{path}", cluster.nodes[0].http);
    let request = body.map_or(client.get(&url), |body| client.post(&url).json(&body));
    request.send().expect("a response").text().expect("a body")
}

fn poll(cluster: &Cluster, host: u8, token: &str) -> Value {
    let disk = json!({"id": "D1", "name": "sda", "wwn": "", "model": "Blank", "bytes": 1_u64 << 36, "kind": "ssd", "is_external": false, "content": []});
    let hardware = json!({
        "firmware": {"serial": "S1"}, "model": "Rack server", "is_uefi": true, "cpu_model": "", "cpus": 8,
        "memory_bytes": 1_u64 << 34, "disks": [disk], "interfaces": [{"name": "eno1", "mac": MAC}],
    });
    let text = request(
        cluster,
        host,
        "service",
        Some(json!({"token": token, "image": "1", "mac": MAC, "hardware": hardware})),
    );
    serde_json::from_str(&text).expect(&text)
}

fn report(cluster: &Cluster, token: &str, report: &Value) -> String {
    request(
        cluster,
        OWN,
        "service/progress",
        Some(json!({"serial": "S1", "token": token, "report": report})),
    )
}

fn boot(cluster: &Cluster, host: u8, serial: &str) -> String {
    request(cluster, host, &format!("ipxe?serial={serial}&mac={MAC}"), None)
}

fn phase(cluster: &Cluster) -> Value {
    json(cluster, "machine task get S1")["phase"].clone()
}

#[test]
fn a_discovered_machine_is_installed_from_the_console_and_not_wiped_with_its_data() {
    let cluster = Cluster::start_with_keys(1);
    told(&cluster, "network set lab 127.68.0.0/24");
    told(
        &cluster,
        &format!(
            "asset put onward-system 1 {}",
            cluster.file("system.squashfs", "image")
        ),
    );
    assert!(boot(&cluster, POOL, "S1").contains("no machine is registered"));
    told(&cluster, "settings set boot.inspect=127.68.0.0/24");
    eventually("it gets the image", || {
        boot(&cluster, POOL, "S1").contains("rdinit")
    });
    eventually("it is inspected", || {
        poll(&cluster, POOL, "first")["Wait"].is_string()
            && cluster.ok(&words("machine discovered")).contains("8 CPUs")
    });

    let browser = console_of(&cluster.nodes[0]);
    browser.go("machines");
    browser.press(&format!("Register {MAC}"));
    browser.confirm("Register");
    browser.go("machine/S1");
    browser.press("Install");
    browser.press("Review");
    browser.shows("Everything on these disks is erased");
    browser.fill("Type S1 to confirm", "S1");
    browser.confirm("Install");

    assert_eq!(poll(&cluster, POOL, "first"), "RenewAddress");
    assert!(poll(&cluster, OWN, "first")["Run"].is_object());
    assert!(poll(&cluster, OWN, "second")["Wait"].is_string());
    assert!(report(&cluster, "first", &json!("Writing")).contains("has failed"));
    browser.shows("the machine restarted");
    told(&cluster, "machine task retry S1 --yes --no-wait");
    let job = &poll(&cluster, OWN, "second")["Run"];
    assert_eq!(job["task"]["plan"]["disks"][0]["id"], "D1");
    report(
        &cluster,
        "second",
        &json!({"Step": {"text": "copying the system", "output": "$ mkfs"}}),
    );
    browser.shows("copying the system");
    assert_eq!(browser.barriers(), Vec::<String>::new());
    std::fs::write(
        concat!(env!("CARGO_TARGET_TMPDIR"), "/machine-task.png"),
        browser.picture(),
    )
    .unwrap();
    for step in ["Finished", "Booted"] {
        assert_eq!(report(&cluster, "second", &json!(step)), "");
    }
    assert_eq!(phase(&cluster), "joining");
    let (node, _agent) = cluster.add_agent(&cluster.agent_dir("agent"), job["join_token"].as_str().unwrap());
    browser.shows("install: done");
    assert!(boot(&cluster, OWN, "S1").contains("Booting from the disk"));
    drop(browser);

    told(&cluster, "settings set apps.run_on_servers=false");
    declare(&cluster, "web", &[RUN]);
    Source::new().deploy(&cluster, "web");
    cluster.ok(&["exec", "web", "--", "sh", "-c", "echo 1 >$DATA_DIR/orders"]);
    eventually("the agent has data", || {
        cluster.ok(&words("app data list web")).contains("current")
    });
    told(&cluster, "machine wipe S1 --yes --no-wait");
    let waits_for =
        |cause: &str| eventually(cause, || cluster.ok(&words("machine task list")).contains(cause));
    waits_for("stores the data of `web`");
    told(&cluster, "app delete web --yes");
    waits_for("the deleted app `web`");
    told(&cluster, "machine task cancel S1");
    assert_eq!(json(&cluster, "machine get S1")["state"], "healthy");

    told(&cluster, "machine retire S1 --yes");
    eventually("the retirement is held", || {
        cluster
            .ok(&words("alarm list"))
            .contains("only data of deleted apps")
    });
    assert!(told(&cluster, &format!("node remove {node} --yes")).contains("only data of these deleted apps"));
}

#[test]
fn only_the_right_machine_gets_a_wipe_template_and_only_while_its_task_stands() {
    let cluster = Cluster::start(1);
    told(&cluster, "network set lab 127.68.0.0/24");
    told(
        &cluster,
        &format!("machine register S1 --rack 1 --role worker --interface eth0={MAC},127.68.0.{OWN}"),
    );
    let template = cluster.file("wipe.ipxe", "#!ipxe\necho ERASE\n");
    told(
        &cluster,
        &format!("boot template set wipe --type ipxe -l state=retiring -f {template}"),
    );
    for command in [&["wipe"][..], &["power", "off"]] {
        let output = cluster.cli(&[&["machine"], command, &["-l", "", "--yes"]].concat());
        assert!(String::from_utf8_lossy(&output.stderr).contains("the selector is empty"));
        assert!(!output.status.success());
    }
    let update = format!("boot template set wipe --type ipxe -f {template}");
    told(&cluster, &update);
    assert!(!boot(&cluster, OWN, "").contains("ERASE"));
    let widened = cluster.cli(&words(&format!("{update} -l role=worker")));
    assert!(String::from_utf8_lossy(&widened.stderr).contains("machines in service"));
    told(&cluster, "machine retire S1 --yes");
    assert!(!boot(&cluster, OWN, "").contains("ERASE"));

    told(&cluster, "machine wipe S1 --yes --no-wait");
    assert!(request(&cluster, POOL, "ipxe?serial=S1&mac=52:54:00:00:00:02", None).contains("in conflict"));
    assert!(boot(&cluster, POOL, "").contains("in conflict"));
    assert!(boot(&cluster, POOL, "&uuid=5d4c4544-9234-4a10-8057-b4c04f563226").contains("unknown UUID"));
    assert!(boot(&cluster, OWN, "S2").contains("in conflict"));
    assert!(request(&cluster, OWN, "ipxe/S1", None).contains("in conflict"));
    assert!(boot(&cluster, OWN, "").contains("in conflict"));
    assert_eq!(phase(&cluster), "armed");
    assert!(boot(&cluster, OWN, "S1").contains("ERASE"));

    // The card has moved to a board without identifiers.
    assert!(boot(&cluster, OWN, "Default%20string").contains("in conflict"));
    assert!(request(&cluster, OWN, "report/S1?wiped", Some(Value::Null)).contains("in conflict"));
    assert!(told(&cluster, "machine resolve S1 --accept --yes").contains("task retry S1"));
    assert!(!boot(&cluster, OWN, "Default%20string").contains("ERASE"));
    told(&cluster, "machine task retry S1 --yes --no-wait");
    assert!(boot(&cluster, OWN, "Default%20string").contains("ERASE"));
    for path in ["report/S1?wiped=", "report/S1?wiped", "report/S1"] {
        request(&cluster, OWN, path, Some(Value::Null));
    }
    assert_eq!(phase(&cluster), "failed");
    let other_task = format!("{}/v1/machines/S1/task/retry?task=1", cluster.nodes[0].http);
    assert_eq!(
        http_builder()
            .build()
            .unwrap()
            .post(other_task)
            .send()
            .unwrap()
            .status(),
        409
    );
    assert!(!boot(&cluster, OWN, "S1").contains("ERASE"));
    told(&cluster, "machine task retry S1 --yes --no-wait");
    told(&cluster, "machine task cancel S1");
    assert!(!boot(&cluster, OWN, "S1").contains("ERASE"));
}

#[test]
fn a_mac_address_alone_gets_a_wipe_template_only_after_its_board_is_accepted() {
    let cluster = Cluster::start(1);
    told(&cluster, "network set lab 127.68.0.0/24");
    told(
        &cluster,
        &format!(
            "machine register S1 --name s1 --rack 1 --role worker --interface eth0={MAC},127.68.0.{OWN}"
        ),
    );
    let template = cluster.file("wipe.ipxe", "#!ipxe\necho ERASE\n");
    told(
        &cluster,
        &format!("boot template set wipe --type ipxe -l state=retiring -f {template}"),
    );
    // A boot that is refused must not establish the board's identity.
    told(&cluster, "machine retire S1 --yes");
    assert!(boot(&cluster, OWN, "OTHER").contains("it is retiring"));
    told(&cluster, "machine wipe S1 --yes --no-wait");
    assert!(boot(&cluster, OWN, "OTHER").contains("unconfirmed serial"));
    told(&cluster, "machine resolve S1");
    assert!(boot(&cluster, OWN, "Default%20string").contains("no serial or UUID"));
    told(&cluster, "machine resolve S1 --accept --yes");
    told(&cluster, "machine task retry S1 --yes --no-wait");
    assert!(boot(&cluster, OWN, "Default%20string").contains("ERASE"));
    assert!(told(&cluster, "machine task list").contains("has requested its wipe template"));
    assert!(boot(&cluster, OWN, "OTHER").contains("in conflict"));
    told(&cluster, "machine resolve S1 --accept --yes");
    assert!(told(&cluster, "machine task retry S1 --yes --no-wait").contains("board with serial OTHER"));
}

#[test]
fn a_clone_of_an_agent_is_refused_even_after_the_original_stops() {
    let cluster = Cluster::start_with_keys(1);
    let (first, second) = (cluster.agent_dir("original"), cluster.agent_dir("clone"));
    let (id, original) = cluster.add_agent(&first, &cluster.join_token(&[]));
    let address = cluster.listed(id)["agent"]["address"].clone();
    assert!(address.is_string());
    std::fs::create_dir_all(second.join("data/agent")).unwrap();
    for name in ["data/agent/key", "data/agent/enrollment.json"] {
        std::fs::copy(first.join(name), second.join(name)).unwrap();
    }
    let refusals = || {
        std::fs::read_to_string(second.join("onward.log"))
            .unwrap()
            .matches("is a clone")
            .count()
    };
    let _clone = agents::run(&second);
    eventually("the clone is refused", || refusals() == 1);
    drop(original);
    let _again = agents::run(&second);
    eventually("it stays refused", || refusals() == 2);
    assert_eq!(cluster.listed(id)["agent"]["address"], address);
}
