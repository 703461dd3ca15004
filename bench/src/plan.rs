//! How much is measured.

use crate::growth::Sizes;
use crate::load::Work;
use std::time::Duration;

/// A part of the benchmark that can be run alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Part {
    /// Durable writes and linearizable reads, compared with etcd
    Load,
    /// Writes from hundreds of clients that share one connection per node, compared with etcd
    Shared,
    /// Writes and reads with and without access control
    Access,
    /// ZODB commits on three nodes, compared with key-value puts
    Objects,
    /// Writes as the number of stored keys grows, compared with etcd
    Keys,
    /// Writes as the cluster size and value size grow, compared with etcd
    Growth,
    /// Sync latency of plain files and of the Raft log
    Disk,
    /// Three nodes under four times their peak write load
    Overload,
    /// How long writes pause during a leader change
    Handover,
    /// Recovery of a wiped node from a snapshot, under write load
    Rejoin,
    /// CPU and memory usage of idle nodes
    Rest,
    /// Restart time of a node with many keys
    Restart,
}

/// How much is done of each part.
pub struct Plan {
    /// For the parts of load and keys: how often each system is measured, in turn.
    pub rounds: u32,
    /// For the load part: the node counts.
    pub nodes: Vec<usize>,
    /// For the load part: the kinds of request, each with its client counts.
    pub work: Vec<(Work, Vec<usize>)>,
    /// Ahead of each measurement.
    pub warm_up: Duration,
    /// How long each is measured.
    pub measured: Duration,
    /// How far work grows.
    pub growth: Sizes,
    /// How long each round with stored keys is measured: together they are to include flushes and a compaction.
    pub keys_measured: Duration,
    /// Syncs of each kind of file.
    pub syncs: usize,
    /// The duration of the overload, and of the peak before it: long enough for memtables to be flushed in each, as in
    /// steady operation.
    pub overload: Duration,
    /// How often leadership changes, in each way.
    pub handovers: u32,
    /// Keys that are stored where a node is started again.
    pub restart_keys: u64,
    /// Keys that are stored where a node loses its disk.
    pub rejoin_keys: u64,
    /// How often a node loses its disk and comes back.
    pub returns: u32,
    /// How long idle nodes are observed, and the quiet time before a node loses its disk.
    pub rest: Duration,
}

impl Plan {
    /// The plan behind docs/benchmarks/report.md.
    pub fn full() -> Plan {
        let (warm_up, measured) = (Duration::from_secs(1), Duration::from_secs(5));
        Plan {
            rounds: 3,
            nodes: vec![1, 3],
            work: vec![
                (Work::Put, vec![1, 16, 64, 256, 1000]),
                (Work::Batch, vec![1, 16, 64]),
                (Work::ReadLeader, vec![64, 256]),
                (Work::ReadFollowers, vec![64, 256]),
            ],
            warm_up,
            measured,
            growth: Sizes {
                keys: vec![10_000, 100_000, 1_000_000, 5_000_000],
                nodes: vec![1, 2, 3, 4, 5],
                peer_nodes: vec![1, 3, 5],
                value_bytes: vec![100, 1_000, 10_000, 100_000],
                rounds: 2,
                warm_up,
                measured,
            },
            keys_measured: Duration::from_secs(15),
            syncs: 4_000,
            overload: Duration::from_secs(20),
            handovers: 20,
            restart_keys: 1_000_000,
            rejoin_keys: 1_000_000,
            returns: 5,
            rest: Duration::from_secs(20),
        }
    }

    /// Shows that everything runs.
    pub fn quick() -> Plan {
        let (warm_up, measured) = (Duration::from_millis(500), Duration::from_secs(2));
        Plan {
            rounds: 1,
            nodes: vec![1, 3],
            work: vec![
                (Work::Put, vec![1, 64, 256]),
                (Work::Batch, vec![16]),
                (Work::ReadLeader, vec![64]),
                (Work::ReadFollowers, vec![64]),
            ],
            warm_up,
            measured,
            growth: Sizes {
                keys: vec![10_000, 50_000],
                nodes: vec![1, 3],
                peer_nodes: vec![1, 3],
                value_bytes: vec![100, 10_000],
                rounds: 1,
                warm_up,
                measured,
            },
            keys_measured: measured,
            syncs: 500,
            overload: measured,
            handovers: 3,
            restart_keys: 100_000,
            rejoin_keys: 430_000,
            returns: 1,
            rest: Duration::from_secs(5),
        }
    }
}
