//! A node pool whose provider is a hook.

use super::{await_machines, boot, status, text};
use crate::support::command::{run, said, words};
use crate::support::machine::refused;
use crate::support::{Cluster, ONWARD, agents, alone, eventually};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

/// Each machine is a file with its user data.
const HOOK: &str = r#"#!/bin/sh -eux
mkdir -p "$ONWARD_TEMPLATE_DIRECTORY/$ONWARD_POOL_TAG"
cd "$ONWARD_TEMPLATE_DIRECTORY/$ONWARD_POOL_TAG"
[ "$ONWARD_CREDENTIALS" = open-sesame ]
case $1 in
list) for name in $(ls); do echo "id-$name $name"; done ;;
create) printf %s "$ONWARD_USER_DATA" >"$ONWARD_MACHINE_NAME"; [ ! -e ../fails ] ;;
delete) rm -f "${ONWARD_MACHINE_ID#id-}" ;;
esac
"#;

#[test]
fn a_hook_creates_lists_and_deletes_machines() {
    let cluster = Cluster::start_with_keys(1);
    cluster.ok(&words("settings set apps.lost_after_s=3"));
    let mut put = Command::new(ONWARD);
    said(&run(
        put.args(["secret", "put", "cloud", "--server", &cluster.servers()]),
        "open-sesame\n",
    ));
    let dir = cluster.dir.path();
    let set = format!(
        "node pool set burst --provider files --credentials-secret cloud --max 2 --label zone=far -t directory={}",
        dir.display()
    );
    assert!(
        cluster
            .refusal(&words(&set))
            .contains("hooks/pools/files on every server")
    );
    let hook = dir.join("hooks/pools/files");
    std::fs::create_dir_all(hook.parent().expect("a directory")).expect("writable");
    std::fs::write(&hook, HOOK.replace(" -eux\n", "\r\n")).expect("writable");
    std::fs::set_permissions(&hook, PermissionsExt::from_mode(0o755)).expect("ours");
    assert!(cluster.refusal(&words(&set)).contains("Windows line endings"));
    std::fs::write(&hook, HOOK).expect("writable");
    cluster.ok(&words("node pool set burst --max 1"));

    // The hook fails after it has created a machine. The error stands while that is cleaned up.
    let fails = cluster.file("fails", "");
    let refusal = cluster.refusal(&words("node pool scale burst 1"));
    assert!(
        refusal.contains("files create` failed") && !refusal.contains("open-sesame"),
        "{refusal}"
    );
    let history = || cluster.ok(&words("why node_pool/burst"));
    eventually("the stray machine is removed", || {
        history().matches("step=removed").count() >= 2
    });
    assert!(
        !history()
            .rsplit_once("step=resized")
            .expect("a size")
            .1
            .contains("step=checked")
    );
    std::fs::remove_file(fails).expect("ours");
    cluster.ok(&words("node pool scale burst 1 --wait 0"));
    let machine = await_machines(&cluster, &["starting"]).remove(0);
    let machines = dir.join(text(&super::pool(&cluster)["tag"]));
    let file = machines.join(text(&machine["name"]));
    let agent = boot(
        &cluster,
        "first",
        &std::fs::read_to_string(&file).expect("user data"),
    );
    let node = await_machines(&cluster, &["ready"])[0]["node"]
        .as_u64()
        .expect("an ID");
    assert_eq!(
        cluster.listed(node)["labels"],
        serde_json::json!({"pool": "burst", "zone": "far"})
    );

    // A restored site leaves the machines alone.
    let [backup, restored, log] = ["site.backup", "restored", "restored.log"].map(|name| dir.join(name));
    cluster.ok(&["cluster", "backup", alone::text(&backup)]);
    said(&alone::onward(&[
        "restore",
        alone::text(&backup),
        "--dir",
        alone::text(&restored),
        "--without-secrets",
    ]));
    let _server = alone::spawn(&restored, &log, &["--cluster", "dev"]);
    let socket = format!("unix:{}/onward.sock", restored.display());
    let on_restored = |line: &str| alone::onward(&[&words(line)[..], &["--server", &socket]].concat());
    eventually("the restored server has the pool", || {
        on_restored("node pool get burst").status.success()
    });
    refused(
        &on_restored("node pool delete burst --yes"),
        "paused since the restore",
    );

    // The provider takes the machine away, as it may with a spot instance.
    drop(agent);
    std::fs::remove_file(&file).expect("ours");
    eventually("the agent is removed", || cluster.listed(node).is_null());
    let second = await_machines(&cluster, &["starting"]).remove(0);
    assert_ne!(second["name"], machine["name"]);
    assert!(!status(&cluster).contains("node pool"));

    let user_data = std::fs::read_to_string(machines.join(text(&second["name"]))).expect("user data");
    cluster.ok(&words("node pool delete burst --yes"));
    assert_eq!(std::fs::read_dir(&machines).expect("a directory").count(), 0);
    let token = user_data.split('\'').nth(1).expect("a token");
    let late = agents::join(&cluster.agent_dir("late"), &cluster.nodes[0].http, token);
    assert!(
        String::from_utf8_lossy(&late.stderr).contains("join token is unknown"),
        "{late:?}"
    );
}
