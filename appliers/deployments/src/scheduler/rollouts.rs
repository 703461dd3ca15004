//! Advances a rollout: assigns its next replica to a node, or launches a batch of replicas.

use super::builders;
use super::placement::staying;
use super::plan::Planner;
use crate::desired::Usage;
use crate::state::{App, Demand};
use onward_node::alarms::AppAlarm;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::{
    Command, Fence, Kind, Launch, Rollout, RolloutNumber, State, Step,
};
use onward_statemachine::{Command as AnyCommand, NodeId};

/// A launch of up to this many replicas does not wait for the site's launch budget.
const SMALL_LAUNCH: usize = 16;

/// The replicas of one process during a rollout.
struct Tally<'a> {
    process: &'a Demand,
    staying: usize,
    leaving: usize,
    starting: usize,
    /// How many more are to be started.
    missing: usize,
}

struct Progress<'a> {
    name: &'a Name,
    app: &'a App,
    number: RolloutNumber,
    rollout: &'a Rollout,
}

pub(super) fn plan(
    planner: &mut Planner<'_>,
    name: &Name,
    app: &App,
    (number, rollout): (RolloutNumber, &Rollout),
) {
    let progress = Progress {
        name,
        app,
        number,
        rollout,
    };
    let has_switched = || {
        app.live
            .iter()
            .any(|(_, row)| row.rollout == number && row.state == State::Active)
    };
    if rollout.step == Step::Draining || (progress.is_paused() && has_switched()) {
        return;
    }
    let planned = |planner: &Planner<'_>| planner.plan.commands.len() + planner.plan.launches.len();
    let before = planned(planner);
    match rollout.node {
        Some(node) => {
            let is_stuck = builders::is_stuck(planner.placer.nodes, app, node)
                && builders::choose(&planner.placer, app, node).is_some();
            let has_replica = matches!(rollout.step, Step::Starting | Step::Checking | Step::Switching);
            // The app's data may have appeared on another node since the rollout was assigned.
            let is_misplaced = has_replica && app.home().is_some_and(|home| home != node);
            let has_ended = |id| has_replica && app.serving.ended.contains(&id);
            if !planner.observed.in_contact(node) || is_stuck || is_misplaced {
                progress.assign(planner, 1);
            } else if rollout.release.zip(rollout.instance).is_some_and(has_ended) {
                // A recovery of the cluster ends all replicas, and the node may be back before it counts as lost.
                let fence = Fence {
                    app: name.clone(),
                    rollout: number,
                    step: rollout.step,
                    attempt: rollout.attempt,
                    node,
                };
                let reason = "its replica has ended".to_owned();
                planner.push_instances(
                    name,
                    Command::Fail {
                        fence,
                        reason,
                        permanent: false,
                    },
                );
            }
        }
        None if planner.observed.now < rollout.next_attempt_at => planner.wake(rollout.next_attempt_at),
        None if planner.can_batch && rollout.release.is_some() => progress.advance(planner),
        None => drop(progress.assign(planner, 1)),
    }
    if planner.can_batch && rollout.node.is_none() && planned(planner) == before {
        progress.unblock(planner);
    }
}

/// The command that launches replicas on these nodes.
pub(super) fn launch(
    planner: &mut Planner<'_>,
    (name, app): (&Name, &App),
    rollout: RolloutNumber,
    process: &Demand,
    nodes: Vec<NodeId>,
) -> AnyCommand {
    planner.launch_budget = planner.launch_budget.saturating_sub(nodes.len());
    for &node in &nodes {
        planner.placer.add(node, process.usage(1));
    }
    let launch = Launch {
        rollout,
        after: app.serving.last_ordinal,
        process: process.name.clone(),
        nodes,
    };
    AnyCommand::Instances(Command::Launch {
        app: name.clone(),
        launch,
    })
}

impl<'a> Progress<'a> {
    fn is_paused(&self) -> bool {
        self.app.paused && matches!(self.rollout.kind, Kind::Deploy { .. })
    }

