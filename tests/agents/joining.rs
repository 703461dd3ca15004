//! Joining, roles and removal.

use super::nodes_of;
use crate::running::{RUN, Source, answers, ask, declare, json, told};
use crate::support::agents::{join, run};
use crate::support::{Cluster, eventually, has_ended};

fn refusal(output: &std::process::Output) -> String {
    assert!(!output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn a_token_admits_one_agent_until_it_is_removed() {
    let cluster = Cluster::start_with_keys(1);
    let url = &cluster.nodes[0].http;
    let (first, second) = (cluster.agent_dir("first"), cluster.agent_dir("second"));
    let token = cluster.join_token(&["--name", "first", "--label", "zone=a"]);
    let (secret, fingerprint) = token.split_once('.').expect("two parts");

    let revision = json(&cluster, "cluster status")["applied"].clone();
    for (wrong, expected) in [
        (
            format!("{secret}x.{fingerprint}"),
            "unknown, already used, expired or revoked",
        ),
        (format!("{secret}.{}", "0".repeat(64)), "does not match the token"),
        (secret.to_owned(), "invalid join token"),
    ] {
        let said = refusal(&join(&first, url, &wrong));
        assert!(said.contains(expected) && !said.contains(secret), "{said}");
    }
    assert!(revision.is_u64());
    assert_eq!(json(&cluster, "cluster status")["applied"], revision);

    let (id, mut agent) = cluster.add_agent(&first, &token);
    assert_eq!(cluster.listed(id)["labels"]["zone"], "a");
    assert!(String::from_utf8_lossy(&join(&first, url, &token).stdout).contains("\"changed\": false"));
    assert!(refusal(&join(&second, url, &token)).contains("already used"));
    assert!(!first.join("data/keys").exists());
    assert!(
        cluster
            .refusal(&["node", "invite", "--name", "first"])
            .contains("--replaces")
    );
    assert!(told(&cluster, "status").contains("1 ready"));

    // The server builds, because the agent may not.
    told(&cluster, "settings set apps.run_on_servers=false");
    declare(&cluster, "web", &[RUN, "build: echo $PPID >built"]);
    Source::new().deploy(&cluster, "web");
    answers(&cluster, "web", "one -");
    assert_eq!(nodes_of(&cluster, "web"), [id]);
    assert_eq!(json(&cluster, "build list web")["items"][0]["node"], 1);
    let pid = ask(&cluster, "web/pid");

    // No other node matches the selector, so the replica of this app cannot be replaced.
    declare(&cluster, "pinned", &[RUN, "placement: {selector: zone=a}"]);
    Source::new().deploy(&cluster, "pinned");

    told(&cluster, "node remove first --yes");
    assert_eq!(json(&cluster, "app get pinned")["trouble"], "node_lost");
    assert_eq!(agent.process.ended().code(), Some(65));
    assert!(has_ended(&pid));
    assert!(cluster.listed(id).is_null());
    assert_eq!(run(&first).process.ended().code(), Some(65));
    eventually("the app runs on the server again", || {
        nodes_of(&cluster, "web") == [1]
    });

    let (next, _agent) = cluster.add_agent(&first, &cluster.join_token(&[]));
    assert_eq!(next, id + 1);
}

#[test]
fn a_replacement_keeps_the_id_and_revokes_the_old_key() {
    let cluster = Cluster::start_with_keys(1);
    told(&cluster, "settings set apps.lost_after_s=3");
    let token = cluster.join_token(&["--name", "worker", "--builder"]);
    let (id, mut old) = cluster.add_agent(&cluster.agent_dir("old"), &token);
    told(&cluster, "node label worker gpu=a100");
    let token = cluster.join_token(&["--replaces", "worker"]);
    let (same, _new) = cluster.add_agent(&cluster.agent_dir("new"), &token);
    assert_eq!(same, id);
    assert_eq!(old.process.ended().code(), Some(65));
    let node = cluster.listed(id);
    assert_eq!(
        (&node["labels"]["gpu"], &node["agent"]["builder"]),
        (&"a100".into(), &true.into())
    );
}

#[test]
fn a_cluster_without_keys_has_no_agents() {
    let said = Cluster::start(1).refusal(&["node", "invite"]);
    assert!(said.contains("onward secure"), "{said}");
}
