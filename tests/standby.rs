//! Observers, and the activation of the standby site that they form.

use crate::replacement::paste;
use crate::support::alone::text;
use crate::support::command::{said, status_text};
use crate::support::load::{Load, check_acknowledged};
use crate::support::machine::{Machine, refused};
use crate::support::peers::dig;
use crate::support::{Cluster, Node, Process, eventually, free_ports, signal};
use nix::sys::signal::Signal;
use onward_statemachine::standby::FORK_GAP;
use serde_json::Value;
use std::collections::BTreeSet;
use std::process::Output;

/// Three voters, three observers and an agent.
struct Sites {
    processes: Vec<Process>,
    observers: Vec<Node>,
    cluster: Cluster,
}

impl Sites {
    fn start() -> Sites {
        let cluster = Cluster::start_with_agents(3, 1);
        let observers = Vec::from_iter((4..=6).map(|name| observer(&cluster, name)));
        let mut sites = Sites {
            processes: Vec::new(),
            observers,
            cluster,
        };
        sites.start_observers();
        for index in 0..3 {
            eventually("the observer has joined", || {
                sites.standby(&sites.observers[index])["servers"][5].is_object()
            });
            sites.observers[index].id = sites.standby(&sites.observers[index])["node"]
                .as_u64()
                .expect("an ID");
        }
        sites
    }

    fn start_observers(&mut self) {
        let join = ["--join", &self.cluster.nodes[0].peer, "--observer"];
        self.processes = self
            .observers
            .iter()
            .map(|node| self.cluster.spawn(node, &join))
            .collect();
    }

    fn cli(&self, node: &Node, arguments: &[&str]) -> Output {
        self.cluster.cli(&[arguments, &["--server", &node.http]].concat())
    }

    fn get(&self, node: &Node, path: &str) -> Value {
        let response = self.cluster.http.get(format!("{}{path}", node.http)).send();
        response.and_then(|response| response.json()).unwrap_or_default()
    }

    fn standby(&self, node: &Node) -> Value {
        self.get(node, "/v1/standby?own=true")
    }

    fn wait_for_voters(&self, site: &[Node]) {
        let wanted = BTreeSet::from_iter(site.iter().map(|node| node.id));
        eventually("the site is the active one", || {
            let status = self.get(&site[0], "/v1/cluster");
            let voters = status["members"]
                .as_array()
                .into_iter()
                .flatten()
                .filter(|member| member["voter"] == true);
            voters
                .filter_map(|member| member["id"].as_u64())
                .eq(wanted.iter().copied())
        });
    }

    fn assert_rejects_writes(&self, node: &Node) {
        eventually("the server rejects writes", || {
            let response = self.cluster.http.put(format!("{}/v1/kv/probe", node.http));
            let response = response.header("Content-Type", "application/octet-stream").send();
            response
                .and_then(|it| it.json::<Value>())
                .is_ok_and(|problem| problem["code"] == "observer_read_only")
        });
    }

    fn zeo(&self, node: &Node, action: &str, value: &str) {
        crate::objects::run(
            "standby.py",
            "",
            &[&node.zeo, text(self.cluster.dir.path()), action, value],
        );
    }

    /// Deploys a static site, and waits until the agent serves it.
    fn deploy(&self, through: &Node, content: &str) {
        let source = self.cluster.dir.path().join("web");
        std::fs::create_dir_all(&source).expect("writable");
        std::fs::write(source.join("index.html"), content).expect("writable");
        said(&self.cli(
            through,
            &[
                "app",
                "set",
                "web",
                "--archive",
                "web.tar.gz",
                "--static",
                ".",
                "--route",
                "web.test",
            ],
        ));
        said(&self.cli(through, &["deploy", text(&source)]));
    }

