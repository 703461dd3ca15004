//! Kubernetes runs real pods on three servers, also while the leader is killed. The test itself is `kubernetes.sh`.

use crate::support::kubernetes::run_script;

#[test]
#[ignore = "takes minutes: `make nightly`"]
fn kubernetes_starts_pods_while_the_leader_is_killed() {
    let output = run_script(&["tests/etcd/kubernetes.sh"]);
    assert!(output.ends_with("ok: no Kubernetes key is in the event log\n"));
}
