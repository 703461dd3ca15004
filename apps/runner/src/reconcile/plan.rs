//! A pure function from the assignment and the state of the machine to this node's actions.
//!
//! An action stays planned until its effect has reached the assignment. An action that is no longer planned is cancelled.

use crate::lease::is_leased;
use crate::steps::exit_reason;
use crate::{AssignedApp, Assignment, DataTask, InstanceRecord, StepId};
use onward_runner_drivers::{InstanceId, Status};
use onward_runner_host::data::DataReport;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::{Process, State};
use onward_statemachine::deployments::nodes::{Capacity, Offer};
use onward_statemachine::deployments::{builds, jobs};
use onward_statemachine::{Millis, Revision};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

#[derive(Debug, Default)]
pub struct Observed {
    pub now: Millis,
    /// The statuses of the serving instances.
    pub statuses: BTreeMap<InstanceId, Status>,
    /// This node's offer, if the cluster records offers.
    pub offer: Option<Offer>,
    /// Its capacity, if the cluster records capacities.
    pub capacity: Option<Capacity>,
    pub data_changes: BTreeMap<Name, DataReport>,
    /// The instances on the machine, with their confirmed records.
    pub found: Vec<(InstanceId, InstanceRecord, Status)>,
    pub is_cut_off: bool,
    /// The instances that the node can restart without a server; `None` on a node that never does.
    pub restartable: Option<BTreeSet<InstanceId>>,
    /// The result of [`restarted`].
    pub restarted: BTreeMap<InstanceId, Process>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Action {
    RunStep(StepId),
    Launch {
        id: InstanceId,
    },
    RunJob {
        app: Name,
        run: jobs::Number,
    },
    EndBuild {
        app: Name,
        build: builds::Number,
        attempt: u32,
    },
    TakeBackup {
        app: Name,
        requested: Revision,
    },
    RestoreBackup {
        app: Name,
        requested: Revision,
    },
    Drain {
        id: InstanceId,
    },
    Reap {
        id: InstanceId,
        reason: String,
    },
    /// Fetch what a restart without a server will need.
    PrepareRestart {
        id: InstanceId,
    },
    Restart {
        id: InstanceId,
    },
    ReportRestart {
        id: InstanceId,
    },
    /// Stop a stray instance, and remove its files if nothing refers to them.
    Remove {
        id: InstanceId,
        forget: bool,
    },
    ReportOffer {
        offer: Offer,
        capacity: Option<Capacity>,
    },
    ReportData {
        app: Name,
        change: DataReport,
    },
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::RunStep(id) => write!(f, "rolling out {} ({})", id.app, id.step),
            Action::RunJob { app, run } => write!(f, "running a job for {app} (run {run})"),
            Action::EndBuild { app, build, .. } => write!(f, "canceling build {build} of {app}"),
            Action::TakeBackup { app, .. } => write!(f, "backing up data for {app}"),
            Action::RestoreBackup { app, .. } => write!(f, "restoring data for {app}"),
            Action::Launch { id } => write!(f, "starting {id}"),
            Action::Drain { id } => write!(f, "draining {id}"),
            Action::Reap { id, .. } => write!(f, "reporting that {id} exited"),
            Action::PrepareRestart { id } => write!(f, "reading the configuration of {id}"),
            Action::Restart { id } => write!(f, "restarting {id}"),
            Action::ReportRestart { id } => write!(f, "reporting that {id} was restarted"),
            Action::Remove { id, .. } => write!(f, "removing {id}"),
            Action::ReportOffer { .. } => write!(f, "reporting node capabilities"),
            Action::ReportData { app, .. } => write!(
                f,
                "reporting the status of the data directory of {app} to the cluster"
            ),
        }
    }
}

#[derive(Debug, Default)]
pub struct Plan {
    pub actions: Vec<Action>,
    /// When the backoff of a step expires.
    pub wake_at: Option<Millis>,
    /// The apps that have an action, or a step that waits.
    pub busy: BTreeSet<Name>,
}

