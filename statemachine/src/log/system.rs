//! The machinery's own rows: log time, the feature level, the floor of the journal.
//!
//! Owns the `sys` table. Never holds anything of a domain.

use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{
    Accepted, Changes, CommandId, Context, Decision, Describe, DiskEffect, Fault, Millis, NodeId, Properties,
    Revision, Row, Span, Stop, Table, Tables, Txn, View, Violation, codec,
};
use crate::keys;
use crate::log::membership::Change;
use crate::log::replica_hash::HashValue;
use crate::log::retention::{self, Retention};
use crate::log::standby::{self, Fork, Switch};
use crate::log::{idempotency, journal};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The highest feature level that this build can apply. New behaviour of a `decide` rides on a higher level, so that
/// all nodes of a cluster with mixed versions decide alike.
pub const FEATURE_LEVEL_MAX: u32 = 13;

/// The highest feature level at which this binary runs.
///
/// The upgrade tests need a release with a higher level. To save a second compilation, they copy a debug build and
/// change the last character of the marker below. Release builds do not contain the marker.
pub fn supported_level() -> u32 {
    if cfg!(debug_assertions) && std::hint::black_box("onward-extra-feature-levels=0").ends_with('1') {
        return FEATURE_LEVEL_MAX + 1;
    }
    FEATURE_LEVEL_MAX
}

/// The level that the first release knew: every member of a cluster knows it, whatever release it runs.
pub const FEATURE_LEVEL_OLDEST: u32 = 3;

/// The machinery's state, one row.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clock {
    /// The last applied entry that carried a command.
    pub revision: Revision,
    /// Log time as of that entry.
    pub now: Millis,
    /// Replies whose ids are older than this were swept.
    pub replies_swept: Millis,
}

/// The feature level and the journal floor of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gate {
    /// Commands and behaviour up to this level are in force.
    pub feature_level: u32,
    /// Journal entries below this revision may be gone.
    pub journal_floor: Revision,
}

impl Default for Gate {
    fn default() -> Self {
        Gate {
            feature_level: 1,
            journal_floor: Revision(0),
        }
    }
}

/// The node ids given out so far, which are never given out again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct NodeIds {
    last: NodeId,
}

const CLOCK: Table<u8, Clock> = Table::new(keys::SYSTEM, "sys");
const GATE: Table<u8, Gate> = Table::new(keys::SYSTEM, "sys");
const NODE_IDS: Table<u8, NodeIds> = Table::new(keys::SYSTEM, "sys");
const CLOCK_KEY: u8 = 1;
const GATE_KEY: u8 = 2;
const NODE_IDS_KEY: u8 = 3;
/// The stored key of the gate.
pub(crate) const GATE_ROW: &[u8] = &[keys::SYSTEM, GATE_KEY];

/// The rows of `sys`: they share a prefix, and the key says which type a row has.
struct Rows;

impl Describe for Rows {
    fn prefix(&self) -> u8 {
        keys::SYSTEM
    }

    fn describe(&self, key: &[u8], value: &[u8]) -> Result<Row, Fault> {
        let table: &dyn Describe = match key {
            [CLOCK_KEY] => &CLOCK,
            [GATE_KEY] => &GATE,
            [NODE_IDS_KEY] => &NODE_IDS,
            [retention::RETENTION_KEY] => &retention::RETENTION,
            [retention::SIZE_KEY] => &retention::SIZE,
            _ => {
                return Err(Fault::corrupt(format!(
                    "unknown key {key:02x?} in the database table for cluster metadata"
                )));
            }
        };
        table.describe(key, value)
    }
}

pub(crate) const TABLES: Tables = &[
    &Rows,
    &journal::JOURNAL,
    &idempotency::REPLIES,
    &retention::MARKS,
    &standby::STANDBY,
    &standby::FORKS,
];

pub(crate) fn clock_key() -> Vec<u8> {
    CLOCK.key(&CLOCK_KEY)
}

/// The keys of the rows that are read for every entry, and of the gate, which a store reads for each batch of them.
pub(crate) fn entry_keys() -> [Vec<u8>; 3] {
    let journal_size = retention::SIZE.key(&retention::SIZE_KEY);
    [clock_key(), GATE.key(&GATE_KEY), journal_size]
}

/// Reads the clock.
pub fn clock(view: &dyn View) -> Result<Clock, Fault> {
    Ok(CLOCK.get(view, &CLOCK_KEY)?.unwrap_or_default())
}

