//! Changes to an [`Archive`].

use super::super::wal::WAL;
use super::super::{Directories, DirectoryEvent, Identity, SAFEGUARDS_FEATURE_LEVEL};
use super::{ARCHIVES, Archive, FLUSHES, Gap, Position, Recovery, SEGMENTS, Segment, archive};
use crate::core::{Context, Fault, Millis, Range, Revision, Txn, View};
use crate::deployments::apps::Name;
use crate::files::{self, Digest};
use crate::log::system;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ArchiveEvent {
    /// The open chain continues with these files. They are in the batch of this revision, unless no base needs them.
    Extended {
        segments: Vec<Segment>,
        member: Name,
    },
    /// The batch of this revision may not continue its chain.
    Unproven,
    Checked {
        through: Revision,
    },
    BaseAwaited {
        backup: u64,
        end: Position,
    },
    GapFound(Gap),
    FellBehind(Identity),
    BudgetSet {
        bytes: u64,
        is_unbounded: bool,
    },
    /// WAL has expired before its time, to stay within the budget.
    Shortened,
    FlushRequested,
    Flushed,
    RecoveryPlanned {
        missing_until: Option<Millis>,
    },
    /// With the hook's notes.
    Replayed(String),
}

/// Follows an event that has changed the app's directories to `row`. The stored row is still the earlier one.
pub(in super::super) fn evolve(
    txn: &mut Txn<'_>,
    ctx: &Context,
    app: &Name,
    event: &DirectoryEvent,
    (row, has_new_chain): (&Directories, bool),
) -> Result<(), Fault> {
    if system::gate(txn)?.feature_level < SAFEGUARDS_FEATURE_LEVEL {
        return Ok(());
    }
    let before = archive(txn, app)?;
    let mut after = before.clone();
    match event {
        DirectoryEvent::WalArchived(_) | DirectoryEvent::BaseAdded(_) => {
            if has_new_chain {
                (after.end, after.behind) = (None, None);
                after.awaited.clear();
            }
            if let DirectoryEvent::WalArchived(batch) = event {
                after.bytes += size(txn, batch.digest)?;
            }
            after.changed = ctx.revision;
        }
        DirectoryEvent::WalExpired { .. } => {
            for (key, _) in SEGMENTS.list(txn, &Range::within(app), usize::MAX)? {
                if !WAL.contains(txn, &key)? {
                    SEGMENTS.delete(txn, &key);
                }
            }
            after.bytes = total(txn, app)?;
            let oldest = row.chains.iter().flat_map(|it| &it.bases).next();
            after
                .gap
                .take_if(|gap| oldest.is_none_or(|it| it.from > gap.after));
        }
        DirectoryEvent::Unshelved(shelf) => {
            after = Archive {
                bytes: total(txn, app)?,
                ..shelf.archive.clone()
            };
        }
        DirectoryEvent::Acknowledged { .. } => (after.gap, after.is_shortened) = (None, false),
        DirectoryEvent::Archive(event) => follow(txn, ctx, app, event, &mut after)?,
        _ => {}
    }
    if row.growing_chain().is_none() && FLUSHES.contains(txn, app)? {
        FLUSHES.delete(txn, app);
    }
    if after != before {
        ARCHIVES.put(txn, app, &after);
    }
    Ok(())
}

fn follow(
    txn: &mut Txn<'_>,
    ctx: &Context,
    app: &Name,
    event: &ArchiveEvent,
    archive: &mut Archive,
) -> Result<(), Fault> {
    match event {
        ArchiveEvent::Extended { segments, member } => {
            let key = (app.clone(), ctx.revision.0);
            if WAL.contains(txn, &key)? {
                SEGMENTS.put(txn, &key, segments);
            }
            let last = segments.last().copied();
            archive.end = last.map(|it| (it, member.clone()));
            archive
                .awaited
                .retain(|_, end| last.is_none_or(|it| it.position.number < end.number));
            archive.behind = None;
        }
        ArchiveEvent::Unproven => {
            archive.end = None;
            archive.awaited.clear();
            archive.unproven = ctx.revision;
        }
        ArchiveEvent::Checked { through } => {
            archive.checked = *through;
            archive.bytes = total(txn, app)?;
        }
        ArchiveEvent::BaseAwaited { backup, end } => drop(archive.awaited.insert(*backup, *end)),
        ArchiveEvent::GapFound(gap) => archive.gap = Some(*gap),
        ArchiveEvent::FellBehind(directory) => archive.behind = Some(*directory),
        &ArchiveEvent::BudgetSet { bytes, is_unbounded } => {
            archive.budget = Some(bytes);
            archive.is_unbounded = is_unbounded;
            archive.is_shortened = false;
        }
        ArchiveEvent::Shortened => archive.is_shortened = true,
        ArchiveEvent::FlushRequested => FLUSHES.put(txn, app, &ctx.revision),
        ArchiveEvent::Flushed => FLUSHES.delete(txn, app),
        &ArchiveEvent::RecoveryPlanned { missing_until } => {
            archive.recovery = Recovery {
                notes: String::new(),
                missing_until,
            };
        }
        ArchiveEvent::Replayed(notes) => archive.recovery.notes.clone_from(notes),
    }
    Ok(())
}

fn size(view: &dyn View, digest: Digest) -> Result<u64, Fault> {
    Ok(files::content(view, &digest)?.map_or(0, |it| it.size))
}

fn total(view: &dyn View, app: &Name) -> Result<u64, Fault> {
    let batches = WAL.list(view, &Range::within(app), usize::MAX)?;
    batches.iter().map(|(_, it)| size(view, it.digest)).sum()
}
