//! Texts that this file puts into refusals or events are frozen: see `compat::wording`.

use super::types::*;
use super::{Event, query};
use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{Accepted, Context, Decision, DiskEffect, Properties, Stop, View};
use crate::machines::registry::{self, Serial};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Reboot these machines.
    Start { serials: Vec<Serial>, plan: Plan },
    /// Begin no further machine.
    Pause { round: u64 },
    /// Resume a paused round.
    Resume { round: u64 },
    /// Reboot no further machine.
    Cancel { round: u64 },
    /// A machine is rebooted: in one batch with its power order.
    Begin { round: u64, serial: Serial },
    /// A machine's reboot has ended, successfully or not.
    End {
        round: u64,
        serial: Serial,
        failure: Option<String>,
    },
    /// Pause a round because the cluster was restored. From feature level 12 on.
    Interrupt { round: u64 },
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            Command::Start { .. } => DiskEffect::Grows,
            _ => DiskEffect::Keeps,
        }
    }

    fn feature_level(&self) -> u32 {
        match self {
            Command::Interrupt { .. } => crate::recovery::FEATURE_LEVEL,
            _ => FEATURE_LEVEL,
        }
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        match self {
            Command::Start { serials, .. } => {
                for serial in serials {
                    need(Verb::Write, Kind::Machine, Objects::named(&serial.0));
                }
            }
            Command::Pause { .. } | Command::Resume { .. } | Command::Cancel { .. } => {
                need(Verb::Write, Kind::Machine, Objects::Prefix(b""));
            }
            Command::Begin { .. } | Command::End { .. } | Command::Interrupt { .. } => {
                need(Verb::Write, Kind::Cluster, Objects::ONLY);
            }
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("a rolling reboot must include 1 to {MACHINES_MAX} machines (got {count})")]
    Length { count: usize },
    #[error("the number of machines to reboot at a time must be at least 1")]
    AtOnce,
    #[error("machine `{serial}` not found")]
    MachineNotFound { serial: Serial },
    #[error("machine `{serial}` has no BMC address; set its `bmc` field")]
    NoController { serial: Serial },
    #[error("rolling reboot {round} not found")]
    NotFound { round: u64 },
    #[error("rolling reboot {round} has already ended")]
    Ended { round: u64 },
    /// A stale report.
    #[error(
        "cannot record the progress of machine `{serial}` in rolling reboot {round}: its state has changed \
         in the meantime"
    )]
    Stale { round: u64, serial: Serial },
}

/// The reply to a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The number of the round.
    Started(u64),
}

fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}

pub fn decide(view: &dyn View, _ctx: &Context, command: &Command) -> Decision<Event, Refusal, Reply> {
    let number = match command {
        Command::Start { serials, plan } => return start(view, serials, plan),
        Command::Pause { round } | Command::Resume { round } | Command::Cancel { round } => *round,
        Command::Begin { round, .. } | Command::End { round, .. } | Command::Interrupt { round } => *round,
    };
    let Some(round) = query::get(view, number)? else {
        return refuse(Refusal::NotFound { round: number });
    };
    let event = match command {
        Command::Begin { serial, .. } | Command::End { serial, .. } => {
            let serial = serial.clone();
            let member = MEMBERS.get(view, &(number, serial.0.clone()))?;
            match (command, member, &round.state) {
                (Command::Begin { .. }, Some(Member::Waiting { .. }), State::Running) => Event::Began {
                    round: number,
                    serial,
                },
                (Command::End { failure, .. }, Some(Member::UnderWay { .. }), _) => {
                    let failure = failure.as_deref().map(cut);
                    let pause = failure.is_some()
                        && round.state == State::Running
                        && round.waiting > 0
                        && round.failed + 1 > round.plan.failures_max;
                    let ended = Event::Ended {
                        round: number,
                        serial,
                        failure,
                    };
                    let all = round.waiting + round.under_way + round.done + round.failed;
                    let reason = format!("{} of {all} machines failed", round.failed + 1);
                    let paused = pause.then_some(Event::Paused {
                        round: number,
                        reason,
                    });
                    return Ok(Accepted::events([ended].into_iter().chain(paused).collect()));
                }
                _ => {
                    return refuse(Refusal::Stale {
                        round: number,
                        serial,
                    });
                }
            }
        }
        _ if matches!(round.state, State::Done | State::Cancelled) => {
            return refuse(Refusal::Ended { round: number });
        }
        Command::Pause { .. } if round.state == State::Running => Event::Paused {
            round: number,
            reason: "somebody asked for it".to_owned(),
        },
        Command::Interrupt { .. } if round.state == State::Running => Event::Paused {
            round: number,
            reason: INTERRUPTED.to_owned(),
        },
        Command::Resume { .. } if round.state != State::Running => Event::Resumed { round: number },
        Command::Cancel { .. } => Event::Cancelled { round: number },
        _ => return Ok(Accepted::unchanged()),
    };
    Ok(Accepted::event(event))
}

fn start(view: &dyn View, serials: &[Serial], plan: &Plan) -> Decision<Event, Refusal, Reply> {
    if !(1..=MACHINES_MAX).contains(&serials.len()) {
        let count = serials.len();
        return refuse(Refusal::Length { count });
    }
    if plan.at_once == 0 {
        return refuse(Refusal::AtOnce);
    }
    let mut machines = BTreeMap::new();
    for serial in serials {
        let Some(machine) = registry::by_serial(view, serial)? else {
            let serial = serial.clone();
            return refuse(Refusal::MachineNotFound { serial });
        };
        let serial = machine.serial;
        if machine.bmc.and_then(|bmc| bmc.address).is_none() {
            return refuse(Refusal::NoController { serial });
        }
        let label = plan.by_label.as_ref();
        let group = label.and_then(|label| match label.as_str() {
            "rack" => Some(machine.rack.to_string()),
            label => machine.labels.get(label).cloned(),
        });
        machines.insert(serial, group.unwrap_or_default());
    }
    let round = query::last(view)? + 1;
    let reason = cut(&plan.reason);
    let event = Event::Started {
        round,
        machines,
        plan: Plan {
            reason,
            ..plan.clone()
        },
    };
    Ok(Accepted {
        events: vec![event],
        reply: Some(Reply::Started(round)),
    })
}

fn cut(text: impl AsRef<str>) -> String {
    let text = text.as_ref();
    text[..text.floor_char_boundary(REASON_BYTES_MAX)].to_owned()
}
