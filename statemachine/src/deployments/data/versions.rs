//! The major version of a database follows its data.
//!
//! An upgrade saves the data while the app is locked out, and restores that backup with another server. Its previous directory
//! stays, like that of any restore. Whenever an app switches to a directory or a backup of another version, the add-on applier
//! deploys that version for the [trial](Operation::Trial).

use super::draft::{Draft, Verdict};
use super::{
    Backup, BackupEvent, Directories, Directory, DirectoryEvent, Failure, Kind, Load, LoadSource, Operation,
    Order, Purpose, Refusal, UPLOADED,
};
use crate::core::{Fault, Revision, Table, Txn, View};
use crate::deployments::addons::{self, replication};
use crate::deployments::apps::Name;
use crate::deployments::releases;
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use uuid::Uuid;

/// What runs the data of one major version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Server {
    pub version: String,
    /// The add-on's `image` option.
    pub image: Option<String>,
    /// The image that runs, which may be a default. `None` for installed programs.
    pub base_image: Option<String>,
}

/// Where an upgrade gets the data of its version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum UpgradeSource {
    /// The next backup is a dump that the new version loads.
    Dump,
    /// The next backup has the data that an upgrade of 0.3.0 has kept inside the current directory.
    NestedData,
    Copy(Uuid),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionChange {
    pub from: Server,
    pub to: Server,
    /// `None` for a restore, a failover, a switch or an undo.
    pub source: Option<UpgradeSource>,
}

/// The data that needs another server than the current one. An app gets this row with its first upgrade.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions {
    /// What the operation in progress changes, and the last backup from before it.
    change: Option<(VersionChange, u64)>,
    copies: BTreeMap<Uuid, Server>,
    /// By the last backup of each version.
    backups: BTreeMap<u64, Server>,
    /// For each version, the copy that the upgrade away from it has left, or else its undo.
    kept: BTreeMap<String, Uuid>,
}

pub(super) const VERSIONS: Table<Name, Versions> = Table::new(keys::DATA_VERSIONS, "data versions");

pub fn versions(view: &dyn View, app: &Name) -> Result<Versions, Fault> {
    Ok(VERSIONS.get(view, app)?.unwrap_or_default())
}

impl Versions {
    pub fn change(&self) -> Option<&VersionChange> {
        self.change.as_ref().map(|(change, _)| change)
    }

    /// `None` if the copy has the current version.
    pub fn of_copy(&self, id: Uuid) -> Option<&Server> {
        self.copies.get(&id)
    }

    /// `None` if the backup has the current version.
    pub fn of_backup(&self, number: u64) -> Option<&Server> {
        self.backups.range(number..).next().map(|(_, server)| server)
    }

    /// The copy to which a request for the old data of a version refers.
    pub fn kept<'a>(&self, row: &'a Directories, version: &str) -> Option<&'a Directory> {
        let id = *self.kept.get(version)?;
        self.of_copy(id)?;
        row.copy(id).filter(|it| it.order != Some(Order::Delete))
    }

    fn commit(&mut self, row: &Directories, change: VersionChange, last_backup: u64) {
        let VersionChange { from, to, source } = change;
        let is_taken = self
            .kept
            .get(&from.version)
            .and_then(|id| row.copy(*id))
            .is_some();
        if let Some(former) = row.undo_copy().filter(|_| source.is_some() || !is_taken) {
            self.kept.insert(from.version.clone(), former.id());
        }
        let has_data = |copy: &&Directory| {
            !copy.observed.is_empty && !matches!(copy.observed.kind, Kind::Temporary { .. })
        };
        for copy in row.copies.iter().filter(has_data) {
            self.copies.entry(copy.id()).or_insert_with(|| from.clone());
        }
        self.copies
            .retain(|id, server| server.version != to.version && !row.is_current(*id));
        self.backups.entry(last_backup).or_insert(from);
    }
}

/// Follows an event that has changed the app's directories to `row`.
pub(super) fn evolve(
    txn: &mut Txn<'_>,
    app: &Name,
    event: &DirectoryEvent,
    row: &Directories,
) -> Result<(), Fault> {
    let before = versions(txn, app)?;
    let mut after = before.clone();
    match event {
        DirectoryEvent::VersionChanging(change) => {
            let last_backup = super::backups(txn, app)?.kept.last().map_or(0, |it| it.number);
            after.change = Some((VersionChange::clone(change), last_backup));
        }
        DirectoryEvent::Committed { .. } => {
            if let Some((change, last_backup)) = after.change.take() {
                addons::adopt_version(txn, app, &change.to)?;
                after.commit(row, change, last_backup);
            }
        }
        DirectoryEvent::Abandoned | DirectoryEvent::Interrupted => after.change = None,
        DirectoryEvent::Unshelved(shelf) => {
            after = Versions {
                change: None,
                ..shelf.versions.clone()
            };
        }
        _ => {}
    }
    if after != before {
        VERSIONS.put(txn, app, &after);
    }
    Ok(())
}

