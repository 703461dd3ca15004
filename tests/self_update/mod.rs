//! `onward cluster upgrade`. tests/upgrade.rs covers upgrades by package.

pub mod releases;

use crate::addons::replicas;
use crate::console::console_of;
use crate::support::alone::text;
use crate::support::load::{Load, check_acknowledged};
use crate::support::{Cluster, Process, eventually, free_ports};
use onward_statemachine::system::FEATURE_LEVEL_MAX;
use releases::{Key, newer_binary, newer_version, wrapper};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// A cluster that trusts a key, and a newer binary.
struct Site {
    cluster: Cluster,
    key: Key,
    newer: PathBuf,
    dir: tempfile::TempDir,
}

impl Site {
    fn of(cluster: Cluster) -> Site {
        let dir = tempfile::tempdir().expect("a directory");
        let key = Key::generate(dir.path(), "key");
        Site {
            cluster: key.trusted_by(cluster),
            newer: newer_binary(dir.path()),
            key,
            dir,
        }
    }

    fn release(&self, name: &str, on_start: &str, arguments: &[&str]) -> String {
        let payload = wrapper(&self.newer, &format!("{name}.sh"), on_start);
        self.key.release(&self.newer, &payload, name, arguments)
    }

    fn json(&self, arguments: &[&str]) -> Value {
        let output = self.cluster.cli(&[arguments, &["-o", "json"]].concat());
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    fn upgrade(&self) -> Value {
        self.json(&["cluster", "upgrade", "status"])
    }

    fn wait_for(&self, phase: &str) -> Value {
        eventually(&format!("the upgrade is {phase}"), || {
            self.upgrade()["phase"] == phase
        });
        self.upgrade()
    }

    /// Asserts how many feature levels above the tested binary's the servers support, and the cluster has.
    #[track_caller]
    fn assert_levels(&self, supported: u32, in_force: u32) {
        for node in &self.cluster.nodes {
            eventually(
                &format!("node {} has these levels: {supported}, {in_force}", node.id),
                || {
                    let status = self.cluster.status(node).unwrap_or_default();
                    status["feature_level_max"] == FEATURE_LEVEL_MAX + supported
                        && status["feature_level"] == FEATURE_LEVEL_MAX + in_force
                },
            );
        }
    }

    #[track_caller]
    fn assert_agents_run(&self, version: &str) {
        for agent in &self.cluster.agents {
            let listed = self.cluster.listed(agent.id);
            assert!(
                listed["agent"]["version"]
                    .as_str()
                    .is_some_and(|it| it.starts_with(version)),
                "{listed}"
            );
        }
    }

    /// The groups of nodes that were ordered to restart after a revision.
    fn orders(&self, after: &Value) -> Vec<Vec<u64>> {
        let after = after.to_string();
        let page = self.json(&["event", "list", "--area", "system", "--after", &after]);
        let entries = page["items"].as_array().expect("entries");
        let events = entries
            .iter()
            .flat_map(|entry| entry["events"].as_array().expect("events"));
        let ordered = events.filter(|event| event["event"] == "upgrade_ordered");
        ordered
            .map(|event| serde_json::from_value(event["nodes"].clone()).expect("IDs"))
            .collect()
    }

    fn assert_no_write_failed(&self, load: Load) {
        let written = load.stop();
        assert_eq!(written.failed, [""; 0]);
        check_acknowledged(
            &self.cluster.pairs(1, "load/", "linearizable"),
            &written.acknowledged,
        );
    }

    /// Restarts a node whose release exits, as its service manager would, until it has fallen back.
    fn restart_until_it_falls_back(&self, id: u64) -> Process {
        self.cluster.wait_for_end(id);
        for _ in 0..2 {
            assert!(!self.cluster.spawn(self.cluster.node(id), &[]).ended().success());
        }
        self.cluster.revive(id)
    }

    /// Upgrades, rolls back, upgrades again and confirms.
    fn upgrade_under_load(&self, payload: &Path) {
        let cluster = &self.cluster;
        let manifest = cluster.file("site.yaml", "kind: kv\nkey: site/release\nvalue: newer\n");
        let asset = format!("debian/13.2={}", cluster.file("vmlinuz", "a kernel"));
        let content = ["--manifest", &manifest, "--asset", &asset];
        let release = self.key.release(&self.newer, payload, "release", &content);
        let agents = Vec::from_iter(cluster.agents.iter().map(|agent| agent.id));
        for (agent, rack) in agents.iter().zip(["rack=a", "rack=b", "rack=a"]) {
            cluster.ok(&["node", "label", &agent.to_string(), rack]);
        }
        let load = Load::start(cluster, 2);

        cluster.ok(&["cluster", "upgrade", &release, "--canary", "1s"]);
        let orders = self.orders(&self.upgrade()["id"]);
        assert!(
            orders[..3].iter().all(|nodes| nodes.len() == 1 && nodes[0] <= 3),
            "{orders:?}"
        );
        assert_eq!(orders[3..], [vec![agents[0], agents[2]], vec![agents[1]]]);
        self.assert_agents_run(&newer_version());
        self.assert_levels(1, 0);
        cluster.refusal(&["kv", "get", "site/release"]);

        cluster.ok(&["cluster", "upgrade", "rollback"]);
        self.assert_agents_run(env!("CARGO_PKG_VERSION"));
        self.assert_levels(0, 0);

        // The leader is killed while the first server waits.
        cluster.ok(&["cluster", "upgrade", &release, "--canary", "3s", "--no-wait"]);
        eventually("a server is upgraded", || {
            self.upgrade()["nodes"].to_string().contains("upgraded")
        });
        let leader = cluster.leader();
        cluster.kill(leader);
        let _revived = cluster.revive(leader);
        cluster.ok(&["cluster", "upgrade", &release]);
        cluster.ok(&["cluster", "upgrade", "confirm", "--yes"]);
        self.assert_levels(1, 1);
        self.assert_agents_run(&newer_version());
        assert_eq!(cluster.ok(&["kv", "get", "site/release"]).trim(), "newer");
        assert_eq!(self.json(&["asset", "get", "debian"])["current"], "13.2");
        assert!(
            cluster
                .refusal(&["cluster", "upgrade", "rollback"])
                .contains("already confirmed")
        );
        self.assert_no_write_failed(load);

        // The packaged binary could not read the data any more.
        let other = cluster.others(leader)[0].id;
        cluster.kill(other);
        let _restarted = cluster.revive(other);
        self.assert_levels(1, 1);
    }
}

#[test]
fn servers_and_agents_upgrade_and_roll_back_under_load() {
    let site = Site::of(Cluster::start_with_agents(3, 3));
    site.upgrade_under_load(&wrapper(&site.newer, "onward.sh", "true"));
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn a_replicated_database_switches_over_before_its_primary_is_upgraded() {
    let site = Site::of(replicas::start(1, 3, &[]));
    let cluster = &site.cluster;
    let members = replicas::create(cluster, "");
    let writer = replicas::Writer::start(cluster, &members[1]);
    let release = site.release("release", "true", &[]);
    cluster.ok(&["cluster", "upgrade", &release, "--canary", "1s"]);
    site.assert_agents_run(&newer_version());
    replicas::whole(cluster);
    writer.finish("upgrade");
    let after = site.upgrade()["id"].to_string();
    crate::machine_agents::assert_order(
        &site.json(&["event", "list", "--after", &after, "--limit", "1000"]),
        &[
            serde_json::json!({"step": "switchover_requested"}),
            serde_json::json!({"step": "primary_elected"}),
            serde_json::json!({"event": "upgrade_ordered", "nodes": [members[0].node]}),
        ],
    );
}

#[test]
#[ignore = "copies a debug binary to six nodes: `make nightly`"]
fn a_whole_binary_is_distributed() {
    let site = Site::of(Cluster::start_with_agents(3, 3));
    site.upgrade_under_load(&site.newer);
}

#[test]
fn a_bad_release_leaves_a_working_cluster() {
    let site = Site::of(Cluster::start(3));
    let cluster = &site.cluster;
    let load = Load::start(cluster, 1);
    let rejects = |release: &str, cause: &str| {
        let message = cluster.refusal(&["cluster", "upgrade", release]);
        assert!(message.contains(cause), "{message}");
    };
    let payload = wrapper(&site.newer, "onward.sh", "true");
    let untrusted = Key::generate(site.dir.path(), "untrusted");
    rejects(
        &untrusted.release(&site.newer, &payload, "foreign", &[]),
        "not in this server's `upgrade.keys`",
    );
    rejects(
        &site.release("expired", "true", &["--expires", "2020-01-01T00:00:00Z"]),
        "expired",
    );
    let changed = site.release("changed", "true", &[]);
    std::fs::write(
        Path::new(&changed).join(format!("onward-{}", std::env::consts::ARCH)),
        "other",
    )
    .expect("writable");
    rejects(&changed, "does not match release.json");
    let manifest = Path::new(&changed).join("release.json");
    std::fs::write(
        &manifest,
        std::fs::read_to_string(&manifest).expect("readable") + "\n",
    )
    .expect("writable");
    rejects(&changed, "modified after it was signed");
    assert!(
        cluster
            .refusal(&["cluster", "upgrade", "confrim"])
            .contains("subcommand")
    );
    assert!(site.upgrade().is_null());

    // A binary that cannot even print its version restarts no node.
    let broken = PathBuf::from(cluster.file("broken", "#!/bin/sh\necho missing library >&2\nexit 127\n"));
    rejects(
        &site.key.release(&site.newer, &broken, "broken", &[]),
        "missing library",
    );
    cluster.ok(&["cluster", "upgrade", "rollback"]);

    let flag = cluster.file("crash", "");
    let release = site.release("crashing", &format!("[ ! -e {flag} ] || exit 1"), &[]);
    cluster.ok(&["cluster", "upgrade", &release, "--canary", "1s", "--no-wait"]);
    let id = site.upgrade()["id"].clone();
    eventually("a node is ordered", || !site.orders(&id).is_empty());
    let _canary = site.restart_until_it_falls_back(site.orders(&id)[0][0]);
    assert!(site.wait_for("failed").to_string().contains("exited 3 times"));
    assert_eq!(site.orders(&id).len(), 1);
    site.assert_levels(0, 0);
    eventually("the failure is an alarm", || {
        site.json(&["cluster", "status"])["alarms"]
            .to_string()
            .contains("exited 3 times")
    });
    assert!(
        cluster
            .refusal(&["cluster", "upgrade", "confirm", "--yes"])
            .contains("has failed")
    );

    std::fs::remove_file(flag).expect("ours");
    cluster.ok(&["cluster", "upgrade", "resume"]);
    site.assert_levels(1, 0);
    site.assert_no_write_failed(load);
}

#[test]
fn the_console_rolls_back_a_failed_upgrade() {
    let site = Site::of(Cluster::start(3));
    let broken = site
        .cluster
        .file("broken", "#!/bin/sh\necho missing library >&2\nexit 127\n");
    let release = site.key.release(&site.newer, Path::new(&broken), "broken", &[]);
    site.cluster.refusal(&["cluster", "upgrade", &release]);

    let browser = console_of(&site.cluster.nodes[0]);
    browser.press("Upgrades");
    browser.shows("missing library");
    assert_eq!(browser.barriers(), Vec::<String>::new());
    browser.press("Roll back");
    browser.confirm("Roll back");
    site.wait_for("rolled_back");
    browser.assert_clean();
}

#[test]
fn a_key_that_one_server_lacks_is_found_before_any_restart() {
    let site = Site::of(Cluster::start(2));
    let config = site.cluster.node(2).dir.join("onward.toml");
    let trusting = std::fs::read_to_string(&config).expect("readable");
    std::fs::write(&config, trusting.replace("\nkeys = ", "\n#keys = ")).expect("writable");
    site.cluster.kill(2);
    let _server = site.cluster.revive(2);
    let message = site.cluster.refusal(&[
        "cluster",
        "upgrade",
        &site.release("release", "true", &[]),
        "--dry-run",
    ]);
    assert!(
        message.contains("server 2") && message.contains("trusts no release keys"),
        "{message}"
    );
}

#[test]
fn a_release_that_hangs_is_abandoned() {
    let site = Site::of(Cluster::start(1));
    let cluster = &site.cluster;
    let hanging = site.release("hanging", "exec sleep 600", &[]);
    // The only server may restart before it responds.
    cluster.cli(&[
        "cluster",
        "upgrade",
        &hanging,
        "--node-timeout",
        "10s",
        "--no-wait",
    ]);
    cluster.wait_for_end(1);
    let _server = cluster.revive(1);
    assert!(site.wait_for("failed").to_string().contains("in time"));
    site.assert_levels(0, 0);
}

#[test]
fn a_published_release_is_installed_within_the_maintenance_window() {
    let site = Site::of(Cluster::start(1));
    let cluster = &site.cluster;
    site.release("published", "true", &[]);
    let [address] = free_ports();
    let web = Command::new("python3")
        .args([
            "-m",
            "http.server",
            "--bind",
            "127.0.0.1",
            "--directory",
            text(site.dir.path()),
        ])
        .arg(address.port().to_string())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn();
    let _web = Process::of(web.expect("Python starts"));
    let later = (chrono::Utc::now() + chrono::Days::new(3))
        .format("upgrade.window=%a 00:00-24:00")
        .to_string();
    let url = format!("upgrade.url=http://{address}/published");
    let quick = [
        "upgrade.poll_interval_s=1",
        "upgrade.canary_s=0",
        "upgrade.confirm_after_s=1",
    ];
    cluster.ok(&[&["settings", "set", &url, &later], &quick[..]].concat());
    eventually("the poller waits", || {
        site.json(&["cluster", "status"])
            .to_string()
            .contains("waiting for the maintenance window")
    });
    assert!(site.upgrade().is_null());

    cluster.ok(&["settings", "set", "upgrade.window=00:00-24:00"]);
    assert_eq!(site.wait_for("confirmed")["automatic"], true);
    site.assert_levels(1, 1);
    eventually("the poller finds nothing newer", || {
        site.json(&["cluster", "status"])
            .to_string()
            .contains("up to date")
    });
}
