//! The data directories on this machine: reports them, and checks an app's directory before anything runs on it.

mod disk;
mod previews;
mod sync;
mod usage;

pub use disk::Disk;
pub(crate) use disk::LocalDisk;
pub(crate) use sync::in_place;
pub use usage::DataUsage;

use crate::failure::Failure;
use crate::platform::{Machine, Platform};
use crate::{Assignment, DataLocation, Link, Report};
use onward_node::CallError;
use onward_runner_host::data::DataReport;
use onward_statemachine::NodeId;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{self, Data, Problem};
use onward_statemachine::mutant::{self, Mutant};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex};
use sync::{LastSeen, Synced, explain_withheld, is_superseded};
use uuid::Uuid;

pub struct AppData {
    pub(crate) link: Arc<dyn Link>,
    pub(crate) node: NodeId,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) platform: Arc<dyn Platform>,
    last_seen: Mutex<BTreeMap<Name, LastSeen>>,
    /// When to compare all directories with their records again.
    recheck_at: Mutex<Option<tokio::time::Instant>>,
    /// The apps whose directories were reported since the last pass, which may never see them on the disk.
    reported: Mutex<BTreeSet<Name>>,
}

impl AppData {
    /// The data of a node that is a machine.
    pub fn new(link: Arc<dyn Link>, node: NodeId, disk: Arc<dyn Disk>) -> Self {
        AppData::on(Arc::new(Machine), link, node, disk)
    }

    pub(crate) fn on(
        platform: Arc<dyn Platform>,
        link: Arc<dyn Link>,
        node: NodeId,
        disk: Arc<dyn Disk>,
    ) -> Self {
        AppData {
            link,
            node,
            disk,
            platform,
            last_seen: Mutex::default(),
            recheck_at: Mutex::default(),
            reported: Mutex::default(),
        }
    }

    /// What to report in a cluster whose directories have no identities yet.
    pub fn changes(&self, assignment: &Assignment) -> BTreeMap<Name, DataReport> {
        let levels = data::FEATURE_LEVEL..data::DIRECTORIES_FEATURE_LEVEL;
        if !levels.contains(&assignment.feature_level) || !self.platform.has_directories() {
            return BTreeMap::new();
        }
        let settled = assignment.catalog.iter().filter(|(_, entry)| !entry.is_restoring);
        let recorded = settled.filter_map(|(app, _)| match assignment.data(app) {
            DataLocation::Nowhere => Some((app, None)),
            DataLocation::Here(data) | DataLocation::Lost(data) => Some((app, Some(data))),
            DataLocation::OtherNode => None,
        });
        let mut store = None;
        let changes = recorded.filter_map(|(app, data)| {
            // An unreadable directory counts as neither. If its data were reported as gone, the app would start without it.
            let holds = self.disk.holds(app).ok()?;
            let store = data.and_then(|_| *store.get_or_insert_with(|| self.disk.id().ok()));
            Some((
                app.clone(),
                change(data, (self.node, store, &self.disk.of(app)), holds)?,
            ))
        });
        changes.collect()
    }

    pub async fn report(&self, app: &Name, change: DataReport) -> Result<(), CallError> {
        let store = self.disk.id().map_err(|error| {
            CallError::Transient(format!("cannot read the ID of the app data directory: {error}"))
        })?;
        let app = app.clone();
        let report = match change {
            DataReport::Gone => Report::DataGone { app, store },
            DataReport::Found => Report::DataFound {
                store,
                path: self.disk.of(&app).to_string_lossy().into_owned(),
                app,
            },
        };
        self.link.report(report).await.map(drop)
    }

    /// Reports an app's data if there are any and no node has reported them yet.
    pub async fn report_first(&self, app: &Name) -> Result<(), CallError> {
        let assignment = self.link.assignment();
        if let Some(volume) = self.platform.volume(app) {
            return self.report_volume(&assignment, app, volume).await;
        }
        if assignment.feature_level >= data::FEATURE_LEVEL
            && *assignment.data(app) == DataLocation::Nowhere
            && self.disk.holds(app).unwrap_or(false)
            && !(self.has_identities(&assignment) && self.sync(app).await.is_ok())
        {
            // The app is pinned to this node even if its directory cannot be given an identity.
            self.report(app, DataReport::Found).await?;
        }
        Ok(())
    }

