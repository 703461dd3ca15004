//! Rounds of reboots as JSON.

use super::common::Time;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// Reboots machines, a few at a time.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = StartReboots)]
pub struct Start {
    /// The serials or host names of the machines, 1 to 10000.
    pub serials: Vec<String>,
    /// The number of machines that reboot at once.
    #[serde(default = "one")]
    pub at_once: u32,
    /// After more failures than this the round is paused.
    #[serde(default)]
    pub failures_max: u32,
    /// How long a machine may take to report that it is ready, in ms. Without it, a machine is done when its controller
    /// says that it is on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready_ms: Option<u64>,
    /// Groups the machines by the value of this label, or by `rack`; a group begins when the previous one is done.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// The device to boot from: `pxe`, `http`, `disk`, `cd` or `setup`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub boot: Option<String>,
    /// Whether the machines are installed anew: they are `updating` until they report.
    #[serde(default)]
    pub update: bool,
    /// Why, for the journal.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

fn one() -> u32 {
    1
}

/// A round that was started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = StartedReboots)]
pub struct Started {
    /// The round's number: `GET /v1/reboots/{round}` tells how it goes.
    pub round: u64,
}

/// A round of reboots.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = RebootRound)]
pub struct Round {
    /// The round's number, from 1.
    pub round: u64,
    /// `running`, `paused`, `done` or `cancelled`.
    pub state: String,
    /// Why it is paused.
    pub paused: Option<String>,
    /// How many machines have not begun.
    pub waiting: u32,
    /// How many are being rebooted.
    pub under_way: u32,
    /// How many are up again.
    pub done: u32,
    /// How many machines failed.
    pub failed: u32,
    /// The reason for the round.
    pub reason: String,
    /// The actor who started the round.
    pub by: String,
    /// When the round was asked for.
    pub at: Time,
    /// Why machines failed, by serial; in lists it is empty.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub failures: BTreeMap<String, String>,
    /// The machines that are being rebooted; in lists it is empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub now: Vec<String>,
    /// The revision at which it last changed.
    pub modified: u64,
}

/// An event of a round of reboots.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = RebootEvent)]
pub enum Event {
    /// Machines are to be rebooted.
    Started {
        /// The number of the round.
        round: u64,
        /// How many machines.
        machines: u64,
        /// The reason for the round.
        reason: String,
    },
    /// No further machine begins.
    Paused {
        /// The number of the round.
        round: u64,
        /// The reason for the pause.
        reason: String,
    },
    /// The round was resumed.
    Resumed {
        /// The number of the round.
        round: u64,
    },
    /// No further machine is rebooted.
    Cancelled {
        /// The number of the round.
        round: u64,
    },
    /// A machine is rebooted.
    Began {
        /// The number of the round.
        round: u64,
        /// The serial of the machine.
        serial: String,
    },
    /// The reboot of a machine succeeded or failed.
    Ended {
        /// The number of the round.
        round: u64,
        /// The serial of the machine.
        serial: String,
        /// Why the reboot failed, if it did.
        failure: Option<String>,
    },
}
