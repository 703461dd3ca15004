//! Replicated PostgreSQL, with the Patroni of `scripts/install-patroni`.

mod failures;
mod older_data;
mod writer;

pub use writer::Writer;

use super::backups::build_image;
use super::postgres::{service_app, sql};
use crate::pushes::{Clone, is_gone};
use crate::running::{json, told};
use crate::support::command::{run, said, words};
use crate::support::engine::Engine;
use crate::support::secure::Secure;
use crate::support::{Cluster, ONWARD, eventually, eventually_within, signal};
use nix::sys::signal::Signal;
use onward_runner_host::sock_diag::Socket;
use serde_json::Value;
use std::collections::BTreeSet;
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

/// A clone takes minutes on a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(300);
/// The start of the metric families that only a replicated database has. The metrics reference lists them from here.
pub const METRICS: [&str; 2] = [
    "onward_addon_members_working Members of this app's replicated database that are the primary or receive its log.
# TYPE onward_addon_members_working gauge
onward_addon_members_working{app=\"SERVICE\"} 3",
    "onward_addon_replication_lag_bytes How much of the primary's log a standby has yet to replay.
# TYPE onward_addon_replication_lag_bytes gauge
onward_addon_replication_lag_bytes{app=\"SERVICE\",member=\"shop-postgres-",
];
const CREATE: &str = "CREATE TABLE orders (id uuid PRIMARY KEY DEFAULT gen_random_uuid())";

fn patroni() -> String {
    let script = Command::new("scripts/install-patroni").output();
    said(&script.expect("the script runs")).trim().to_owned()
}

pub fn path() -> String {
    format!("{}:{}", patroni(), std::env::var("PATH").unwrap_or_default())
}

pub fn start(servers: usize, agents: usize, environment: &[(&str, &str)]) -> Cluster {
    let (servers, agents) = (servers.to_string(), agents.to_string());
    let path = path();
    let variables = [("PATH", path.as_str())]
        .into_iter()
        .chain(environment.iter().copied());
    Cluster::launch(
        tempfile::tempdir().expect("a directory"),
        &["--nodes", &servers, "--agents", &agents, "--base-port", "0"],
        variables
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect(),
    )
}

#[derive(Debug, Clone, PartialEq)]
pub struct Member {
    pub name: String,
    pub node: u64,
}

pub fn with_role(cluster: &Cluster, role: &str) -> Vec<Member> {
    let listed: Value =
        serde_json::from_slice(&cluster.cli(&["addon", "list", "-o", "json"]).stdout).unwrap_or_default();
    let all = listed["addons"][0]["members"].as_array().into_iter().flatten();
    let member = |it: &Value| {
        Some(Member {
            name: it["name"].as_str()?.to_owned(),
            node: it["node"].as_u64()?,
        })
    };
    all.filter(|it| it["role"] == role).filter_map(member).collect()
}

/// Waits until all members have every commit, and returns them with the primary first.
pub fn whole(cluster: &Cluster) -> Vec<Member> {
    let mut members = Vec::new();
    eventually_within(PATIENCE, "the primary has two synchronous standbys", || {
        members = [with_role(cluster, "primary"), with_role(cluster, "synchronous")].concat();
        members.len() == 3
    });
    assert_eq!(
        BTreeSet::from_iter(members.iter().map(|it| it.node)).len(),
        3,
        "{members:?}"
    );
    members
}

/// The value of a variable, with the address at which the node of a member serves private ports.
fn url(cluster: &Cluster, member: &Member, variable: &str) -> String {
    let script = format!(
        r#"./hook ensure | sed -n "s/$ADDON_HOST/${{ADDON_ADDRESS:-$(getent hosts $ADDON_HOST | cut -d ' ' -f 1)}}/; s/^{variable}=//p""#
    );
    cluster
        .ok(&["exec", &member.name, "--", "sh", "-c", &script])
        .trim()
        .to_owned()
}

fn psql(url: &str, statement: &str) -> String {
    let output = Command::new("psql").args(["-XAt", url, "-c", statement]).output();
    said(&output.expect("psql runs")).trim().to_owned()
}

/// Whether the kernel, rather than the relay, passes a new connection to the database at this URL.
fn is_direct(url: &str) -> bool {
    let address = url.split(['@', '/']).find_map(|it| it.parse::<SocketAddr>().ok());
    let address = address.expect("an address");
    let client = TcpStream::connect(address).expect("the port is open");
    Socket::find(address, client.local_addr().expect("an address")).is_none()
}

fn node_pid(cluster: &Cluster, node: u64) -> u32 {
    let agent = cluster.agents.iter().find(|agent| agent.id == node);
    agent.map_or_else(|| cluster.node(node).pid, |agent| agent.pid)
}

/// The processes of a member and of its node, as on a machine of their own.
fn machine(cluster: &Cluster, member: &Member) -> Vec<u32> {
    let pids = std::fs::read_dir("/proc").expect("readable").flatten();
    let mut pids = Vec::from_iter(pids.filter_map(|entry| entry.file_name().to_str()?.parse().ok()));
    pids.retain(|pid| {
        let directory = std::fs::read_link(format!("/proc/{pid}/cwd")).unwrap_or_default();
        directory.starts_with(cluster.dir.path()) && directory.iter().any(|part| *part == *member.name)
    });
    assert!(pids.len() > 3, "{pids:?}");
    pids.push(node_pid(cluster, member.node));
    pids
}

fn directory(cluster: &Cluster, member: &Member) -> PathBuf {
    let agent = cluster.agents.iter().find(|agent| agent.id == member.node);
    let node = agent.map_or_else(|| &cluster.node(member.node).dir, |agent| &agent.dir);
    node.join("data-apps").join(&member.name).join("postgres")
}

fn send(pids: &[u32], what: Signal) {
    pids.iter().for_each(|pid| signal(*pid, what));
}

pub fn create(cluster: &Cluster, flags: &str) -> Vec<Member> {
    told(
        cluster,
        format!("addon add shop postgres --replicas 3 {flags}").trim(),
    );
    sql(cluster, "shop", CREATE);
    whole(cluster)
}

fn now(cluster: &Cluster) -> String {
    sql(cluster, "shop", "SELECT to_json(now()) #>> '{}'")
}

fn count(cluster: &Cluster) -> String {
    sql(cluster, "shop", "SELECT count(*) FROM orders")
}

/// The ID of a member's directory.
fn copy_of(cluster: &Cluster, member: &Member) -> String {
    let listed = json(cluster, "addon copies shop postgres");
    let mut copies = listed["copies"].as_array().into_iter().flatten();
    let found = copies.find(|it| it["member"] == member.name && it["role"] != "superseded");
    found
        .and_then(|it| it["copy"].as_str())
        .expect("a copy")
        .to_owned()
}

fn archive_latest_writes(cluster: &Cluster, primary: &Member) {
    let flushed_at = told(cluster, &format!("exec {} -- ./hook flush", primary.name));
    let flushed_at: i64 = flushed_at.trim().parse().expect("a time");
    eventually("the writes are archived", || {
        let listed = json(cluster, "addon list shop");
        let until = listed["addons"][0]["recoverable"]["until"]
            .as_str()
            .unwrap_or_default();
        chrono::DateTime::parse_from_rfc3339(until).is_ok_and(|it| it.timestamp_millis() >= flushed_at)
    });
}

#[test]
fn a_database_gets_replicas_and_hands_over_before_a_drain() {
    let cluster = start(1, 3, &[]);
    told(&cluster, "addon add shop postgres");
    sql(
        &cluster,
        "shop",
        &format!("{CREATE}; INSERT INTO orders DEFAULT VALUES"),
    );
    let name = service_app(&cluster, "shop");
    let local = url(&cluster, &Member { name, node: 0 }, "DATABASE_URL");
    eventually("the server's node routes directly", || is_direct(&local));
    assert_eq!(psql(&local, "SELECT count(*) FROM orders"), "1");
    let refusal = cluster.refusal(&["addon", "set", "shop", "postgres", "--replicas", "2"]);
    assert!(refusal.contains("expected 1 or 3"), "{refusal}");
    told(&cluster, "addon set shop postgres --replicas 3");
    let members = whole(&cluster);
    let standby = url(&cluster, &members[1], "DATABASE_STANDBY_URL");
    assert_eq!(
        psql(&standby, "SELECT count(*), pg_is_in_recovery() FROM orders"),
        "1|t"
    );

    eventually("the leader reports the members and their lag", || {
        let response = cluster
            .http
            .get(format!("{}/metrics", cluster.nodes[0].http))
            .send();
        let text = response.and_then(|it| it.text()).expect("the metrics");
        let text = text.replace(&members[0].name, "SERVICE");
        METRICS.iter().all(|family| text.contains(family))
    });

    let copy = copy_of(&cluster, &members[1]);
    let refusal = cluster.refusal(&["addon", "restore", "shop", "postgres", "--copy", &copy, "--yes"]);
    assert!(refusal.contains("a running database uses it"), "{refusal}");

    // Without the group's password, neither its keys nor Patroni respond.
    let request = |url: &str| {
        let script = format!(r#"curl -sk -m 20 {url} || echo "failed with $?""#);
        cluster.ok(&["exec", &members[1].name, "--", "sh", "-c", &script])
    };
    let keys = request(
        "-u $ADDON_MEMBER:$ADDON_PASSWORD http://$ADDON_HOST:$ADDON_STORE_PORT/v2/keys/service/$ADDON_GROUP/",
    );
    assert!(keys.contains("Unauthorized"), "{keys}");
    let status = request("https://$ADDON_HOST:$ADDON_PATRONI_PORT/patroni");
    assert!(status.starts_with("failed with"), "{status}");

    let local = url(&cluster, &members[0], "DATABASE_URL");
    eventually("the primary's node routes directly", || is_direct(&local));
    let writer = Writer::start(&cluster, &members[1]).with_reader(&cluster, &members[0]);
    told(&cluster, &format!("node drain {}", members[0].node));
    assert_ne!(with_role(&cluster, "primary"), members[..1]);
    assert_eq!(psql(&local, "SELECT pg_is_in_recovery()"), "f");
    writer.finish("drain");
    let listed = json(&cluster, "addon members shop postgres");
    assert!(listed["addons"][0]["size_bytes"].is_u64(), "{listed}");
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn all_members_get_a_rotated_password() {
    let cluster = start(1, 3, &[]);
    let old = url(&cluster, &create(&cluster, "")[1], "DATABASE_URL");
    told(&cluster, "addon rotate-password shop postgres --yes");
    whole(&cluster);
    let refused = Command::new("psql")
        .args(["-X", &old, "-c", "TABLE orders"])
        .output();
    let refused = String::from_utf8_lossy(&refused.expect("psql runs").stderr).into_owned();
    assert!(refused.contains("password authentication failed"), "{refused}");
    assert_eq!(count(&cluster), "0");
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn after_a_theft_the_members_get_a_new_password_among_themselves() {
    let site = Secure::start_with(3, &[("PATH", &path())]);
    let admin = |line: &str| site.ok(&words(line), "");
    let sql = |statement| {
        site.ok(
            &["addon", "shell", "shop", "postgres", "--", "-XAtc", statement],
            "",
        )
    };
    admin("addon add shop postgres --replicas 3");
    sql("CREATE TABLE orders AS SELECT 42 AS id");
    let group_password = || {
        let listed: Value = serde_json::from_str(&admin("addon list -o json")).expect("JSON");
        let service = listed["addons"][0]["members"][0]["name"]
            .as_str()
            .expect("a member");
        admin(&format!("exec {service} -- printenv ADDON_GROUP_PASSWORD"))
    };
    let stolen = group_password();
    admin("cluster rotate-keys --yes");
    admin("addon rotate-password shop postgres --yes");
    assert_ne!(group_password(), stolen);
    assert_eq!(sql("TABLE orders").trim(), "42");
    assert_eq!(sql("SELECT count(*) FROM pg_stat_replication").trim(), "2");
    assert!(!admin("credential list --exposed").contains("shop/postgres"));
}

#[test]
fn replicas_are_refused_without_nodes_or_patroni() {
    let cluster = Cluster::start_with_keys(1);
    let add = ["addon", "add", "shop", "postgres", "--replicas", "3"];
    let refusal = cluster.refusal(&add);
    assert!(refusal.contains("the site has 1"), "{refusal}");
    let refusal = cluster.refusal(&["addon", "add", "cache", "redis", "--replicas", "3"]);
    assert!(refusal.contains("only a managed PostgreSQL"), "{refusal}");
    let hook = Command::new("appliers/deployments/hooks/postgres")
        .arg("check-replicas")
        .env("PATH", "/usr/bin:/bin")
        .output();
    let errors = String::from_utf8(hook.expect("it runs").stderr).expect("text");
    assert!(errors.contains("onward addon install-patroni"), "{errors}");
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn options_restores_and_the_return_to_one_server_keep_every_commit() {
    let cluster = start(3, 0, &[]);
    let clone = Clone::new();
    clone.write(
        "onward.yaml",
        "kind: app\nname: shop\nspec:\n  needs: [postgres:replicas=3]\n",
    );
    clone.commit("two");
    clone.git(&format!("remote add onward {}/git/shop", cluster.nodes[0].http));
    clone.git("push onward main");
    assert_eq!(with_role(&cluster, "synchronous").len(), 2);
    sql(&cluster, "shop", CREATE);
    told(&cluster, "addon backup shop postgres");
    told(&cluster, "addon verify shop postgres");

    let writer = Writer::start(&cluster, &whole(&cluster)[1]);
    told(&cluster, "addon set shop postgres --setting max_connections=150");
    writer.finish("new options");
    assert_eq!(sql(&cluster, "shop", "SHOW max_connections"), "150");

    // The service app is a standby when the restore stops it.
    let members = whole(&cluster);
    if members[0].name == service_app(&cluster, "shop") {
        told(&cluster, "addon switchover shop postgres");
        whole(&cluster);
    }
    let rows = count(&cluster);
    told(&cluster, "addon restore shop postgres --yes");
    assert_eq!(count(&cluster), "0");
    let has_one_copy = || crate::running::alarms(&cluster).contains("only one copy");
    eventually("an alarm is raised, or the standbys work", || {
        has_one_copy() || !with_role(&cluster, "synchronous").is_empty()
    });
    whole(&cluster);
    eventually("the alarm has ended", || !has_one_copy());
    told(&cluster, "addon restore shop postgres --undo --yes");
    assert_eq!(count(&cluster), rows);

    whole(&cluster);
    told(&cluster, "addon switchover shop postgres");
    let members = whole(&cluster);
    told(&cluster, "app set shop --needs postgres --no-deploy");
    let writer = Writer::start(&cluster, &members[1]);
    told(&cluster, "addon set shop postgres --replicas 1");
    writer.finish("return to one server");
    assert_eq!(
        sql(&cluster, "shop", "SELECT count(*) FROM pg_replication_slots"),
        "0"
    );
    let directories = || {
        let nodes = (1..=3).map(|node| cluster.dir.path().join(format!("node{node}/data-apps")));
        let entries = nodes.flat_map(|it| std::fs::read_dir(it).into_iter().flatten().flatten());
        let names = entries.map(|entry| entry.file_name().display().to_string());
        Vec::from_iter(names.filter(|name| name.starts_with("shop-postgres")))
    };
    let service = service_app(&cluster, "shop");
    eventually("only the service app has data", || {
        directories().iter().all(|it| it.starts_with(&service))
    });

    told(&cluster, "addon set shop postgres --replicas 3");
    let rows = count(&cluster);
    told(&cluster, "app delete shop --yes");
    told(&cluster, "addon remove shop postgres --yes");
    told(&cluster, "trash restore shop --no-deploy");
    whole(&cluster);
    assert_eq!(count(&cluster), rows);

    told(&cluster, "app delete shop --yes");
    told(&cluster, "addon remove shop postgres --yes");
    assert!(!directories().is_empty());
    told(&cluster, "trash empty --all --yes");
    eventually("all data is deleted", || directories().is_empty());
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn members_run_in_containers() {
    let engine = Engine::start();
    build_image(&engine, "replicated:1", "", &patroni());
    let cluster = start(3, 0, &[("DOCKER_HOST", &engine.host())]);
    eventually("the nodes offer containers", || {
        told(&cluster, "node list").matches("containers").count() == 3
    });
    let members = create(&cluster, "--image replicated:1");
    sql(&cluster, "shop", "INSERT INTO orders DEFAULT VALUES");
    told(&cluster, "addon switchover shop postgres");
    assert_ne!(whole(&cluster)[0], members[0]);
    assert_eq!(count(&cluster), "1");
}