    /// Two nodes may both find the first data of an app. A replica on the one that was second must not get any traffic.
    pub fn check_may_serve(&self, app: &Name) -> Result<(), Failure> {
        match self.link.assignment().data(app) {
            DataLocation::OtherNode => Err(Failure::transient("the app's data is on another node")),
            DataLocation::Here(_) | DataLocation::Lost(_) | DataLocation::Nowhere => Ok(()),
        }
    }

    /// Gives a group its data directory, which pins its services to this node.
    pub async fn claim_for_group(&self, group: &Name) -> Result<(), String> {
        self.verify(group).await?;
        self.disk
            .mark_group(group)
            .map_err(|error| format!("cannot create the group's data directory: {error}"))?;
        self.report_first(group).await.map_err(|error| error.to_string())
    }

    /// The content of a claim is not visible, so an app with volumes has data from its first start.
    async fn report_volume(
        &self,
        assignment: &Assignment,
        app: &Name,
        path: String,
    ) -> Result<(), CallError> {
        let has_volumes = assignment.apps.get(app).is_some_and(|app| {
            app.releases
                .values()
                .any(|it| !it.release.spec.container.volumes.is_empty())
        });
        if has_volumes && *assignment.data(app) == DataLocation::Nowhere {
            let report = Report::DataFound {
                app: app.clone(),
                store: Uuid::from_u64_pair(0, self.node.0),
                path,
            };
            self.link.report(report).await?;
        }
        Ok(())
    }

    /// Refuses to read or replace data that are not on this machine.
    pub(crate) fn check_is_local(&self) -> Result<(), String> {
        if self.platform.has_directories() {
            return Ok(());
        }
        Err("Onward cannot copy data to or from Kubernetes; use the cluster's volume snapshots".to_owned())
    }

    /// Checks that the directory in place is the one that the app must use. Nothing may run on it or back it up before that.
    pub async fn verify(&self, app: &Name) -> Result<(), String> {
        if let Some(reason) = self.missing(app) {
            return Err(reason);
        }
        let assignment = self.link.assignment();
        let is_home = matches!(assignment.data(app), DataLocation::Here(_));
        let is_empty = || self.disk.holds(app).is_ok_and(|holds| !holds);
        // An empty directory with a marker may have been given up. Data that the app wrote to it would be set aside later.
        let is_unmarked = || {
            let found = self.disk.directories(app);
            found.is_ok_and(|found| in_place(&found).is_none_or(|it| it.marker.is_none()))
        };
        if !self.has_identities(&assignment) || (!is_home && is_empty() && is_unmarked()) {
            return Ok(());
        }
        let unchecked = |error| format!("cannot check the app's data directory: {error}");
        let Synced {
            record,
            directories,
            withheld,
        } = match Box::pin(self.sync(app)).await {
            Ok(synced) => synced,
            // A directory that this node cannot mark, for example on a full disk, has no identity to check.
            Err(error) => {
                let record = self.record(app).await.map_err(unchecked)?;
                let has_orders = record.copies.iter().any(|(_, order)| order.is_some());
                if record.current.is_some() || has_orders || is_empty() || !is_unmarked() {
                    return Err(unchecked(error));
                }
                return Ok(());
            }
        };
        if let Some(directory) = in_place(&withheld) {
            return Err(explain_withheld(app, directory));
        }
        let directory = in_place(&directories);
        let problem = match record.current {
            Some(current) if directory.and_then(|it| it.identity()) != Some(current) => {
                record.problem.or(Some(Problem::Missing))
            }
            Some(_) => record.problem,
            None if record.is_home && directory.is_none_or(|it| it.is_empty) => Some(Problem::Missing),
            None => directory
                .filter(|it| is_superseded(&record, it))
                .map(|_| Problem::Superseded),
        };
        let Some(problem) = problem.filter(|_| !mutant::on(Mutant::DirectoryUnverified)) else {
            return Ok(());
        };
        Err(format!(
            "the app's data directory {} {}",
            self.disk.of(app).display(),
            problem.explain(app)
        ))
    }

