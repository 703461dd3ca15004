//! Rounds of reboots as JSON.

use super::common::Time;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// Starts a rolling reboot of machines.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = StartReboots)]
pub struct Start {
    /// The serial numbers or host names of the machines to reboot (1 to 10000).
    pub serials: Vec<String>,
    /// The number of machines to reboot concurrently. Default: 1.
    #[serde(default = "one")]
    pub at_once: u32,
    /// The number of failures to tolerate. The rolling reboot pauses if more machines fail. Default: 0.
    #[serde(default)]
    pub failures_max: u32,
    /// How long to wait for each machine to report that it is ready, in milliseconds. If omitted, a reboot is complete
    /// when the BMC reports that the machine is powered on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready_ms: Option<u64>,
    /// The label to group machines by, or `rack`. Groups are rebooted one at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// The device to boot from: `pxe`, `http`, `disk`, `cd` or `setup`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub boot: Option<String>,
    /// Whether the machines are being reinstalled. If `true`, each machine stays in the `updating` state until it
    /// reports back.
    #[serde(default)]
    pub update: bool,
    /// The reason to record in the event log.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

fn one() -> u32 {
    1
}

/// The rolling reboot that was started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = StartedReboots)]
pub struct Started {
    /// The round number. Use `GET /v1/reboots/{round}` to check progress.
    pub round: u64,
}

/// A rolling reboot, also called a round.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = RebootRound)]
pub struct Round {
    /// The round's number, starting at 1.
    pub round: u64,
    /// The state of the round: `running`, `paused`, `done` or `cancelled`.
    pub state: String,
    /// Why the round is paused.
    pub paused: Option<String>,
    /// The number of machines waiting to reboot.
    pub waiting: u32,
    /// The number of machines currently rebooting.
    pub under_way: u32,
    /// The number of machines that rebooted successfully.
    pub done: u32,
    /// How many machines failed.
    pub failed: u32,
    /// The reason for the round.
    pub reason: String,
    /// The actor who started the round.
    pub by: String,
    /// When the round was requested.
    pub at: Time,
    /// The failure reasons, keyed by serial number. Empty in list responses.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub failures: BTreeMap<String, String>,
    /// The machines currently rebooting. Empty in list responses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub now: Vec<String>,
    /// The revision of the last change.
    pub modified: u64,
}

/// An event related to a rolling reboot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = RebootEvent)]
pub enum Event {
    /// A rolling reboot started.
    Started {
        /// The round number.
        round: u64,
        /// The number of machines to reboot.
        machines: u64,
        /// The reason for the round.
        reason: String,
    },
    /// The round was paused. No new reboots start until it is resumed.
    Paused {
        /// The round number.
        round: u64,
        /// The reason for the pause.
        reason: String,
    },
    /// The round was resumed.
    Resumed {
        /// The round number.
        round: u64,
    },
    /// The round was canceled. The remaining machines are not rebooted.
    Cancelled {
        /// The round number.
        round: u64,
    },
    /// A machine started rebooting.
    Began {
        /// The round number.
        round: u64,
        /// The machine's serial number.
        serial: String,
    },
    /// The reboot of a machine succeeded or failed.
    Ended {
        /// The round number.
        round: u64,
        /// The machine's serial number.
        serial: String,
        /// Why the reboot failed, if it did.
        failure: Option<String>,
    },
}