    fn tally(&self, planner: &Planner<'_>, process: &'a Demand) -> Tally<'a> {
        let app = self.app;
        let mut tally = Tally {
            process,
            staying: 0,
            leaving: 0,
            starting: 0,
            missing: 0,
        };
        for (id, row) in app
            .live
            .iter()
            .filter(|(_, row)| row.process_name == process.name)
        {
            match row.state {
                State::Active if app.is_leaving(id, row) => tally.leaving += 1,
                State::Active => tally.staying += 1,
                State::Starting => tally.starting += 1,
                _ => {}
            }
        }
        tally.missing = match &self.rollout.kind {
            Kind::Add { process: added, .. } if *added == process.name && process.every_node => {
                let occupied = staying(app, process);
                let candidates = planner.placer.candidates(app, &app.selector, app.home()).nodes;
                candidates
                    .iter()
                    .filter(|node| !occupied.contains_key(node))
                    .count()
            }
            Kind::Add { .. } => 0,
            _ => process.replicas.saturating_sub(tally.staying + tally.starting),
        };
        tally
    }

    /// An app is not repaired during a rollout, so one that is pending must not last while the app falls apart.
    fn unblock(&self, planner: &mut Planner<'_>) {
        let app = self.app;
        let is_starting = app.live.iter().any(|(_, row)| row.state == State::Starting);
        if planner.pending.is_empty()
            || is_starting
            || !self.rollout.kind.replaces_all()
            || app.serving.release.is_none()
        {
            return;
        }
        let candidates = planner.placer.candidates(app, &app.selector, app.home()).nodes;
        // The release that serves may still run on an outdated agent.
        if candidates.is_empty() && !(app.needs_current_agent || app.needs_level_13_agent || app.adds_volume)
        {
            return;
        }
        // No new replica is going to replace one that runs on every node, if its own node takes none.
        let stranded = app.live.iter().find(|(id, row)| {
            row.state == State::Active
                && app.is_leaving(id, row)
                && app.process(&row.process_name).every_node
                && !candidates.is_empty()
                && !candidates.contains(&row.node)
                && app.serving.copies_of(&row.process_name).count() > 1
        });
        let has_no_web = app.processes.iter().any(|it| it.name.is_web() && it.replicas > 0)
            && app.serving.web().next().is_none();
        let has_lost = app
            .serving
            .active
            .iter()
            .any(|active| !planner.observed.in_contact(active.node));
        let command = if let Some((id, _)) = stranded {
            Command::Retire {
                app: self.name.clone(),
                ordinal: id.ordinal,
            }
        } else if has_lost || (has_no_web && !self.rollout.kind.runs_again()) {
            let reason = format!(
                "{}; the rollout cannot wait for room, because the app is missing replicas",
                planner.pending.join("; ")
            );
            Command::Abandon {
                app: self.name.clone(),
                rollout: self.number,
                reason,
            }
        } else {
            return;
        };
        planner.push_instances(self.name, command);
    }

    /// Starts replicas of the first process that lacks some, or ends the rollout.
    fn advance(&self, planner: &mut Planner<'_>) {
        let (app, kind) = (self.app, &self.rollout.kind);
        let mut tallies = Vec::from_iter(app.processes.iter().map(|process| self.tally(planner, process)));
        // New code reaches the workers first. If one of them fails, `web` is untouched.
        if !kind.runs_again() && !app.paused {
            tallies.sort_by_key(|tally| tally.process.name.is_web());
        }
        let is_idle = tallies.iter().all(|tally| tally.starting == 0);
        let missing = tallies.iter().map(|tally| tally.missing).sum();
        // After a failure, a single replica finds out whether the cause persists.
        let is_retry = self.rollout.failures > 0 && missing > 0;
        if is_retry && (!is_idle || self.assign(planner, missing)) {
            return;
        }
        for tally in &tallies {
            let is_tried = is_retry && tally.process.name == app.next;
            if tally.missing > 0 && !is_tried && self.start(planner, tally, is_idle) {
                return;
            }
            let is_unproven =
                tally.starting > 0 || (tally.missing > 0 && (tally.staying == 0 || tally.leaving > 0));
            if is_unproven && !kind.runs_again() {
                return;
            }
        }
        let is_replaced = tallies
            .iter()
            .all(|it| it.leaving == 0 && (it.staying > 0 || it.process.replicas == 0))
            && app.serving.active.len() == tallies.iter().map(|it| it.staying).sum::<usize>();
        let is_optional = kind.runs_again()
            && (!kind.replaces_all()
                || tallies.iter().map(|it| it.staying).sum::<usize>() == app.serving.active.len());
        if is_idle && (missing == 0 || is_replaced || is_optional) {
            planner.push_instances(
                self.name,
                Command::Settle {
                    app: self.name.clone(),
                    rollout: self.number,
                },
            );
        }
    }

    /// Returns whether the process is making progress, as opposed to fitting nowhere.
    fn start(&self, planner: &mut Planner<'_>, tally: &Tally<'_>, is_idle: bool) -> bool {
        let (app, process, kind) = (self.app, tally.process, &self.rollout.kind);
        let mut count = tally.missing;
        if kind.replaces_all() && tally.leaving > 0 {
            let surge = (process.replicas + app.rollout_batch)
                .saturating_sub(tally.staying + tally.leaving + tally.starting);
            count = count.min(surge).max(usize::from(is_idle));
        }
        // The first replica of new code has to prove healthy before others follow.
        let is_canary = !kind.runs_again() && tally.staying == 0;
        let is_serial = process.single || app.backups.restoring.is_some() || self.rollout.failures > 0;
        if is_canary || is_serial {
            count = usize::from(is_idle);
        }
        let can_assign = is_idle && process.name == app.next;
        if count == 1 && can_assign {
            return self.assign(planner, tally.missing);
        }
        if count > SMALL_LAUNCH {
            // Waiting for more of the budget avoids many small entries.
            count = if planner.launch_budget < count.min(512) {
                0
            } else {
                count.min(planner.launch_budget)
            };
        }
        if count == 0 {
            return true;
        }
        let choice = planner.placer.many(app, process, count);
        if is_serial || choice.nodes.is_empty() {
            if can_assign {
                return self.assign(planner, tally.missing);
            }
            return is_idle && self.prefer(planner, tally);
        }
        let command = launch(planner, (self.name, app), self.number, process, choice.nodes);
        planner.plan.launches.push(command);
        true
    }

    /// Makes a process the next one if a node has room for it. Otherwise its replicas are pending.
    fn prefer(&self, planner: &mut Planner<'_>, tally: &Tally<'_>) -> bool {
        let choice = planner.placer.one(self.app, tally.process, self.app.home());
        if choice.nodes.is_empty() {
            planner.note_pending(
                (self.name, self.app),
                tally.process,
                tally.missing,
                &choice.excluded,
            );
            return false;
        }
        let command = Command::Prefer {
            app: self.name.clone(),
            rollout: self.number,
            process: tally.process.name.clone(),
        };
        planner.push_instances(self.name, command);
        true
    }

    /// Assigns the rollout to the node that is to run its next replica, or first to a builder. Returns whether there is such a
    /// node; if not, `missing` replicas are pending.
    fn assign(&self, planner: &mut Planner<'_>, missing: usize) -> bool {
        let Progress {
            name,
            app,
            number,
            rollout,
        } = *self;
        let process = app.process(&app.next);
        let choice = planner.placer.one(app, &process, app.home());
        let Some(&node) = choice.nodes.first() else {
            planner.note_pending((name, app), &process, missing, &choice.excluded);
            return false;
        };
        let builder = builders::is_needed(planner.placer.nodes, app, node)
            .then(|| builders::choose(&planner.placer, app, node));
        let command = match builder {
            Some(Some(builder)) => {
                planner.placer.add(
                    builder,
                    Usage {
                        rollouts: 1,
                        ..Usage::default()
                    },
                );
                Command::Delegate {
                    app: name.clone(),
                    rollout: number,
                    builder,
                    instead_of: rollout.node,
                }
            }
            Some(None) if rollout.release.is_none() => {
                planner
                    .plan
                    .alarms
                    .push(AppAlarm::NoBuilder { app: name.clone() });
                return true;
            }
            // Without a builder, the node may still be able to copy an existing release from another node.
            _ => {
                planner.placer.add(node, process.usage(1));
                Command::Assign {
                    app: name.clone(),
                    rollout: number,
                    node,
                    instead_of: rollout.node,
                }
            }
        };
        planner.push_instances(name, command);
        true
    }
}
