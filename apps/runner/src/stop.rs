//! Stops instances: those that drain, those that have exited, and strays.

use crate::data::AppData;
use crate::steps::{completes, subject};
use crate::{AssignedApp, Batcher, InstanceReport, Link, LocalIngress, Report, unsaved_files};
use onward_node::CallError;
use onward_runner_drivers::kubernetes::POD_DELETED;
use onward_runner_drivers::{Handle, InstanceId, Registry, Status, WITH_CLUSTER};
use onward_runner_host::data::{AddedVolumes, Store, UnsavedSummary, Writer};
use onward_runner_host::diagnosis::amend;
use onward_runner_host::logs::without_output;
use onward_runner_host::processes::exit;
use onward_statemachine::deployments::apps::{Name, VolumePath};
use onward_statemachine::deployments::instances::{Instance, State};
use onward_statemachine::deployments::{self, apps};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// How long an instance that no longer gets requests stays at least, so that every node has the new routes.
const SETTLE_MS: u64 = 1_000;
/// How long a rollout waits for the connections of the instance that it has replaced. WebSockets stay open for longer.
const LINGER_MS: u64 = 3_000;

/// The grace period of a database that hangs. Its successor must wait for it, and loses nothing if it is killed.
const HUNG_DATABASE_GRACE_MS: u64 = 10_000;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The grace period of processes that no live instance owns.
const STRAY_GRACE: Duration = Duration::from_secs(5);

pub(crate) struct Stopper {
    pub(crate) link: Arc<dyn Link>,
    pub(crate) reports: Arc<Batcher<InstanceReport>>,
    pub(crate) drivers: Arc<Registry>,
    pub(crate) ingress: Arc<dyn LocalIngress>,
    pub(crate) data: Arc<AppData>,
    pub(crate) store: Store,
}

impl Stopper {
    /// Lets an instance finish its requests, stops it, and reports that.
    pub(crate) async fn drain(&self, id: &InstanceId) -> Result<(), CallError> {
        let assignment = self.link.assignment();
        let Some((app, instance)) = assignment.instance(id) else {
            return Ok(());
        };
        let spec = app.release(id.release).map(|release| &release.spec);
        let (drain_ms, mut grace_ms) = spec.map_or((0, apps::STOP_GRACE_MS_DEFAULT), |spec| {
            // TCP connections are long-lived, as those to databases, and the next instance waits for the end of this one.
            let lasts = spec.protocol == apps::Protocol::Tcp && spec.is_single();
            (if lasts { 0 } else { spec.drain_ms }, spec.stop_grace_ms)
        });
        if instance.reason.is_some() && assignment.catalog.get(&id.app).is_some_and(|it| it.serves_addon) {
            grace_ms = grace_ms.min(HUNG_DATABASE_GRACE_MS);
        }
        let handle = instance
            .process
            .clone()
            .map(|process| Handle::from_stored(id.clone(), process));
        // An instance that a signal has paused may still respond to its pending requests.
        if let Some(handle) = &handle
            && instance.reason.is_some()
        {
            self.drivers.resume(handle).await;
        }
        if instance.active_from.is_some() && instance.process_name.is_web() {
            self.until_idle(id, instance, handle.as_ref(), drain_ms).await?;
        }
        // The output of an instance that has exited is already in the report of its failure.
        let (crashed, reason) = match self.drivers.status(id).await {
            Status::Exited { reason } => (reason != POD_DELETED, without_output(&reason).to_owned()),
            Status::Running(_) | Status::Absent => (
                false,
                instance
                    .reason
                    .clone()
                    .unwrap_or_else(|| "it was stopped".to_owned()),
            ),
        };
        self.stop(id, Duration::from_millis(grace_ms)).await?;
        let id = id.clone();
        self.reports
            .submit(vec![InstanceReport::Ended { id, crashed, reason }])
            .await
    }

