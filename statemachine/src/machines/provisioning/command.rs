use super::request::{self, Request};
use super::types::*;
use super::{Conflict, Event, Firmware, HARDWARE_BYTES_MAX, Hardware, query};
use crate::access::{self, Hash, Needs, Objects, Verb};
use crate::codec;
use crate::core::{Accepted, Context, Decision, DiskEffect, Fault, Properties, Revision, Stop, View};
use crate::machines::progress;
use crate::machines::registry::{self, MacAddress, Machine, Serial};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Create a task. It replaces one that has failed.
    Request {
        serial: Serial,
        request: Request,
    },
    Retry {
        serial: Serial,
        /// The ID of the task that was confirmed. Another task is not retried.
        task: Option<Revision>,
    },
    Cancel {
        serial: Serial,
    },
    /// End a conflict, optionally by accepting what was reported as the machine's own.
    ResolveConflict {
        serial: Serial,
        accept: bool,
    },
    /// Record the identifiers of a machine's firmware, which ends a conflict.
    Identify {
        serial: Serial,
        firmware: Firmware,
    },
    Report {
        serial: Serial,
        id: Revision,
        report: Report,
    },
    Dispute {
        serial: Serial,
        conflict: Conflict,
    },
    SetBootFailure {
        serial: Serial,
        failure: Option<String>,
    },
    SetHardware {
        serial: Serial,
        hardware: Box<Hardware>,
    },
    SetDiscoveredHardware {
        mac: MacAddress,
        hardware: Option<Box<Hardware>>,
    },
    /// Delete the rows of a deleted machine.
    Forget {
        serial: Serial,
    },
}

/// The progress of a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Report {
    Drained,
    Started {
        token: Option<Hash>,
    },
    Step {
        text: String,
        output: String,
    },
    /// The service image writes only after this is accepted.
    Writing,
    Erased {
        disk: String,
        method: String,
    },
    /// The service image or the template has done its part.
    Finished,
    Booted,
    Joined,
    Failed {
        reason: String,
    },
    /// The cluster was restored, so the machine may have moved on.
    Restored,
}

impl Report {
    pub fn of(self, serial: &Serial, id: Revision) -> crate::Command {
        crate::Command::Provisioning(Command::Report {
            serial: serial.clone(),
            id,
            report: self,
        })
    }
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            Command::Request { .. } | Command::SetDiscoveredHardware { .. } => DiskEffect::Grows,
            _ => DiskEffect::Keeps,
        }
    }

    fn feature_level(&self) -> u32 {
        FEATURE_LEVEL
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, access::Kind, Objects<'_>)) {
        match self {
            Command::Request { serial, .. }
            | Command::Retry { serial, .. }
            | Command::Cancel { serial }
            | Command::ResolveConflict { serial, .. }
            | Command::Identify { serial, .. } => {
                need(Verb::Write, access::Kind::Machine, Objects::named(&serial.0));
            }
            _ => need(Verb::Write, access::Kind::Cluster, Objects::ONLY),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("machine `{serial}` not found")]
    NotFound { serial: Serial },
    #[error("cannot {kind} machine `{serial}`: {reason}")]
    Impossible {
        serial: Serial,
        kind: Kind,
        reason: String,
    },
    #[error(
        "disk {disk} of machine `{serial}` has data ({content}); pass --overwrite to erase it, or replace only a system that Onward installed with `onward machine reinstall`"
    )]
    HasData {
        serial: Serial,
        disk: String,
        content: String,
    },
    #[error(
        "the {kind} task of machine `{serial}` is {phase}; wait for it, or cancel it with `onward machine task cancel`"
    )]
    Busy {
        serial: Serial,
        kind: Kind,
        phase: Phase,
    },
    #[error("machine `{serial}` has no task that this applies to; see `onward machine task get`")]
    Stale { serial: Serial },
    #[error(
        "the identity of machine `{serial}` is in conflict: {detail}; see `onward machine resolve --help`"
    )]
    Conflict { serial: Serial, detail: String },
    #[error("the hardware report is too large (maximum {HARDWARE_BYTES_MAX} bytes)")]
    TooLarge,
}

pub(super) fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}

pub(super) fn cut(text: &str) -> String {
    text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned()
}

fn find(view: &dyn View, serial: &Serial) -> Result<(Machine, Record), Stop<Refusal>> {
    let Some(machine) = registry::by_serial(view, serial)? else {
        return refuse(Refusal::NotFound {
            serial: serial.clone(),
        });
    };
    let record = query::get(view, &machine.serial)?;
    Ok((machine, record))
}