pub(crate) fn set_clock(txn: &mut Txn<'_>, clock: &Clock) {
    CLOCK.put(txn, &CLOCK_KEY, clock);
}

/// Reads the gate.
pub fn gate(view: &dyn View) -> Result<Gate, Fault> {
    Ok(GATE.get(view, &GATE_KEY)?.unwrap_or_default())
}

/// The gate that `changes` write, if they write it.
pub(crate) fn gate_in(changes: &Changes) -> Result<Option<Gate>, Fault> {
    let written = changes.get(GATE_ROW).and_then(Option::as_deref);
    let gate = written.map(codec::decode).transpose();
    gate.map_err(|error| Fault::corrupt(error.to_string()))
}

/// Faults on a state at a feature level that this build does not know: it cannot tell what entries and rows mean there.
///
/// # Errors
/// That, or where the level cannot be read.
pub fn check_level(view: &dyn View) -> Result<(), Fault> {
    match gate(view)?.feature_level {
        level if level > supported_level() => Err(unknown_level(level)),
        _ => Ok(()),
    }
}

fn unknown_level(level: u32) -> Fault {
    Fault::Newer {
        level,
        max: supported_level(),
    }
}

/// The highest node id that was given out; initial members have theirs from their configuration.
pub fn last_node_id(view: &dyn View) -> Result<NodeId, Fault> {
    Ok(NODE_IDS.get(view, &NODE_IDS_KEY)?.unwrap_or_default().last)
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Put behaviour up to `level` in force. Proposed only when every member supports it.
    RaiseFeatureLevel {
        /// The new level.
        level: u32,
    },
    /// Delete the journal below `below`.
    CompactJournal {
        /// The first revision that is kept.
        below: Revision,
    },
    /// Give out a node id that no node ever had.
    AllocateNodeId {
        /// The highest id in the membership, which the machinery does not see.
        above: NodeId,
    },
    /// Changes nothing: at this revision every node takes the hash of its state, to compare it with the others'. From
    /// level [`crate::log::replica_hash::FEATURE_LEVEL`] on.
    MarkState {
        /// The hash that a majority of the members had at an earlier mark.
        agreed: Option<Mark>,
    },
    /// Set how much of the journal is kept.
    SetRetention {
        /// All of the settings.
        retention: Retention,
    },
    /// Delete the events that the settings no longer keep. The leader proposes it.
    Retain {
        /// The first revision that is kept.
        below: Revision,
    },
    /// Changes nothing: notes who asks for a change of the members, which the engine then makes. From level
    /// [`MEMBERS_FEATURE_LEVEL`] on.
    NoteMembers { change: Change },
    /// Set the observers. Changes nothing if the standby row was modified after the revision `after`.
    SetObservers {
        nodes: BTreeSet<NodeId>,
        after: Revision,
    },
    /// Record the demotion of the voters, which Raft then carries out.
    BeginSwitch { switch: Switch },
    /// The first entry of a cluster that was created by a forced activation.
    Fork { fork: Fork },
}

/// From this level on, the log knows who asked for a change of the members.
const MEMBERS_FEATURE_LEVEL: u32 = 4;

impl Properties for Command {
    /// Also for a compaction: each node drops the events when it has the disk space for it.
    fn disk_effect(&self) -> DiskEffect {
        DiskEffect::Frees
    }

    fn feature_level(&self) -> u32 {
        match self {
            Command::RaiseFeatureLevel { .. }
            | Command::CompactJournal { .. }
            | Command::AllocateNodeId { .. }
            | Command::MarkState { .. }
            | Command::SetRetention { .. }
            | Command::Retain { .. } => FEATURE_LEVEL_OLDEST,
            Command::NoteMembers { .. } => MEMBERS_FEATURE_LEVEL,
            Command::SetObservers { .. } | Command::BeginSwitch { .. } | Command::Fork { .. } => {
                standby::FEATURE_LEVEL
            }
        }
    }

    fn is_blind(&self) -> bool {
        matches!(self, Command::MarkState { .. })
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        match self {
            Command::CompactJournal { .. } | Command::SetRetention { .. } => {
                need(Verb::Write, Kind::Settings, Objects::ONLY);
            }
            // Only members propose these commands.
            Command::RaiseFeatureLevel { .. }
            | Command::AllocateNodeId { .. }
            | Command::MarkState { .. }
            | Command::Retain { .. }
            | Command::SetObservers { .. }
            | Command::BeginSwitch { .. }
            | Command::Fork { .. }
            | Command::NoteMembers { .. } => need(Verb::Write, Kind::Cluster, Objects::ONLY),
        }
    }
}

