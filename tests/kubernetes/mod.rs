//! Apps on a real Kubernetes cluster. The test itself is `apps.sh`.

use crate::support::kubernetes::run_script;

#[test]
#[ignore = "takes minutes: `make nightly`"]
fn apps_run_on_kubernetes() {
    let output = run_script(&["tests/kubernetes/apps.sh"]);
    assert!(output.ends_with("ok: the cluster is removed\n"));
}
