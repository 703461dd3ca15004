//! The settings of the system itself: the retention of the journal.

use super::common::Time;
use super::known;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The retention policy of the journal. Events past either limit are deleted; with neither limit, everything stays.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = JournalRetention)]
pub struct Retention {
    /// Events at least this young stay, in ms; at least 1000.
    #[serde(default)]
    pub age_ms: Option<u64>,
    /// About this much stays, in bytes before compression; at least 1048576.
    #[serde(default)]
    pub bytes: Option<u64>,
}

/// The retention policy and the size of the journal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct JournalState {
    /// The settings in force.
    #[serde(deserialize_with = "known::fields")]
    pub retention: Retention,
    /// The oldest revision whose state can be read, and after which the events are kept.
    pub oldest: u64,
    /// The time of the oldest event that is kept.
    pub oldest_at: Option<Time>,
    /// The size of the journal, in bytes before compression; missing while it is not measured.
    pub bytes: Option<u64>,
}

/// Which revision to compact to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = CompactJournal)]
pub struct Compact {
    /// Events up to this revision go; the state as of it can still be read.
    pub to: u64,
}

/// An event of the system itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum SystemEvent {
    /// The feature level was raised.
    FeatureLevelRaised {
        /// The feature level that is in force from now on.
        level: u32,
    },
    /// Earlier events may be gone.
    JournalCompacted {
        /// The first revision that is kept.
        below: u64,
    },
    /// A node id was given out.
    NodeIdAllocated {
        /// The id that was given out.
        node: u64,
    },
    /// The retention policy of the journal was set.
    RetentionSet {
        /// Events at least this young, in ms.
        age_ms: Option<u64>,
        /// About this many bytes of them.
        bytes: Option<u64>,
    },
    /// An operator asked to add a member.
    MemberAddAsked {
        /// Where other members will reach it.
        peer_address: String,
        /// The member whose place it takes.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        replaces: Option<u64>,
    },
    /// An operator asked to remove a member.
    MemberRemoveAsked {
        /// The id of the member.
        node: u64,
    },
    /// An operator asked to transfer the leadership.
    LeaderTransferAsked {
        /// The id of the requested leader; any if missing.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        to: Option<u64>,
    },
}
