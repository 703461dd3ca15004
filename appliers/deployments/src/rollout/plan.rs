//! Plans the next actions: a pure function of the desired state in the log and this node's observations.
//!
//! Planning ignores actions under way: an action stays planned until its effect has reached the log, and one that is no
//! longer planned is no longer wanted.

use super::jobs::Scheduled;
use crate::data::DataReport;
use crate::driver::{InstanceId, Status};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::Data;
use onward_statemachine::deployments::instances::{
    Instance, Kind, Ordinal, Rollout, RolloutNumber, Serving, State, Step,
};
use onward_statemachine::deployments::nodes::{NodeProfile, Offer};
use onward_statemachine::deployments::{builds, jobs};
use onward_statemachine::machines::registry::Selector;
use onward_statemachine::{Millis, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// An app's state in the log.
#[derive(Debug, Clone, Default)]
pub(crate) struct App {
    /// Whether it is declared, and should run.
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
    /// The memory that a copy may have; 0 where that is not limited.
    pub(crate) memory_mib: u32,
    /// Whether two instances of it never run at once.
    pub(crate) single: bool,
    /// Whether its deploys wait once the first copy has switched.
    pub(crate) paused: bool,
    /// How many copies of it are to run; 0 counts as 1.
    pub(crate) replicas: usize,
    /// The rollout that is not finished.
    pub(crate) rollout: Option<(RolloutNumber, Rollout)>,
    /// Instances that have not ended.
    pub(crate) live: Vec<(InstanceId, Instance)>,
    /// Where the build of the rollout was made.
    pub(crate) built_on: Option<NodeId>,
    /// Where its data are, if it has any.
    pub(crate) data: Option<Data>,
    /// The scheduled jobs of the serving release.
    pub(crate) scheduled: Arc<[Scheduled]>,
    /// Runs of jobs that have not ended, and where.
    pub(crate) runs: Vec<(jobs::Number, NodeId)>,
    /// The build that is said to be under way, its attempt, and where.
    pub(crate) building: Option<(builds::Number, u32, NodeId)>,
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

impl Desired {
    /// Whether a node is one that the app may run on.
    fn suits(&self, app: &App, node: NodeId) -> bool {
        let runs = self.offer(node).is_none_or(|offer| match app.takes {
            Takes::Container => offer.containers,
            Takes::Process => offer.processes,
            Takes::Nothing => true,
        });
        runs && app.selector.matches_labels(&self.labels(node))
    }

    fn offer(&self, node: NodeId) -> Option<Offer> {
        self.places.get(&node).and_then(|place| place.offer)
    }

    /// Whether a node has the memory for one more copy of the app, if all copies use their limits.
    fn has_room(&self, app: &App, node: NodeId) -> bool {
        let Some(offer) = self.offer(node) else {
            return true;
        };
        let promised = self.apps.values().map(|app| {
            let here = app.live.iter().filter(|(_, row)| row.node == node).count() as u64;
            here * u64::from(app.memory_mib)
        });
        let memory: u64 = promised.sum::<u64>() + u64::from(app.memory_mib);
        app.memory_mib == 0 || memory <= u64::from(offer.memory_mib)
    }

    fn labels(&self, node: NodeId) -> BTreeMap<String, String> {
        self.places
            .get(&node)
            .map(|place| place.labels.clone())
            .unwrap_or_default()
    }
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
            Action::Fill { app, .. } => write!(f, "starts missing copies of {app}"),
            Action::Trim { app } => write!(f, "stops copies of {app} that are too many"),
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
        }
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
        let leased = app.single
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
    let (copies, replicas) = (&app.serving.active, app.replicas.max(1));
    // Data keep their app where they are.
    let drained = |node: NodeId| app.data.is_none() && desired.drained.contains(&node);
    // An engine that is away for a while is no reason to move.
    let misplaced = |node: NodeId| app.data.is_none() && !app.selector.matches_labels(&desired.labels(node));
    let lost_copy = copies.iter().find(|active| lost(active.node)).or_else(|| {
        copies
            .iter()
            .find(|active| drained(active.node) || misplaced(active.node))
    });
    let name = name.clone();
    let action = match (lost_copy, copies.len()) {
        (_, 0) if app.serving.release.is_none() => return,
        (_, 0) => Action::Restart {
            app: name,
            replaces: None,
            reason: "no instance serves".to_owned(),
        },
        (Some(active), count) => {
            let (replaces, reason) = (
                Some(active.ordinal),
                match active.node {
                    node if lost(node) => format!("node {node} is out of contact"),
                    node if drained(node) => format!("node {node} is drained"),
                    node => format!("node {node} is none that the app may run on"),
                },
            );
            match count.max(replicas) {
                1 => Action::Restart {
                    app: name,
                    replaces,
                    reason,
                },
                _ => Action::Fill {
                    app: name,
                    replaces,
                    reason,
                },
            }
        }
        (None, count) if count < replicas => Action::Fill {
            app: name,
            replaces: None,
            reason: format!("{count} of {replicas} copies serve"),
        },
        (None, count) if count > replicas => Action::Trim { app: name },
        _ => return,
    };
    if choose(desired, observed, app).is_some() {
        plan.actions.push(action);
    }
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

/// The node for a rollout: the one that has the app's data, and no other; without data where the app runs or was built,
/// since its files are there; else the one with the fewest instances, this one first among equals. Several copies are spread:
/// the node with the fewest of them comes first.
fn choose(desired: &Desired, observed: &Observed, app: &App) -> Option<NodeId> {
    if let Some(data) = &app.data {
        return Some(data.node).filter(|node| observed.in_contact(*node));
    }
    let takes = |node: NodeId| {
        observed.in_contact(node) && !desired.drained.contains(&node) && desired.suits(app, node)
    };
    if app.replicas <= 1 {
        let active = app.serving.active.first().map(|active| active.node);
        let mut near = [active, app.built_on].into_iter().flatten();
        if let Some(node) = near.find(|node| takes(*node)) {
            return Some(node);
        }
    }
    // Instances from before a deploy will be stopped, so they do not count.
    let coming = app.rollout.as_ref().map(|(number, _)| *number);
    let copies = |node: NodeId| {
        let here = app.live.iter().filter(|(_, row)| row.node == node);
        let stays =
            |row: &Instance| row.state != State::Draining && (fills(app) || Some(row.rollout) == coming);
        here.filter(|(_, row)| stays(row)).count()
    };
    // Among nodes that are alike in the label, or all have none.
    let alike = |node: NodeId| {
        let Some(label) = &app.spread else { return 0 };
        let value = |node: NodeId| {
            desired
                .places
                .get(&node)
                .and_then(|place| place.labels.get(label))
        };
        let known = observed
            .contacts
            .keys()
            .filter(|other| value(**other) == value(node));
        known.map(|other| copies(*other)).sum()
    };
    let load = |node: NodeId| {
        let live = desired.apps.values().flat_map(|app| &app.live);
        let running = live.filter(|(_, instance)| instance.node == node).count();
        let rollouts = desired.apps.values().filter_map(|app| app.rollout.as_ref());
        running
            + rollouts
                .filter(|(_, rollout)| rollout.node == Some(node) && rollout.instance.is_none())
                .count()
    };
    let candidates = observed.contacts.keys().copied().filter(|node| takes(*node));
    candidates.min_by_key(|node| {
        (
            !desired.has_room(app, *node),
            alike(*node),
            copies(*node),
            load(*node),
            *node != observed.node,
            *node,
        )
    })
}

/// Whether the rollout of an app only adds copies.
fn fills(app: &App) -> bool {
    let rollout = app.rollout.as_ref();
    rollout.is_none_or(|(_, rollout)| matches!(rollout.kind, Kind::Fill { .. }))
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
        let others = |(id, _): &(InstanceId, Instance)| Some(id.ordinal) != rollout.instance;
        if observed.now < rollout.next_attempt_at {
            wake(plan, rollout.next_attempt_at);
        } else if !(rollout.step == Step::Starting && app.single && app.live.iter().any(others)) {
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
#[path = "plan_tests.rs"]
mod tests;