    fn wait_for_app(&self, through: &Node, content: &str) {
        eventually("the app responds", || {
            let request = self
                .cluster
                .http
                .get(format!("http://{}/", through.ingress))
                .header("Host", "web.test");
            request
                .send()
                .and_then(|response| response.text())
                .is_ok_and(|body| body == content)
        });
    }
}

/// A server with the cluster's keys, as `onward join` would have fetched them.
pub fn observer(cluster: &Cluster, name: u64) -> Node {
    let [zeo] = free_ports();
    let node = Node {
        zeo: zeo.to_string(),
        ..cluster.newcomer(name)
    };
    let config = node.dir.join("onward.toml");
    let settings = std::fs::read_to_string(&config).expect("a configuration");
    std::fs::write(config, format!("{settings}[zeo]\nlisten = \"{zeo}\"\n")).expect("writable");
    let keys = onward_access::Keys::load(&cluster.nodes[0].dir.join("data")).expect("readable");
    keys.expect("keys")
        .save(&node.dir.join("data"))
        .expect("writable");
    node
}

#[test]
fn a_planned_switch_takes_app_data_along() {
    use crate::running::{RUN, Source, ask, ask_through, declare, home, json, told};
    let cluster = Cluster::start_with_keys(1);
    declare(&cluster, "web", &[RUN, "backup: {failover: true}"]);
    Source::new().deploy(&cluster, "web");
    ask(&cluster, "web/keep/monday");
    home(&cluster, "web");
    told(&cluster, "app backup web");
    ask(&cluster, "web/keep/tuesday");
    let standby = observer(&cluster, 2);
    let _process = cluster.spawn(&standby, &["--join", &cluster.nodes[0].peer, "--observer"]);
    eventually("the observer can run apps", || {
        json(&cluster, "node list")["nodes"][1]["offer"].is_object()
    });

    told(
        &cluster,
        &format!("standby activate --yes --server {}", standby.http),
    );
    cluster.kill(1);
    eventually("the new site has the last write", || {
        ask_through(&cluster, &standby, "web/kept") == "tuesday"
    });
}

#[test]
fn the_console_shows_the_observers() {
    let cluster = Cluster::start_with_keys(1);
    let join = ["--join", &cluster.nodes[0].peer, "--observer"];
    let process = cluster.spawn(&observer(&cluster, 2), &join);
    let browser = crate::console::console_of(&cluster.nodes[0]);
    browser.press("Standby site");
    browser.shows("1 observer");
    browser.shows("onward standby activate");
    assert_eq!(browser.barriers(), Vec::<String>::new());
    drop(process);
    browser.shows("not responding");
    browser.assert_clean();
}

