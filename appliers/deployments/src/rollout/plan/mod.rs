//! Plans the next actions: a pure function of the desired state in the log and this node's observations.
//!
//! Planning ignores actions under way: an action stays planned until its effect has reached the log, and one that is no
//! longer planned is no longer wanted.

mod backups;
mod copies;
mod place;

use super::jobs::Scheduled;
use crate::data::DataReport;
use crate::driver::{InstanceId, Status};
use onward_statemachine::deployments::apps::{self, Name, ProcessName};
use onward_statemachine::deployments::data::{BackupCommand, Backups, Data};
use onward_statemachine::deployments::instances::{
    Instance, Kind, Ordinal, Rollout, RolloutNumber, Serving, State, Step,
};
use onward_statemachine::deployments::nodes::{NodeProfile, Offer};
use onward_statemachine::deployments::{builds, jobs};
use onward_statemachine::machines::registry::Selector;
use onward_statemachine::{Millis, NodeId, Revision};
use place::choose;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// An app's state in the log.
#[derive(Debug, Clone, Default)]
pub(crate) struct App {
    /// Whether it is declared, should run, and is not held still for its data.
    pub(crate) running: bool,
    /// Whether it is being deleted.
    pub(crate) deleting: bool,
    pub(crate) serving: Serving,
    /// The labels that its nodes have to have.
    pub(crate) selector: Selector,
    /// The label over whose values its copies are spread.
    pub(crate) spread: Option<String>,
    /// The kind of runtime that it needs from its node.
    pub(crate) takes: Takes,
    /// Its processes, `web` first: those of the release that is rolled out, or else of the one that serves.
    pub(crate) processes: Vec<Demand>,
    /// The process of which its rollout starts a copy next.
    pub(crate) next: ProcessName,
    /// Whether its deploys wait once the first copy has switched.
    pub(crate) paused: bool,
    /// The rollout that is not finished.
    pub(crate) rollout: Option<(RolloutNumber, Rollout)>,
    /// Instances that have not ended.
    pub(crate) live: Vec<(InstanceId, Instance)>,
    /// Where the build of the rollout was made.
    pub(crate) built_on: Option<NodeId>,
    /// Where its data are, if it has any.
    pub(crate) data: Option<Data>,
    pub(crate) backups: Backups,
    pub(crate) backup: apps::Backup,
    /// The scheduled jobs of the serving release.
    pub(crate) scheduled: Arc<[Scheduled]>,
    /// Runs of jobs that have not ended, and where.
    pub(crate) runs: Vec<(jobs::Number, NodeId)>,
    /// The build that is said to be under way, its attempt, and where.
    pub(crate) building: Option<(builds::Number, u32, NodeId)>,
}

/// How a process is to run.
#[derive(Debug, Clone)]
pub(crate) struct Demand {
    pub(crate) name: ProcessName,
    pub(crate) copies: usize,
    pub(crate) every_node: bool,
    /// Whether two instances of it never run at once.
    pub(crate) single: bool,
    /// The memory that a copy may have; 0 where that is not limited.
    pub(crate) memory_mib: u32,
}

impl Default for Demand {
    fn default() -> Self {
        Demand {
            name: ProcessName::default(),
            copies: 1,
            every_node: false,
            single: false,
            memory_mib: 0,
        }
    }
}

impl App {
    fn process(&self, name: &ProcessName) -> Demand {
        let found = self
            .processes
            .iter()
            .find(|process| process.name == *name)
            .cloned();
        found.unwrap_or_else(|| Demand {
            name: name.clone(),
            ..Demand::default()
        })
    }
}

/// The kind of runtime that an app needs from its node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Takes {
    /// The node serves its files.
    Nothing,
    #[default]
    Process,
    Container,
}

/// All that the log desires.
#[derive(Debug, Clone, Default)]
pub(crate) struct Desired {
    pub(crate) apps: BTreeMap<Name, App>,
    /// Drained nodes, which are to run no apps.
    pub(crate) drained: BTreeSet<NodeId>,
    /// The profiles of the nodes.
    pub(crate) places: BTreeMap<NodeId, NodeProfile>,
}

/// The log's record of an instance that this node found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InstanceRecord {
    /// It is to run, or to be stopped in its own time.
    Live,
    /// It has ended, and is remembered.
    Ended,
    Unknown,
}

