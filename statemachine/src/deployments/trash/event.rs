use super::query::parts;
use super::types::*;
use crate::core::{Context, Fault, Txn};
use crate::deployments::apps::Name;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    Entry {
        id: Id,
        subject: Subject,
        change: Change,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Added {
        team: String,
    },
    Extended(Vec<Part>),
    Completed,
    /// The deletion was permanent, so the entry ends in the revision in which it began.
    Bypassed,
    Restored,
    Discarded(Reason),
    Destroyed,
}

impl Event {
    pub fn app(&self) -> &Name {
        let Event::Entry { subject, .. } = self;
        subject.app()
    }
}

impl Entry {
    pub(super) fn event(&self, id: Id, change: Change) -> Event {
        let subject = self.subject.clone();
        Event::Entry { id, subject, change }
    }
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    let Event::Entry { id, subject, change } = event;
    match change {
        Change::Added { team } => {
            let entry = Entry {
                subject: subject.clone(),
                team: team.clone(),
                actor: ctx.actor.clone(),
                deleted: ctx.revision,
                deleted_at: ctx.now,
                is_complete: false,
                discarded: None,
            };
            ENTRIES.put(txn, &id.0, &entry);
            BY_APP.put(txn, &(subject.app().clone(), id.0), &());
            LAST.put(txn, &(), id);
        }
        Change::Extended(added) => {
            for holder in added.iter().flat_map(Part::holders) {
                HOLDERS.put(txn, &(holder, id.0), &());
            }
            let mut all = parts(txn, *id)?;
            all.extend_from_slice(added);
            PARTS.put(txn, &id.0, &all);
        }
        Change::Completed => update(txn, *id, |entry| entry.is_complete = true)?,
        Change::Discarded(reason) => update(txn, *id, |entry| entry.discarded = Some(*reason))?,
        Change::Bypassed | Change::Restored | Change::Destroyed => {
            for holder in parts(txn, *id)?.iter().flat_map(Part::holders) {
                HOLDERS.delete(txn, &(holder, id.0));
            }
            PARTS.delete(txn, &id.0);
            BY_APP.delete(txn, &(subject.app().clone(), id.0));
            ENTRIES.delete(txn, &id.0);
        }
    }
    Ok(())
}

fn update(txn: &mut Txn<'_>, id: Id, change: impl FnOnce(&mut Entry)) -> Result<(), Fault> {
    let mut entry = ENTRIES.expect(txn, &id.0)?;
    change(&mut entry);
    ENTRIES.put(txn, &id.0, &entry);
    Ok(())
}
