//! Conversions to and from [`wire::latest::machines`](crate::wire::latest::machines).

mod event;
pub(crate) mod interfaces;
pub(crate) mod placing;

use crate::convert::{ConvertFrom, TryConvertFrom, time};
use crate::wire::Invalid;
use crate::wire::disk_keys::Lock;
use crate::wire::interfaces::AssignedAddress;
use crate::wire::ipam::Address;
use crate::wire::latest::machines::{
    Bmc, BmcSpec, Declare, Delete, Machine, Placement, Retire, SetLabels, SetState, Spec, Status,
};
use crate::wire::progress::Progress;
use onward_statemachine::machines::registry::{self, Alias, Declaration, Serial};
use onward_statemachine::machines::{ipam, progress};
use onward_statemachine::{Fault, Revision, View};
use serde_json::{Value, json};

fn log_spec(spec: Spec) -> Result<registry::Spec, Invalid> {
    let mac = |mac: &String| {
        mac.parse()
            .map_err(|error: registry::MacAddressError| Invalid::new("macs", error.to_string()))
    };
    Ok(registry::Spec {
        serial: Serial::unpadded(&spec.serial),
        rack: spec.rack,
        index: spec.index,
        role: spec.role,
        labels: spec.labels,
        macs: spec.macs.iter().map(mac).collect::<Result<_, _>>()?,
        bmc: spec.bmc.map(|bmc| registry::BmcSpec {
            kind: bmc.kind,
            address: bmc.address,
        }),
    })
}

/// The declaration in the types of the log, on condition that the machine was last modified at `expect`.
pub(crate) fn to_declaration(mut spec: Spec, expect: Option<Revision>) -> Result<Declaration, Invalid> {
    let notes = spec.notes.take();
    if let Some(notes) = &notes {
        registry::check_notes(notes).map_err(|error| Invalid::new("notes", error.to_string()))?;
    }
    let aliases = [
        (Alias::Name, &spec.name),
        (Alias::ClientId, &spec.client_id),
        (Alias::SwitchPort, &spec.switch_port),
    ];
    let spelled = |(alias, text): (Alias, &Option<String>)| Some((alias, alias.spelled(text.as_ref()?)));
    let interfaces = spec.interfaces.take();
    let interfaces = interfaces.map(|all| {
        all.into_iter()
            .map(registry::Interface::try_convert_from)
            .collect()
    });
    Ok(Declaration {
        interfaces: interfaces.transpose()?,
        aliases: aliases.into_iter().filter_map(spelled).collect(),
        spec: log_spec(spec)?,
        notes,
        expect,
    })
}

impl ConvertFrom<registry::Spec> for Spec {
    fn convert_from(spec: registry::Spec) -> Self {
        Spec::convert_from((spec, registry::Notes::new()))
    }
}

/// With these aliases in the place of those that it has; empty ones are left out.
pub(crate) fn with_aliases(spec: Spec, aliases: &registry::Aliases) -> Spec {
    let text = |alias| aliases.get(&alias).filter(|text| !text.is_empty()).cloned();
    Spec {
        name: text(Alias::Name),
        client_id: text(Alias::ClientId),
        switch_port: text(Alias::SwitchPort),
        ..spec
    }
}

impl ConvertFrom<(registry::Spec, registry::Notes)> for Spec {
    fn convert_from((spec, notes): (registry::Spec, registry::Notes)) -> Self {
        Spec {
            notes: Some(notes).filter(|notes| !notes.is_empty()),
            serial: spec.serial.0,
            rack: spec.rack,
            index: spec.index,
            role: spec.role,
            labels: spec.labels,
            macs: texts(&spec.macs),
            bmc: spec.bmc.map(|bmc| BmcSpec {
                kind: bmc.kind,
                address: bmc.address,
            }),
            ..Spec::default()
        }
    }
}

fn texts<T: ToString>(values: &[T]) -> Vec<String> {
    values.iter().map(T::to_string).collect()
}

impl ConvertFrom<registry::Bmc> for Bmc {
    fn convert_from(bmc: registry::Bmc) -> Self {
        Bmc {
            kind: bmc.kind,
            address: bmc.address,
            planned: bmc.planned,
        }
    }
}

