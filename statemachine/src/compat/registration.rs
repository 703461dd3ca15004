//! Machines are registered and declared by two commands each. Those without notes are of the first release, and are chosen
//! wherever they suffice, so that a cluster with such members takes them.

use crate::core::Revision;
use crate::machines::registry::{Command, Notes, Spec, SpecWithNotes};

impl Command {
    /// Registers new machines: all of them or none.
    pub fn register(machines: Vec<(Spec, Option<Notes>)>) -> Self {
        let machines = machines.into_iter().map(|(spec, notes)| SpecWithNotes {
            spec,
            notes: notes.unwrap_or_default(),
        });
        let machines: Vec<_> = machines.collect();
        if machines.iter().any(|machine| !machine.notes.is_empty()) {
            return Command::RegisterWithNotes { machines };
        }
        let machines = machines.into_iter().map(|machine| machine.spec).collect();
        Command::Register { machines }
    }

    /// Creates or updates a machine. Without notes, it keeps those that it has.
    pub fn declare((spec, notes): (Spec, Option<Notes>), expect: Option<Revision>) -> Self {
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
