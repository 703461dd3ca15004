//! Reservations, GPUs and batched rollouts.

use super::replicas;
use crate::running::{RUN, Source, answers, copies, declare, json, manifest, told};
use crate::support::{Cluster, eventually};
use std::collections::BTreeSet;
use std::io::Write;

#[test]
fn replicas_get_gpus_of_their_own_and_wait_for_a_node_with_more() {
    let (cluster, source) = (Cluster::start_with_keys(1), Source::new());
    let add_agent = |name: &str, gpus: &str| {
        let dir = cluster.agent_dir(name);
        let mut config = std::fs::File::options()
            .append(true)
            .open(dir.join("onward.toml"))
            .expect("the configuration");
        writeln!(config, "[apps]\nreservable_memory_mib = 1000\ngpus = {gpus}").expect("writable");
        cluster.add_agent(&dir, &cluster.join_token(&[]))
    };
    let _first = add_agent("first", r#"["GPU-a", "GPU-b"]"#);
    let lines = [RUN, "replicas: 3", "reserve: {memory_mib: 300, gpus: 1}"];
    let plan = told(
        &cluster,
        &format!("plan -f {}", manifest(&cluster, "model", &lines)),
    );
    let excluded = "not enough free GPUs (2 nodes)";
    assert!(
        plan.contains("only 2 of 3 replicas") && plan.contains(excluded),
        "{plan}"
    );

    declare(&cluster, "model", &lines);
    source.deploy(&cluster, "model");
    for line in ["app get model", "why app/model"] {
        eventually(&format!("`{line}` explains the pending replica"), || {
            told(&cluster, line).contains(excluded)
        });
    }
    let gpus = || {
        let of = |replica: &serde_json::Value| {
            told(
                &cluster,
                &format!(
                    "exec model --instance {} -- printenv CUDA_VISIBLE_DEVICES",
                    replica["instance"]
                ),
            )
        };
        BTreeSet::from_iter(
            copies(&cluster, "model", "web")
                .iter()
                .map(|replica| of(replica).trim().to_owned()),
        )
    };
    assert_eq!(Vec::from_iter(gpus()), ["GPU-a", "GPU-b"]);

    let _second = add_agent("second", r#"["GPU-c"]"#);
    eventually("no replica is pending", || {
        replicas(&cluster, "model") == 3 && json(&cluster, "app get model")["pending"].is_null()
    });

    // With every GPU taken, a new replica takes over from an old one.
    source.write("version", "two");
    source.deploy(&cluster, "model");
    answers(&cluster, "model", "two -");
    assert_eq!(Vec::from_iter(gpus()), ["GPU-a", "GPU-b", "GPU-c"]);
}

#[test]
fn a_rollout_proceeds_in_batches_and_spreads_over_racks() {
    let (cluster, source) = (Cluster::start_with_agents(1, 3), Source::new());
    for (agent, rack) in cluster.agents.iter().zip([1, 1, 2]) {
        told(&cluster, &format!("node label {} rack={rack}", agent.id));
    }
    declare(&cluster, "pair", &[RUN, "replicas: 2"]);
    source.deploy(&cluster, "pair");
    assert!(
        copies(&cluster, "pair", "web")
            .iter()
            .any(|replica| replica["node"] == cluster.agents[2].id)
    );

    declare(
        &cluster,
        "many",
        &[
            RUN,
            "processes: {worker: {run: exec sleep 1000, replicas: 30}}",
            "rollout_batch: 15",
        ],
    );
    source.deploy(&cluster, "many");
    let applied = || {
        json(&cluster, "cluster status")["applied"]
            .as_u64()
            .expect("a revision")
    };
    let before = applied();
    told(&cluster, "app restart many");
    assert_eq!(copies(&cluster, "many", "worker").len(), 30);
    let history = told(&cluster, "why app/many");
    assert!(
        applied() - before < 3 * 30,
        "replicas share their log entries: {history}"
    );
}

#[test]
fn a_quota_counts_the_reservation_of_the_running_release() {
    let (cluster, source) = (Cluster::start_with_keys(1), Source::new());
    told(&cluster, "team create lab --memory 1000");
    declare(&cluster, "web", &[RUN, "reserve: {memory_mib: 600}"]);
    source.deploy(&cluster, "web");
    told(&cluster, "team assign lab app/web");

    // Without a deploy, the second replica would still reserve 600 MiB.
    let smaller = manifest(
        &cluster,
        "web",
        &[RUN, "replicas: 2", "reserve: {memory_mib: 300}"],
    );
    let refusal = cluster.refusal(&["apply", "-f", &smaller]);
    assert!(refusal.contains("quota"), "{refusal}");
}
