use crate::core::{Actor, Millis, Revision, Table, Tables};
use crate::keys;
use crate::machines::power::Device;
use serde::{Deserialize, Serialize};

/// The feature level from which on the log knows rounds of reboots.
pub const FEATURE_LEVEL: u32 = 5;
/// The most machines of a round.
pub const MACHINES_MAX: usize = 10_000;
/// The most rounds that are kept; the oldest goes first.
pub const ROUNDS_KEPT_MAX: u64 = 100;
/// The longest reason, in bytes; longer ones are cut.
pub const REASON_BYTES_MAX: usize = 1024;

/// The settings of a round.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The device that the machines boot from, if the round sets one.
    pub device: Option<Device>,
    /// How many machines are under way at once.
    pub at_once: u32,
    /// After more failures than this the round is paused.
    pub failures_max: u32,
    /// How long a machine may take to report that it is ready, in ms; without it, a machine is done when its controller
    /// says that it is on.
    pub ready_ms: Option<u64>,
    /// The label that groups the machines; a group begins when the previous one is done.
    pub by_label: Option<String>,
    /// Whether the machines are installed anew: they are `updating` until they report.
    pub update: bool,
    pub reason: String,
}

/// The state of a round.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    Running,
    /// Reboots under way finish; no other machine begins.
    Paused {
        reason: String,
    },
    Done,
    Cancelled,
}

/// A round.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Round {
    pub plan: Plan,
    pub state: State,
    pub waiting: u32,
    pub under_way: u32,
    pub done: u32,
    pub failed: u32,
    pub by: Actor,
    /// Log time.
    pub at: Millis,
    pub modified: Revision,
}

/// The reason of a round that a restore has paused.
pub(super) const INTERRUPTED: &str = "the cluster was restored from a backup";

impl Round {
    /// Whether a restore has paused the round.
    pub fn is_interrupted(&self) -> bool {
        matches!(&self.state, State::Paused { reason } if reason == INTERRUPTED)
    }
}

/// The state of a machine in a round.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Member {
    Waiting {
        /// Its value of [`Plan::by_label`].
        group: String,
    },
    UnderWay {
        group: String,
        /// Log time.
        since: Millis,
        /// When its power order was given.
        order: Revision,
    },
    Done,
    Failed {
        reason: String,
    },
}

/// By number, from 1.
pub(super) const ROUNDS: Table<u64, Round> = Table::new(keys::REBOOT_ROUNDS, "reboot_rounds");
/// By the number of the round, and the serial of the machine.
pub(super) const MEMBERS: Table<(u64, String), Member> = Table::new(keys::REBOOT_MEMBERS, "reboot_members");

/// This area's tables.
pub(crate) const TABLES: Tables = &[&ROUNDS, &MEMBERS];