impl Draft<'_> {
    /// The hook has locked the app out of the replica that became active at `instance`, unless the source is a copy.
    pub(super) fn begin_upgrade(&mut self, change: &VersionChange, instance: Revision) -> Verdict {
        self.check_is_declared()?;
        if self.is_busy()
            || self.row.operation.is_some()
            || replication::group_of(self.view, &self.app)?.is_some()
            || !self.runs_undisturbed(instance)?
        {
            return self.refuse(|app| Refusal::Busy { app });
        }
        self.record(DirectoryEvent::VersionChanging(Box::new(change.clone())));
        let Some(UpgradeSource::Copy(id)) = change.source else {
            return self.request_load(LoadSource::Upgrade, true);
        };
        let copy = self.usable_copy(id)?;
        self.switch_to(&copy);
        Ok(())
    }

    /// Whether the server has not restarted since a revision, and is not about to. A new process admits the app again.
    fn runs_undisturbed(&self, since: Revision) -> Result<bool, Fault> {
        let serving = self.serving()?;
        Ok(serving.rollout.is_none() && serving.active.first().is_some_and(|it| it.since <= since))
    }

    /// The app stops, and its node unpacks the backup.
    pub(super) fn saved_for_upgrade(&mut self, mut backup: Backup, load: &Load) -> Verdict {
        if !self.runs_undisturbed(load.since)? {
            self.abandon(Failure::ServerRestarted);
            return Ok(());
        }
        let (number, node) = (backup.number, backup.node);
        let source = versions(self.view, &self.app)?.change().and_then(|it| it.source);
        let is_current = source == Some(UpgradeSource::Dump);
        // Other data must not stand in for the app's own if the upgrade fails.
        if !is_current {
            backup.node = UPLOADED;
        }
        self.record_backups(BackupEvent::Made {
            backup,
            keep: u32::MAX,
        });
        if is_current {
            self.record(DirectoryEvent::BackedUp { backup: number });
        }
        self.record_backups(BackupEvent::Restoring {
            backup: Some(number),
            node: Some(node),
        });
        let purpose = Purpose::Restore { is_dump: true };
        self.advance(Operation::Unpack { purpose });
        Ok(())
    }

    /// Whether an upgrade's dump may lack writes, because a server has started since the app was stopped at `since`.
    pub(super) fn is_dump_outdated(&self, since: Revision) -> Result<bool, Fault> {
        let source = versions(self.view, &self.app)?.change().and_then(|it| it.source);
        Ok(source == Some(UpgradeSource::Dump) && self.has_served(since)?)
    }

    /// Records the change of version that a switch to this directory needs, if any.
    pub(super) fn follow_version(&mut self, purpose: Purpose, id: Uuid) -> Verdict {
        let versions = versions(self.view, &self.app)?;
        let backup = self.backups.restoring.as_ref().and_then(|it| it.backup);
        let needed = match purpose {
            Purpose::Move => None,
            Purpose::Use => versions.of_copy(id),
            Purpose::Restore { .. } | Purpose::Failover { .. } => {
                backup.and_then(|it| versions.of_backup(it))
            }
        };
        if let Some(to) = needed.filter(|_| versions.change.is_none())
            && let Some(from) = self.running_server()?.filter(|it| it.version != to.version)
        {
            self.record(DirectoryEvent::VersionChanging(Box::new(VersionChange {
                from,
                to: to.clone(),
                source: None,
            })));
        }
        Ok(())
    }

    fn running_server(&self) -> Result<Option<Server>, Fault> {
        let (Some(id), Some(release)) = (addons::served_by(self.view, &self.app)?, self.serving()?.release)
        else {
            return Ok(None);
        };
        let options = addons::configuration(self.view, &id)?.applied;
        let release = releases::get(self.view, &self.app, release)?;
        Ok(options.version.zip(release).map(|(version, release)| Server {
            version,
            image: options.image,
            base_image: release.spec.container.base_image,
        }))
    }
}
