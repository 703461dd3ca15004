//! Machines that join as agents with the boot templates in `examples/agents`, and are then rebooted and retired.

use crate::addons::replicas;
use crate::console::console_of;
use crate::power::{certificate, put_accounts};
use crate::running::{RUN, Source, answers, copies, declare, json, told};
use crate::support::agents::OwnAgent;
use crate::support::{Cluster, Process, agents, eventually, eventually_within, http_builder};
use reqwest::Method;
use serde_json::{Value, json};
use std::fs;
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};

const PLAN: &str = "kind: address_plan
index_offset: 3
machines_per_rack_max: 28
addresses_per_machine: 1
machines: {cidr: 127.69.0.0/21, range_bits: 8, mask_bits: 24, gateway_offset: 254}
";
/// The address that the plan gives the machine.
const ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 69, 2, 4);
/// The address of machine 1 in `controllers.py`.
const BMC: &str = "127.69.0.2";
const USER_DATA: &str = "cloud-init/S1/user-data";
const IGNITION: &str = "ignition/S1";

/// Starts a server with the shipped templates, and registers machine `S1` with these additional flags.
fn site(flags: &str) -> Cluster {
    register_machine(Cluster::start_with_keys(1), flags)
}

fn register_machine(cluster: Cluster, flags: &str) -> Cluster {
    let plan = cluster.file("plan.yaml", PLAN);
    told(&cluster, &format!("apply -f {plan} -f examples/agents --yes"));
    told(
        &cluster,
        &format!("machine register S1 --rack 2 --role worker --name hpc-1 -l agent=true {flags}"),
    );
    cluster
}

fn start_bmc(dir: &Path) -> Process {
    let child = Command::new("python3")
        .args(["tests/support/controllers.py", "2"])
        .args(certificate(dir))
        .arg("69")
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn();
    let process = Process::of(child.expect("it starts"));
    eventually("the BMC listens", || TcpStream::connect((BMC, 443)).is_ok());
    process
}

/// The status and the body of the response to a boot request from `source`.
fn request(cluster: &Cluster, source: Ipv4Addr, method: Method, path: &str) -> (u16, String) {
    let client = http_builder().local_address(Some(source.into())).build();
    let url = format!("{}/boot/v1/{path}", cluster.nodes[0].http);
    let response = client.expect("a client").request(method, url).send();
    let response = response.expect("the server responds");
    (response.status().as_u16(), response.text().expect("a body"))
}

fn fetch(cluster: &Cluster, path: &str) -> (u16, String) {
    request(cluster, ADDRESS, Method::GET, path)
}

fn report_boot(cluster: &Cluster) {
    let (status, body) = request(cluster, ADDRESS, Method::POST, "report/S1");
    assert_eq!(status, 200, "{body}");
}

fn token_in(document: &str) -> Option<&str> {
    document[document.find("onward_")?..].split('"').next()
}

/// Does what a booting machine does with the cloud-init template, and returns its agent with the node ID.
fn boot(cluster: &Cluster) -> (u64, OwnAgent) {
    told(cluster, "boot announce S1");
    let (_, document) = fetch(cluster, USER_DATA);
    let token = token_in(&document).unwrap_or_else(|| panic!("{document}"));
    let agent = cluster.add_agent(&cluster.agent_dir("agent"), token);
    report_boot(cluster);
    agent
}

fn wait_for_state(cluster: &Cluster, state: &str) {
    eventually(&format!("the machine is {state}"), || {
        json(cluster, "machine get S1")["state"] == state
    });
}

/// Asserts that events occurred in this order. Each expected value stands for the first event that has its fields.
#[track_caller]
pub fn assert_order(log: &Value, expected: &[Value]) {
    let entries = log["items"].as_array().expect("entries").iter();
    let events = Vec::from_iter(entries.flat_map(|entry| entry["events"].as_array().expect("events")));
    let position = |wanted: &Value| {
        let fields = wanted.as_object().expect("fields");
        let matches = |event: &&Value| fields.iter().all(|(name, value)| event[name] == *value);
        let found = events.iter().position(matches);
        found.unwrap_or_else(|| panic!("no event like {wanted} in {log:#}"))
    };
    let positions = Vec::from_iter(expected.iter().map(position));
    assert!(positions.is_sorted(), "{positions:?} in {log:#}");
}

