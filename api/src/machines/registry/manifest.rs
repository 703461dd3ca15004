//! Machines in manifests.

use super::convert::interfaces::wire_interfaces;
use super::convert::{to_declaration, with_aliases};
use crate::convert::ConvertFrom;
use crate::kinds::{Kind, PAGE_ROWS, TooMuch};
use crate::server::access;
use crate::wire::Invalid;
use crate::wire::latest::machines::Spec;
use onward_statemachine::machines::registry::{self, Aliases, Declaration, Machine, REGISTER_MAX, Selector};
use onward_statemachine::{Command, Fault, Revision, View, every, system};

/// A machine of a manifest.
#[derive(Clone)]
pub(crate) struct Desired {
    machine: Declaration,
    /// The aliases that the machine has.
    aliases: Aliases,
    /// Whether all members know how to move machines.
    can_move: bool,
}

/// Interfaces as an export lists them: not at all if there are none.
fn listed(interfaces: Vec<registry::Interface>) -> Option<Vec<crate::wire::interfaces::Interface>> {
    Some(wire_interfaces(interfaces)).filter(|interfaces| !interfaces.is_empty())
}

fn declared(view: &dyn View, machine: &Machine) -> Result<Spec, Fault> {
    let mut spec = Spec::convert_from((machine.spec(), registry::notes(view, &machine.serial)?));
    spec.interfaces = listed(registry::interfaces(view, &machine.serial)?);
    Ok(with_aliases(spec, &registry::aliases(view, &machine.serial)?))
}

impl Kind for Spec {
    type Desired = Desired;
    const OF: access::Kind = access::Kind::Machine;

    fn name(&self) -> Result<String, Invalid> {
        Ok(self.serial.clone())
    }
    fn wanted(self) -> Result<Desired, Invalid> {
        Ok(Desired {
            machine: to_declaration(self, None)?,
            aliases: Aliases::new(),
            can_move: false,
        })
    }
    fn stored(mut wanted: Desired, view: &dyn View) -> Result<Desired, Fault> {
        if let Some(machine) = registry::by_serial(view, &wanted.machine.spec.serial)? {
            wanted.aliases = registry::aliases(view, &machine.serial)?;
            wanted.machine.spec.serial = machine.serial;
        }
        let Declaration { spec, interfaces, .. } = &mut wanted.machine;
        // Servers of earlier releases do not know interfaces.
        if interfaces.as_ref().is_some_and(Vec::is_empty)
            && registry::interfaces(view, &spec.serial)?.is_empty()
        {
            *interfaces = None;
        }
        if let Some(interfaces) = interfaces {
            spec.add_macs(interfaces);
            registry::keep_addresses(view, &spec.serial, interfaces)?;
        }
        wanted.can_move = system::gate(view)?.feature_level >= registry::ARRANGE_FEATURE_LEVEL;
        Ok(wanted)
    }
    fn present(wanted: &Desired, view: &dyn View) -> Result<Option<(Self, Revision)>, Fault> {
        let machine = registry::get(view, &wanted.machine.spec.serial)?;
        let present = machine.map(|machine| Ok((declared(view, &machine)?, machine.modified)));
        present.transpose()
    }
    fn shown(wanted: &Desired, present: Option<&Self>) -> Self {
        let Declaration {
            spec,
            notes,
            aliases,
            interfaces,
            ..
        } = wanted.machine.clone();
        let mut shown = Spec::convert_from((spec, notes.clone().unwrap_or_default()));
        shown.interfaces = match interfaces {
            Some(interfaces) => listed(interfaces),
            None => present.and_then(|present| present.interfaces.clone()),
        };
        if let Some(present) = present {
            shown.index = shown
                .index
                .or(present.index.filter(|_| present.rack == shown.rack));
            if notes.is_none() {
                shown.notes.clone_from(&present.notes);
            }
        }
        with_aliases(
            shown,
            &wanted.aliases.clone().into_iter().chain(aliases).collect(),
        )
    }
    // Machines are declared in bulk, so that a whole site fits into one batch. A machine registered meanwhile is a conflict.
    fn commands(changes: Vec<(Desired, Revision)>) -> Vec<Command> {
        let can_move = changes.iter().all(|(wanted, _)| wanted.can_move);
        let conditional = |(wanted, modified): (Desired, Revision)| Declaration {
            expect: Some(modified),
            ..wanted.machine
        };
        let (new, changed): (Vec<_>, Vec<_>) = changes
            .into_iter()
            .map(conditional)
            .partition(|machine| machine.expect == Some(Revision(0)));
        let commands = match can_move {
            true => super::arrange(&[changed, new].concat()),
            false => {
                let declare = changed.into_iter().map(registry::Command::declare);
                let register = new.chunks(REGISTER_MAX).map(<[_]>::to_vec);
                register.map(registry::Command::register).chain(declare).collect()
            }
        };
        commands.into_iter().map(Command::Registry).collect()
    }
    fn all(view: &dyn View, _prefix: &[u8]) -> Result<Result<Vec<Self>, TooMuch>, Fault> {
        let all = Selector::default();
        let machines = every(|after| registry::list(view, &all, after, PAGE_ROWS));
        machines
            .map(|machine| declared(view, &machine?))
            .collect::<Result<_, _>>()
            .map(Ok)
    }
}
