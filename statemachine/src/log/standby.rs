//! Observers, and the activations of the standby site that they form.
//!
//! Raft decides who votes. These rows tell an observer from a learner that is about to vote, and record which revisions a
//! forced activation has abandoned. Their commands are part of [`system`](super::system).

use crate::core::{Context, Fault, Millis, NodeId, Range, Revision, Table, Txn, View};
use crate::keys;
use crate::log::journal;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

pub const FEATURE_LEVEL: u32 = 11;
pub const OBSERVERS_MAX: usize = 7;
/// A recovery continues above this revision. Below feature level 12, a forced activation skips this many revisions, and
/// the serial of the built-in DNS zone, which is then the revision modulo 2^32, appears to increase.
pub const FORK_GAP: u64 = (1 << 40) + (1 << 30);
/// An observer that is further behind than this raises an alarm.
pub const LAG_ALARM_MS: u64 = 60_000;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standby {
    pub observers: BTreeSet<NodeId>,
    /// The last planned switch, which may have been abandoned before it changed any voters.
    pub switch: Option<Switch>,
    pub modified: Revision,
}

impl Standby {
    /// Whether a member is an observer if it does not vote. `observers` is updated only after a switch.
    pub fn includes(&self, node: NodeId) -> bool {
        self.observers.contains(&node)
            || self
                .switch
                .as_ref()
                .is_some_and(|switch| switch.from.contains(&node))
    }
}

/// The voters `from` become observers, and the observers `to` become voters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Switch {
    pub from: BTreeSet<NodeId>,
    pub to: BTreeSet<NodeId>,
}

/// A forced activation, which continues the history of one cluster as a new cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fork {
    pub former_cluster: String,
    pub cluster: String,
    /// The last revision that both clusters share.
    pub shared: Revision,
    /// The member that was activated.
    pub node: NodeId,
    /// The other members of its site, which follow it.
    pub followers: BTreeSet<NodeId>,
    /// The peer addresses of all other members of the former cluster.
    pub former_members: BTreeMap<NodeId, String>,
}

pub(super) const STANDBY: Table<(), Standby> = Table::new(keys::STANDBY, "standby");
pub(super) const FORKS: Table<u64, Fork> = Table::new(keys::FORKS, "forks");

pub fn get(view: &dyn View) -> Result<Standby, Fault> {
    Ok(STANDBY.get(view, &())?.unwrap_or_default())
}

/// All forced activations with their revisions, oldest first.
pub fn forks(view: &dyn View) -> Result<Vec<(Revision, Fork)>, Fault> {
    let rows = FORKS.list(view, &Range::all(), usize::MAX)?;
    Ok(rows
        .into_iter()
        .map(|(revision, fork)| (Revision(revision), fork))
        .collect())
}

/// The forced activation that created this cluster. A cluster that was restored from its backup has none.
pub fn origin(view: &dyn View, cluster: &str) -> Result<Option<(Revision, Fork)>, Fault> {
    Ok(forks(view)?.pop().filter(|(_, fork)| fork.cluster == cluster))
}

/// The age of the oldest event that a replica at `revision` lacks.
pub fn lag_ms(view: &dyn View, revision: Revision, now: Millis) -> Result<u64, Fault> {
    let next = journal::first_from(view, Revision(revision.0.saturating_add(1)))?;
    Ok(next.map_or(0, |(_, record)| now.since(record.at)))
}

pub(super) fn update(
    txn: &mut Txn<'_>,
    ctx: &Context,
    change: impl FnOnce(&mut Standby),
) -> Result<(), Fault> {
    let mut standby = get(txn)?;
    change(&mut standby);
    standby.modified = ctx.revision;
    STANDBY.put(txn, &(), &standby);
    Ok(())
}

pub(super) fn begin_switch(standby: &mut Standby, switch: &Switch) {
    standby.observers.extend(&switch.to);
    standby.switch = Some(switch.clone());
}

pub(super) fn record_fork(txn: &mut Txn<'_>, ctx: &Context, fork: &Fork) -> Result<(), Fault> {
    FORKS.put(txn, &ctx.revision.0, fork);
    update(txn, ctx, |standby| {
        standby.observers.clone_from(&fork.followers);
        standby.switch = None;
    })
}
