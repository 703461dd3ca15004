//! A pure function from the state and the liveness of nodes to commands.
//!
//! The plan ignores proposals in flight: a command stays planned until its effect has reached the state.

use super::placement::choose;
use super::{backups, builders, replicas};
use crate::state::{App, Desired};
use onward_runner_drivers::InstanceId;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::instances::{
    self, Ending, Instance, Kind, Rollout, RolloutNumber, State, Step,
};
use onward_statemachine::deployments::{builds, data, jobs, releases};
use onward_statemachine::{Command, Millis, NodeId};
use std::collections::{BTreeMap, BTreeSet};

/// What the leader knows beyond the state.
#[derive(Debug, Clone)]
pub(super) struct Observed {
    /// The leader.
    pub(super) node: NodeId,
    pub(super) now: Millis,
    /// The members and the agents that are not lost, and how long they have been out of contact with the leader, in ms.
    pub(super) contacts: BTreeMap<NodeId, u64>,
    /// Agents that have missed heartbeats. They get no new work, although their apps are not replaced yet.
    pub(super) unresponsive: BTreeSet<NodeId>,
    /// Whether apps are to run only on agents.
    pub(super) spares_servers: bool,
    /// A node that was out of contact for longer than this, in ms, is given up.
    pub(super) lost_after_ms: u64,
    /// How long each draining instance has been draining, as far as this node saw it, in ms.
    pub(super) draining_ms: BTreeMap<InstanceId, u64>,
}

impl Observed {
    pub(super) fn in_contact(&self, node: NodeId) -> bool {
        self.contacts
            .get(&node)
            .is_some_and(|silent_ms| *silent_ms <= self.lost_after_ms)
    }
}

#[derive(Debug, Default)]
pub(super) struct Plan {
    /// Each with the app that it concerns.
    pub(super) commands: Vec<(Name, Command)>,
    /// Why apps cannot be placed.
    pub(super) alarms: Vec<String>,
    /// When to plan again even if nothing changes.
    pub(super) wake_at: Option<Millis>,
}

impl Plan {
    fn push(&mut self, app: &Name, command: Command) {
        self.commands.push((app.clone(), command));
    }

    fn wake(&mut self, at: Millis) {
        self.wake_at = Some(self.wake_at.map_or(at, |before| before.min(at)));
    }
}

pub(super) fn plan(desired: &Desired, observed: &Observed) -> Plan {
    let mut plan = Plan::default();
    for (name, app) in &desired.apps {
        plan_instances(&mut plan, desired, observed, name, app);
        plan_jobs(&mut plan, observed, name, app);
        if let Some(command) = backups::next(desired, observed, app) {
            let app = name.clone();
            plan.push(name, Command::AppData(data::Command::Backups { app, command }));
        }
    }
    plan
}

fn plan_instances(plan: &mut Plan, desired: &Desired, observed: &Observed, name: &Name, app: &App) {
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
            let lose = instances::Command::ReportEnded {
                app: name.clone(),
                release: id.release,
                ordinal: id.ordinal,
                node: instance.node,
                ending: Ending::Lost,
                reason: format!("node {} is unreachable", instance.node),
            };
            plan.push(name, Command::Instances(lose));
        }
    }
    if !app.running {
        if !app.serving.active.is_empty() || app.rollout.is_some() {
            plan.push(
                name,
                Command::Instances(instances::Command::Halt { app: name.clone() }),
            );
        } else if app.deleting && app.live.is_empty() {
            plan.push(name, forget(name, app));
        }
        return;
    }
    if let Some(replica) = app.serving.active.iter().find(|replica| lost(replica.node))
        && app.data.is_none()
        && choose(desired, observed, app).is_none()
    {
        plan.alarms.push(format!(
            "no node can replace the replicas of app `{name}` on node {}; see `onward node list`",
            replica.node
        ));
    }
    if let Some(data) = &app.data {
        let stands = match (&app.rollout, app.serving.active.as_slice()) {
            (Some((_, rollout)), _) => rollout.step != Step::Draining,
            (None, []) => app.serving.release.is_some(),
            (None, copies) => copies.iter().all(|active| lost(active.node)),
        };
        let waits = stands && lost(data.node);
        if waits != data.waiting_since.is_some() {
            let command = data::Command::Await {
                app: name.clone(),
                node: data.node,
                waits,
            };
            plan.push(name, Command::AppData(command));
        }
    }
    if let Some((number, rollout)) = &app.rollout {
        let is_stuck = |node| {
            builders::is_stuck(desired, app, node) && builders::choose(desired, observed, node).is_some()
        };
        let unassigned = rollout.node.is_none_or(|node| lost(node) || is_stuck(node));
        let switched =
            |(_, row): &(InstanceId, Instance)| row.rollout == *number && row.state == State::Active;
        let waits =
            app.paused && matches!(rollout.kind, Kind::Deploy { .. }) && app.live.iter().any(switched);
        if unassigned && !waits && rollout.step != Step::Draining {
            if rollout.node.is_none() && observed.now < rollout.next_attempt_at {
                plan.wake(rollout.next_attempt_at);
            } else if let Some(node) = choose(desired, observed, app) {
                assign(plan, desired, observed, (name, app), (*number, rollout), node);
            }
        }
        return;
    }
    if let Some(command) = replicas::next(desired, observed, name, app)
        && choose(desired, observed, app).is_some()
    {
        plan.push(name, Command::Instances(command));
    }
}

