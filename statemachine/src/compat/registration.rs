//! Machines are registered and declared by the commands of three feature levels. The oldest that suffices is chosen, so that
//! a cluster with members of an earlier release takes it.

use crate::core::Revision;
use crate::machines::registry::{Command, Declaration, SpecWithNotes};

impl Command {
    /// Registers new machines: all of them or none.
    pub fn register(mut machines: Vec<Declaration>) -> Self {
        if machines.iter().any(|machine| !machine.aliases.is_empty()) {
            for machine in &mut machines {
                machine.expect = Some(Revision(0));
            }
            let may_move = false;
            return Command::Arrange { machines, may_move };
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
        if !machine.aliases.is_empty() {
            let (machines, may_move) = (vec![machine], false);
            return Command::Arrange { machines, may_move };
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
