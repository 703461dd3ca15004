//! The leader hands over.

use super::*;

/// The longest time without an acknowledged write in the second after `began`, and when it was.
fn longest_gap(load: &Load, began: Instant) -> (Duration, Duration) {
    let watched = Duration::from_secs(1);
    std::thread::sleep((began + watched).saturating_duration_since(Instant::now()));
    let times = load.acknowledged_at();
    let before = times.iter().rev().find(|at| **at <= began).copied();
    let during = times
        .into_iter()
        .filter(|at| *at > began && *at < began + watched);
    let times: Vec<Instant> = before.into_iter().chain(during).collect();
    let gaps = times
        .windows(2)
        .map(|pair| (pair[1] - pair[0], pair[0].saturating_duration_since(began)));
    gaps.max().unwrap_or((watched, Duration::ZERO))
}

/// How long writes stand still is printed (`cargo nextest run --no-capture`), and decides nothing.
#[test]
fn a_leader_hands_over_without_a_failed_write() {
    let cluster = Cluster::start(3);
    let load = Load::start(&cluster, 8);
    eventually("the load runs", || load.acknowledged_at().len() > 200);
    let quiet = [0; 2].map(|_| longest_gap(&load, Instant::now()));
    let mut transferred = Vec::new();
    for round in 0..4 {
        let leader = cluster.leader();
        let heir = cluster.others(leader)[round % 2].id;
        let began = Instant::now();
        let said = cluster.ok(&["cluster", "transfer", "--to", &heir.to_string(), "-o", "json"]);
        let said: Value = serde_json::from_str(&said).expect("JSON");
        assert_eq!(said["leader"], heir);
        transferred.push(longest_gap(&load, began));
    }
    let mut stopped = Vec::new();
    let mut revived = Vec::new();
    for _ in 0..3 {
        // A node that has just come back makes its clients wait until it knows the leader.
        let before = load.acknowledged_at().len();
        eventually("writes go on", || load.acknowledged_at().len() > before + 200);
        let leader = cluster.leader();
        let pid = revived
            .iter()
            .rev()
            .find(|(id, _): &&(u64, Process)| *id == leader)
            .map_or(cluster.node(leader).pid, |(_, process)| process.id());
        let began = Instant::now();
        signal(pid, Signal::SIGTERM);
        eventually("the leader stops", || has_ended(pid));
        stopped.push(longest_gap(&load, began));
        assert_ne!(cluster.leader(), leader);
        revived.push((leader, cluster.revive(leader)));
    }
    let written = load.stop();
    for (what, mut gaps) in [
        ("nothing happens", quiet.to_vec()),
        ("transfer", transferred),
        ("SIGTERM", stopped),
    ] {
        gaps.sort_unstable();
        eprintln!("{what}: writes stood still for at most (and when): {gaps:?}");
    }
    assert_eq!(
        written.failed,
        Vec::<String>::new(),
        "no write fails at a client that retries"
    );
    for node in &cluster.nodes {
        check_acknowledged(
            &cluster.pairs(node.id, "load/", "linearizable"),
            &written.acknowledged,
        );
    }
}
