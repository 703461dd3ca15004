//! Keeps the directories on this machine and their record in the state in step.
//!
//! The node identifies directories, reports them, and carries out recorded orders. It never decides which one is right.

use super::AppData;
use super::disk::{Disk, blocking};
use crate::failure::show_error;
use crate::{Assignment, DataLocation, Receipt, Report};
use onward_node::{CallError, Tasks};
use onward_runner_host::data::{Content, DataReport, LocalDirectory, Marker};
use onward_statemachine::Revision;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{
    DIRECTORIES_FEATURE_LEVEL, Identity, Kind, NodeRecord, Observation, Order, REPORTED_MAX,
    SAFEGUARDS_FEATURE_LEVEL,
};
use onward_statemachine::mutant::{self, Mutant};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

const NAME: &str = "data directories";
const INTERVAL: Duration = Duration::from_secs(1);
/// A report can reveal an order, whose result is reported in turn.
const ROUNDS_MAX: usize = 4;
/// How long a report that got no response may still arrive, and overwrite a later one.
const REPORT_DELAY_MAX: Duration = Duration::from_secs(30);

/// The directory that was in place when an app was last synchronized. Its lock orders all changes to the app's directories.
pub(crate) type LastSeen = Arc<tokio::sync::Mutex<Option<LocalDirectory>>>;

/// All that a node knows about an app without asking a server.
#[derive(PartialEq)]
struct LocalView {
    directories: Option<Vec<LocalDirectory>>,
    location: DataLocation,
    /// `None` if the app does not exist.
    is_restoring: Option<bool>,
}

/// The result of a synchronization.
pub(super) struct Synced {
    pub(super) record: NodeRecord,
    pub(super) directories: Vec<LocalDirectory>,
    /// The directories of the name's earlier owners, which are not reported.
    pub(super) withheld: Vec<LocalDirectory>,
}

impl AppData {
    pub(crate) fn has_identities(&self, assignment: &Assignment) -> bool {
        assignment.feature_level >= DIRECTORIES_FEATURE_LEVEL && self.platform.has_directories()
    }

    /// Synchronizes each app whose directories or record have changed, for as long as it is polled.
    pub async fn run(&self, tasks: &Tasks) {
        if !self.platform.has_directories() {
            return;
        }
        let task = tasks.add(NAME, Vec::new());
        let mut known = None;
        loop {
            if self.recheck_at().take_if(|at| *at <= Instant::now()).is_some() {
                known = None;
            }
            if self.has_identities(&self.link.assignment())
                && let Err(error) = self.pass(&mut known).await
            {
                show_error(&task, NAME, error);
            }
            task.set("watching the data directories of apps");
            tokio::time::sleep(INTERVAL).await;
        }
    }

