//! Rounds of reboots as JSON.

use crate::wire::{Invalid, Time, time};
use onward_statemachine::machines::reboots;
use onward_statemachine::machines::registry::Serial;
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

impl TryFrom<Start> for reboots::Command {
    type Error = Invalid;
    fn try_from(start: Start) -> Result<Self, Invalid> {
        let device = start.boot.as_deref().map(str::parse).transpose();
        Ok(reboots::Command::Start {
            serials: start
                .serials
                .iter()
                .map(|serial| Serial::unpadded(serial))
                .collect(),
            plan: reboots::Plan {
                device: device.map_err(|rule: String| Invalid::new("boot", rule))?,
                at_once: start.at_once,
                failures_max: start.failures_max,
                ready_ms: start.ready_ms,
                by_label: start.by,
                update: start.update,
                reason: start.reason,
            },
        })
    }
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

impl From<(u64, reboots::Round)> for Round {
    fn from((round, row): (u64, reboots::Round)) -> Self {
        let (state, paused) = match row.state {
            reboots::State::Running => ("running", None),
            reboots::State::Paused { reason } => ("paused", Some(reason)),
            reboots::State::Done => ("done", None),
            reboots::State::Cancelled => ("cancelled", None),
        };
        Round {
            round,
            state: state.to_owned(),
            paused,
            waiting: row.waiting,
            under_way: row.under_way,
            done: row.done,
            failed: row.failed,
            reason: row.plan.reason,
            by: row.by.to_string(),
            at: time(row.at),
            failures: BTreeMap::new(),
            now: Vec::new(),
            modified: row.modified.0,
        }
    }
}

impl Round {
    pub(crate) fn with_members(mut self, members: Vec<(Serial, reboots::Member)>) -> Self {
        for (serial, member) in members {
            match member {
                reboots::Member::UnderWay { .. } => self.now.push(serial.0),
                reboots::Member::Failed { reason } => drop(self.failures.insert(serial.0, reason)),
                reboots::Member::Waiting { .. } | reboots::Member::Done => {}
            }
        }
        self
    }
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

impl From<reboots::Event> for Event {
    fn from(event: reboots::Event) -> Self {
        match event {
            reboots::Event::Started {
                round,
                machines,
                plan,
            } => Event::Started {
                round,
                machines: machines.len() as u64,
                reason: plan.reason,
            },
            reboots::Event::Paused { round, reason } => Event::Paused { round, reason },
            reboots::Event::Resumed { round } => Event::Resumed { round },
            reboots::Event::Cancelled { round } => Event::Cancelled { round },
            reboots::Event::Began { round, serial } => Event::Began {
                round,
                serial: serial.0,
            },
            reboots::Event::Ended {
                round,
                serial,
                failure,
            } => Event::Ended {
                round,
                serial: serial.0,
                failure,
            },
        }
    }
}