impl ConvertFrom<(registry::Machine, registry::Notes)> for Machine {
    fn convert_from((machine, notes): (registry::Machine, registry::Notes)) -> Self {
        let status = machine.status;
        Machine {
            serial: machine.serial.0,
            rack: machine.rack,
            index: machine.index,
            role: machine.role,
            labels: machine.labels,
            macs: texts(&machine.macs),
            bmc: machine.bmc.map(Bmc::convert_from),
            addresses: machine.addresses.into_iter().map(Address::convert_from).collect(),
            state: status.state.to_string(),
            status: Status {
                since: time(status.since),
                from: status.from.map(|state| state.to_string()),
                reason: status.reason,
                by: status.by.to_string(),
            },
            registered_at: time(machine.registered_at),
            notes,
            name: None,
            client_id: None,
            switch_port: None,
            progress: None,
            interfaces: Vec::new(),
            assigned: Vec::new(),
            lock: None,
            generation: machine.generation.0,
            created: machine.created.0,
            modified: machine.modified.0,
        }
    }
}

/// The same with its last boot step.
pub(crate) fn read_with_progress(view: &dyn View, machine: registry::Machine) -> Result<Machine, Fault> {
    Ok(Machine {
        progress: progress::get(view, &machine)?.map(Progress::convert_from),
        ..read_machine(view, machine)?
    })
}

/// A machine with its notes, aliases, interfaces and lock.
pub(crate) fn read_machine(view: &dyn View, machine: registry::Machine) -> Result<Machine, Fault> {
    let notes = registry::notes(view, &machine.serial)?;
    let mut aliases = registry::aliases(view, &machine.serial)?;
    let interfaces = interfaces::wire_interfaces(registry::interfaces(view, &machine.serial)?);
    let assigned = registry::assigned(view, &machine)?;
    let ipv4 = assigned
        .iter()
        .filter_map(|it| ipam::Address::of(it.ip, it.subnet, it.gateway));
    let lock = registry::lock(view, &machine.serial)?.map(|lock| Lock {
        reason: lock.reason,
        at: time(lock.at),
        by: lock.by.to_string(),
    });
    Ok(Machine {
        name: aliases.remove(&Alias::Name),
        client_id: aliases.remove(&Alias::ClientId),
        switch_port: aliases.remove(&Alias::SwitchPort),
        addresses: ipv4.map(Address::convert_from).collect(),
        assigned: if interfaces.is_empty() {
            Vec::new()
        } else {
            assigned.into_iter().map(AssignedAddress::convert_from).collect()
        },
        interfaces,
        lock,
        ..Machine::convert_from((machine, notes))
    })
}

impl TryConvertFrom<Declare> for registry::Command {
    fn try_convert_from(declare: Declare) -> Result<Self, Invalid> {
        let expect = declare.expect_revision.map(Revision);
        Ok(registry::Command::declare(to_declaration(
            declare.machine,
            expect,
        )?))
    }
}

impl ConvertFrom<SetLabels> for registry::Command {
    fn convert_from(labels: SetLabels) -> Self {
        registry::Command::SetLabels {
            serial: Serial::unpadded(&labels.serial),
            set: labels.set,
            remove: labels.remove,
            expect: labels.expect_revision.map(Revision),
        }
    }
}

impl TryConvertFrom<SetState> for registry::Command {
    fn try_convert_from(change: SetState) -> Result<Self, Invalid> {
        let state = change.state.parse();
        Ok(registry::Command::SetState {
            serial: Serial::unpadded(&change.serial),
            state: state.map_err(|error: registry::StateError| Invalid::new("state", error.to_string()))?,
            reason: change.reason,
            expect: change.expect_revision.map(Revision),
        })
    }
}

impl ConvertFrom<Retire> for registry::Command {
    fn convert_from(retire: Retire) -> Self {
        registry::Command::Retire {
            serial: Serial::unpadded(&retire.serial),
            reason: retire.reason,
            expect: retire.expect_revision.map(Revision),
        }
    }
}

impl ConvertFrom<Delete> for registry::Command {
    fn convert_from(delete: Delete) -> Self {
        registry::Command::Delete {
            serial: Serial::unpadded(&delete.serial),
            expect: delete.expect_revision.map(Revision),
        }
    }
}

/// A command's reply, as its own route would return it.
pub(crate) fn reply(registry::Reply::Registered(placements): registry::Reply) -> Value {
    let placements: Vec<_> = placements.into_iter().map(Placement::convert_from).collect();
    json!({"placements": placements})
}