    fn recheck_at(&self) -> MutexGuard<'_, Option<Instant>> {
        self.recheck_at.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn reported(&self) -> MutexGuard<'_, BTreeSet<Name>> {
        self.reported.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn pass(
        &self,
        known: &mut Option<BTreeMap<Name, (Option<LocalView>, NodeRecord)>>,
    ) -> Result<(), CallError> {
        let known = match known {
            Some(known) => known,
            // A directory may have disappeared while this node was down.
            None => {
                let records = self.link.data_records(None, true).await?.into_iter();
                known.insert(records.map(|(app, record)| (app, (None, record))).collect())
            }
        };
        let mut found = blocking(&self.disk, |disk| disk.all_directories()).await?;
        // Most apps never write anything.
        let is_used = |it: &LocalDirectory| it.marker.is_some() || !it.is_empty;
        found.retain(|_, directories| directories.as_ref().is_none_or(|all| all.iter().any(is_used)));
        let assignment = self.link.assignment();
        // Such an app stays due until it is synchronized, even if this pass fails and its directory then disappears.
        for app in std::mem::take(&mut *self.reported()) {
            known.entry(app).or_default();
        }
        let mut apps = BTreeSet::from_iter(found.keys().chain(known.keys()).cloned());
        let is_here = |location: &DataLocation| matches!(location, DataLocation::Here(_));
        let own = assignment
            .own_data
            .iter()
            .filter(|(_, location)| is_here(location));
        apps.extend(own.map(|(app, _)| app.clone()));

        // An assignment shows changes to the current directory, but not orders about other ones or those of deleted apps.
        let has_spare = |record: &NodeRecord| {
            record
                .copies
                .iter()
                .any(|(it, _)| Some(it.identity) != record.current)
        };
        let polled = known
            .iter()
            .filter(|(app, (_, record))| has_spare(record) || !assignment.catalog.contains_key(*app));
        let polled = Vec::from_iter(polled.map(|(app, _)| app.clone()));
        let records = if polled.is_empty() {
            BTreeMap::new()
        } else {
            self.link.data_records(Some(polled), false).await?
        };

        let mut result = Ok(());
        for app in apps {
            let view = Some(LocalView {
                directories: found.remove(&app).unwrap_or(Some(Vec::new())),
                location: assignment.data(&app).clone(),
                is_restoring: assignment.catalog.get(&app).map(|entry| entry.is_restoring),
            });
            let is_settled = known.get(&app).is_some_and(|(seen, record)| {
                *seen == view && !has_orders(record) && records.get(&app).is_none_or(|now| now == record)
            });
            if is_settled {
                continue;
            }
            match self.sync(&app).await {
                // It stays unsettled, so that the directory is reported once an operator has reassigned the name.
                Ok(Synced { withheld, .. }) if !withheld.is_empty() => {
                    known.remove(&app);
                    result = Err(CallError::Transient(explain_withheld(&app, &withheld[0])));
                }
                Ok(Synced {
                    record, directories, ..
                }) => {
                    if record.copies.is_empty() && !record.is_home && !directories.iter().any(is_used) {
                        known.remove(&app);
                    } else {
                        known.insert(app, (view, record));
                    }
                }
                Err(error) => {
                    result = Err(CallError::Transient(format!(
                        "cannot check the data directories of app `{app}`: {error}"
                    )));
                }
            }
        }
        result
    }

    /// Carries out the orders about an app's directories, and reports them. The record in the result includes that report.
    pub(super) async fn sync(&self, app: &Name) -> Result<Synced, CallError> {
        let lock = {
            let mut all = self.last_seen.lock().unwrap_or_else(PoisonError::into_inner);
            Arc::clone(all.entry(app.clone()).or_default())
        };
        let mut last_seen = lock.lock_owned().await;
        self.kill_if_swapped(app, last_seen.as_ref()).await?;
        let mut reported: Option<Vec<Observation>> = None;
        for _ in 0..ROUNDS_MAX {
            let claim = if self.link.assignment().feature_level >= SAFEGUARDS_FEATURE_LEVEL {
                Some(self.link.name_claim(app.clone()).await?.unwrap_or_default())
            } else {
                None
            };
            let record = self.record(app).await?;
            let assignment = self.link.assignment();
            let work = Work {
                app: app.clone(),
                claim,
                record: record.clone(),
                is_running: assignment
                    .users_of(app)
                    .any(|(_, it)| it.instances.values().any(|row| row.process.is_some())),
            };
            // The lock moves along, because this future may be dropped before the work ends.
            let worked = blocking(&self.disk, move |disk| {
                Ok((work.run(disk, &mut last_seen)?, last_seen))
            });
            let ((store, directories), returned) = worked.await?;
            last_seen = returned;
            let (withheld, directories): (Vec<_>, Vec<_>) = directories
                .into_iter()
                .partition(|it| is_of_earlier_owner(&record, claim, store, it));

            let is_claimed = self.claims(&assignment, app, store, &record, &directories);
            if is_claimed {
                self.report(app, DataReport::Found).await?;
            }
            let mut observed = Vec::from_iter(
                directories
                    .iter()
                    .filter_map(LocalDirectory::observation)
                    .take(REPORTED_MAX),
            );
            let is_recorded = observed.len() == record.copies.len()
                && observed
                    .iter()
                    .zip(&record.copies)
                    .all(|(it, (copy, _))| it.matches(copy));
            let is_awaited = record.is_installing || (record.is_home && record.current.is_none());
            if !is_claimed && ((is_recorded && !is_awaited) || reported.as_ref() == Some(&observed)) {
                return Ok(Synced {
                    record,
                    directories,
                    withheld,
                });
            }
            reported = Some(observed.clone());
            let measured = blocking(&self.disk, move |disk| {
                disk.measure(&mut observed);
                Ok(observed)
            });
            let report = Report::DataDirectories {
                app: app.clone(),
                store,
                directories: measured.await?,
            };
            let receipt = self.link.report(report).await;
            self.reported().insert(app.clone());
            if receipt.is_err() {
                *self.recheck_at() = Some(Instant::now() + REPORT_DELAY_MAX);
            }
            if let Receipt::Refused(reason) = receipt? {
                return Err(CallError::Transient(reason));
            }
        }
        Err(CallError::transient("the directories keep changing"))
    }