#[derive(Debug, Clone)]
pub(crate) struct Observed {
    pub(crate) node: NodeId,
    pub(crate) now: Millis,
    /// Whether this node leads, and so decides for nodes that are out of contact.
    pub(crate) leads: bool,
    /// The members, and how long they have been out of contact with the leader, in ms.
    pub(crate) contacts: BTreeMap<NodeId, u64>,
    /// A node that was out of contact for longer than this, in ms, is given up.
    pub(crate) lost_after_ms: u64,
    /// How long each draining instance has been draining, as far as this node saw it, in ms.
    pub(crate) draining_ms: BTreeMap<InstanceId, u64>,
    /// The status of the live instances of this node.
    pub(crate) statuses: BTreeMap<InstanceId, Status>,
    /// This node's offer, if the log records offers.
    pub(crate) offer: Option<Offer>,
    /// This node's pending reports on the data of apps.
    pub(crate) news: BTreeMap<Name, DataReport>,
    /// The instances found on this node, compared with a state that is confirmed to be the latest.
    pub(crate) found: Vec<(InstanceId, InstanceRecord, Status)>,
}

impl Observed {
    fn in_contact(&self, node: NodeId) -> bool {
        self.contacts
            .get(&node)
            .is_some_and(|silent_ms| *silent_ms <= self.lost_after_ms)
    }
}

/// One step on the world or the log.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Action {
    /// Give a rollout to a node.
    Assign {
        app: Name,
        rollout: RolloutNumber,
        node: NodeId,
        instead_of: Option<NodeId>,
    },
    /// Restart the present release.
    Restart {
        app: Name,
        replaces: Option<Ordinal>,
        reason: String,
    },
    /// Start a copy that is missing, or whose node is out of contact.
    Fill {
        app: Name,
        replaces: Option<Ordinal>,
        reason: String,
    },
    /// Start a copy of a process that every node is to have.
    Add {
        app: Name,
        process: ProcessName,
        reason: String,
    },
    /// Stop a copy, and start none in its place.
    Retire { app: Name, ordinal: Ordinal },
    /// Decide about the backups of an app.
    Backups { app: Name, command: BackupCommand },
    /// Make the backup that was asked for at this revision.
    TakeBackup { app: Name, asked: Revision },
    /// Put the backup in place that was asked for at this revision.
    LoadBackup { app: Name, since: Revision },
    /// Stop surplus copies.
    Trim { app: Name },
    /// Stop all instances of a stopped app.
    Halt { app: Name },
    /// Give up an instance whose node is out of contact.
    Lose { id: InstanceId, node: NodeId },
    /// Say whether an app waits for the node that has its data.
    Await { app: Name, node: NodeId, waits: bool },
    /// Report what this node offers.
    ReportOffer { offer: Offer },
    /// Report whether this node has data of an app.
    ReportData { app: Name, news: DataReport },
    /// Forget a deleted app of which nothing runs.
    Forget { app: Name },
    /// Do the step that a rollout is at.
    Work {
        app: Name,
        rollout: RolloutNumber,
        step: Step,
        attempt: u32,
    },
    /// Stop an instance once its requests are through.
    Drain { id: InstanceId },
    /// Report that a build has ended for which there is no more need.
    EndBuild {
        app: Name,
        build: builds::Number,
        attempt: u32,
    },
    /// Start a job that is due.
    StartJob { app: Name, job: String, due: Millis },
    /// Run a job.
    RunJob { app: Name, run: jobs::Number },
    /// Report the end of a job that its node does not report.
    EndJob {
        app: Name,
        run: jobs::Number,
        reason: String,
    },
    /// Report that an instance is gone.
    ReportExit { id: InstanceId, reason: String },
    /// Stop an instance that the log does not have, and forget it if the log will never have it again.
    Remove { id: InstanceId, forget: bool },
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::Assign { app, node, .. } => write!(f, "gives the rollout of {app} to node {node}"),
            Action::Restart { app, .. } => write!(f, "restarts {app}"),
            Action::Backups { app, .. } => write!(f, "sees to the backups of {app}"),
            Action::TakeBackup { app, .. } => write!(f, "backs up the data of {app}"),
            Action::LoadBackup { app, .. } => write!(f, "restores the data of {app}"),
            Action::Fill { app, .. } | Action::Add { app, .. } => write!(f, "starts missing copies of {app}"),
            Action::Trim { app } | Action::Retire { app, .. } => {
                write!(f, "stops copies of {app} that are too many")
            }
            Action::Halt { app } => write!(f, "stops {app}"),
            Action::Lose { id, node } => write!(f, "gives up {id} on node {node}"),
            Action::Await { app, node, .. } => write!(f, "notes whether {app} waits for node {node}"),
            Action::ReportOffer { .. } => write!(f, "reports what it offers to apps"),
            Action::ReportData { app, .. } => write!(f, "reports the data of {app}"),
            Action::Forget { app } => write!(f, "forgets {app}"),
            Action::Work { app, step, .. } => write!(f, "rolls out {app} ({step})"),
            Action::Drain { id } => write!(f, "drains {id}"),
            Action::EndBuild { app, build, .. } => write!(f, "ends build {build} of {app}"),
            Action::StartJob { app, job, .. } => write!(f, "has job {job} of {app} run"),
            Action::RunJob { app, run } => write!(f, "runs job run {run} of {app}"),
            Action::EndJob { app, run, .. } => write!(f, "ends job run {run} of {app}"),
            Action::ReportExit { id, .. } => write!(f, "reports the end of {id}"),
            Action::Remove { id, .. } => write!(f, "removes {id}"),
        }
    }
}

