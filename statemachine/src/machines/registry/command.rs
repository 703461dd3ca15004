use super::arrange::{Declaration, arrange};
use super::draft::Draft;
use super::notes::{SpecWithNotes, check_notes, notes};
use super::refusal::{Refusal, refuse};
use super::rules::{check_labels, check_reason, check_serial, check_spec};
use super::types::*;
use super::{Event, FEATURE_LEVEL, Notes, query};
use crate::access::{Kind, Needs, Objects, Verb};
use crate::compat::BasicDeclaration;
use crate::core::{Accepted, Context, Decision, DiskEffect, Fault, Properties, Revision, Stop, View};
use crate::log::system::{self, FEATURE_LEVEL_OLDEST};
use crate::machines::networks;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Register new machines: all of them or none.
    Register {
        /// 1 to [`REGISTER_MAX`] of them.
        machines: Vec<Spec>,
    },
    /// Register a machine if it is missing, and otherwise set its role, labels, hardware addresses and BMC. Its rack
    /// and index stay, and must match those given, if any.
    Declare {
        /// The whole declaration.
        machine: Spec,
        /// Only if the machine's modified revision is this; 0 for "does not exist".
        expect: Option<Revision>,
    },
    /// Set some labels and remove others.
    SetLabels {
        serial: Serial,
        /// New or changed.
        set: Labels,
        /// Gone, whether they were there or not. A label that is also in `set` is set.
        remove: BTreeSet<String>,
        /// Only if the machine's modified revision is this.
        expect: Option<Revision>,
    },
    /// Take a machine to the next state of its life, if that may follow the one it is in.
    SetState {
        serial: Serial,
        /// The state wanted.
        state: State,
        /// Why, at most [`REASON_BYTES_MAX`] bytes.
        reason: String,
        /// Only if the machine's modified revision is this.
        expect: Option<Revision>,
    },
    /// Take a machine out of service: to `retiring`, unless it is there or beyond.
    Retire {
        serial: Serial,
        /// Why, at most [`REASON_BYTES_MAX`] bytes.
        reason: String,
        /// Only if the machine's modified revision is this.
        expect: Option<Revision>,
    },
    /// Forget a retired machine.
    Delete {
        serial: Serial,
        /// Only if the machine's modified revision is this.
        expect: Option<Revision>,
    },
    /// As [`Command::Register`], with notes. From feature level 4 on.
    RegisterWithNotes {
        /// 1 to [`REGISTER_MAX`] of them.
        machines: Vec<SpecWithNotes>,
    },
    /// As [`Command::Declare`], with notes. From feature level 4 on.
    DeclareWithNotes {
        /// The whole declaration.
        machine: SpecWithNotes,
        /// Only if the machine's modified revision is this; 0 for "does not exist".
        expect: Option<Revision>,
    },
    /// Register or change machines: all of them or none. Each may take what another one gives up. From feature level 8 on.
    Arrange {
        /// 1 to [`REGISTER_MAX`] of them.
        machines: Vec<BasicDeclaration>,
        /// Whether registered machines may get another slot, and so other addresses.
        may_move: bool,
    },
    /// As [`Command::Arrange`], with interfaces. From feature level 11 on.
    Connect {
        machines: Vec<Declaration>,
        may_move: bool,
    },
    /// Withhold a machine's disk keys. From feature level 11 on.
    Lock {
        serial: Serial,
        reason: String,
    },
    Unlock {
        serial: Serial,
    },
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            Command::Register { .. }
            | Command::Declare { .. }
            | Command::SetLabels { .. }
            | Command::RegisterWithNotes { .. }
            | Command::DeclareWithNotes { .. }
            | Command::Arrange { .. }
            | Command::Connect { .. } => DiskEffect::Grows,
            Command::SetState { .. }
            | Command::Retire { .. }
            | Command::Lock { .. }
            | Command::Unlock { .. } => DiskEffect::Keeps,
            Command::Delete { .. } => DiskEffect::Frees,
        }
    }

    fn feature_level(&self) -> u32 {
        match self {
            Command::RegisterWithNotes { .. } | Command::DeclareWithNotes { .. } => FEATURE_LEVEL,
            Command::Arrange { .. } => ARRANGE_FEATURE_LEVEL,
            Command::Connect { .. } | Command::Lock { .. } | Command::Unlock { .. } => {
                networks::FEATURE_LEVEL
            }
            Command::Register { .. }
            | Command::Declare { .. }
            | Command::SetLabels { .. }
            | Command::SetState { .. }
            | Command::Retire { .. }
            | Command::Delete { .. } => FEATURE_LEVEL_OLDEST,
        }
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        let mut write = |serial: &Serial| need(Verb::Write, Kind::Machine, Objects::One(serial.0.as_bytes()));
        match self {
            Command::Register { machines } => machines.iter().for_each(|machine| write(&machine.serial)),
            Command::RegisterWithNotes { machines } => {
                machines.iter().for_each(|noted| write(&noted.spec.serial));
            }
            Command::Arrange { machines, .. } => {
                machines.iter().for_each(|machine| write(&machine.spec.serial));
            }
            Command::Connect { machines, .. } => {
                machines.iter().for_each(|machine| write(&machine.spec.serial));
            }
            Command::Declare { machine, .. } => write(&machine.serial),
            Command::DeclareWithNotes { machine, .. } => write(&machine.spec.serial),
            Command::SetLabels { serial, .. }
            | Command::SetState { serial, .. }
            | Command::Retire { serial, .. }
            | Command::Lock { serial, .. }
            | Command::Unlock { serial }
            | Command::Delete { serial, .. } => write(serial),
        }
    }
}

