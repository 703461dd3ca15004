//! Workers beside `web`, from a Procfile or the manifest.

use super::{Source, alarms, answers, copies, declare, json, told};
use crate::support::{Cluster, eventually};
use std::collections::BTreeSet;

const PROCFILE: &str = "web: exec python3 app.py\r\n\
    worker: echo \"$ONWARD_PROCESS has $(cat version) $GREETING\"; exec sleep 600\r\n\
    release: echo migrated\r\n";

#[test]
fn a_procfile_runs_workers_with_copies_of_their_own() {
    let (cluster, source) = (Cluster::start(3), Source::new());
    source.write("Procfile", PROCFILE);
    declare(
        &cluster,
        "shop",
        &["processes: {agent: {run: exec sleep 600, every_node: true}}"],
    );
    source.deploy(&cluster, "shop");
    answers(&cluster, "shop", "one -");
    assert!(told(&cluster, "logs shop --build 1").contains("migrated"));
    let count = |process| copies(&cluster, "shop", process).len();
    let nodes = || {
        BTreeSet::from_iter(
            copies(&cluster, "shop", "agent")
                .iter()
                .map(|it| it["node"].as_u64()),
        )
    };
    eventually("each node has an agent", || nodes().len() == 3);

    told(&cluster, "app scale shop worker=2");
    eventually("two workers run", || {
        [count("web"), count("worker"), count("agent")] == [1, 2, 3]
    });
    told(&cluster, "app set shop GREETING=news");
    eventually("both have the new variable", || {
        told(&cluster, "logs shop --process worker")
            .matches("worker has one news")
            .count()
            == 2
    });
    assert_eq!(nodes().len(), 3);

    told(&cluster, "app scale shop worker=0");
    told(&cluster, &format!("node drain {}", cluster.nodes[2].id));
    eventually("the others stay", || {
        [count("web"), count("worker"), count("agent")] == [1, 0, 2]
    });
    assert!(!alarms(&cluster).contains("shop"), "{}", alarms(&cluster));
}

#[test]
fn a_worker_alone_is_well_while_it_runs() {
    let (cluster, source) = (Cluster::start(1), Source::new());
    cluster.ok(&["app", "set", "bot", "--archive", "bot.tar.gz"]);
    let refusal = cluster.refusal(&["deploy", "bot", "--from", source.path()]);
    assert!(refusal.contains("add a Procfile"), "{refusal}");
    cluster.ok(&[
        "app",
        "set",
        "bot",
        "--process",
        "talk=echo $$ >$DATA_DIR/pid; exec sleep 600",
    ]);
    source.deploy(&cluster, "bot");
    let first = copies(&cluster, "bot", "talk");
    assert_eq!((first.len(), copies(&cluster, "bot", "web").len()), (1, 0));

    let killed = cluster.refusal(&["run", "bot", "--", "sh", "-c", "kill -9 $(cat $DATA_DIR/pid) $$"]);
    assert!(killed.contains("OOM killer"), "{killed}");
    eventually(
        "it is started again",
        || matches!(&copies(&cluster, "bot", "talk")[..], [next] if next["instance"] != first[0]["instance"]),
    );

    // A release whose worker does not stay up does not replace the one that runs.
    let serves = json(&cluster, "app get bot")["serving"]["release"].clone();
    let refusal = cluster.refusal(&["app", "set", "bot", "--process", "talk=no-such-program"]);
    assert!(refusal.contains("no-such-program"), "{refusal}");
    assert_eq!(json(&cluster, "app get bot")["serving"]["release"], serves);
}