/// The hash of the state at a marked revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// The revision of the mark.
    pub at: Revision,
    /// The hash there.
    pub hash: HashValue,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The id that was given out.
    NodeId(NodeId),
}

/// Events of the machinery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// Behaviour up to `level` is in force.
    FeatureLevelRaised {
        /// The new level.
        level: u32,
    },
    /// Events below `below` may be gone.
    JournalCompacted {
        /// The first revision that is kept.
        below: Revision,
    },
    /// A node id was given out.
    NodeIdAllocated {
        id: NodeId,
    },
    /// The retention of the journal was set.
    RetentionSet {
        /// All of the settings.
        retention: Retention,
    },
    /// A membership change was requested.
    MembersChangeAsked {
        change: Change,
    },
    ObserversSet {
        nodes: BTreeSet<NodeId>,
    },
    SwitchBegun {
        switch: Switch,
    },
    Forked {
        fork: Fork,
    },
}

/// Why a command is refused before its area sees it, or by the machinery itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// Levels only rise.
    #[error("feature level {level} must be higher than the current level ({current})")]
    FeatureLevelNotHigher {
        level: u32,
        /// In force.
        current: u32,
    },
    /// The journal cannot be compacted past the present.
    #[error(
        "cannot compact the event log to revision {below}: the revision must be between {floor} and \
         {revision}"
    )]
    JournalFloor {
        below: Revision,
        /// In force.
        floor: Revision,
        /// The last applied revision.
        revision: Revision,
    },
    /// The id's own time is outside the window in which duplicates are recognised.
    #[error(
        "command ID {id} (`Idempotency-Key`) has expired: it is {} old by the cluster's clock (maximum \
         {}); use a new ID, or, if this ID is new, synchronize the client's clock (for example with NTP)",
        Span(*.age_ms), Span(*.window_ms)
    )]
    CommandIdStale {
        id: CommandId,
        /// How much older than log time it is, in ms.
        age_ms: u64,
        /// The window, in ms.
        window_ms: u64,
    },
    /// The id is not a UUID version 7.
    #[error("command ID {id} must be a version 7 UUID")]
    CommandIdVersion { id: CommandId },
    /// A batch inside a batch, or an empty or too long one.
    #[error("a batch must contain 1 to {max} commands (got {length}) and no nested batches")]
    BatchShape {
        length: usize,
        /// The most there may be.
        max: usize,
    },
    /// Behaviour that is not in force yet.
    #[error(
        "this operation requires feature level {needed}, but the cluster is at level {current}; the level \
         increases automatically after all servers are upgraded"
    )]
    FeatureLevelTooLow {
        /// The level that it needs.
        needed: u32,
        /// In force.
        current: u32,
    },
    /// The age is too short.
    #[error("event log retention period too short: {age_ms} ms (minimum {min_ms} ms)")]
    JournalAge { age_ms: u64, min_ms: u64 },
    /// The size is too small.
    #[error("event log size limit too small: {bytes} bytes (minimum {min})")]
    JournalBytes { bytes: u64, min: u64 },
    /// The retention settings keep events that were to be deleted.
    #[error(
        "cannot compact the event log to revision {below}: the retention settings require events from \
         revision {allowed} onward"
    )]
    JournalKept {
        /// The first revision that was to stay.
        below: Revision,
        /// The highest floor that the settings allow.
        allowed: Revision,
    },
    /// The id is that of another command.
    #[error(
        "command ID {id} was already used for a different command at revision {first}, so nothing was \
         changed; use a new ID for each request and reuse it only for retries"
    )]
    CommandIdReused {
        id: CommandId,
        /// When the other command was decided.
        first: Revision,
    },
}