pub fn plan(assignment: &Assignment, observed: &Observed) -> Plan {
    let mut plan = Plan::default();
    for (name, app) in assignment.apps.iter() {
        let planned = plan.actions.len();
        plan_app(&mut plan, observed, name, app);
        for (id, instance) in &app.instances {
            match instance.state {
                State::Draining => plan.actions.push(Action::Drain { id: id.clone() }),
                State::Active => plan
                    .actions
                    .extend(serving_action(assignment, observed, app, id.clone())),
                State::Starting if app.launches.contains(&id.ordinal) => {
                    plan.actions.push(Action::Launch { id: id.clone() });
                }
                // The rollout's steps handle the other instances that do not serve yet.
                _ => {}
            }
        }
        if plan.actions.len() > planned || app.step.is_some() {
            plan.busy.insert(name.clone());
        }
    }
    if let Some(offer) = observed.offer
        && (assignment.offer != Some(offer) || assignment.capacity != observed.capacity)
    {
        let capacity = observed.capacity.clone();
        plan.actions.push(Action::ReportOffer { offer, capacity });
    }
    for (app, change) in &observed.data_changes {
        plan.actions.push(Action::ReportData {
            app: app.clone(),
            change: *change,
        });
    }
    for (id, record, status) in &observed.found {
        let forget = match record {
            InstanceRecord::Unknown => true,
            InstanceRecord::Ended if matches!(status, Status::Running(_)) => false,
            InstanceRecord::Ended | InstanceRecord::Live => continue,
        };
        plan.actions.push(Action::Remove {
            id: id.clone(),
            forget,
        });
    }
    plan
}

fn plan_app(plan: &mut Plan, observed: &Observed, name: &Name, assigned: &AssignedApp) {
    if let Some(task) = &assigned.data_task {
        let app = name.clone();
        plan.actions.push(match *task {
            DataTask::Backup { requested, .. } => Action::TakeBackup { app, requested },
            DataTask::Restore { requested, .. } => Action::RestoreBackup { app, requested },
        });
    }
    if let Some(step) = &assigned.step {
        let due = step.rollout.next_attempt_at;
        if observed.now < due {
            plan.wake_at = Some(plan.wake_at.map_or(due, |before| before.min(due)));
        } else {
            plan.actions.push(Action::RunStep(step.id(name)));
        }
    }
    for &run in assigned.jobs.keys() {
        let app = name.clone();
        plan.actions.push(Action::RunJob { app, run });
    }
    if let Some((build, attempt)) = assigned.abandoned_build {
        let app = name.clone();
        plan.actions.push(Action::EndBuild { app, build, attempt });
    }
}

fn serving_action(
    assignment: &Assignment,
    observed: &Observed,
    app: &AssignedApp,
    id: InstanceId,
) -> Option<Action> {
    let is_restartable = observed.restartable.as_ref().map(|all| all.contains(&id));
    match observed.statuses.get(&id).cloned().and_then(exit_reason) {
        Some(_) if observed.is_cut_off && is_restartable == Some(true) && !is_leased(assignment, &id) => {
            Some(Action::Restart { id })
        }
        Some(reason) => Some(Action::Reap { id, reason }),
        None if observed.is_cut_off => None,
        None if is_restartable == Some(false) => Some(Action::PrepareRestart { id }),
        None if observed.restarted.contains_key(&id) && app.rollout.is_none() => {
            Some(Action::ReportRestart { id })
        }
        None => None,
    }
}

/// The running instances whose process is not the recorded one.
pub fn restarted(
    assignment: &Assignment,
    statuses: &BTreeMap<InstanceId, Status>,
) -> BTreeMap<InstanceId, Process> {
    let differing = statuses.iter().filter_map(|(id, status)| {
        let Status::Running(handle) = status else {
            return None;
        };
        let (app, instance) = assignment.instance(id)?;
        // A static site is served by the node's own process.
        let is_site = app.release(id.release)?.spec.site.is_some();
        let process = handle.to_stored();
        (!is_site && instance.process.as_ref()? != &process).then(|| (id.clone(), process))
    });
    differing.collect()
}
