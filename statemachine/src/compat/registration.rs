//! Machines are registered and declared by the commands of four feature levels. The oldest that suffices is chosen, so that
//! a cluster with members of an earlier release takes it.

use crate::core::Revision;
use crate::machines::registry::{Aliases, Command, Declaration, Notes, Spec, SpecWithNotes};
use serde::{Deserialize, Serialize};

/// A [`Declaration`] as feature level 8 stores it, without interfaces.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BasicDeclaration {
    pub spec: Spec,
    pub notes: Option<Notes>,
    pub aliases: Aliases,
    pub expect: Option<Revision>,
}

impl From<BasicDeclaration> for Declaration {
    fn from(basic: BasicDeclaration) -> Self {
        Declaration {
            spec: basic.spec,
            notes: basic.notes,
            aliases: basic.aliases,
            expect: basic.expect,
            interfaces: None,
        }
    }
}

fn needs_arranging(machine: &Declaration) -> bool {
    !machine.aliases.is_empty() || machine.interfaces.is_some()
}

impl Command {
    /// Registers or changes machines: all of them or none.
    pub fn arrange(machines: Vec<Declaration>, may_move: bool) -> Self {
        if machines.iter().any(|machine| machine.interfaces.is_some()) {
            return Command::Connect { machines, may_move };
        }
        let basic = |it: Declaration| BasicDeclaration {
            spec: it.spec,
            notes: it.notes,
            aliases: it.aliases,
            expect: it.expect,
        };
        Command::Arrange {
            machines: machines.into_iter().map(basic).collect(),
            may_move,
        }
    }

    /// Registers new machines: all of them or none.
    pub fn register(mut machines: Vec<Declaration>) -> Self {
        if machines.iter().any(needs_arranging) {
            for machine in &mut machines {
                machine.expect = Some(Revision(0));
            }
            return Command::arrange(machines, false);
        }
        let machines = machines.into_iter().map(|machine| SpecWithNotes {
            spec: machine.spec,
            notes: machine.notes.unwrap_or_default(),
        });
        let machines: Vec<_> = machines.collect();
        if machines.iter().any(|machine| !machine.notes.is_empty()) {
            return Command::RegisterWithNotes { machines };
        }
        let machines = machines.into_iter().map(|machine| machine.spec).collect();
        Command::Register { machines }
    }

    /// Creates or updates a machine, which stays in its slot.
    pub fn declare(machine: Declaration) -> Self {
        if needs_arranging(&machine) {
            return Command::arrange(vec![machine], false);
        }
        let Declaration {
            spec, notes, expect, ..
        } = machine;
        match notes {
            None => Command::Declare {
                machine: spec,
                expect,
            },
            Some(notes) => Command::DeclareWithNotes {
                machine: SpecWithNotes { spec, notes },
                expect,
            },
        }
    }
}
