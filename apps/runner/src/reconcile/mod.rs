//! The runner's main loop: observe, plan and act, whenever the assignment or the machine changes.
//!
//! The loop keeps no state that matters, so a node that was killed at any point resumes from there. Every action may run twice:
//! reports are fenced, and a driver starts an instance at most once.

pub(crate) mod plan;
#[cfg(test)]
mod tests;

use crate::backups::Backups;
use crate::data::AppData;
use crate::failure::show_error;
use crate::jobs::Jobs;
use crate::orders::Orders;
use crate::platform::Platform;
use crate::steps::Steps;
use crate::stop::Stopper;
use crate::{AssignedApp, Assignment, InFlight, InstanceRecord, Link, Receipt, Report};
use futures::StreamExt;
use onward_node::{CallError, Tasks, differences};
use onward_runner_drivers::{InstanceId, ProgramKind, Registry, Status};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::State;
use onward_statemachine::deployments::nodes::{Capacity, Offer};
use onward_statemachine::{Revision, deployments};
use plan::{Action, Observed};
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const NAME: &str = "rollouts";
/// The maximum time between two passes. Most passes cover only the apps that are busy, have changed or have had an exit.
const TICK: Duration = Duration::from_millis(500);
/// A pass over all apps catches missed exits. Each app lengthens the time between these, so that their cost does not grow.
const CHECK_INTERVAL_PER_APP: Duration = Duration::from_millis(10);
/// How often the machine is searched for stray instances while deployments change.
const SEARCH_INTERVAL: Duration = Duration::from_secs(10);
/// As [`CHECK_INTERVAL_PER_APP`], for the searches while nothing changes.
const SEARCH_INTERVAL_PER_APP: Duration = Duration::from_millis(200);
/// How long a search waits for the servers to confirm its findings.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(5);
/// How often the data directories are checked.
const DATA_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct Reconciler {
    pub(crate) link: Arc<dyn Link>,
    pub(crate) drivers: Arc<Registry>,
    pub(crate) platform: Arc<dyn Platform>,
    pub(crate) capacity: Capacity,
    pub(crate) steps: Steps,
    pub(crate) stopper: Stopper,
    pub(crate) jobs: Jobs,
    pub(crate) backups: Arc<Backups>,
    pub(crate) data: Arc<AppData>,
    pub(crate) orders: Arc<Orders>,
}

/// The part of an assignment with the apps that are busy, or have changed since `before`.
fn only_changed(
    assignment: &Assignment,
    before: &BTreeMap<Name, Arc<AssignedApp>>,
    mut names: BTreeSet<Name>,
) -> Arc<Assignment> {
    names.extend(differences(before, &assignment.apps).map(|(name, _)| name.clone()));
    let apps = names.into_iter().filter_map(|name| {
        let app = Arc::clone(assignment.apps.get(&name)?);
        Some((name, app))
    });
    Arc::new(Assignment {
        apps: Arc::new(apps.collect()),
        ..assignment.clone()
    })
}

fn is_search_due(last: Option<(Instant, Revision)>, assignment: &Assignment) -> bool {
    let idle_interval = SEARCH_INTERVAL_PER_APP * assignment.apps.len() as u32;
    last.is_none_or(|(at, revision)| {
        at.elapsed() >= SEARCH_INTERVAL && (revision != assignment.revision || at.elapsed() >= idle_interval)
    })
}

impl Reconciler {
    pub(crate) async fn run(self: &Arc<Self>, tasks: &Tasks) {
        let task = tasks.add(NAME, Vec::new());
        let mut actions = InFlight::default();
        let mut exits = self.drivers.exits();
        let mut last_search = None;
        let mut check_data_at = Instant::now();
        let mut check_all_at = Instant::now();
        let (mut known, mut busy) = (Arc::default(), BTreeSet::new());
        loop {
            let mut observed = Observed::default();
            let offline = self.orders.offline.as_ref();
            observed.is_cut_off = offline.is_some_and(|offline| *offline.is_cut_off.get());
            let before_search = self.link.assignment();
            if is_search_due(last_search, &before_search)
                && !observed.is_cut_off
                && let Some(found) = self.search().await
            {
                last_search = Some((Instant::now(), before_search.revision));
                observed.found = found;
            }
            let mut assignment = self.link.assignment();
            if Instant::now() >= check_data_at {
                check_data_at = Instant::now() + DATA_INTERVAL;
                observed.data_changes = self.data.changes(&assignment);
            }
            observed.offer = self.offer(&assignment);
            let before = std::mem::replace(&mut known, Arc::clone(&assignment.apps));
            if Instant::now() >= check_all_at {
                check_all_at =
                    Instant::now() + TICK.max(CHECK_INTERVAL_PER_APP * assignment.apps.len() as u32);
            } else {
                assignment = only_changed(&assignment, &before, busy);
            }
            observed.statuses = self.statuses(&assignment).await;
            if let Some(offline) = offline {
                observed.restartable = Some(self.orders.retain_assigned());
                observed.restarted = plan::restarted(&assignment, &observed.statuses);
                offline.restarted.set(observed.restarted.clone());
            }
            observed.capacity = (assignment.feature_level >= deployments::apps::SCALING_FEATURE_LEVEL)
                .then(|| self.capacity.clone());
            observed.now = self.link.now();
            let plan = plan::plan(&assignment, &observed);
            self.launch(&mut actions, &plan.actions);
            task.set(actions.summary());
            busy = plan.busy;
            busy.extend(observed.restarted.into_keys().map(|id| id.app));
            let delay_ms = plan.wake_at.map_or(u64::MAX, |at| at.since(observed.now).max(1));
            tokio::select! {
                () = tokio::time::sleep_until(check_all_at.min(Instant::now() + TICK.min(Duration::from_millis(delay_ms)))) => {}
                () = actions.finished() => {}
                () = self.link.changed(assignment.revision) => {}
                Some(id) = exits.next() => drop(busy.insert(id.app)),
            }
            for error in actions.take_errors() {
                show_error(&task, NAME, error);
            }
            // While apps change continuously nothing above waits, and lease renewal shares this task.
            tokio::task::yield_now().await;
        }
    }

