//! Fault injection: kinds of fault, planned from a seed, carried out, checked, and undone.
//!
//! A [`Plan`] says what happens when; it depends only on the seed. Targets are chosen as each fault strikes, because
//! the leader is known only then. A [`Runner`] carries a plan out. It records only faults that really happened: one
//! that found no target is missed, and one that could not be made is a failure of the harness.
//!
//! Faults may take everything down, but never lose more than a minority of disks: nobody promises to survive that.

mod agents;
mod anew;
mod copies;
mod disks;
mod inject;
mod members;
mod outcome;
mod partition;
mod plan;
mod runner;
mod starts;
mod target;

pub use agents::Cutoff;
pub use outcome::Outcome;
pub use partition::Shape;
pub use plan::{Fault, Hold, Media, Plan, Stream, Strike, Time, TransferTarget, compose, plan};
pub use runner::Runner;
pub use target::Target;

use crate::cluster::Fittings;
use crate::net::Isolation;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// SIGKILL, and a start some seconds later.
    Kill,
    /// SIGSTOP, and SIGCONT some seconds later.
    Pause,
    /// SIGTERM and a start at once: a leader hands over.
    Restart,
    /// Several nodes, or all, are killed at once.
    Power,
    /// Nodes no longer hear each other, in every shape.
    Partition,
    /// Streams between nodes are late, thin, stuck, or break off.
    Slow,
    /// Packets are lost.
    Lossy,
    /// Clocks jump, flicker, or run at another speed.
    Clock,
    /// A node loses its disk, and a new member takes its place.
    Replace,
    /// A follower is held back until the log that it lacks is gone, and it needs a snapshot.
    Snapshot,
    /// All nodes go over to another binary one by one, and back.
    Rolling,
    /// A power cut that takes all writes that were not synced.
    Unsynced,
    /// A power cut that leaves some of them, and tears others.
    Torn,
    /// Syncs fail with EIO.
    Eio,
    /// The disk is full.
    Full,
    /// Syncs, reads and writes take long.
    SlowDisk,
    /// Bits are flipped on the disks of a minority.
    Bitflip,
    /// A member leaves the cluster, and later another one joins in its place.
    Member,
    /// Leadership is handed over by request.
    Transfer,
    /// The directory of a node is put back to an earlier copy.
    OldCopy,
    /// A node is started on an empty disk, by its old configuration.
    EmptyDisk,
    /// A node loses its disk, and comes back by an invitation.
    Invite,
    /// SIGKILL of an agent. Its apps and their lease guard keep running.
    AgentKill,
    /// SIGSTOP of an agent. Its apps and their lease guard keep running.
    AgentPause,
    /// An agent is cut off from some or all servers.
    AgentPartition,
    /// An agent's clock jumps, oscillates or drifts.
    AgentClock,
    /// SIGKILL of a node that has just started an app's process.
    KillOnStart,
}

impl Kind {
    pub const ALL: [Kind; 27] = [
        Kind::Kill,
        Kind::Pause,
        Kind::Restart,
        Kind::Power,
        Kind::Partition,
        Kind::Slow,
        Kind::Lossy,
        Kind::Clock,
        Kind::Replace,
        Kind::Snapshot,
        Kind::Rolling,
        Kind::Unsynced,
        Kind::Torn,
        Kind::Eio,
        Kind::Full,
        Kind::SlowDisk,
        Kind::Bitflip,
        Kind::Member,
        Kind::Transfer,
        Kind::OldCopy,
        Kind::EmptyDisk,
        Kind::Invite,
        Kind::AgentKill,
        Kind::AgentPause,
        Kind::AgentPartition,
        Kind::AgentClock,
        Kind::KillOnStart,
    ];
    const DISK: [Kind; 6] = [
        Kind::Unsynced,
        Kind::Torn,
        Kind::Eio,
        Kind::Full,
        Kind::SlowDisk,
        Kind::Bitflip,
    ];

    /// Whether it needs a workload that has agents.
    pub fn targets_agents(self) -> bool {
        matches!(
            self,
            Kind::AgentKill | Kind::AgentPause | Kind::AgentPartition | Kind::AgentClock
        )
    }