#[test]
fn the_templates_contain_a_token_only_for_an_announced_boot() {
    let cluster = site("");
    let packaged = fs::read_to_string("packaging/onward-agent.service").expect("readable");
    let users = fs::read_to_string("packaging/onward.sysusers").expect("readable");
    assert_eq!(fetch(&cluster, USER_DATA).0, 403);
    assert_eq!(fetch(&cluster, IGNITION).0, 403);
    told(&cluster, "boot announce S1");
    let mut ids = Vec::new();
    for (kind, path, builder, ingress) in [
        ("user-data", USER_DATA, true, false),
        ("ignition", IGNITION, false, true),
    ] {
        told(
            &cluster,
            &format!("machine label S1 builder={builder} ingress={ingress}"),
        );
        let preview = told(&cluster, &format!("boot template render S1 {kind}"));
        assert_eq!(token_in(&preview), None, "{preview}");
        assert_eq!(request(&cluster, Ipv4Addr::LOCALHOST, Method::GET, path).0, 403);
        let (status, document) = fetch(&cluster, path);
        assert_eq!(status, 200, "{document}");
        assert_eq!(fetch(&cluster, path).0, 403);

        // The token is in one file, and in no command line.
        let token = token_in(&document).expect("a token");
        assert_eq!(document.matches(token).count(), 1, "{document}");
        let unescaped = document
            .replace("\\n", "\n")
            .replace("\\u0027", "'")
            .replace("\\u003e", ">");
        let lines = Vec::from_iter(unescaped.lines().map(str::trim));
        for setting in packaged.lines().filter(|line| line.contains('=')) {
            let may_differ = ["#", "Documentation=", "ExecStart="];
            assert!(
                may_differ.iter().any(|start| setting.starts_with(start)) || lines.contains(&setting),
                "the {kind} template lacks `{setting}` from the packaged unit"
            );
        }
        if kind == "user-data" {
            assert!(users.lines().all(|user| lines.contains(&user)), "{document}");
        }

        let joined = agents::join(&cluster.agent_dir(kind), &cluster.nodes[0].http, token);
        let outcome: Value = serde_json::from_slice(&joined.stdout).unwrap_or_else(|_| panic!("{joined:?}"));
        let id = outcome["node"].as_u64().expect("an ID");
        let agent = &cluster.listed(id)["agent"];
        assert_eq!(
            (&agent["machine"], &agent["builder"], &agent["ingress"]),
            (&"S1".into(), &builder.into(), &ingress.into())
        );
        ids.push(id);
    }
    assert_eq!(ids[0], ids[1], "a reinstalled machine keeps its node ID");
}

#[test]
fn an_agent_and_its_machine_follow_each_other() {
    let cluster = site("-l zone=a").restart_with(|text| text.replace("[apps]", "[apps]\nlost_after_s = 3"));
    let (id, agent) = boot(&cluster);
    let node = cluster.listed(id);
    assert_eq!(node["agent"]["name"], "hpc-1");
    assert_eq!(
        node["labels"],
        json!({"agent": "true", "rack": "2", "role": "worker", "zone": "a"})
    );
    told(&cluster, "machine label S1 zone=b");
    told(&cluster, "machine set S1 --name hpc-2");
    eventually("the node has the new label and name", || {
        let node = cluster.listed(id);
        node["labels"]["zone"] == "b" && node["agent"]["name"] == "hpc-2"
    });

    wait_for_state(&cluster, "healthy");
    drop(agent);
    wait_for_state(&cluster, "unreachable");
    let _agent = agents::run(&cluster.dir.path().join("agent"));
    wait_for_state(&cluster, "healthy");
}

#[test]
fn the_console_links_an_app_and_its_machine() {
    let cluster = site("");
    let _agent = boot(&cluster);
    told(&cluster, "settings set apps.run_on_servers=false");
    declare(&cluster, "web", &[RUN]);
    Source::new().deploy(&cluster, "web");

    let browser = console_of(&cluster.nodes[0]);
    browser.go("app/web");
    browser.press("S1");
    browser.shows("user-data");
    browser.press("web");
    browser.shows("Recent deploys");
    browser.press("hpc-1");
    browser.press("S1");
    assert_eq!(browser.barriers(), Vec::<String>::new());
    browser.assert_clean();
}