pub(super) fn check_identity(serial: &Serial, record: &Record) -> Result<(), Stop<Refusal>> {
    record.blocking_conflict().map_or(Ok(()), |it| {
        refuse(Refusal::Conflict {
            serial: serial.clone(),
            detail: it.detail.clone(),
        })
    })
}

pub fn decide(view: &dyn View, ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    let event = match command.clone() {
        Command::Request { serial, request } => {
            let (machine, record) = find(view, &serial)?;
            if let Some(&Task { kind, phase, .. }) = record.active_task() {
                return refuse(Refusal::Busy { serial, kind, phase });
            }
            check_identity(&serial, &record)?;
            let task = request::task(view, ctx, &machine, &record, &request)?;
            Some(requested(view, machine, task)?)
        }
        Command::Retry { serial, task } => Some(retry(view, ctx, serial, task)?),
        Command::Cancel { serial } => {
            let (Machine { serial, .. }, record) = find(view, &serial)?;
            match record.task {
                Some(task) if task.phase.is_open() => Some(Event::Canceled { serial }),
                Some(task) if task.phase == Phase::Canceled => None,
                _ => return refuse(Refusal::Stale { serial }),
            }
        }
        Command::Report { serial, id, report } => advance(view, ctx, &serial, id, report)?,
        Command::ResolveConflict { serial, accept } => {
            let (Machine { serial, .. }, record) = find(view, &serial)?;
            record.conflict.map(|it| Event::Identified {
                serial,
                firmware: if accept {
                    accepted(it, record.firmware)
                } else {
                    record.firmware
                },
            })
        }
        Command::Identify { serial, firmware } => {
            let (Machine { serial, .. }, record) = find(view, &serial)?;
            let merged = record.firmware.clone().or(firmware.clone());
            let is_news = merged != record.firmware || record.conflict.is_some();
            (is_news && !merged.differs(&firmware)).then_some(Event::Identified {
                serial,
                firmware: merged,
            })
        }
        Command::Dispute { serial, conflict } => {
            let (Machine { serial, .. }, record) = find(view, &serial)?;
            // The first one stays, so that an operator accepts what they have read.
            let is_news = record
                .conflict
                .is_none_or(|it| conflict.is_blocking && !it.is_blocking);
            is_news.then_some(Event::Disputed { serial, conflict })
        }
        Command::SetBootFailure { serial, failure } => {
            let (Machine { serial, .. }, record) = find(view, &serial)?;
            let failure = failure.as_deref().map(cut);
            (failure != record.boot_failure).then_some(Event::BootFailureSet { serial, failure })
        }
        Command::SetHardware { hardware, .. }
        | Command::SetDiscoveredHardware {
            hardware: Some(hardware),
            ..
        } if codec::encode(&hardware).len() > HARDWARE_BYTES_MAX => {
            return refuse(Refusal::TooLarge);
        }
        Command::SetHardware { serial, hardware } => {
            let serial = find(view, &serial)?.0.serial;
            (HARDWARE.get(view, &serial.0)?.as_ref() != Some(&*hardware))
                .then_some(Event::Inspected { serial, hardware })
        }
        Command::SetDiscoveredHardware { mac, hardware } => {
            // The limit on discovered machines also limits these rows.
            let is_allowed = hardware.is_none() || progress::discovered_by_mac(view, mac)?.is_some();
            (is_allowed && DISCOVERED.get(view, &mac)?.as_ref() != hardware.as_deref())
                .then_some(Event::DiscoveredHardwareSet { mac, hardware })
        }
        Command::Forget { serial } => (RECORDS.contains(view, &serial.0)?
            && registry::get(view, &serial)?.is_none())
        .then_some(Event::Forgotten { serial }),
    };
    Ok(Accepted::events(Vec::from_iter(event)))
}

/// The identifiers of a machine once an operator has accepted those in a conflict.
fn accepted(conflict: Conflict, known: Firmware) -> Firmware {
    let is_other_board = conflict.is_blocking && !conflict.reported.is_comparable(&known);
    let firmware = if is_other_board {
        conflict.reported
    } else {
        conflict.reported.or(known)
    };
    if firmware == Firmware::default() {
        Firmware::ANONYMOUS
    } else {
        firmware
    }
}

fn requested(view: &dyn View, machine: Machine, mut task: Task) -> Result<Event, Fault> {
    if query::agents_on(view, &machine)?.is_empty() {
        task.phase = Phase::Armed;
    }
    Ok(Event::Requested {
        serial: machine.serial,
        task: Box::new(task),
    })
}