#[test]
fn a_planned_switch_loses_nothing_and_can_be_reversed() {
    let sites = Sites::start();
    let (cluster, first, second) = (&sites.cluster, &sites.cluster.nodes, &sites.observers);
    cluster.ok(&["file", "put", "notes", &cluster.file("notes", "some text")]);
    cluster.ok(&[
        "service",
        "register",
        "db",
        "db-1",
        "--address",
        "10.0.0.7",
        "--port",
        "5432",
    ]);
    sites.zeo(&first[0], "write", "first");
    sites.deploy(&first[0], "first");

    sites.assert_rejects_writes(&second[0]);
    refused(
        &sites.cli(
            &second[0],
            &["file", "put", "other", &cluster.file("other", "text")],
        ),
        "is an observer",
    );
    assert_eq!(cluster.ok(&["node", "list"]).matches(" observer ").count(), 3);
    let port = second[0].dns.rsplit(':').next().expect("a port");
    eventually("the observer serves DNS", || {
        dig(port, &["+short", "db.svc.onward.internal"]).contains("10.0.0.7")
    });
    sites.zeo(&second[0], "observe", "first");
    let status = status_text(&cluster.cli(&["cluster", "status"]));
    assert_eq!(status.matches(" observer ").count(), 3, "{status}");
    cluster.ok(&["cluster", "status", "--wait"]);
    refused(
        &sites.cli(
            &first[0],
            &["cluster", "transfer", "--to", &second[0].id.to_string()],
        ),
        "is an observer",
    );
    refused(
        &sites.cli(&first[0], &["standby", "activate", "--yes"]),
        "already belongs to the active site",
    );
    refused(
        &sites.cli(&second[0], &["standby", "activate", "--force", "--yes"]),
        "without --force",
    );

    let load = Load::on(
        cluster,
        &Vec::from_iter(first.iter().chain(second).map(|node| node.http.clone())),
        3,
    );
    said(&sites.cli(&second[0], &["standby", "activate", "--yes"]));
    sites.wait_for_voters(second);
    first.iter().for_each(|node| sites.assert_rejects_writes(node));
    refused(
        &sites.cli(&second[0], &["standby", "activate", "--yes"]),
        "already belongs to the active site",
    );
    sites.zeo(&second[1], "write", "second");
    sites.zeo(&first[1], "observe", "second");
    sites.deploy(&second[0], "second");
    sites.wait_for_app(&second[0], "second");

    said(&sites.cli(&first[0], &["standby", "activate", "--yes"]));
    sites.wait_for_voters(first);
    said(&sites.cli(&second[2], &["standby", "activate", "--yes"]));
    // The old site is not needed once the command has returned.
    (1..=3).for_each(|id| cluster.kill(id));
    let written = load.stop();
    assert_eq!(written.failed, [""; 0]);
    check_acknowledged(
        &cluster.pairs_at(&second[0], "load/", "linearizable"),
        &written.acknowledged,
    );
    assert_eq!(
        said(&sites.cli(&second[1], &["file", "get", "notes", "-"])),
        "some text"
    );

    // Observers that are down block no change of the voters.
    said(&sites.cli(
        &second[0],
        &["cluster", "remove", &second[2].id.to_string(), "--yes"],
    ));
    eventually("the missing observers raise an alarm", || {
        sites.get(&second[0], "/v1/cluster?view=leader")["alarms"]
            .to_string()
            .contains("node 1 has not responded")
    });
}