    /// As [`AppData::verify`] without a server: whether the directory in place is the one that was last checked.
    pub async fn is_unchanged(&self, app: &Name) -> bool {
        let all = self.last_seen.lock().ok().and_then(|all| all.get(app).cloned());
        let Some(last_seen) = all else { return true };
        let last_seen = last_seen.lock().await.clone();
        let Some(last_seen) = last_seen.filter(|it| it.marker.is_some()) else {
            return true;
        };
        let found = self.disk.directories(app).unwrap_or_default();
        in_place(&found).is_some_and(|it| it.inode == last_seen.inode && (!it.is_empty || last_seen.is_empty))
    }

    /// Reports an unpacked backup, and returns its ID.
    pub(crate) async fn report_unpacked(&self, app: &Name, path: &Path) -> Result<Option<Uuid>, CallError> {
        let directories = self.sync(app).await?.directories;
        let unpacked = directories.iter().find(|it| it.path == path);
        Ok(unpacked.and_then(|it| it.identity()).map(|it| it.id))
    }

    /// Why an app must not be started here: its data is recorded on this node, but in another store.
    fn missing(&self, app: &Name) -> Option<String> {
        let assignment = self.link.assignment();
        let DataLocation::Here(data) = assignment.data(app) else {
            return None;
        };
        // The driver checks the claim.
        let here = !self.platform.has_directories() || self.disk.id().is_ok_and(|id| id == data.store);
        (!here).then(|| {
            format!(
                "the app's data was not found in {} on this node; check that the disk is mounted and that \
                 `data_dir` in `[apps]` has not changed, or start without the data using `onward app start \
                 {app} --without-data`",
                data.path
            )
        })
    }
}

/// What a node with this store and this path reports, if its directory `holds` data or not.
fn change(
    recorded: Option<&Data>,
    (node, store, path): (NodeId, Option<Uuid>, &Path),
    holds: bool,
) -> Option<DataReport> {
    let Some(data) = recorded else {
        return holds.then_some(DataReport::Found);
    };
    if store != Some(data.store) {
        return None;
    }
    match (holds, data.node == node) {
        (false, is_home) => is_home.then_some(DataReport::Gone),
        // The directory was moved.
        (true, true) => (data.path != path.to_string_lossy()).then_some(DataReport::Found),
        // The machine had joined as another member before.
        (true, false) => data.waiting_since.map(|_| DataReport::Found),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_statemachine::{Millis, Revision};

    #[test]
    fn reports_what_the_log_does_not_know() {
        let store = Uuid::from_u128(1);
        let on = |node| (NodeId(node), Some(store), Path::new("/apps/notes"));
        assert_eq!(change(None, on(1), false), None);
        assert_eq!(change(None, on(1), true), Some(DataReport::Found));

        let mut data = Data {
            store,
            node: NodeId(1),
            path: "/apps/notes".to_owned(),
            waiting_since: None,
            modified: Revision(1),
        };
        assert_eq!(change(Some(&data), on(1), true), None);
        assert_eq!(change(Some(&data), on(1), false), Some(DataReport::Gone));
        // The machine has joined again as node 4, and takes over once node 1 is missed.
        assert_eq!(change(Some(&data), on(4), true), None);
        data.waiting_since = Some(Millis(1));
        assert_eq!(change(Some(&data), on(4), true), Some(DataReport::Found));

        data.store = Uuid::from_u128(2);
        assert_eq!(change(Some(&data), on(4), true), None);
        assert_eq!(change(Some(&data), on(1), false), None);
    }
}
