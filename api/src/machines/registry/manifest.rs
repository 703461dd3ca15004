//! Machines in manifests.

use super::wire::Spec;
use crate::manifest::{Kind, PAGE_ROWS, TooMuch};
use crate::server::access;
use crate::wire::Invalid;
use onward_statemachine::machines::registry::{self, Notes, REGISTER_MAX, Selector};
use onward_statemachine::{Command, Fault, Revision, View};

impl Kind for Spec {
    /// A declaration without notes leaves the machine's notes unchanged.
    type Desired = (registry::Spec, Option<Notes>);
    const OF: access::Kind = access::Kind::Machine;

    fn name(&self) -> Result<String, Invalid> {
        Ok(self.serial.clone())
    }
    fn wanted(self) -> Result<Self::Desired, Invalid> {
        self.parts()
    }
    fn stored((mut spec, notes): Self::Desired, view: &dyn View) -> Result<Self::Desired, Fault> {
        if let Some(machine) = registry::by_serial(view, &spec.serial)? {
            spec.serial = machine.serial;
        }
        Ok((spec, notes))
    }
    fn present((spec, _): &Self::Desired, view: &dyn View) -> Result<Option<(Self, Revision)>, Fault> {
        let notes = registry::notes(view, &spec.serial)?;
        let machine = registry::get(view, &spec.serial)?;
        Ok(machine.map(|machine| ((machine.spec(), notes).into(), machine.modified)))
    }
    fn shown((spec, notes): &Self::Desired, present: Option<&Self>) -> Self {
        let mut shown = Spec::from((spec.clone(), notes.clone().unwrap_or_default()));
        if let Some(present) = present {
            shown.index = shown.index.or(present.index);
            if notes.is_none() {
                shown.notes.clone_from(&present.notes);
            }
        }
        shown
    }
    // New machines are registered in bulk, so that a whole site fits into one batch. A machine registered meanwhile is
    // a conflict.
    fn commands(changes: Vec<(Self::Desired, Revision)>) -> Vec<Command> {
        let (new, changed): (Vec<_>, Vec<_>) = changes
            .into_iter()
            .partition(|(_, modified)| *modified == Revision(0));
        let new: Vec<_> = new.into_iter().map(|(wanted, _)| wanted).collect();
        let register = new
            .chunks(REGISTER_MAX)
            .map(|machines| registry::Command::register(machines.to_vec()));
        let declare = changed
            .into_iter()
            .map(|(wanted, modified)| registry::Command::declare(wanted, Some(modified)));
        register.chain(declare).map(Command::Registry).collect()
    }
    fn all(view: &dyn View, _prefix: &[u8]) -> Result<Result<Vec<Self>, TooMuch>, Fault> {
        let (mut found, mut after) = (Vec::new(), None);
        loop {
            let listing = registry::list(view, &Selector::default(), after.as_ref(), PAGE_ROWS)?;
            let mut notes = registry::notes_of(view, &listing.items)?;
            found.extend(listing.items.iter().map(|machine| {
                let notes = notes.remove(&machine.serial).unwrap_or_default();
                Spec::from((machine.spec(), notes))
            }));
            after = listing.next;
            if after.is_none() {
                return Ok(Ok(found));
            }
        }
    }
}