    /// Kills the replicas of an app if other data has appeared at their path, as when a volume is mounted late. While they
    /// shut down, they would write their state over that data.
    async fn kill_if_swapped(&self, app: &Name, last_seen: Option<&LocalDirectory>) -> Result<(), CallError> {
        let Some(before) = last_seen else { return Ok(()) };
        let name = app.clone();
        let directories = blocking(&self.disk, move |disk| disk.directories(&name)).await?;
        let is_swapped = in_place(&directories).is_some_and(|now| {
            now.inode != before.inode && now.marker.is_some() && now.identity() != before.identity()
        });
        if is_swapped {
            let assignment = self.link.assignment();
            self.disk
                .kill_replicas(&|id| assignment.data_owner(&id.app) == app)
                .await?;
        }
        Ok(())
    }

    /// Whether the replicas of an app on this node use the directory with this ID.
    pub(crate) async fn is_in_place(&self, app: &Name, id: Uuid) -> Result<bool, String> {
        let app = app.clone();
        let directories = blocking(&self.disk, move |disk| disk.directories(&app)).await;
        let directories = directories.map_err(|error| error.to_string())?;
        Ok(in_place(&directories)
            .and_then(LocalDirectory::identity)
            .is_some_and(|it| it.id == id))
    }

    pub(super) async fn record(&self, app: &Name) -> Result<NodeRecord, CallError> {
        let mut records = self.link.data_records(Some(vec![app.clone()]), true).await?;
        Ok(records.remove(app).unwrap_or_default())
    }

    /// Whether the state must learn that the app's data is on this node, at this path.
    fn claims(
        &self,
        assignment: &Assignment,
        app: &Name,
        store: Uuid,
        record: &NodeRecord,
        directories: &[LocalDirectory],
    ) -> bool {
        if assignment.catalog.get(app).is_none_or(|entry| entry.is_restoring) {
            return false;
        }
        match assignment.data(app) {
            DataLocation::Nowhere => {
                in_place(directories).is_some_and(|it| !it.is_empty && !is_superseded(record, it))
            }
            DataLocation::Here(data) => {
                data.store == store && data.path != self.disk.of(app).to_string_lossy()
            }
            // The machine has joined again as another node.
            DataLocation::Lost(data) => data.store == store,
            DataLocation::OtherNode => false,
        }
    }
}

pub(crate) fn in_place(directories: &[LocalDirectory]) -> Option<&LocalDirectory> {
    directories.iter().find(|it| it.kind == Kind::InPlace)
}

fn order(record: &NodeRecord, directory: &LocalDirectory) -> Option<Order> {
    let mut copies = record.copies.iter();
    copies
        .find(|(copy, _)| Some(copy.identity) == directory.identity())?
        .1
}

pub(super) fn is_superseded(record: &NodeRecord, directory: &LocalDirectory) -> bool {
    order(record, directory).is_some() || directory.marker.is_some_and(|marker| marker.is_superseded)
}

/// Whether a directory was written before a team claimed the app's name, or under a claim that the state has forgotten.
fn is_of_earlier_owner(
    record: &NodeRecord,
    claim: Option<Revision>,
    store: Uuid,
    directory: &LocalDirectory,
) -> bool {
    // A directory from another store was copied here on purpose.
    let Some(marker) = directory.marker.filter(|it| it.store == store) else {
        return false;
    };
    let recorded = record.copies.iter().map(|(copy, _)| copy.identity);
    // A name is claimed only while it has no directories, so a delayed report has recorded one with an older claim.
    let is_recorded = marker.claim > claim
        && recorded
            .chain(record.current)
            .any(|it| it.id == marker.identity.id);
    let is_claimed = claim.is_some_and(|claim| claim != Revision(0));
    is_claimed && marker.claim.is_some() && marker.claim != claim && !is_recorded
}