pub fn decide(view: &dyn View, _ctx: &Context, command: &Command) -> Decision<Event, Refusal, Reply> {
    match command {
        Command::Register { machines } => register(view, machines),
        Command::Declare { machine, expect } => declare(view, machine, *expect),
        Command::RegisterWithNotes { machines } => {
            let specs: Vec<Spec> = machines.iter().map(|machine| machine.spec.clone()).collect();
            let mut accepted = register(view, &specs)?;
            for SpecWithNotes { spec, notes } in machines {
                annotate(view, &spec.serial, notes, &mut accepted)?;
            }
            Ok(accepted)
        }
        Command::DeclareWithNotes { machine, expect } => {
            let SpecWithNotes { spec, notes } = machine;
            let serial = known(view, &spec.serial)?.map_or(spec.serial.clone(), |known| known.serial);
            let mut accepted = declare(view, spec, *expect)?;
            annotate(view, &serial, notes, &mut accepted)?;
            Ok(accepted)
        }
        Command::Arrange { machines, may_move } => arrange(
            view,
            &Vec::from_iter(machines.iter().cloned().map(Declaration::from)),
            *may_move,
        ),
        Command::Connect { machines, may_move } => arrange(view, machines, *may_move),
        Command::Lock { serial, reason } => set_lock(view, serial, Some(reason)),
        Command::Unlock { serial } => set_lock(view, serial, None),
        Command::SetLabels {
            serial,
            set,
            remove,
            expect,
        } => {
            let machine = find(view, serial, *expect)?;
            let mut labels = machine.labels.clone();
            labels.retain(|key, _| !remove.contains(key));
            labels.extend(set.clone());
            if labels == machine.labels {
                return Ok(Accepted::unchanged());
            }
            check_labels(serial, &labels)?;
            let serial = machine.serial;
            Ok(Accepted::event(Event::Relabelled { serial, labels }))
        }
        Command::SetState {
            serial,
            state,
            reason,
            expect,
        } => set_state(find(view, serial, *expect)?, *state, reason),
        Command::Retire {
            serial,
            reason,
            expect,
        } => {
            let machine = find(view, serial, *expect)?;
            if machine.status.state == State::Retired {
                return Ok(Accepted::unchanged());
            }
            set_state(machine, State::Retiring, reason)
        }
        Command::Delete { serial, expect } => {
            let machine = find(view, serial, *expect)?;
            let (serial, state) = (machine.serial, machine.status.state);
            if state != State::Retired {
                return refuse(Refusal::NotRetired { serial, state });
            }
            Ok(Accepted::event(Event::Deleted { serial }))
        }
    }
}

pub(super) fn check_count(count: usize) -> Result<(), Stop<Refusal>> {
    match (1..=REGISTER_MAX).contains(&count) {
        true => Ok(()),
        false => refuse(Refusal::RegisterLength { count }),
    }
}

fn register(view: &dyn View, specs: &[Spec]) -> Decision<Event, Refusal, Reply> {
    check_count(specs.len())?;
    let (events, placements) = Draft::new(view)?.place(specs)?;
    Ok(Accepted {
        events,
        reply: Some(Reply::Registered(placements)),
    })
}