/// A retry keeps the confirmed disks, and takes the current image, which may be the fix.
fn retry(
    view: &dyn View,
    ctx: &Context,
    serial: Serial,
    id: Option<Revision>,
) -> Result<Event, Stop<Refusal>> {
    let (machine, record) = find(view, &serial)?;
    check_identity(&serial, &record)?;
    let Some(mut failed) = record
        .task
        .filter(|task| task.phase == Phase::Failed && id.is_none_or(|id| id == task.id))
    else {
        return refuse(Refusal::Stale { serial });
    };
    if let Some(reason) = request::obstacle(view, &machine, failed.kind, &failed.plan)? {
        return refuse(Refusal::Impossible {
            serial,
            kind: failed.kind,
            reason,
        });
    }
    if let Some((image, current)) = failed.plan.image.as_mut().zip(request::image(view, &machine)?) {
        *image = current;
    }
    let task = Task {
        id: ctx.revision,
        by: ctx.actor.clone(),
        expires: ctx.now.plus(VALID_MS_DEFAULT),
        phase: Phase::Waiting,
        since: ctx.now,
        token: None,
        failure: None,
        steps: Vec::new(),
        erased: Vec::new(),
        ..failed
    };
    Ok(requested(view, machine, task)?)
}

/// A report that is repeated because its response was lost changes nothing.
fn advance(
    view: &dyn View,
    ctx: &Context,
    serial: &Serial,
    id: Revision,
    mut report: Report,
) -> Result<Option<Event>, Stop<Refusal>> {
    let (machine, record) = find(view, serial)?;
    let serial = machine.serial.clone();
    let Some(task) = record.task.as_ref().filter(|task| task.id == id) else {
        return refuse(Refusal::Stale { serial });
    };
    let is_clear =
        || Ok::<_, Fault>(!task.kind.erases_data() || query::agents_on(view, &machine)?.is_empty());
    let phase = match (&mut report, task.phase) {
        (Report::Drained, Phase::Waiting) if is_clear()? => Phase::Armed,
        (Report::Started { .. }, Phase::Armed) if ctx.now < task.expires => {
            check_identity(&serial, &record)?;
            let has_agent = (!is_clear()?).then(|| "an agent has joined from it meanwhile".to_owned());
            if let Some(reason) = has_agent.or(request::obstacle(view, &machine, task.kind, &task.plan)?) {
                report = Report::Failed { reason };
                Phase::Failed
            } else {
                Phase::Running
            }
        }
        (Report::Started { token }, Phase::Running) if *token == task.token => return Ok(None),
        (Report::Step { text, output }, phase) if phase.is_active() => {
            (*text, *output) = (cut(text), cut(output));
            if task.steps.last().is_some_and(|step| step.text == *text) {
                return Ok(None);
            }
            phase
        }
        (Report::Writing, Phase::Running) => Phase::Running,
        (Report::Erased { disk, method }, Phase::Running)
            if task.plan.disks.iter().any(|it| it.id == *disk) =>
        {
            *method = cut(method);
            if task.erased.iter().any(|(other, _)| other == disk) {
                return Ok(None);
            }
            Phase::Running
        }
        (Report::Finished, Phase::Running) if task.kind == Kind::Rescue => Phase::Ready,
        (Report::Finished, Phase::Running) if task.kind.installs() => Phase::Booting,
        (Report::Finished, Phase::Running)
            if task
                .plan
                .disks
                .iter()
                .all(|disk| task.erased.iter().any(|(id, _)| *id == disk.id)) =>
        {
            Phase::Done
        }
        // A template reports no progress, so a slow one may have timed out.
        (Report::Finished, Phase::Failed)
            if task.plan.image.is_none()
                && task.has_written
                && task.failure.as_deref() == Some(TIMED_OUT) =>
        {
            Phase::Done
        }
        (Report::Finished, Phase::Booting | Phase::Ready | Phase::Done)
        | (Report::Booted, Phase::Joining | Phase::Done) => return Ok(None),
        (Report::Booted, Phase::Booting) => Phase::Joining,
        (Report::Joined, Phase::Joining) | (Report::Booted, Phase::Ready) => Phase::Done,
        (Report::Failed { reason }, phase) if phase.is_active() => {
            *reason = cut(reason);
            Phase::Failed
        }
        (Report::Restored, phase) if phase.is_open() => Phase::Failed,
        _ => return refuse(Refusal::Stale { serial }),
    };
    Ok(Some(Event::Advanced {
        serial,
        report,
        phase,
    }))
}