pub(super) fn explain_withheld(app: &Name, directory: &LocalDirectory) -> String {
    format!(
        "{} has the data of an earlier owner of the name `{app}`, so the app's team does not get it; an operator can delete \
         it, or release it with `onward team assign default app/{app}`",
        directory.path.display()
    )
}

fn has_orders(record: &NodeRecord) -> bool {
    record.copies.iter().any(|(copy, order)| match order {
        Some(Order::Delete) => true,
        Some(Order::SetAside) => copy.kind == Kind::InPlace,
        None => false,
    })
}

/// The part of a synchronization that touches the disk.
struct Work {
    app: Name,
    record: NodeRecord,
    /// As in a [`Marker`].
    claim: Option<Revision>,
    /// Whether a replica may be using the directory in place.
    is_running: bool,
}

impl Work {
    /// Returns the ID of the store, and the app's directories afterwards.
    fn run(
        &self,
        disk: &dyn Disk,
        last_seen: &mut Option<LocalDirectory>,
    ) -> io::Result<(Uuid, Vec<LocalDirectory>)> {
        let store = match disk.id() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok((Uuid::nil(), Vec::new())),
            id => id?,
        };
        let mut directories = disk.directories(&self.app)?;
        // Deletions come first, because the other steps may need the space.
        for directory in &directories {
            let is_in_use = directory.kind == Kind::InPlace && self.is_running;
            if order(&self.record, directory) == Some(Order::Delete) && !is_in_use {
                disk.delete(directory)?;
            }
        }
        directories = disk.directories(&self.app)?;
        if let Some(directory) = directories.first_mut().filter(|it| it.kind == Kind::InPlace)
            && is_of_earlier_owner(&self.record, self.claim, store, directory)
            && !self.is_running
        {
            disk.set_aside(&self.app, directory)?;
            directories = disk.directories(&self.app)?;
        }
        self.identify(disk, store, &mut directories, last_seen.as_ref())?;
        let wanted = self.record.current.filter(|_| self.record.is_installing);
        let mut installed = directories.iter_mut();
        if let Some(wanted) = wanted
            && let Some(directory) = installed.find(|it| it.identity().is_some_and(|it| it.id == wanted.id))
        {
            disk.install(&self.app, directory, wanted.generation)?;
        } else if let Some(directory) = directories.first_mut().filter(|it| it.kind == Kind::InPlace)
            && order(&self.record, directory) == Some(Order::SetAside)
            && !self.is_running
        {
            if (directory.is_empty && !self.record.is_home) || mutant::on(Mutant::ReplacedDataDeleted) {
                disk.delete(directory)?;
            } else {
                disk.set_aside(&self.app, directory)?;
            }
        }
        directories = disk.directories(&self.app)?;
        *last_seen = in_place(&directories).cloned();
        Ok((store, directories))
    }

    /// Gives each directory with data an identity of its own.
    fn identify(
        &self,
        disk: &dyn Disk,
        store: Uuid,
        directories: &mut [LocalDirectory],
        last_seen: Option<&LocalDirectory>,
    ) -> io::Result<()> {
        let new_marker = |generation, content| Marker {
            identity: Identity {
                id: disk.new_id(),
                generation,
            },
            store,
            content,
            is_superseded: false,
            claim: self.claim,
        };
        let mut ids = BTreeSet::new();
        for directory in directories {
            if is_of_earlier_owner(&self.record, self.claim, store, directory) {
                continue;
            }
            // The app has deleted the marker, for example with `rsync --delete`.
            let lost = last_seen
                .filter(|it| it.inode == directory.inode)
                .and_then(|it| it.marker);
            let marker = match directory.marker.or(lost) {
                Some(marker) if marker.store == store && ids.insert(marker.identity.id) => marker,
                // Someone has copied the directory.
                Some(marker) => new_marker(marker.identity.generation, marker.content),
                None if directory.is_empty => continue,
                None if directory.kind == Kind::InPlace => {
                    new_marker(self.record.next_generation, Content::Data)
                }
                None => new_marker(0, Content::Data),
            };
            disk.mark(directory, marker)?;
            // A full disk must not keep an app from starting on a directory that has its identity.
            let claim = self.claim.or(marker.claim);
            let _ = disk.mark(directory, Marker { claim, ..marker });
        }
        Ok(())
    }
}
