//! The site's programs that run before and after a deploy.

use super::{Clone, page};
use crate::running::told;
use crate::support::{Cluster, eventually};
use std::fs;
use std::os::unix::fs::PermissionsExt;

#[test]
fn a_hook_can_veto_a_deploy_and_another_learns_the_result() {
    let cluster = Cluster::start(1);
    let hooks = cluster.dir.path().join("hooks");
    let log = hooks.join("log");
    let veto = r#"! grep -q forbidden "$ONWARD_SOURCE_DIR/version" || { echo "frozen for $ONWARD_APP" >&2; exit 1; }"#;
    let record = format!(
        r#"echo "$ONWARD_APP $ONWARD_RESULT $ONWARD_COMMIT" >>{}"#,
        log.display()
    );
    fs::create_dir_all(&hooks).unwrap();
    for (name, script) in [("veto", veto), ("record", &record)] {
        fs::write(hooks.join(name), format!("#!/bin/sh\n{script}\n")).unwrap();
        fs::set_permissions(hooks.join(name), PermissionsExt::from_mode(0o755)).unwrap();
    }
    told(
        &cluster,
        "settings set apps.pre_deploy_hook=veto apps.post_deploy_hook=record",
    );
    cluster.refusal(&["settings", "set", "apps.pre_deploy_hook=../../bin/sh"]);

    let clone = Clone::new();
    let push = format!("push {}/git/shop main", cluster.nodes[0].http);
    let allowed = clone.commit("allowed");
    clone.git(&push);
    clone.commit("forbidden");
    let (_, output) = clone.try_git(&push);
    assert!(output.contains("frozen for shop"), "{output}");
    assert_eq!(page(&cluster, "shop.apps.onward.internal"), "allowed -");
    let recorded = || fs::read_to_string(&log).unwrap_or_default();
    eventually("both deploys are recorded", || recorded().contains("shop failed"));
    assert!(
        recorded().starts_with(&format!("shop succeeded {allowed}\n")),
        "{}",
        recorded()
    );
}
