//! The rules between the rows of app data.

use super::running::Running;
use super::stored::PACKS;
use super::types::*;
use super::wal::WAL;
use super::{Backups, Directories, Operation, Order, Undo, backups, directories};
use crate::core::{Fault, Range, Revision, View, Violation};
use crate::deployments::addons;
use crate::deployments::apps::{self, Name};
use crate::log::system;
use crate::operations;
use std::collections::BTreeSet;

/// The rules that every release has kept. A restore refuses a backup that breaks one.
pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let now = system::clock(view)?.revision;
    for (app, data) in list(view)? {
        let (bytes, modified) = (data.path.len(), data.modified);
        if bytes > PATH_BYTES_MAX || modified > now {
            let what = format!(
                "app {app} has an invalid data directory record (path length {bytes} bytes, modified at \
                 revision {modified})"
            );
            violations.push(Violation::new("data", what));
        }
    }
    Ok(())
}

/// The rules that the rows of one app break. They hold for all that is written at the current feature level.
pub fn broken_rules(view: &dyn View, app: &Name) -> Result<Vec<&'static str>, Fault> {
    let data = get(view, app)?;
    let backups = backups(view, app)?;
    let row = directories(view, app)?;
    let packs = PACKS.list(view, &Range::within(app), usize::MAX)?;
    let wal = WAL.list(view, &Range::within(app), usize::MAX)?;
    let is_in_chain = |at: u64| {
        row.chains
            .iter()
            .any(|chain| (chain.first..=chain.last).contains(&Revision(at)))
    };
    let mut rules = vec![
        (
            row.current.is_none() || data.is_some(),
            "a current directory has a node",
        ),
        (
            backups.kept.is_empty()
                || apps::get(view, app)?.is_some()
                || addons::served_by(view, app)?.is_some(),
            "backups belong to an app or an add-on",
        ),
        (
            packs
                .iter()
                .all(|((_, backup), _)| backups.get(*backup).is_some()),
            "packs belong to a backup",
        ),
        (
            wal.iter().all(|((_, at), _)| is_in_chain(*at)),
            "archived WAL belongs to a chain",
        ),
    ];
    rules.push((
        row.operation.is_some() || super::versions(view, app)?.change().is_none(),
        "only an operation changes the version",
    ));
    rules.extend(directory_rules(data.as_ref(), &row));
    rules.extend(backup_rules(&backups, &row));
    rules.extend(operation_rules(view, app, &backups, &row)?);
    Ok(rules
        .into_iter()
        .filter(|(holds, _)| !holds)
        .map(|(_, rule)| rule)
        .collect())
}

fn directory_rules(data: Option<&Data>, row: &Directories) -> [(bool, &'static str); 6] {
    let ids = BTreeSet::from_iter(row.copies.iter().map(super::Directory::id));
    let current = row.current.and_then(|it| row.copy(it.id));
    let previous = row.previous().and_then(|it| row.copy(it.identity?.id));
    [
        (ids.len() == row.copies.len(), "directories have distinct IDs"),
        (
            current.is_none_or(|it| it.order != Some(Order::Delete)),
            "the current directory is not being deleted",
        ),
        (
            previous.is_none_or(|it| it.order != Some(Order::Delete)),
            "the directory for a revert is not being deleted",
        ),
        (
            current
                .zip(data)
                .is_none_or(|(copy, data)| copy.store == data.store),
            "the current directory is in the app's store",
        ),
        (
            row.current.is_none_or(|it| it.generation <= row.last_generation),
            "generations are never reused",
        ),
        (row.obsolete.is_subset(&ids), "obsolete directories exist"),
    ]
}

fn backup_rules(backups: &Backups, row: &Directories) -> [(bool, &'static str); 5] {
    let mut named = Vec::from_iter(row.final_backups.iter().chain(row.verifications.keys()).copied());
    named.extend(row.last_backup.into_iter().chain(row.origin));
    named.extend(row.verifying.map(|it| it.backup));
    named.extend(
        row.chains
            .iter()
            .flat_map(|chain| &chain.bases)
            .map(|base| base.backup),
    );
    if let Some(Undo::Backup(backup)) = row.undo {
        named.push(backup);
    }
    let restored = backups
        .restoring
        .as_ref()
        .filter(|it| !it.is_loaded)
        .and_then(|it| it.backup);
    let needs_stop = matches!(
        row.operation,
        Some(
            Operation::SaveCopy(_)
                | Operation::Unpack { .. }
                | Operation::Switch { .. }
                | Operation::Revert { .. }
        )
    );
    [
        (
            backups.kept.is_sorted_by(|a, b| a.number < b.number),
            "backups have rising numbers",
        ),
        (
            named.iter().all(|it| backups.get(*it).is_some()),
            "the backups that its directories name exist",
        ),
        (
            row.operation.is_none() || restored.is_none_or(|it| backups.get(it).is_some()),
            "the backup that is being restored exists",
        ),
        (
            !needs_stop || backups.holds_app(),
            "an app is stopped while its directory is replaced",
        ),
        (
            row.chains.is_sorted_by(|a, b| a.last <= b.first),
            "chains do not overlap",
        ),
    ]
}

fn operation_rules(
    view: &dyn View,
    app: &Name,
    backups: &Backups,
    row: &Directories,
) -> Result<[(bool, &'static str); 5], Fault> {
    let running = Running::read(view, app, row)?;
    let replacement = running.replacement.map(|(id, _)| id);
    let known = [running.backup, running.queued, running.verification, replacement];
    let recorded = operations::in_progress(view, app)?;
    let is_deleted = apps::get(view, app)?.is_none();
    let is_own_backup = backups.asked.is_some() && backups.restoring.is_none() && row.load().is_none();
    let matches = |is_recorded: bool, is_in_progress: bool| is_recorded == (is_in_progress && !is_deleted);
    Ok([
        (
            recorded.len() == known.iter().flatten().count(),
            "operations exclude each other",
        ),
        (
            matches(running.backup.is_some(), is_own_backup),
            "a backup has an operation",
        ),
        (
            matches(running.queued.is_some(), is_own_backup && row.is_backup_queued),
            "a queued backup has an operation",
        ),
        (
            matches(running.verification.is_some(), row.verifying.is_some()),
            "a verification has an operation",
        ),
        (
            matches(replacement.is_some(), row.operation.is_some()),
            "a replacement has an operation",
        ),
    ])
}
