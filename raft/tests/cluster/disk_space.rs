//! A node whose disk is nearly full defers work that needs space.

use super::site::*;
use onward_node::{Change, PastError, Proposal, ProposeError};
use onward_raft::Node;
use onward_statemachine::{Actor, Command, Outcome, Revision, history, retention, system};

/// Starts the only member with so much of its disk in reserve.
async fn start(site: &mut Site, reserve_bytes: u64) -> Node {
    let mut config = site.config(0);
    config.limits.disk_reserve_bytes = Some(reserve_bytes);
    Node::start(config).await.expect("starts")
}

fn base(node: &Node) -> Revision {
    node.reader().read(history::base_revision)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_nearly_full_disk_puts_off_what_takes_room() {
    let mut site = Site::new(1);
    let node = start(&mut site, 0).await;
    let first = write(&node, "a", "1").await;
    let second = write(&node, "a", "2").await;
    node.reader().past(first).await.expect("is made");
    node.shutdown().await;

    // More than any disk has: as if less than a quarter of the reserve were free.
    let node = start(&mut site, 1 << 60).await;
    until("writes to be refused", async || {
        let outcome = node.proposer().propose(put("b", "1"), PROPOSE_MS).await;
        matches!(outcome, Err(ProposeError::DiskNearlyFull { .. })).then_some(())
    })
    .await;
    let past = node.reader().past(first).await.map(|_| ());
    assert!(
        matches!(past, Err(PastError::NoRoom { at, .. }) if at == first),
        "{past:?}"
    );
    let compact = Command::System(system::Command::CompactJournal { below: second });
    let compact = Proposal::new(Actor::new("test"), compact);
    let outcome = node.proposer().propose(compact, PROPOSE_MS).await;
    assert!(matches!(outcome, Ok(Outcome::Accepted { .. })), "{outcome:?}");
    // Wait until the node has tried twice to free space.
    let built = || count(&node, "onward_raft_snapshots_built_total");
    let before = built().expect("a number") + 1;
    until("a snapshot", async || built().filter(|built| *built > before)).await;
    assert_eq!(base(&node), Revision(0));
    node.shutdown().await;

    let node = start(&mut site, 0).await;
    let floor = Revision(second.0 - 1);
    until("the base to move", async || (base(&node) == floor).then_some(())).await;
    node.reader().past(second).await.expect("is made");
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_with_a_full_disk_hands_over() {
    let mut site = Site::new(3);
    let mut nodes = site.start_all().await;
    write(&nodes[0], "a", "1").await;
    nodes.remove(0).shutdown().await;
    let full = start(&mut site, 1 << 60).await;
    until("the full node to be elected", async || {
        let change = Change::Transfer { to: Some(full.id()) };
        nodes[0].cluster().change(change, PROPOSE_MS).await.ok()
    })
    .await;
    until("another leader to accept a write", async || {
        let outcome = full.proposer().propose(put("b", "1"), PROPOSE_MS).await;
        (outcome.is_ok() && leader_of(&[&full, &nodes[0], &nodes[1]]).await != full.id()).then_some(())
    })
    .await;
    for node in nodes.into_iter().chain([full]) {
        node.abandon().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_burst_of_writes_leaves_a_small_log_once_every_member_has_it() {
    let mut site = Site::new(3);
    let mut nodes = site.start_all().await;
    let limit = async || nodes[0].reader().read(retention::settings).bytes;
    assert!(until("the event limit of a new cluster", limit).await > 1 << 20);
    nodes.remove(2).shutdown().await;
    let large = "x".repeat(1 << 20);
    for _ in 0..20 {
        write(&nodes[0], "large", &large).await;
    }
    let is_small = |node: &Node| node.cluster().store_usage().unwrap().log < 4 << 20;
    until("the follower's log to shrink", async || {
        nodes.iter().any(is_small).then_some(())
    })
    .await;

    nodes.push(site.start(2).await);
    until("the leader's log to shrink", async || {
        nodes[..2].iter().all(is_small).then_some(())
    })
    .await;
    for node in nodes {
        node.abandon().await;
    }
    let nodes = site.start_all().await;
    for node in &nodes {
        assert!(read(node, "large").await.as_ref() == Some(&large));
    }
    for node in nodes {
        node.abandon().await;
    }
}