#[test]
fn a_machine_is_drained_before_a_reboot_and_a_retirement() {
    let cluster = site(&format!("--bmc-kind redfish --bmc-address {BMC}"));
    let _bmc = start_bmc(cluster.dir.path());
    put_accounts(&cluster, "me:to@ken\n");
    let (id, mut agent) = boot(&cluster);

    let runs_on = |node: u64| {
        Vec::from_iter(copies(&cluster, "web", "web").iter().map(|it| it["node"].clone())) == [node]
    };
    // Moves the app to the agent, lets the server take it back later, and returns the command that lists later events.
    let occupy = || {
        told(&cluster, "settings set apps.run_on_servers=false");
        eventually("only the agent runs the app", || {
            runs_on(id) && cluster.listed(1)["apps"] == json!([])
        });
        told(&cluster, "settings set apps.run_on_servers=true");
        format!(
            "event list --after {}",
            json(&cluster, "cluster status")["applied"]
        )
    };
    let power_is_done = |action: &str| {
        let order = &json(&cluster, "machine power status S1")[0]["power"];
        order["action"] == action && order["state"] == "done"
    };
    let drained = json!({"event": "node_drained", "node": id});
    let app_ended = json!({"area": "rollouts", "event": "ended"});
    let switched = json!({"area": "power", "event": "reported"});
    told(&cluster, "settings set apps.run_on_servers=false");
    declare(&cluster, "web", &[RUN]);
    Source::new().deploy(&cluster, "web");

    let list_events = occupy();
    told(
        &cluster,
        "machine reboot start S1 --ready-timeout 10m --no-wait --yes",
    );
    eventually("the machine is power cycled", || power_is_done("cycle"));
    assert!(runs_on(1));
    assert!(cluster.listed(id)["drained_since"].is_string());
    report_boot(&cluster);
    eventually("the node is resumed", || {
        let node = cluster.listed(id);
        node.is_object() && node["drained_since"].is_null()
    });
    assert_eq!(json(&cluster, "machine reboot get 1")["state"], "done");
    assert_order(
        &json(&cluster, &list_events),
        &[
            drained.clone(),
            app_ended.clone(),
            json!({"area": "power", "event": "ordered"}),
            switched.clone(),
            json!({"event": "node_resumed", "node": id}),
        ],
    );

    let list_events = occupy();
    told(&cluster, "machine retire S1 --yes");
    eventually("the machine is switched off", || power_is_done("off"));
    assert_eq!(json(&cluster, "machine power status S1")[0]["power"]["on"], false);
    let removed = json!({"event": "agent", "step": "removed", "node": id});
    assert_order(
        &json(&cluster, &list_events),
        &[drained, app_ended, removed, switched],
    );
    assert_eq!(agent.process.ended().code(), Some(65));
    assert!(cluster.listed(id).is_null());
    answers(&cluster, "web", "one -");
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_replicated_database_switches_over_before_a_reboot() {
    let flags = format!("--bmc-kind redfish --bmc-address {BMC}");
    let cluster = register_machine(replicas::start(1, 2, &[]), &flags);
    let _bmc = start_bmc(cluster.dir.path());
    put_accounts(&cluster, "me:to@ken\n");
    let (id, _agent) = boot(&cluster);
    let members = replicas::create(&cluster, "");
    if let Some(member) = members[1..].iter().find(|it| it.node == id) {
        told(
            &cluster,
            &format!("addon switchover shop postgres --to {}", member.name),
        );
    }
    let members = replicas::whole(&cluster);
    assert_eq!(members[0].node, id);

    let writer = replicas::Writer::start(&cluster, &members[1]);
    told(
        &cluster,
        "machine reboot start S1 --ready-timeout 10m --no-wait --yes",
    );
    eventually_within(replicas::PATIENCE, "the machine is power cycled", || {
        json(&cluster, "machine power status S1")[0]["power"]["action"] == "cycle"
    });
    let needed = ["primary", "synchronous"].map(|role| replicas::with_role(&cluster, role));
    let needed = needed.concat();
    assert!(
        needed.len() == 2 && needed.iter().all(|it| it.node != id),
        "{needed:?}"
    );
    writer.finish("rolling reboot");
}