    /// Lists the instances on the machine. They are never compared with the assignment, which may be stale: a node that was
    /// offline may not yet know about instances that it started itself.
    async fn search(&self) -> Option<Vec<(InstanceId, InstanceRecord, Status)>> {
        let ids = self.drivers.instances().await;
        let mut found = Vec::new();
        if !ids.is_empty() {
            let records = tokio::time::timeout(CONFIRM_TIMEOUT, self.link.instance_records(ids.clone()));
            for (id, record) in ids.into_iter().zip(records.await.ok()?.ok()?) {
                let status = self.drivers.status(&id).await;
                found.push((id, record, status));
            }
        }
        Some(found)
    }

    async fn statuses(&self, assignment: &Assignment) -> BTreeMap<InstanceId, Status> {
        let mut statuses = BTreeMap::new();
        for app in assignment.apps.values() {
            for (id, instance) in &app.instances {
                if instance.state == State::Active {
                    statuses.insert(id.clone(), self.drivers.status(id).await);
                }
            }
        }
        statuses
    }

    fn offer(&self, assignment: &Assignment) -> Option<Offer> {
        if assignment.feature_level < deployments::FEATURE_LEVEL {
            return None;
        }
        Some(Offer {
            containers: self.drivers.can_run(ProgramKind::Image),
            processes: self.drivers.can_run(ProgramKind::Tree),
            memory_mib: self.platform.memory_mib(assignment)?,
        })
    }

    fn launch(self: &Arc<Self>, actions: &mut InFlight<Action>, planned: &[Action]) {
        let wanted: HashSet<&Action> = planned.iter().collect();
        // These two result from checks that not every pass makes.
        actions.retain(|action| {
            matches!(action, Action::Remove { .. } | Action::ReportData { .. }) || wanted.contains(action)
        });
        for action in planned {
            actions.start(action.clone(), action, Arc::clone(self).act(action.clone()));
        }
    }

    async fn act(self: Arc<Self>, action: Action) -> Result<(), CallError> {
        match action {
            Action::RunStep(id) => self.steps.run(&id).await,
            Action::RunJob { app, run } => Box::pin(self.jobs.run(&app, run)).await,
            Action::EndBuild { app, build, attempt } => {
                let failure = Some("the rollout was canceled or superseded by another rollout".to_owned());
                let report = Report::BuildFinished {
                    app,
                    build,
                    attempt,
                    failure,
                };
                self.link.report(report).await.map(drop)
            }
            Action::TakeBackup { app, requested } => self.backups.take(&app, requested).await,
            Action::RestoreBackup { app, requested } => self.backups.restore(&app, requested).await,
            Action::Drain { id } => self.stopper.drain(&id).await,
            Action::Reap { id, reason } => self.stopper.reap(&id, &reason).await,
            Action::PrepareRestart { id } => Box::pin(self.orders.recover(&id)).await,
            Action::Restart { id } => self.orders.restart(&id).await,
            Action::ReportRestart { id } => match self.link.report(Report::InstanceRestarted { id }).await? {
                Receipt::Refused(reason) => Err(CallError::Transient(reason)),
                _ => Ok(()),
            },
            Action::Remove { id, forget } => self.stopper.remove_stray(&id, forget).await,
            Action::Launch { id } => Box::pin(self.steps.launch(&id)).await,
            Action::ReportOffer { offer, capacity } => {
                self.link.report(Report::Offer(offer, capacity)).await.map(drop)
            }
            Action::ReportData { app, change } => self.data.report(&app, change).await,
        }
    }
}