#[test]
fn a_forced_activation_keeps_a_prefix_of_the_history_and_stops_the_old_site() {
    let mut sites = Sites::start();
    let (first, second) = (sites.cluster.nodes.clone(), sites.observers.clone());
    sites.zeo(&first[0], "write", "shared");
    sites.deploy(&first[0], "shared");
    let load = Load::start(&sites.cluster, 3);
    let before = sites.standby(&first[0])["revision"].as_u64().expect("a revision");
    for node in &second {
        eventually("the observer has all files", || {
            let standby = sites.standby(node);
            let mut reports = standby["servers"].as_array().into_iter().flatten();
            reports.any(|server| server["progress"]["files_revision"].as_u64() > Some(before + 20))
        });
    }

    // The sites are cut apart, and the old one continues for a while.
    sites.processes.clear();
    sites.zeo(&first[0], "write", "lost");
    sites.deploy(&first[0], "lost");
    let written = load.stop();
    let lost = sites.standby(&first[0])["revision"].as_u64().expect("a revision");
    let former_cluster = sites.standby(&first[0])["cluster_id"].clone();
    let history = sites.get(&first[0], "/v1/kv?prefix=load/&limit=5000")["items"].clone();
    assert!(!written.acknowledged.is_empty());
    first.iter().for_each(|node| signal(node.pid, Signal::SIGSTOP));
    sites.start_observers();
    eventually("the observers serve without the active site", || {
        second
            .iter()
            .all(|node| sites.standby(node)["servers"][5].is_object())
    });
    sites.zeo(&second[0], "observe", "shared");
    refused(
        &sites.cli(&second[0], &["standby", "activate", "--yes"]),
        "pass --force",
    );
    refused(
        &sites.cli(&second[0], &["standby", "activate", "--force"]),
        "will be lost",
    );

    said(&sites.cli(&second[0], &["standby", "activate", "--force", "--yes"]));
    sites.wait_for_voters(&second);
    let standby = sites.standby(&second[1]);
    let shared = standby["forced_after"].as_u64().expect("a revision");
    assert!(before < shared && shared < lost, "{standby}");
    assert!(standby["revision"].as_u64() > Some(FORK_GAP) && standby["cluster_id"] != former_cluster);
    let mut prefix = history.as_array().expect("entries").clone();
    prefix.retain(|entry| entry["modified"].as_u64().expect("a revision") <= shared);
    assert_eq!(
        sites.get(&second[2], "/v1/kv?prefix=load/&limit=5000")["items"],
        Value::from(prefix)
    );

    // Nothing continues from a revision or a cache of the old site.
    for path in [
        "/v1/events?after=",
        "/v1/journal?after=",
        "/v1/kv/watch?after=",
        "/v1/kv?at=",
        "/v1/kv?at_least=",
    ] {
        assert_eq!(
            sites.get(&second[0], &format!("{path}{lost}"))["code"],
            "revision_lost",
            "{path}"
        );
    }
    assert!(sites.get(&second[0], &format!("/v1/kv?at={shared}"))["items"].is_array());
    sites.zeo(&second[1], "read", "shared");
    sites.wait_for_app(&second[0], "shared");
    sites.deploy(&second[0], "new");
    sites.wait_for_app(&second[0], "new");

    first.iter().for_each(|node| signal(node.pid, Signal::SIGCONT));
    (1..=3).for_each(|id| sites.cluster.wait_for_end(id));
    assert_eq!(sites.cluster.spawn(&first[0], &[]).ended().code(), Some(65));
    sites.processes.clear();
    for node in &second {
        let (report, is_intact) = crate::support::alone::json(&["verify", text(&node.dir.join("data"))]);
        assert!(is_intact, "{report}");
    }
}

#[test]
fn a_secured_site_invites_an_observer_and_is_replaced_by_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let [first, second] = [1, 2].map(|number| Machine::new(dir.path(), number));
    let mut old = first.serve(&["init"], "");
    eventually("the first server is ready", || {
        first.cli(&["cluster", "status"]).status.success()
    });
    let is_observing = |machine: &Machine| {
        let status = machine.cli(&["standby", "status"]).stdout;
        String::from_utf8_lossy(&status).matches(" connected").count() == 2
    };
    let _new = paste(&second, &said(&first.cli(&["cluster", "invite", "--observer"])));
    eventually("the observer has joined", || is_observing(&second));
    said(&first.cli(&["token", "create", "reports", "--role", "reader"]));
    said(&first.cli(&["kv", "put", "site/name", "north"]));
    eventually("the observer has the key", || {
        second.cli(&["kv", "get", "site/name"]).status.success()
    });

    signal(old.id(), Signal::SIGSTOP);
    eventually("the standby site is activated", || {
        second
            .cli(&["standby", "activate", "--force", "--yes"])
            .status
            .success()
    });
    said(&second.cli(&["kv", "put", "site/name", "south"]));
    said(&second.cli(&["recovery", "resume", "tokens", "--yes"]));
    signal(old.id(), Signal::SIGCONT);
    assert_eq!(old.ended().code(), Some(65));
    assert!(
        first.log().contains("cluster invite --observer"),
        "{}",
        first.log()
    );

    // The old server returns with an empty directory and its old configuration, and becomes the active site again.
    std::fs::remove_dir_all(first.dir.join("data")).expect("ours");
    let _returned = paste(&first, &said(&second.cli(&["cluster", "invite", "--observer"])));
    eventually("the old server observes", || is_observing(&first));
    said(&first.cli(&["standby", "activate", "--yes"]));
    assert_eq!(said(&first.cli(&["kv", "get", "site/name"])).trim(), "south");
}
