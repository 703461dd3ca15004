//! Kubernetes runs real pods on three servers, also while the leader is killed. The test itself is `kubernetes.sh`.

use crate::support::ONWARD;
use crate::support::command::{run, said};
use std::path::PathBuf;
use std::process::Command;

/// A cgroup for the pods in each hierarchy, which is removed on drop.
struct Cgroups(Vec<PathBuf>);

impl Cgroups {
    fn create(name: &str) -> Self {
        let root = PathBuf::from("/sys/fs/cgroup");
        let hierarchies = if root.join("cgroup.controllers").exists() {
            vec![root]
        } else {
            root.read_dir()
                .expect("readable")
                .map(|entry| entry.expect("readable").path())
                .filter(|path| path.is_dir())
                .collect()
        };
        for hierarchy in &hierarchies {
            std::fs::create_dir_all(hierarchy.join(name)).expect("the test runs as root");
            // A version 1 cpuset starts without processors and memory.
            for file in ["cpuset.cpus", "cpuset.mems"] {
                if let Ok(all) = std::fs::read(hierarchy.join(file)) {
                    std::fs::write(hierarchy.join(name).join(file), all).expect("writable");
                }
            }
        }
        Cgroups(
            hierarchies
                .into_iter()
                .map(|hierarchy| hierarchy.join(name))
                .collect(),
        )
    }
}

impl Drop for Cgroups {
    fn drop(&mut self) {
        run(
            Command::new("find")
                .args(&self.0)
                .args(["-depth", "-type", "d", "-delete"]),
            "",
        );
    }
}

#[test]
#[ignore = "takes minutes: `make nightly`"]
fn kubernetes_starts_pods_while_the_leader_is_killed() {
    let programs = said(&run(&mut Command::new("scripts/install-test-kubernetes"), ""));
    let dir = tempfile::tempdir().expect("a directory");
    let cgroup = format!("onward-test-{}", std::process::id());
    let _cgroups = Cgroups::create(&cgroup);
    let mut test = Command::new("unshare");
    test.args([
        "--net",
        "--mount",
        "--pid",
        "--fork",
        "--mount-proc",
        "--kill-child",
        "tests/etcd/kubernetes.sh",
    ]);
    let output = said(&run(
        test.args([ONWARD, programs.trim(), &cgroup]).arg(dir.path()),
        "",
    ));
    assert!(
        output.ends_with("ok: no Kubernetes key is in the event log\n"),
        "{output}"
    );
}