/// The actions, and when to look again even if nothing changes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Plan {
    pub(crate) actions: Vec<Action>,
    pub(crate) wake_at: Option<Millis>,
}

/// Plans the actions that are due.
pub(crate) fn plan(desired: &Desired, observed: &Observed) -> Plan {
    let mut plan = Plan::default();
    for (name, app) in &desired.apps {
        if observed.leads {
            lead(&mut plan, desired, observed, name, app);
            lead_jobs(&mut plan, observed, name, app);
            let decided = backups::lead(desired, observed, app);
            plan.actions.extend(decided.map(|command| Action::Backups {
                app: name.clone(),
                command,
            }));
        }
        plan.actions.extend(backups::work(observed, name, app));
        work(&mut plan, observed, name, app);
    }
    let known = desired.offer(observed.node);
    if let Some(offer) = observed.offer.filter(|offer| known != Some(*offer)) {
        plan.actions.push(Action::ReportOffer { offer });
    }
    plan.actions
        .extend(observed.news.iter().map(|(app, news)| Action::ReportData {
            app: app.clone(),
            news: *news,
        }));
    for (id, known, status) in &observed.found {
        let running = matches!(status, Status::Running(_));
        match known {
            InstanceRecord::Unknown => plan.actions.push(Action::Remove {
                id: id.clone(),
                forget: true,
            }),
            InstanceRecord::Ended if running => plan.actions.push(Action::Remove {
                id: id.clone(),
                forget: false,
            }),
            InstanceRecord::Ended | InstanceRecord::Live => {}
        }
    }
    plan
}

/// Plans the leader's decisions about an app.
fn lead(plan: &mut Plan, desired: &Desired, observed: &Observed, name: &Name, app: &App) {
    let lost = |node: NodeId| !observed.in_contact(node);
    for (id, instance) in &app.live {
        // A serving instance is replaced first: its process may well be alive on a node that is not.
        let given_up = match instance.state {
            State::Draining => true,
            State::Starting | State::Healthy => app.rollout.is_none(),
            State::Active | State::Stopped | State::Lost => false,
        };
        // Until then it may run: its lease is renewed no more.
        let leased = app.process(&instance.process_name).single
            && observed
                .draining_ms
                .get(id)
                .is_some_and(|ms| *ms < observed.lost_after_ms);
        if given_up && !leased && lost(instance.node) {
            plan.actions.push(Action::Lose {
                id: id.clone(),
                node: instance.node,
            });
        }
    }
    if !app.running {
        if !app.serving.active.is_empty() || app.rollout.is_some() {
            plan.actions.push(Action::Halt { app: name.clone() });
        } else if app.deleting && app.live.is_empty() {
            plan.actions.push(Action::Forget { app: name.clone() });
        }
        return;
    }
    if let Some(data) = &app.data {
        let stands = match (&app.rollout, app.serving.active.as_slice()) {
            (Some((_, rollout)), _) => rollout.step != Step::Draining,
            (None, []) => app.serving.release.is_some(),
            (None, copies) => copies.iter().all(|active| lost(active.node)),
        };
        let waits = stands && lost(data.node);
        if waits != data.waiting_since.is_some() {
            plan.actions.push(Action::Await {
                app: name.clone(),
                node: data.node,
                waits,
            });
        }
    }
    if let Some((number, rollout)) = &app.rollout {
        let unassigned = rollout.node.is_none_or(lost);
        let switched =
            |(_, row): &(InstanceId, Instance)| row.rollout == *number && row.state == State::Active;
        let waits =
            app.paused && matches!(rollout.kind, Kind::Deploy { .. }) && app.live.iter().any(switched);
        if unassigned && !waits && rollout.step != Step::Draining {
            if rollout.node.is_none() && observed.now < rollout.next_attempt_at {
                wake(plan, rollout.next_attempt_at);
            } else if let Some(node) = choose(desired, observed, app) {
                plan.actions.push(Action::Assign {
                    app: name.clone(),
                    rollout: *number,
                    node,
                    instead_of: rollout.node,
                });
            }
        }
        return;
    }
    let action = copies::next(desired, observed, name, app);
    plan.actions
        .extend(action.filter(|_| choose(desired, observed, app).is_some()));
}