/// Assigns a rollout to the node that is to run it, or first to a builder.
fn assign(
    plan: &mut Plan,
    desired: &Desired,
    observed: &Observed,
    (name, app): (&Name, &App),
    (number, rollout): (RolloutNumber, &Rollout),
    node: NodeId,
) {
    let is_needed = builders::is_needed(desired, app, node);
    let command = match builders::choose(desired, observed, node) {
        Some(builder) if is_needed => instances::Command::Delegate {
            app: name.clone(),
            rollout: number,
            builder,
            instead_of: rollout.node,
        },
        None if is_needed && rollout.release.is_none() => {
            plan.alarms.push(format!(
                "app `{name}` is waiting for a builder, because all of them are unreachable or drained; see `onward node list`, or add one with `onward node set NODE --builder true`"
            ));
            return;
        }
        // Without a builder, the node may still be able to copy an existing release from another node.
        _ => instances::Command::Assign {
            app: name.clone(),
            rollout: number,
            node,
            instead_of: rollout.node,
        },
    };
    plan.push(name, Command::Instances(command));
}

fn plan_jobs(plan: &mut Plan, observed: &Observed, name: &Name, app: &App) {
    for (run, node) in &app.runs {
        let reason = if !app.running {
            "the app was stopped".to_owned()
        } else if observed.in_contact(*node) {
            continue;
        } else {
            format!("node {node} is unreachable")
        };
        let finish = jobs::Command::Finish {
            app: name.clone(),
            number: *run,
            failure: Some(reason),
        };
        plan.push(name, Command::Jobs(finish));
    }
    if !app.running || app.serving.active.is_empty() {
        return;
    }
    for scheduled in app.scheduled.iter() {
        let (due, next) = scheduled.due(observed.now);
        if let Some(due) = due {
            let start = jobs::Command::Start {
                app: name.clone(),
                job: scheduled.job.clone(),
                due: Some(due),
            };
            plan.push(name, Command::Jobs(start));
        }
        if let Some(next) = next {
            plan.wake(next);
        }
    }
}

/// Removes all rows of a deleted app atomically.
fn forget(name: &Name, app: &App) -> Command {
    let mut commands = vec![
        Command::Instances(instances::Command::Forget { app: name.clone() }),
        Command::Releases(releases::Command::Forget { app: name.clone() }),
        Command::Builds(builds::Command::Forget { app: name.clone() }),
    ];
    if app.has_job_history {
        commands.push(Command::Jobs(jobs::Command::Forget { app: name.clone() }));
    }
    if app.backups != data::Backups::default() {
        commands.push(Command::AppData(data::Command::Backups {
            app: name.clone(),
            command: data::BackupCommand::Forget,
        }));
    }
    commands.push(Command::Apps(apps::Command::Remove { name: name.clone() }));
    Command::Batch(commands)
}
