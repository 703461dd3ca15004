//! The backups of a deleted app, for the [trash](crate::deployments::trash).

use super::backups::BACKUPS;
use super::stored::PACKS;
use super::wal::WAL;
use super::{
    Archive, Backup, BackupEvent, Backups, Directories, DirectoryEvent, Emptied, Event, Identity, Order,
    Versions, WalBatch, archive, backups, directories, versions,
};
use crate::core::{Fault, Range, Txn, View};
use crate::deployments::apps::Name;
use crate::files::Digest;
use serde::{Deserialize, Serialize};

/// All rows that describe an app's backups and archived WAL.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shelf {
    pub backups: Vec<Backup>,
    /// By backup.
    packs: Vec<(u64, Vec<Digest>)>,
    /// By revision.
    wal: Vec<(u64, WalBatch)>,
    row: Directories,
    pub(super) archive: Archive,
    pub(super) versions: Versions,
}

impl Shelf {
    /// `None` if the app has no backups.
    pub(crate) fn read(view: &dyn View, app: &Name) -> Result<Option<Shelf>, Fault> {
        let backups = backups(view, app)?.kept;
        if backups.is_empty() {
            return Ok(None);
        }
        let packs = PACKS.list(view, &Range::within(app), usize::MAX)?.into_iter();
        let wal = WAL.list(view, &Range::within(app), usize::MAX)?.into_iter();
        Ok(Some(Shelf {
            backups,
            packs: packs.map(|((_, backup), packs)| (backup, packs)).collect(),
            wal: wal.map(|((_, at), batch)| (at, batch)).collect(),
            row: directories(view, app)?,
            archive: archive(view, app)?,
            versions: versions(view, app)?,
        }))
    }

    pub fn files(&self) -> impl Iterator<Item = Digest> {
        let packs = self.packs.iter().flat_map(|(_, packs)| packs).copied();
        let wal = self.wal.iter().map(|(_, batch)| batch.digest);
        self.backups.iter().map(|it| it.digest).chain(packs).chain(wal)
    }

    /// The events that delete these rows.
    pub(crate) fn removal(&self, app: &Name) -> Vec<Event> {
        let deleted = self
            .backups
            .iter()
            .map(|it| DirectoryEvent::BackupDeleted { backup: it.number });
        let mut events = of_app(
            app,
            deleted.chain([DirectoryEvent::WalExpired { kept: Vec::new() }]),
        );
        events.push(Event::Backups {
            app: app.clone(),
            event: BackupEvent::Forgotten,
        });
        events
    }

    /// The events that write these rows again, for an app that continues with the directory `current`.
    pub(crate) fn restoration(&self, app: &Name, current: Option<Identity>) -> Vec<Event> {
        let mut shelf = self.clone();
        let mut emptied = None;
        if current != self.row.current {
            // The backups are of other data than the app has now.
            let all = Backups {
                kept: self.backups.clone(),
                ..Backups::default()
            };
            let backup = self.row.default_backup(None, &all);
            shelf.row.final_backups.extend(backup);
            (shelf.row.last_backup, shelf.row.origin, shelf.row.emptied) = (None, None, None);
            emptied = current.is_none().then_some(DirectoryEvent::Emptied(Emptied {
                backup,
                is_requested: true,
            }));
        }
        of_app(
            app,
            [DirectoryEvent::Unshelved(Box::new(shelf))]
                .into_iter()
                .chain(emptied),
        )
    }

    pub(super) fn write(&self, txn: &mut Txn<'_>, app: &Name, row: &mut Directories) {
        let all = Backups {
            kept: self.backups.clone(),
            ..Backups::default()
        };
        BACKUPS.put(txn, app, &all);
        for (backup, packs) in &self.packs {
            PACKS.put(txn, &(app.clone(), *backup), packs);
        }
        for (at, batch) in &self.wal {
            WAL.put(txn, &(app.clone(), *at), batch);
        }
        let kept = self.row.clone();
        row.last_backup = kept.last_backup;
        row.origin = kept.origin;
        row.emptied = kept.emptied;
        row.final_backups = kept.final_backups;
        row.rejected_backups = kept.rejected_backups;
        row.verifications = kept.verifications;
        row.unrestorable = kept.unrestorable;
        row.distrusted_through = kept.distrusted_through;
        row.last_generation = row.last_generation.max(kept.last_generation);
        row.chains = kept.chains;
        // The last WAL before the deletion was not archived.
        row.close_chain();
    }
}

fn of_app(app: &Name, events: impl IntoIterator<Item = DirectoryEvent>) -> Vec<Event> {
    let wrap = |event| Event::Directories {
        app: app.clone(),
        event,
    };
    events.into_iter().map(wrap).collect()
}

/// The events that make a directory the data of a deleted app again; `None` if the directory is gone.
pub(crate) fn reinstatement(
    view: &dyn View,
    app: &Name,
    directory: Identity,
) -> Result<Option<Vec<Event>>, Fault> {
    let row = directories(view, app)?;
    let Some(copy) = row
        .copy(directory.id)
        .filter(|it| it.order != Some(Order::Delete))
    else {
        return Ok(None);
    };
    if row.is_current(directory.id) {
        return Ok(Some(Vec::new()));
    }
    let mut events = vec![copy.found(app)];
    let to = Some(Identity {
        id: directory.id,
        generation: row.next_generation(),
    });
    events.extend(of_app(
        app,
        [DirectoryEvent::Switched {
            to,
            is_installing: true,
        }],
    ));
    Ok(Some(events))
}