    /// Its name, as the command line and the history have it.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Kill => "kill",
            Kind::Pause => "pause",
            Kind::Restart => "restart",
            Kind::Power => "power",
            Kind::Partition => "partition",
            Kind::Slow => "slow",
            Kind::Lossy => "lossy",
            Kind::Clock => "clock",
            Kind::Replace => "replace",
            Kind::Snapshot => "snapshot",
            Kind::Rolling => "rolling",
            Kind::Unsynced => "unsynced",
            Kind::Torn => "torn",
            Kind::Eio => "eio",
            Kind::Full => "full",
            Kind::SlowDisk => "slow-disk",
            Kind::Bitflip => "bitflip",
            Kind::Member => "member",
            Kind::Transfer => "transfer",
            Kind::OldCopy => "old-copy",
            Kind::EmptyDisk => "empty-disk",
            Kind::Invite => "invite",
            Kind::AgentKill => "agent-kill",
            Kind::AgentPause => "agent-pause",
            Kind::AgentPartition => "agent-partition",
            Kind::AgentClock => "agent-clock",
            Kind::KillOnStart => "kill-on-start",
        }
    }

    /// A description in one line.
    pub fn about(self) -> &'static str {
        match self {
            Kind::Kill => "SIGKILL of the leader, a follower or a minority, and a start seconds later",
            Kind::Pause => "SIGSTOP, and SIGCONT seconds later",
            Kind::Restart => "SIGTERM and a start at once: a leader hands over",
            Kind::Power => "all, or many, are killed at once",
            Kind::Partition => "one alone, halves, minority, majorities ring, bridge, one-way",
            Kind::Slow => "streams between nodes are late, thin, stuck, or break off",
            Kind::Lossy => "packets between nodes are lost",
            Kind::Clock => "clocks jump, flicker, or run at another speed",
            Kind::Replace => "a node loses its disk, and a new member takes its place",
            Kind::Snapshot => "a follower is held back until it needs a snapshot",
            Kind::Rolling => "all go over to another binary one by one, and back",
            Kind::Unsynced => "a power cut that takes all writes that were not synced",
            Kind::Torn => "a power cut that leaves some of them, and tears others",
            Kind::Eio => "syncs fail with EIO",
            Kind::Full => "disks are full",
            Kind::SlowDisk => "syncs, reads and writes take long",
            Kind::Bitflip => "bits are flipped on the disks of a minority",
            Kind::Member => "a member leaves, stops by itself, and seconds later a new one joins",
            Kind::Transfer => "leadership is handed over by request",
            Kind::OldCopy => "a node's directory is put back to an earlier copy, which it has to notice",
            Kind::EmptyDisk => "a node is started on an empty disk, and has to found no cluster",
            Kind::Invite => "a node loses its disk, and has its place back by an invitation",
            Kind::AgentKill => "SIGKILL of an agent, and a start seconds later",
            Kind::AgentPause => "SIGSTOP of an agent, and SIGCONT seconds later",
            Kind::AgentPartition => "an agent is cut off from some or all servers",
            Kind::AgentClock => "an agent's clock jumps, oscillates or drifts",
            Kind::KillOnStart => "SIGKILL of a node that has just started an app's process",
        }
    }

    /// Why it cannot be done here, if it cannot.
    pub fn obstacle(self, isolation: Isolation, other_binary: bool) -> Option<String> {
        let needed = match self {
            Kind::Lossy | Kind::AgentPartition if isolation == Isolation::Loopback => {
                "network namespaces, and so root"
            }
            Kind::Clock | Kind::AgentClock => return crate::cluster::clocks_obstacle(),
            Kind::Rolling if !other_binary => "another binary: --other-binary",
            Kind::Invite if !crate::access::is_required() => "clusters with keys: --access",
            kind if Kind::DISK.contains(&kind) => {
                let unusable = crate::disk::usable().err()?;
                return Some(format!("{self} needs a disk that fails: {unusable}"));
            }
            _ => return None,
        };
        Some(format!("{self} needs {needed}"))
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Kind {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let found = Kind::ALL.into_iter().find(|kind| kind.name() == text);
        found.ok_or_else(|| {
            let names: Vec<&str> = Kind::ALL.iter().map(|kind| kind.name()).collect();
            format!("there is no nemesis `{text}`; there are {}", names.join(", "))
        })
    }
}

/// The kinds of these names; `random` stands for two or three possible faults of servers, drawn from `seed`.
///
/// # Errors
/// Where there is no such kind.
pub fn named(
    names: &[String],
    seed: u64,
    isolation: Isolation,
    other_binary: bool,
) -> Result<Vec<Kind>, String> {
    let mut kinds = Vec::new();
    for name in names {
        if name == "random" {
            let suits_all_workloads = |kind: &Kind| !kind.targets_agents() && *kind != Kind::KillOnStart;
            let possible =
                |kind: &Kind| suits_all_workloads(kind) && kind.obstacle(isolation, other_binary).is_none();
            let possible: Vec<Kind> = Kind::ALL.into_iter().filter(possible).collect();
            kinds.extend(compose(seed, &possible));
        } else {
            kinds.push(name.parse()?);
        }
    }
    // Each strikes in its own time, and only once.
    kinds.sort_unstable();
    kinds.dedup();
    Ok(kinds)
}

/// The fittings that nodes need for these kinds; `seed` decides the random details of disk faults.
pub fn fittings(kinds: &[Kind], seed: u64) -> Fittings {
    Fittings {
        observers: 0,
        proxies: kinds.contains(&Kind::Slow),
        clocks: kinds.contains(&Kind::Clock) || kinds.contains(&Kind::AgentClock),
        // A log that is never compacted has its space in advance, and does not notice that the disk is full.
        snapshots: kinds.contains(&Kind::Snapshot) || kinds.contains(&Kind::Full),
        disks: kinds.iter().any(|kind| Kind::DISK.contains(kind)).then_some(seed),
        agents: 0,
        etcd: false,
    }
}

#[cfg(test)]
mod tests;
