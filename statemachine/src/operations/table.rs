//! Stores and reads the records.

use super::{Event, Id, Kind, Operation, Subject};
use crate::core::{Context, Fault, Order, Page, Range, Table, Txn, View};
use crate::deployments::apps::Name;
use crate::{keys, recovery};
use serde::{Deserialize, Serialize};

/// How many ended operations of one kind are kept for each app.
pub const RETAINED: usize = 10;
/// The same for all other subjects together. Their records outlast them, so that a client can read the outcome of a deletion.
pub const RETAINED_FOR_SITE: usize = 100;

#[derive(Serialize, Deserialize)]
pub(super) struct Summary {
    kind: Kind,
    has_ended: bool,
}

pub(super) const OPERATIONS: Table<u64, Operation> = Table::new(keys::OPERATIONS, "operations");
pub(super) const BY_SUBJECT: Table<(String, u64), Summary> =
    Table::new(keys::SUBJECT_OPERATIONS, "subject operations");
pub(super) const LAST: Table<(), Id> = Table::new(keys::LAST_OPERATION, "last operation");

pub fn get(view: &dyn View, id: Id) -> Result<Option<Operation>, Fault> {
    OPERATIONS.get(view, &id.0)
}

pub fn newest_first(
    view: &dyn View,
    before: Option<Id>,
    limit: usize,
) -> Result<Page<(Id, Operation), Id>, Fault> {
    let before = before.map(|id| id.0);
    let page = OPERATIONS.page(view, Range::all(), Order::Descending, before.as_ref(), limit)?;
    Ok(page.map(|(id, operation)| (Id(id), operation), Id))
}

/// The key under which a subject's operations are indexed, and how many are retained there.
fn scope(subject: &Subject) -> (String, usize) {
    match subject {
        Subject::App(_) => (subject.to_string(), RETAINED),
        _ => (Subject::Site.to_string(), RETAINED_FOR_SITE),
    }
}

/// Oldest first.
fn in_scope(view: &dyn View, subject: &Subject) -> Result<Vec<(Id, Summary)>, Fault> {
    let rows = BY_SUBJECT.list(view, &Range::within(&scope(subject).0), usize::MAX)?;
    Ok(Vec::from_iter(rows.into_iter().map(|((_, id), it)| (Id(id), it))))
}

fn running(view: &dyn View, subject: &Subject) -> Result<impl Iterator<Item = (Id, Kind)> + use<>, Fault> {
    let running = in_scope(view, subject)?
        .into_iter()
        .filter(|(_, it)| !it.has_ended);
    Ok(running.map(|(id, it)| (id, it.kind)))
}

/// Oldest first.
pub fn in_progress(view: &dyn View, app: &Name) -> Result<Vec<(Id, Kind)>, Fault> {
    Ok(running(view, &Subject::App(app.clone()))?.collect())
}

/// The operations in progress on all subjects but apps, oldest first.
pub fn in_progress_on_site(view: &dyn View) -> Result<Vec<(Id, Operation)>, Fault> {
    let with_row = |(id, _): (Id, _)| Ok((id, OPERATIONS.expect(view, &id.0)?));
    running(view, &Subject::Site)?.map(with_row).collect()
}

pub fn latest(view: &dyn View, subject: &Subject) -> Result<Option<Id>, Fault> {
    for (id, _) in in_scope(view, subject)?.into_iter().rev() {
        if OPERATIONS.expect(view, &id.0)?.subject == *subject {
            return Ok(Some(id));
        }
    }
    Ok(None)
}

pub fn latest_of_kind(view: &dyn View, app: &Name, kind: Kind) -> Result<Option<Operation>, Fault> {
    let all = in_scope(view, &Subject::App(app.clone()))?;
    let latest = all.into_iter().rfind(|(_, it)| it.kind == kind);
    latest.map(|(id, _)| OPERATIONS.expect(view, &id.0)).transpose()
}

pub(crate) fn next_id(view: &dyn View) -> Result<Id, Fault> {
    let last = LAST.get(view, &())?.map_or(0, |id| id.0);
    Ok(Id(last.max(recovery::last_skip(view)?.0) + 1))
}

pub(crate) fn evolve(
    txn: &mut Txn<'_>,
    ctx: &Context,
    subject: &Subject,
    event: &Event,
) -> Result<(), Fault> {
    match event {
        Event::Began { id, kind, facts } => {
            let operation = Operation {
                kind: *kind,
                subject: subject.clone(),
                actor: ctx.actor.clone(),
                began_at: ctx.now,
                end: None,
                facts: facts.clone(),
            };
            put(txn, *id, &operation);
            LAST.put(txn, &(), id);
        }
        Event::Ended {
            id,
            kind,
            outcome,
            facts,
        } => {
            let mut operation = OPERATIONS.expect(txn, &id.0)?;
            operation.end = Some((ctx.now, outcome.clone()));
            operation.facts.extend_from_slice(facts);
            put(txn, *id, &operation);
            let all = in_scope(txn, subject)?.into_iter().rev();
            for (old, _) in all
                .filter(|(_, it)| it.has_ended && it.kind == *kind)
                .skip(scope(subject).1)
            {
                delete(txn, subject, old);
            }
        }
    }
    Ok(())
}

/// The next owner of the app's name must not see these records.
pub(crate) fn forget(txn: &mut Txn<'_>, app: &Name) -> Result<(), Fault> {
    let subject = &Subject::App(app.clone());
    for (id, _) in in_scope(txn, subject)? {
        delete(txn, subject, id);
    }
    Ok(())
}

fn put(txn: &mut Txn<'_>, id: Id, operation: &Operation) {
    let summary = Summary {
        kind: operation.kind,
        has_ended: operation.end.is_some(),
    };
    BY_SUBJECT.put(txn, &(scope(&operation.subject).0, id.0), &summary);
    OPERATIONS.put(txn, &id.0, operation);
}

fn delete(txn: &mut Txn<'_>, subject: &Subject, id: Id) {
    BY_SUBJECT.delete(txn, &(scope(subject).0, id.0));
    OPERATIONS.delete(txn, &id.0);
}