pub fn decide(view: &dyn View, ctx: &Context, command: &Command) -> Decision<Event, Refusal, Reply> {
    let gate = gate(view)?;
    match *command {
        Command::RaiseFeatureLevel { level } => {
            if level <= gate.feature_level {
                let current = gate.feature_level;
                return Err(Stop::Refuse(Refusal::FeatureLevelNotHigher { level, current }));
            }
            Ok(Accepted::event(Event::FeatureLevelRaised { level }))
        }
        Command::CompactJournal { below } => {
            let floor = gate.journal_floor;
            // Before level 2, the event before this one stayed.
            let last = ctx.revision.0 - u64::from(gate.feature_level < retention::FEATURE_LEVEL);
            if below <= floor || below.0 > last {
                let revision = ctx.revision;
                return Err(Stop::Refuse(Refusal::JournalFloor {
                    below,
                    floor,
                    revision,
                }));
            }
            Ok(Accepted::event(Event::JournalCompacted { below }))
        }
        Command::MarkState { .. } => Ok(Accepted::unchanged()),
        Command::NoteMembers { ref change } => {
            let change = change.clone();
            Ok(Accepted::event(Event::MembersChangeAsked { change }))
        }
        Command::SetObservers { ref nodes, after } => {
            if standby::get(view)?.modified != after {
                return Ok(Accepted::unchanged());
            }
            Ok(Accepted::event(Event::ObserversSet { nodes: nodes.clone() }))
        }
        Command::BeginSwitch { ref switch } => Ok(Accepted::event(Event::SwitchBegun {
            switch: switch.clone(),
        })),
        Command::Fork { ref fork } => Ok(Accepted::event(Event::Forked { fork: fork.clone() })),
        Command::SetRetention { retention } => {
            needs(&gate, retention::FEATURE_LEVEL)?;
            retention::check(&retention).map_err(Stop::Refuse)?;
            if retention::settings(view)? == retention {
                return Ok(Accepted::unchanged());
            }
            Ok(Accepted::event(Event::RetentionSet { retention }))
        }
        Command::Retain { below } => {
            needs(&gate, retention::FEATURE_LEVEL)?;
            let allowed = retention::allowed(view, ctx.now)?.min(ctx.revision);
            if below > allowed {
                return Err(Stop::Refuse(Refusal::JournalKept { below, allowed }));
            }
            if below <= gate.journal_floor {
                return Ok(Accepted::unchanged());
            }
            Ok(Accepted::event(Event::JournalCompacted { below }))
        }
        Command::AllocateNodeId { above } => {
            let given = NODE_IDS.get(view, &NODE_IDS_KEY)?.unwrap_or_default().last;
            let id = NodeId(given.max(above).0 + 1);
            let reply = Some(Reply::NodeId(id));
            Ok(Accepted {
                events: vec![Event::NodeIdAllocated { id }],
                reply,
            })
        }
    }
}

/// Refuses behaviour whose feature level is not in force.
fn needs(gate: &Gate, needed: u32) -> Result<(), Stop<Refusal>> {
    let current = gate.feature_level;
    if current < needed {
        return Err(Stop::Refuse(Refusal::FeatureLevelTooLow { needed, current }));
    }
    Ok(())
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    let mut gate = gate(txn)?;
    match *event {
        Event::FeatureLevelRaised { level } if level > supported_level() => {
            return Err(unknown_level(level));
        }
        Event::FeatureLevelRaised { level } => {
            if gate.feature_level < retention::FEATURE_LEVEL && level >= retention::FEATURE_LEVEL {
                retention::begin(txn);
            }
            if (gate.feature_level + 1..=level).contains(&crate::deployments::INDEXES_FEATURE_LEVEL) {
                crate::deployments::build_indexes(txn)?;
            }
            gate.feature_level = level;
        }
        Event::JournalCompacted { below } => {
            gate.journal_floor = below;
            retention::drop_below(txn, below)?;
        }
        Event::RetentionSet { retention } => {
            retention::set(txn, &retention);
            return Ok(());
        }
        Event::NodeIdAllocated { id } => {
            NODE_IDS.put(txn, &NODE_IDS_KEY, &NodeIds { last: id });
            return Ok(());
        }
        Event::MembersChangeAsked { .. } => return Ok(()),
        Event::ObserversSet { ref nodes } => {
            return standby::update(txn, ctx, |it| it.observers.clone_from(nodes));
        }
        Event::SwitchBegun { ref switch } => {
            return standby::update(txn, ctx, |it| standby::begin_switch(it, switch));
        }
        Event::Forked { ref fork } => return standby::record_fork(txn, ctx, fork),
    }
    GATE.put(txn, &GATE_KEY, &gate);
    Ok(())
}

/// The journal is not compacted past the present.
pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let (floor, revision) = (gate(view)?.journal_floor, clock(view)?.revision);
    if floor > revision {
        let what = format!(
            "the event log starts at revision {floor}, which is after the latest revision ({revision})"
        );
        violations.push(Violation::new("system", what));
    }
    Ok(())
}
