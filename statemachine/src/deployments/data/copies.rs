//! Restores a managed PostgreSQL server from any directory that has a copy of a database, whichever member it belongs to.
//!
//! The copy's node saves it as a backup, which is then restored like any other. The copy itself stays as it is.

use super::directories::*;
use super::draft::{Draft, Verdict};
use super::{
    Backup, BackupCommand, BackupEvent, DirectoryEvent, Refusal, UPLOADED, can_recover_into, get, is_external,
};
use crate::core::{Fault, View};
use crate::deployments::addons::{self, replication};
use crate::deployments::apps::{self, Name};
use crate::deployments::{agents, instances, nodes};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// A directory of a database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseCopy {
    /// The app that has the directory. It may no longer exist.
    pub holder: Name,
    pub id: Uuid,
    /// The name of the database and of its owner.
    pub database: String,
}

/// The names of a database's members differ only in their suffix.
pub fn is_sibling(one: &Name, other: &Name) -> bool {
    let [one, other] = [one, other].map(|name| name.0.rsplit_once('-').map(|(stem, _)| stem));
    one.is_some() && one == other
}

/// The apps that have directories of a managed PostgreSQL add-on: its service app, its present and retired members, and the
/// members that a restore of the cluster has forgotten. Empty for any other app.
pub fn copy_holders(view: &dyn View, service: &Name) -> Result<Vec<(Name, Directories)>, Fault> {
    let id = addons::served_by(view, service)?.filter(|id| id.kind == "postgres");
    let (Some(id), false) = (id, is_external(view, service)?) else {
        return Ok(Vec::new());
    };
    let mut holders = Vec::new();
    for (app, row) in all_directories(view)? {
        let is_holder = match addons::served_by(view, &app)? {
            Some(other) => other == id,
            // A deleted add-on of the same name still has its current directories.
            None => {
                is_sibling(&app, service) && get(view, &app)?.is_none() && apps::get(view, &app)?.is_none()
            }
        };
        holders.extend(is_holder.then_some((app, row)));
    }
    Ok(holders)
}

/// Whether a directory is that of a database which accepts connections, so that a copy of its files would interrupt it.
fn is_serving(view: &dyn View, holder: &Name, row: &Directories, id: Uuid) -> Result<bool, Fault> {
    let is_running = match replication::working_group(view, holder)? {
        Some((_, group)) => group.is_led() && group.is_in_sync(holder),
        None => {
            replication::group_of(view, holder)?.is_none()
                && instances::serving(view, holder)?.is_some_and(|it| !it.active.is_empty())
        }
    };
    Ok(is_running && row.is_current(id))
}

impl Draft<'_> {
    /// `source` is the service app of the copy's add-on.
    pub(super) fn restore_copy(&mut self, source: &Name, holder: &Name, id: Uuid) -> Verdict {
        let mut holders = copy_holders(self.view, source)?.into_iter();
        let found = holders.find(|(app, row)| app == holder && row.copy(id).is_some());
        let (Some((_, row)), Some(database)) = (found, self.database_of(source)?) else {
            return self.refuse(|_| Refusal::CopyNotFound { app: holder.clone() });
        };
        if !can_recover_into(self.view, source, &self.app)? {
            return self.refuse(|app| Refusal::OtherKind { app });
        }
        let Some(node) = row.copy(id).filter(|it| it.is_usable()).map(|it| it.node) else {
            return self.refuse(|app| Refusal::CopyUnusable { app });
        };
        if is_serving(self.view, holder, &row, id)? {
            return self.refuse(|_| Refusal::CopyServes);
        }
        if !nodes::places(self.view)?.contains_key(&node) {
            return self.refuse(|_| Refusal::NodeNotFound { node });
        }
        if agents::get(self.view, node)?.is_some_and(|it| it.predates_level_13()) {
            return self.refuse(|_| Refusal::CopyOnOldAgent { node });
        }
        self.make_way()?;
        self.reject_backups_after(self.default_backup());
        self.record_backups(BackupEvent::Restoring {
            backup: None,
            node: Some(node),
        });
        self.record_backups(BackupEvent::Asked);
        self.advance(Operation::SaveCopy(DatabaseCopy {
            holder: holder.clone(),
            id,
            database,
        }));
        Ok(())
    }

    fn database_of(&self, service: &Name) -> Result<Option<String>, Fault> {
        let Some(id) = addons::served_by(self.view, service)? else {
            return Ok(None);
        };
        let found = addons::get(self.view, &id)?.and_then(|it| it.service);
        Ok(found.filter(|it| it.app == *service).map(|it| it.database))
    }

    /// Returns to the data of a retired member.
    pub(super) fn undo_with_member(&mut self, id: Uuid) -> Verdict {
        let mut holders = copy_holders(self.view, &self.app)?.into_iter();
        let Some((holder, _)) = holders.find(|(_, row)| row.copy(id).is_some()) else {
            return self.refuse(|app| Refusal::NothingToUndo { app });
        };
        self.reject_upload(self.row.origin);
        self.restore_copy(&self.app.clone(), &holder, id)
    }

    pub(super) fn copy_saved(&mut self, command: &BackupCommand) -> Verdict {
        let &BackupCommand::Made {
            asked, digest, size, ..
        } = command
        else {
            return self.refuse(|app| Refusal::Busy { app });
        };
        if self.backups.asked != Some(asked) {
            return Ok(());
        }
        let own = self.row.latest_own_backup(&self.backups).map(|it| it.number);
        // Like an upload, it must not stand in for the app's own data if the restore fails.
        let backup = Backup {
            number: self.backups.next_number(),
            digest,
            size,
            is_dump: true,
            node: UPLOADED,
            at: self.ctx.now,
        };
        self.record_backups(BackupEvent::Made {
            backup,
            keep: u32::MAX,
        });
        if let Some(backup) = own {
            self.record(DirectoryEvent::BackedUp { backup });
        }
        let purpose = Purpose::Restore { is_dump: true };
        self.advance(Operation::Unpack { purpose });
        Ok(())
    }
}
