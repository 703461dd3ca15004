//! Replicated PostgreSQL, with the Patroni of `scripts/install-patroni`.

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
use serde_json::Value;
use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

/// A failover takes half a minute, and a clone on a busy machine longer.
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

#[test]
fn a_database_gets_replicas_and_hands_over_before_a_drain() {
    let cluster = start(1, 3, &[]);
    told(&cluster, "addon add shop postgres");
    sql(
        &cluster,
        "shop",
        &format!("{CREATE}; INSERT INTO orders DEFAULT VALUES"),
    );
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

    let writer = Writer::start(&cluster, &members[1]);
    told(&cluster, &format!("node drain {}", members[0].node));
    assert_ne!(with_role(&cluster, "primary"), members[..1]);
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
    assert!(errors.contains("pip install 'patroni"), "{errors}");
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn no_commit_is_lost_when_the_primary_or_all_servers_fail() {
    let cluster = start(3, 4, &[]);
    let members = create(&cluster, "");
    let writer = Writer::start(&cluster, &members[1]);
    told(&cluster, "addon switchover shop postgres");
    writer.finish("switchover");

    let members = whole(&cluster);
    let writer = Writer::start(&cluster, &members[1]);
    let servers = Vec::from_iter(cluster.nodes.iter().map(|node| node.pid));
    send(&servers, Signal::SIGSTOP);
    // At 50 rows per second, this outlasts the leader key twice.
    writer.wait_for_rows(2000);
    send(&servers, Signal::SIGCONT);
    writer.finish("all servers paused");
    assert_eq!(whole(&cluster)[0], members[0]);

    for (fault, index, is_whole_machine) in [
        ("standby paused", 2, true),
        ("primary paused", 0, true),
        ("primary cut off", 0, false),
    ] {
        let members = whole(&cluster);
        let writer = Writer::start(&cluster, &members[1]);
        // All traffic of a member passes through its node.
        let paused = if is_whole_machine {
            machine(&cluster, &members[index])
        } else {
            vec![node_pid(&cluster, members[index].node)]
        };
        send(&paused, Signal::SIGSTOP);
        writer.wait_for_rows(100);
        send(&paused, Signal::SIGCONT);
        whole(&cluster);
        writer.finish(fault);
    }

    let members = whole(&cluster);
    let writer = Writer::start(&cluster, &members[1]);
    cluster.kill(cluster.leader());
    send(&machine(&cluster, &members[0]), Signal::SIGKILL);
    writer.finish("primary and leader killed");
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn the_primary_takes_the_backups_while_the_service_app_is_down() {
    let cluster = start(1, 3, &[]);
    let members = create(&cluster, "");
    let backups = || json(&cluster, "addon backups shop postgres");
    eventually("the first backup is stored", || {
        backups()["default_backup"].is_u64() && backups()["backing_up"] == false
    });
    let first = backups()["default_backup"].as_u64();
    sql(&cluster, "shop", "INSERT INTO orders DEFAULT VALUES");
    send(&machine(&cluster, &members[0]), Signal::SIGKILL);
    eventually_within(PATIENCE, "a backup follows the failover", || {
        backups()["default_backup"].as_u64() > first
    });
    told(&cluster, "addon backup shop postgres");

    told(&cluster, "addon add copy postgres");
    let service = service_app(&cluster, "shop");
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("backup.tar.gz").display().to_string();
    told(&cluster, &format!("app download {service} --file {file}"));
    told(&cluster, &format!("addon import copy postgres {file} --yes"));
    assert_eq!(sql(&cluster, "copy", "SELECT count(*) FROM orders"), "1");
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_lost_service_app_is_rebuilt_and_recovery_spans_the_failover() {
    let cluster = start(1, 4, &[]);
    told(&cluster, "settings set apps.lost_after_s=3");
    let members = create(&cluster, "");
    assert_eq!(members[0].name, service_app(&cluster, "shop"));
    eventually("the database is recoverable", || {
        json(&cluster, "addon list shop")["addons"][0]["recoverable"].is_object()
    });
    let insert = || sql(&cluster, "shop", "INSERT INTO orders DEFAULT VALUES");
    insert();
    let before = now(&cluster);
    insert();
    let writer = Writer::start(&cluster, &members[1]);
    send(&machine(&cluster, &members[0]), Signal::SIGKILL);
    writer.finish("primary killed");
    let (during, rows) = (now(&cluster), count(&cluster));
    insert();
    let refusal = cluster.refusal(&["addon", "restore", "shop", "postgres", "1", "--yes"]);
    assert!(refusal.contains("lacks the latest commits"), "{refusal}");
    eventually_within(PATIENCE, "an alarm names the member", || {
        String::from_utf8_lossy(&cluster.cli(&["alarm", "list"]).stdout).contains("has lost a member")
    });
    assert!(whole(&cluster).iter().all(|it| it.node != members[0].node));

    told(
        &cluster,
        &format!("addon restore shop postgres --to {during} --yes"),
    );
    assert_eq!(count(&cluster), rows);
    whole(&cluster);
    told(
        &cluster,
        &format!("addon restore shop postgres --to {before} --yes"),
    );
    assert_eq!(count(&cluster), "1");
    whole(&cluster);
    is_gone(&cluster, &members[1].name);
}

/// Loses the service app and one more member. Returns the survivor, which has every commit.
fn lose_two_members(cluster: &Cluster) -> Member {
    told(cluster, "settings set apps.lost_after_s=3");
    let members = create(cluster, "");
    told(cluster, "addon backup shop postgres");
    sql(cluster, "shop", "INSERT INTO orders DEFAULT VALUES");
    for member in &members[..2] {
        send(&machine(cluster, member), Signal::SIGKILL);
    }
    members[2].clone()
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn the_last_member_keeps_its_data_when_the_service_app_is_replaced() {
    let cluster = start(1, 5, &[]);
    let survivor = lose_two_members(&cluster);
    // Otherwise it would be elected.
    let mut paused = machine(&cluster, &survivor);
    paused.retain(|pid| *pid != node_pid(&cluster, survivor.node));
    send(&paused, Signal::SIGSTOP);
    let service = service_app(&cluster, "shop");
    eventually_within(PATIENCE, "the service app waits for its node", || {
        !json(&cluster, &format!("app get {service}"))["data"]["waiting_since"].is_null()
    });
    eventually_within(PATIENCE, "the survivor stops reporting", || {
        with_role(&cluster, "unknown").contains(&survivor)
    });
    let listed = told(&cluster, &format!("app data list {service}"));
    assert!(listed.contains("`onward addon members"), "{listed}");
    assert!(!listed.contains("`onward app restore"), "{listed}");
    let refusal = cluster.refusal(&["app", "start", &service, "--without-data", "--yes"]);
    assert!(refusal.contains("addon promote"), "{refusal}");
    told(&cluster, "addon restore shop postgres --yes");
    eventually_within(PATIENCE, "the survivor is retired", || {
        with_role(&cluster, "retired").contains(&survivor)
    });
    whole(&cluster);
    assert!(told(&cluster, &format!("app data list {}", survivor.name)).contains("current"));
    let refusal = cluster.refusal(&["app", "restore", &service, "--undo", "--yes"]);
    assert!(
        refusal.contains("may lack commits that the retired member"),
        "{refusal}"
    );
    eventually("an alarm names the survivor", || {
        let listed = cluster.cli(&["alarm", "list"]).stdout;
        String::from_utf8_lossy(&listed).contains(&format!("retired member `{}`", survivor.name))
    });
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_default_restore_does_not_skip_the_archive_when_most_agents_fail_together() {
    let cluster = start(1, 4, &[]);
    let members = create(&cluster, "");
    told(&cluster, "addon backup shop postgres");
    sql(&cluster, "shop", "INSERT INTO orders DEFAULT VALUES");
    let flushed_at = told(&cluster, &format!("exec {} -- ./hook flush", members[0].name));
    let flushed_at: i64 = flushed_at.trim().parse().expect("a time");
    eventually("the row is archived", || {
        let listed = json(&cluster, "addon list shop");
        let until = listed["addons"][0]["recoverable"]["until"]
            .as_str()
            .unwrap_or_default();
        chrono::DateTime::parse_from_rfc3339(until).is_ok_and(|it| it.timestamp_millis() >= flushed_at)
    });
    send(
        &Vec::from_iter(members.iter().flat_map(|it| machine(&cluster, it))),
        Signal::SIGKILL,
    );
    eventually_within(PATIENCE, "no member reports", || {
        with_role(&cluster, "unknown").len() == 3
    });
    let agents_are = |state: &str| told(&cluster, "node list").matches(state).count() == 3;
    eventually("the agents are unreachable", || agents_are("unreachable"));
    let refusal = cluster.refusal(&["addon", "restore", "shop", "postgres", "--yes"]);
    assert!(refusal.contains("does not count as lost"), "{refusal}");
    told(&cluster, "settings set apps.lost_agents_max_percent=100");
    eventually("the agents are lost", || agents_are("lost"));
    told(&cluster, "addon restore shop postgres --yes");
    eventually("the row is back", || {
        let query = [
            "addon",
            "shell",
            "shop",
            "postgres",
            "--",
            "-XAtc",
            "SELECT count(*) FROM orders",
        ];
        cluster.cli(&query).stdout == b"1\n"
    });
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

/// Cuts the power just after a switchover, and restores the cluster on the service app's node alone.
fn restore_an_older_cluster(is_service_behind: bool, has_group: bool) {
    let cluster = start(3, 0, &[]);
    told(&cluster, "addon add shop postgres");
    sql(&cluster, "shop", CREATE);
    told(&cluster, "addon set shop postgres --replicas 1");
    let backup = cluster.dir.path().join("old.backup").display().to_string();
    cluster.ok(&["cluster", "backup", &backup]);
    told(&cluster, "addon set shop postgres --replicas 3");
    let service = whole(&cluster).remove(0);
    if has_group {
        cluster.ok(&["cluster", "backup", &backup, "--force"]);
    }
    told(&cluster, "addon switchover shop postgres");
    let mut members = whole(&cluster);
    let url = url(&cluster, &members[0], "DATABASE_URL");
    let directory = |member: &Member| {
        let apps = cluster.node(member.node).dir.join("data-apps");
        apps.join(&member.name).join("postgres")
    };
    if is_service_behind {
        send(&machine(&cluster, &service), Signal::SIGKILL);
        members.retain(|it| *it != service);
    }
    psql(&url, "INSERT INTO orders SELECT FROM generate_series(1, 100)");
    for member in &members {
        send(&machine(&cluster, member), Signal::SIGKILL);
    }

    let node = cluster.node(service.node);
    cluster.wait_for_end(node.id);
    std::fs::remove_dir_all(node.dir.join("data")).expect("the server's data");
    let key = std::fs::read_to_string(cluster.dir.path().join("recovery-key")).expect("a recovery key");
    let config = node.dir.join("onward.toml");
    let settings = std::fs::read_to_string(&config).expect("a configuration");
    let (settings, _) = settings.split_once("[[members]]").expect("the members");
    std::fs::write(&config, settings.replacen("node_id =", "# node_id =", 1)).expect("writable");
    let mut restore = Command::new(ONWARD);
    said(&run(
        restore.args(["restore", &backup, "--config"]).arg(config),
        &key,
    ));
    let _server = cluster.revive_with(node.id, &[("PATH", &path())]);
    eventually_within(PATIENCE, "the database waits for a decision", || {
        let log = std::fs::read_to_string(node.dir.join("onward.log")).expect("a log");
        log.contains("may lack commits") || (has_group && !with_role(&cluster, "detached").is_empty())
    });
    // No request stands for the decision.
    let refusal = cluster.refusal(&["addon", "set", "shop", "postgres", "--replicas", "1"]);
    assert!(refusal.contains("After a restore of the cluster"), "{refusal}");
    assert_eq!(with_role(&cluster, "retired"), []);
    told(&cluster, &format!("app stop {} --yes", service.name));
    if has_group {
        let refusal = cluster.refusal(&["app", "start", &members[0].name, "--without-data"]);
        assert!(refusal.contains("no primary"), "{refusal}");
        cluster.refusal(&[
            "addon",
            "set",
            "shop",
            "postgres",
            "--replicas",
            "1",
            "--wait",
            "5s",
        ]);
        assert_eq!(with_role(&cluster, "retired"), []);
    }
    if is_service_behind {
        std::fs::rename(directory(&service), cluster.dir.path().join("behind")).expect("a directory");
        let mut copy = Command::new("cp");
        said(&run(
            copy.arg("-a").args([directory(&members[0]), directory(&service)]),
            "",
        ));
    }
    std::fs::write(directory(&service).join("accept.signal"), "").expect("writable");
    told(&cluster, &format!("app start {}", service.name));
    told(&cluster, "addon set shop postgres --replicas 1");
    assert_eq!(count(&cluster), "100");
    told(&cluster, &format!("app restart {}", service.name));
    assert_eq!(count(&cluster), "100");
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_former_standby_keeps_the_commits_of_a_new_primary() {
    restore_an_older_cluster(false, true);
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_restored_cluster_continues_with_the_former_primary() {
    restore_an_older_cluster(true, false);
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
