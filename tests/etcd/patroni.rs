//! Patroni fails over PostgreSQL through the JSON gateway.

use super::Etcdctl;
use crate::support::command::{run, said, words};
use crate::support::{Cluster, Process, eventually, free_ports, http_client, signal};
use nix::sys::signal::Signal;
use nix::unistd::{User, geteuid};
use serde_json::json;
use std::fs;
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

fn postgresql_programs() -> PathBuf {
    let version = fs::read_dir("/usr/lib/postgresql")
        .ok()
        .and_then(|mut versions| versions.next()?.ok());
    version
        .expect("postgresql is installed: scripts/install-deps")
        .path()
        .join("bin")
}

struct Patroni {
    process: Process,
    api: SocketAddr,
    database: SocketAddr,
    dir: tempfile::TempDir,
}

impl Patroni {
    fn start(name: &str, cluster: &Cluster) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let [api, database] = free_ports();
        let config = json!({
            "scope": "shop",
            "name": name,
            "restapi": {"listen": api, "connect_address": api},
            "etcd3": {"hosts": Vec::from_iter(cluster.nodes.iter().map(|node| &node.etcd))},
            "bootstrap": {
                "dcs": {"ttl": 20, "loop_wait": 1, "retry_timeout": 9, "synchronous_mode": true},
                "initdb": ["no-sync", {"auth": "trust"}],
            },
            "postgresql": {
                "listen": database,
                "connect_address": database,
                "data_dir": dir.path().join("data"),
                "bin_dir": postgresql_programs(),
                "pgpass": dir.path().join("pgpass"),
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
                "parameters": {"unix_socket_directories": "", "fsync": "off"},
                "basebackup": {"checkpoint": "fast"},
            },
        });
        fs::write(dir.path().join("patroni.yml"), config.to_string()).expect("writable");
        let mut command = Command::new("patroni");
        // PostgreSQL refuses to run as root.
        if geteuid().is_root() {
            let user = User::from_name("nobody").ok().flatten().expect("the user exists");
            std::os::unix::fs::chown(dir.path(), Some(user.uid.as_raw()), None).expect("ours");
            command.uid(user.uid.as_raw()).gid(user.gid.as_raw());
        }
        let child = command
            .arg("patroni.yml")
            .current_dir(dir.path())
            .env_clear()
            .env("PATH", "/usr/bin:/bin")
            .spawn();
        Patroni {
            process: Process::of(child.expect("patroni is installed: scripts/install-deps")),
            api,
            database,
            dir,
        }
    }

    fn wait_for_role(&self, role: &str) {
        eventually(&format!("Patroni has the role `{role}`"), || {
            http_client()
                .get(format!("http://{}/{role}", self.api))
                .send()
                .is_ok_and(|response| response.status() == 200)
        });
    }

    fn psql(&self, query: &str) -> std::process::Output {
        let options = format!("-h 127.0.0.1 -p {} -U postgres -Atc", self.database.port());
        run(
            Command::new(postgresql_programs().join("psql"))
                .args(words(&options))
                .arg(query),
            "",
        )
    }
}

/// Ends Patroni and its PostgreSQL as a power failure would.
impl Drop for Patroni {
    fn drop(&mut self) {
        signal(self.process.id(), Signal::SIGKILL);
        let pid_file = fs::read_to_string(self.dir.path().join("data/postmaster.pid")).unwrap_or_default();
        if let Some(pid) = pid_file.lines().next().and_then(|line| line.parse().ok()) {
            signal(pid, Signal::SIGQUIT);
        }
    }
}

#[test]
#[ignore = "takes minutes: `make nightly`"]
fn patroni_promotes_the_replica_when_the_primary_and_onwards_leader_die() {
    let cluster = Cluster::start(3);
    let first = Patroni::start("first", &cluster);
    first.wait_for_role("primary");
    let second = Patroni::start("second", &cluster);
    second.wait_for_role("synchronous");
    said(&first.psql("create table orders as select 42 as id"));

    let leader = cluster.leader();
    cluster.kill(leader);
    drop(first);
    second.wait_for_role("primary");
    eventually("the new primary accepts writes", || {
        second.psql("insert into orders values (43)").status.success()
    });
    assert_eq!(said(&second.psql("select min(id) from orders")), "42\n");
    let etcdctl = Etcdctl::at(&cluster.others(leader)[0].etcd);
    assert_eq!(
        etcdctl.ok("get /service/shop/leader --print-value-only"),
        "second\n"
    );
}
