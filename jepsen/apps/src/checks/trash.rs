//! What is in the trash must come back whole, until it is discarded.

use super::Check;
use super::ledger::Ledger;
use crate::site::State;
use crate::writes::Writes;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::trash::{self, Change, Part};

impl State {
    pub(super) fn follow_trash(&mut self, event: &trash::Event) {
        let trash::Event::Entry { id, change, .. } = event;
        match change {
            Change::Completed => {
                let parts = self.read(|view| trash::parts(view, *id));
                let owner = parts.into_iter().find_map(|part| match part {
                    Part::Directories { app, .. } => Some(app),
                    _ => None,
                });
                let is_kept = self
                    .read(|view| trash::get(view, *id))
                    .is_some_and(|it| it.discarded.is_none());
                if let Some(app) = owner.filter(|_| is_kept) {
                    let ledger = self.ledger(&app).clone();
                    self.trashed.insert(*id, (app, ledger));
                }
            }
            Change::Restored => {
                if let Some((app, ledger)) = self.trashed.remove(id) {
                    let present = self.ledger(&app);
                    *present = Ledger {
                        is_condemned: false,
                        damaged_at: present.damaged_at.or(ledger.damaged_at),
                        excuses: &present.excuses | &ledger.excuses,
                        deleted_copies: &present.deleted_copies | &ledger.deleted_copies,
                        ..ledger
                    };
                }
            }
            Change::Discarded(_) => drop(self.trashed.remove(id)),
            Change::Added { .. } | Change::Extended(_) | Change::Bypassed | Change::Destroyed => {}
        }
    }

    /// The writes that are in the backups of this entry.
    fn in_entry(&self, id: trash::Id) -> Writes {
        let mut digests = Vec::new();
        for part in self.read(|view| trash::parts(view, id)) {
            if let Part::Backups(_, shelf) = part {
                digests.extend(shelf.backups.iter().map(|it| it.digest));
            }
        }
        self.in_archives(digests)
    }

    /// Onward has deleted the last copy of these writes outside the trash, and no user has named their directory.
    pub(super) fn check_trash(&mut self, gone: &Writes) {
        let lost = |(id, (app, ledger)): (&trash::Id, &(Name, Ledger))| {
            let lost = ledger.current.among(gone).without(&self.in_entry(*id));
            (!lost.is_empty() && ledger.replacements.is_empty()).then(|| (app.clone(), lost))
        };
        if let Some((app, lost)) = self.trashed.iter().find_map(lost) {
            let text = format!("`{app}` is in the trash, and its writes {lost} are deleted");
            self.violate(Check::Durability, Some(&app), text);
        }
    }
}