/// Adds the event that sets these notes, unless the machine already has them.
pub(super) fn annotate(
    view: &dyn View,
    serial: &Serial,
    wanted: &Notes,
    accepted: &mut Accepted<Event, Reply>,
) -> Result<(), Stop<Refusal>> {
    if let Err(error) = check_notes(wanted) {
        let serial = serial.clone();
        return refuse(Refusal::Field { serial, error });
    }
    if notes(view, serial)? != *wanted {
        let (serial, notes) = (serial.clone(), wanted.clone());
        accepted.events.push(Event::Annotated { serial, notes });
    }
    Ok(())
}

fn declare(view: &dyn View, spec: &Spec, expect: Option<Revision>) -> Decision<Event, Refusal, Reply> {
    check_serial(&spec.serial)?;
    let Some(machine) = known(view, &spec.serial)? else {
        check_expected(&spec.serial, None, expect)?;
        return register(view, std::slice::from_ref(spec));
    };
    check_expected(&spec.serial, Some(&machine), expect)?;
    let spec = &Spec {
        serial: machine.serial.clone(),
        ..spec.clone()
    };
    check_spec(spec)?;
    check_stays(&machine, spec)?;
    let bmc = Draft::new(view)?.redeclare(spec, machine.index)?;
    let same = spec.role == machine.role
        && spec.labels == machine.labels
        && spec.macs == machine.macs
        && bmc == machine.bmc;
    if same {
        return Ok(Accepted::unchanged());
    }
    Ok(Accepted::event(Event::Redeclared {
        serial: machine.serial,
        role: spec.role.clone(),
        labels: spec.labels.clone(),
        macs: spec.macs.clone(),
        bmc,
    }))
}

/// Checks that `spec` leaves the machine in its slot.
pub(super) fn check_stays(machine: &Machine, spec: &Spec) -> Result<(), Stop<Refusal>> {
    let (serial, rack, index) = (machine.serial.clone(), machine.rack, machine.index);
    if spec.rack != rack || spec.index.is_some_and(|wanted| wanted != index) {
        return refuse(Refusal::Moved { serial, rack, index });
    }
    if (spec.role == ROLE_BOOT) != (machine.role == ROLE_BOOT) {
        return refuse(Refusal::RoleFixed { serial });
    }
    Ok(())
}

fn set_state(machine: Machine, to: State, reason: &str) -> Decision<Event, Refusal, Reply> {
    let (serial, from) = (machine.serial, machine.status.state);
    if from == to {
        return Ok(Accepted::unchanged());
    }
    if !from.successors().contains(&to) {
        return refuse(Refusal::Transition { serial, from, to });
    }
    if let Err(error) = check_reason(reason) {
        return refuse(Refusal::Field { serial, error });
    }
    let reason = reason.to_owned();
    Ok(Accepted::event(Event::StateChanged {
        serial,
        from,
        to,
        reason,
    }))
}

/// Locks a machine for a reason, or unlocks it.
fn set_lock(view: &dyn View, serial: &Serial, reason: Option<&String>) -> Decision<Event, Refusal, Reply> {
    let serial = find(view, serial, None)?.serial;
    if super::lock(view, &serial)?.is_some() == reason.is_some() {
        return Ok(Accepted::unchanged());
    }
    let Some(reason) = reason.cloned() else {
        return Ok(Accepted::event(Event::Unlocked { serial }));
    };
    if let Err(error) = check_reason(&reason) {
        return refuse(Refusal::Field { serial, error });
    }
    Ok(Accepted::event(Event::Locked { serial, reason }))
}

/// The machine with this serial; from feature level 4 on, in any letter case.
fn known(view: &dyn View, serial: &Serial) -> Result<Option<Machine>, Fault> {
    if system::gate(view)?.feature_level >= FEATURE_LEVEL {
        query::by_serial(view, serial)
    } else {
        query::get(view, serial)
    }
}

fn find(view: &dyn View, serial: &Serial, expect: Option<Revision>) -> Result<Machine, Stop<Refusal>> {
    check_serial(serial)?;
    let machine = known(view, serial)?;
    check_expected(serial, machine.as_ref(), expect)?;
    machine.ok_or_else(|| {
        Stop::Refuse(Refusal::NotFound {
            serial: serial.clone(),
        })
    })
}

pub(super) fn check_expected(
    serial: &Serial,
    machine: Option<&Machine>,
    expect: Option<Revision>,
) -> Result<(), Stop<Refusal>> {
    let actual = machine.map_or(Revision(0), |machine| machine.modified);
    match expect.filter(|expected| *expected != actual) {
        None => Ok(()),
        Some(expected) => refuse(Refusal::RevisionMismatch {
            serial: serial.clone(),
            expected,
            actual,
        }),
    }
}