    /// Waits until every ingress has had time to learn of the switch and none uses the instance, for at most `drain_ms`.
    async fn until_idle(
        &self,
        id: &InstanceId,
        instance: &Instance,
        handle: Option<&Handle>,
        drain_ms: u64,
    ) -> Result<(), CallError> {
        let from = instance.draining_from.unwrap_or_default();
        loop {
            let waited_ms = self.link.now().since(from);
            if waited_ms >= drain_ms || !matches!(self.drivers.status(id).await, Status::Running(_)) {
                return Ok(());
            }
            if waited_ms >= SETTLE_MS && self.ingress.has_drained(id, instance.modified) {
                match handle {
                    Some(handle) if self.drivers.is_in_use(handle).await => {}
                    _ => return Ok(()),
                }
            }
            if waited_ms >= LINGER_MS {
                self.release_rollout(&id.app).await?;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Lets an app's rollout finish if it only waits for the instances that it has replaced.
    async fn release_rollout(&self, app: &Name) -> Result<(), CallError> {
        let assignment = self.link.assignment();
        if let Some(rollout) = assignment
            .apps
            .get(app)
            .filter(|app| app.is_draining)
            .and_then(|app| app.rollout)
            && assignment.feature_level >= deployments::PROCESSES_FEATURE_LEVEL
        {
            let app = app.clone();
            self.link.report(Report::DrainLingers { app, rollout }).await?;
        }
        Ok(())
    }

    /// Stops the child processes of a serving instance that has exited, and reports the exit.
    pub(crate) async fn reap(&self, id: &InstanceId, reason: &str) -> Result<(), CallError> {
        self.stop(id, STRAY_GRACE).await?;
        let assignment = self.link.assignment();
        let Some((app, instance)) = assignment.instance(id) else {
            return Ok(());
        };
        if completes(&app.running_as(id.release), reason) {
            return self
                .reports
                .submit(vec![InstanceReport::Completed { id: id.clone() }])
                .await;
        }
        // Queue workers exit successfully to release their memory, and expect to be started again.
        let is_finished_worker = !instance.process_name.is_web() && without_output(reason) == exit(0);
        let crashed = reason != WITH_CLUSTER && reason != POD_DELETED && !is_finished_worker;
        let reason = if crashed {
            amend(reason, &subject(&instance.process_name, id), "")
        } else {
            reason.to_owned()
        };
        let id = id.clone();
        self.reports
            .submit(vec![InstanceReport::Ended { id, crashed, reason }])
            .await
    }

    pub(crate) async fn remove_stray(&self, id: &InstanceId, forget: bool) -> Result<(), CallError> {
        tracing::info!(instance = %id, "stopping an orphaned instance that is not in the cluster state");
        self.stop(id, STRAY_GRACE).await?;
        if forget {
            self.drivers.forget(id).await;
        }
        Ok(())
    }

    /// The warnings about what a stopped replica has left outside of its volumes. Its files are in `destination`.
    async fn warnings(&self, id: &InstanceId, app: &AssignedApp, destination: &Path) -> Vec<String> {
        let (name, spec) = (&id.app, &app.declared);
        let files = unsaved_files::warning("the previous replica", name, spec, destination);
        if let Some(text) = &files {
            self.drivers.append_log(id, &format!("onward: {text}\n")).await;
        }
        // Each attempt of a deploy writes the same files, which no user has seen.
        let volumes = UnsavedSummary::read(destination).unwrap_or_default().volumes;
        if !volumes.is_empty() && app.instances.get(id).is_some_and(|it| it.active_from.is_none()) {
            let text = unsaved_files::early_warning(name, spec, &volumes);
            return Vec::from_iter(text.map(|text| format!("warning: {text}")));
        }
        // The driver has named these in the log.
        let databases = self.store.saved_databases(id, spec.data_owner(name));
        let databases =
            databases.map(|saved| unsaved_files::database_warning(name, spec, saved, destination));
        databases.into_iter().chain(files).collect()
    }

    async fn stop(&self, id: &InstanceId, grace: Duration) -> Result<(), CallError> {
        let assignment = self.link.assignment();
        let app = assignment.apps.get(&id.app);
        let mut added = app.and_then(|app| added_volumes(id, app));
        if let Some(added) = &mut added {
            if !added.paths.is_empty() && self.data.verify(&added.owner).await.is_err() {
                added.has_successor = false;
            }
            if !added.paths.is_empty() {
                added.kept = self
                    .store
                    .kept_files(&id.app, &added.owner, assignment.team_name(&id.app));
            }
            self.drivers
                .note_added_volumes(id, added)
                .map_err(CallError::transient)?;
        }
        // The files of a database's server are in its data directory, and the others may have passwords.
        let unsaved = app.filter(|_| !assignment.serves_addon(&id.app)).map(|app| {
            self.store
                .unsaved_of_replica(id, app.declared.data_owner(&id.app))
        });
        let unsaved = unsaved.filter(|it| !it.exists());
        if let Some(destination) = &unsaved {
            self.drivers.request_unsaved_files(id, destination);
        }
        self.drivers.stop(id, grace).await.map_err(CallError::transient)?;
        if let Some((app, destination)) = app.zip(unsaved) {
            let writer = Writer {
                app: id.app.clone(),
                team: assignment.team_name(&id.app).to_owned(),
                created: id.created,
            };
            // A full disk must not keep a replica from stopping.
            let _ = UnsavedSummary::record_writer(&destination, writer);
            for text in self.warnings(id, app, &destination).await {
                if assignment.feature_level >= apps::GROUPS_FEATURE_LEVEL {
                    let id = successor(id, app).unwrap_or(id).clone();
                    self.link.report(Report::Note { id, text }).await?;
                }
            }
        }
        if let Some((added, successor)) = added.zip(app.and_then(|app| successor(id, app)))
            && assignment.feature_level >= apps::GROUPS_FEATURE_LEVEL
        {
            for (name, path) in &added.paths {
                let saved = self.store.unmerged_of(id, &added).join(name);
                let text = if saved.exists() {
                    format!(
                        "warning: the files that the previous replica had in {path} could not be merged into volume `{name}`, which has other versions of them or is on another node; an administrator can copy them within a week from {} on the app's node",
                        saved.display()
                    )
                } else if self.drivers.has_recovered(id, name) {
                    format!(
                        "volume `{name}` has received files that earlier replicas left in {}, except where the app has written newer ones",
                        VolumePath::parse(path).path
                    )
                } else {
                    continue;
                };
                let id = successor.clone();
                self.link.report(Report::Note { id, text }).await?;
            }
        }
        Ok(())
    }
}

fn successor<'a>(id: &InstanceId, app: &'a AssignedApp) -> Option<&'a InstanceId> {
    let mut instances = app.instances.iter();
    let found = instances.find(|(other, it)| other.created > id.created && it.state != State::Draining);
    found.map(|(other, _)| other)
}

/// The volumes that the app declares at paths where this instance has none.
fn added_volumes(id: &InstanceId, app: &AssignedApp) -> Option<AddedVolumes> {
    let present = app.release(id.release)?.spec.writable_volumes();
    let mut paths = app.declared.writable_volumes();
    paths.retain(|_, path| present.values().all(|other| other != path));
    let has_successor = successor(id, app).is_some();
    let owner = app.declared.data_owner(&id.app).clone();
    Some(AddedVolumes {
        paths,
        owner,
        has_successor,
        kept: Vec::new(),
    })
}