/// Plans the leader's decisions about the jobs of an app.
fn lead_jobs(plan: &mut Plan, observed: &Observed, name: &Name, app: &App) {
    for (run, node) in &app.runs {
        let reason = match observed.in_contact(*node) {
            _ if !app.running => "the app was stopped".to_owned(),
            true => continue,
            false => format!("node {node} is out of contact"),
        };
        plan.actions.push(Action::EndJob {
            app: name.clone(),
            run: *run,
            reason,
        });
    }
    if !app.running || app.serving.active.is_empty() {
        return;
    }
    for scheduled in app.scheduled.iter() {
        let (due, next) = scheduled.due(observed.now);
        if let Some(due) = due {
            plan.actions.push(Action::StartJob {
                app: name.clone(),
                job: scheduled.job.clone(),
                due,
            });
        }
        if let Some(next) = next {
            wake(plan, next);
        }
    }
}

/// Plans this node's work for an app.
fn work(plan: &mut Plan, observed: &Observed, name: &Name, app: &App) {
    if let Some((number, rollout)) = &app.rollout
        && rollout.node == Some(observed.node)
        && matches!(
            rollout.step,
            Step::Fetching | Step::Building | Step::Starting | Step::Checking | Step::Switching
        )
    {
        let (own, others): (Vec<_>, Vec<_>) = app
            .live
            .iter()
            .partition(|(id, _)| Some(id.ordinal) == rollout.instance);
        let waits = own.iter().any(|(_, Instance { process_name, .. })| {
            app.process(process_name).single
                && others
                    .iter()
                    .any(|(_, other)| other.process_name == *process_name)
        });
        if observed.now < rollout.next_attempt_at {
            wake(plan, rollout.next_attempt_at);
        } else if !(rollout.step == Step::Starting && waits) {
            plan.actions.push(Action::Work {
                app: name.clone(),
                rollout: *number,
                step: rollout.step,
                attempt: rollout.attempt,
            });
        }
    }
    let own = app
        .runs
        .iter()
        .filter(|(_, node)| app.running && *node == observed.node);
    plan.actions.extend(own.map(|(run, _)| Action::RunJob {
        app: name.clone(),
        run: *run,
    }));
    if let Some((build, attempt, node)) = app.building
        && node == observed.node
    {
        let wanted = app.rollout.as_ref().is_some_and(|(_, rollout)| {
            (rollout.step, rollout.build, rollout.node) == (Step::Building, Some(build), Some(node))
        });
        if !wanted {
            let app = name.clone();
            plan.actions.push(Action::EndBuild { app, build, attempt });
        }
    }
    for (id, instance) in app
        .live
        .iter()
        .filter(|(_, instance)| instance.node == observed.node)
    {
        match (instance.state, observed.statuses.get(id)) {
            (State::Draining, _) => plan.actions.push(Action::Drain { id: id.clone() }),
            (State::Active, Some(Status::Exited { reason })) => plan.actions.push(Action::ReportExit {
                id: id.clone(),
                reason: reason.clone(),
            }),
            (State::Active, Some(Status::Absent)) => plan.actions.push(Action::ReportExit {
                id: id.clone(),
                reason: "its node knows nothing of it any more".to_owned(),
            }),
            // The rollout's own steps handle instances that do not serve yet.
            _ => {}
        }
    }
}

fn wake(plan: &mut Plan, at: Millis) {
    plan.wake_at = Some(plan.wake_at.map_or(at, |before| before.min(at)));
}

#[cfg(test)]
mod tests;
