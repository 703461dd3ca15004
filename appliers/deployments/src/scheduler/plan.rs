//! A pure function from the state and the liveness of nodes to commands.
//!
//! The plan ignores proposals in flight: a command stays planned until its effect has reached the state.

use super::placement::Placer;
use super::{queues, replicas, rollouts};
use crate::desired::Desired;
use crate::state::{App, Demand};
use onward_node::alarms::AppAlarm;
use onward_runner_drivers::InstanceId;
use onward_statemachine::deployments::apps::{self, Name, Reserve, SCALING_FEATURE_LEVEL};
use onward_statemachine::deployments::instances::{self, EndReport, Ending, LAUNCH_MAX, State, Step};
use onward_statemachine::deployments::nodes::Exclusions;
use onward_statemachine::deployments::nodes::Runtime;
use onward_statemachine::deployments::{builds, data, jobs, releases};
use onward_statemachine::machines::registry::Selector;
use onward_statemachine::{Command, Millis, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// For how long a starting replica counts toward the site's limit of [`LAUNCH_MAX`]. Slow builds must not stall other apps.
const LAUNCH_COUNTED_MS: u64 = 10_000;

/// What the leader knows beyond the state.
#[derive(Debug, Clone, Default)]
pub(super) struct Observed {
    /// The leader.
    pub(super) node: NodeId,
    pub(super) now: Millis,
    /// The servers of the standby site, which get no new work.
    pub(super) observers: BTreeSet<NodeId>,
    /// The servers that an operator has declared failed, by activating this site by force.
    pub(super) abandoned: BTreeSet<NodeId>,
    /// The servers and the agents that are not lost, and how long they have been out of contact with the leader, in ms.
    pub(super) contacts: BTreeMap<NodeId, u64>,
    /// The servers that have not responded to this leader yet. They count as in contact for a while, but not as having returned.
    pub(super) unheard: BTreeSet<NodeId>,
    /// Agents that have missed heartbeats. They get no new work, although their apps are not replaced yet.
    pub(super) unresponsive: BTreeSet<NodeId>,
    /// Whether apps are to run only on agents.
    pub(super) spares_servers: bool,
    /// A node that was out of contact for longer than this, in ms, is given up.
    pub(super) lost_after_ms: u64,
    /// How long each draining instance of a single-instance process has been draining, as far as this node saw it, in ms.
    pub(super) draining_ms: BTreeMap<InstanceId, u64>,
    /// The last [`Plan::agenda`], with the apps that have changed since. `None` plans every app.
    pub(super) agenda: Option<Agenda>,
}

/// When each app must be planned again. The other apps need nothing until they or the nodes change.
pub(super) type Agenda = BTreeMap<Name, Millis>;
/// The time in an [`Agenda`] of an app that is part of every plan.
pub(super) const ALWAYS: Millis = Millis(0);

impl Observed {
    /// The apps to plan now.
    pub(super) fn due<'a>(&self, desired: &'a Desired) -> Vec<(&'a Name, &'a Arc<App>)> {
        let Some(agenda) = &self.agenda else {
            return desired.apps().iter().collect();
        };
        let due = agenda.iter().filter(|(_, at)| **at <= self.now);
        due.filter_map(|(name, _)| desired.apps().get_key_value(name))
            .collect()
    }

    pub(super) fn in_contact(&self, node: NodeId) -> bool {
        self.contacts
            .get(&node)
            .is_some_and(|silent_ms| *silent_ms <= self.lost_after_ms)
    }
}

/// Replicas or tasks that fit on no node, but could run on a new one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Shortage {
    pub(crate) selector: Selector,
    pub(crate) runtime: Runtime,
    /// What each of them reserves.
    pub(crate) reserve: Reserve,
    pub(crate) count: usize,
}

/// By app, and by process or job.
pub(crate) type Shortages = BTreeMap<(Name, String), Shortage>;

#[derive(Debug, Default)]
pub(super) struct Plan {
    /// Each with the app that it concerns.
    pub(super) commands: Vec<(Name, Command)>,
    /// The commands that launch replicas. The next plan must see their effect.
    pub(super) launches: Vec<Command>,
    /// Why apps cannot be placed.
    pub(super) alarms: Vec<AppAlarm>,
    pub(super) shortages: Shortages,
    /// When to plan again even if nothing changes.
    pub(super) wake_at: Option<Millis>,
    pub(super) agenda: Agenda,
}

/// A plan in the making.
pub(super) struct Planner<'a> {
    pub(super) plan: Plan,
    pub(super) placer: Placer<'a>,
    pub(super) observed: &'a Observed,
    /// Whether the cluster is at [`SCALING_FEATURE_LEVEL`].
    pub(super) can_batch: bool,
    /// Whether the cluster is at [`data::DIRECTORIES_FEATURE_LEVEL`].
    pub(super) can_revert: bool,
    pub(super) can_choose_node: bool,
    pub(super) feature_level: u32,
    /// The nodes whose data is being moved or restored.
    pub(super) evacuating: BTreeSet<NodeId>,
    /// How many more replicas may be launched. Limiting the replicas that start keeps each report and each update of an agent to
    /// a few apps.
    pub(super) launch_budget: usize,
    /// Why work of the current app fits nowhere.
    pub(super) pending: Vec<String>,
    /// The next deadline of the current app.
    wake_at: Option<Millis>,
}

impl Planner<'_> {
    pub(super) fn push(&mut self, app: &Name, command: Command) {
        self.plan.commands.push((app.clone(), command));
    }

    pub(super) fn push_instances(&mut self, app: &Name, command: instances::Command) {
        self.push(app, Command::Instances(command));
    }

    pub(super) fn wake(&mut self, at: Millis) {
        self.wake_at = Some(self.wake_at.map_or(at, |before| before.min(at)));
    }

    pub(super) fn note_pending(
        &mut self,
        (name, app): (&Name, &App),
        process: &Demand,
        count: usize,
        excluded: &Exclusions,
    ) {
        // An app that waits for its data has its own alarm.
        if app.home().is_some_and(|node| !self.observed.in_contact(node)) {
            return;
        }
        if app.home().is_none() && !process.every_node {
            let shortage = Shortage {
                selector: app.selector.clone(),
                runtime: app.requirements.runtime,
                reserve: process.reserve,
                count,
            };
            self.plan
                .shortages
                .insert((name.clone(), process.name.0.clone()), shortage);
        }
        let replicas = if count == 1 {
            "1 replica".to_owned()
        } else {
            format!("{count} replicas")
        };
        let mut text = format!("no node for {replicas} of `{}`: {excluded}", process.name);
        let is_replacing = app.live.iter().any(|(id, row)| {
            row.process_name == process.name
                && app.is_leaving(id, row)
                && !app.reserved_by(id.ordinal).is_empty()
        });
        if excluded.lack_resources() && is_replacing && process.replicas == 1 && !process.single {
            text += "; with `single: true`, the old replica stops first and frees its reservation";
        }
        self.pending.push(text);
    }

    fn plan_app(&mut self, name: &Name, app: &App) {
        let size = |plan: &Plan| plan.commands.len() + plan.launches.len() + plan.alarms.len();
        let before = size(&self.plan);
        if !super::data::is_about_to_fail(self.observed, app) {
            self.plan_instances(name, app);
        }
        super::data::plan(self, name, app);
        super::members::plan(self, name, app);
        self.plan_jobs(name, app);
        queues::plan(self, name, app);
        let is_settled = size(&self.plan) == before
            && self.pending.is_empty()
            && app.pending.is_none()
            && app.rollout.is_none()
            && app.live.len() == app.serving.active.len()
            && super::data::is_settled(self, app);
        let wake_at = self.wake_at.take();
        self.plan.wake_at = self.plan.wake_at.into_iter().chain(wake_at).min();
        if let Some(at) = if is_settled { wake_at } else { Some(ALWAYS) } {
            self.plan.agenda.insert(name.clone(), at);
        }
        let mut text = std::mem::take(&mut self.pending).join("; ");
        // The recorded reason is cut too, and would never equal a longer one.
        text.truncate(text.floor_char_boundary(instances::REASON_BYTES_MAX));
        let reason = Some(text).filter(|text| !text.is_empty());
        if self.can_batch && reason != app.pending && !app.deleting {
            self.push_instances(
                name,
                instances::Command::SetPending {
                    app: name.clone(),
                    reason,
                },
            );
        }
    }

    fn plan_instances(&mut self, name: &Name, app: &App) {
        let observed = self.observed;
        let lost = |node: NodeId| !observed.in_contact(node);
        self.give_up_instances(name, app);
        if !app.running {
            if !app.serving.active.is_empty() || app.rollout.is_some() {
                self.push_instances(name, instances::Command::Halt { app: name.clone() });
            } else if app.deleting
                && app.live.is_empty()
                && app.services.as_ref().is_none_or(|it| it.are_idle)
            {
                self.push(name, forget(name, app));
            } else if let Some(data) = app.data.as_ref().filter(|it| it.waiting_since.is_some())
                && !app.deleting
                && !app.backups.holds_app()
                && observed.in_contact(data.node)
                && !observed.unheard.contains(&data.node)
            {
                // The app was stopped while it waited, and its node has returned.
                let (app, node, waits) = (name.clone(), data.node, false);
                self.push(name, Command::AppData(data::Command::Await { app, node, waits }));
            }
            return;
        }
        if let Some(replica) = app.serving.active.iter().find(|replica| lost(replica.node))
            && app.home().is_none()
            && self.placer.candidates(app, &app.selector, None).nodes.is_empty()
        {
            self.plan.alarms.push(AppAlarm::NoReplacement {
                app: name.clone(),
                node: replica.node,
            });
        }
        if let Some(data) = &app.data {
            let is_away =
                |node| lost(node) || (data.waiting_since.is_some() && observed.unheard.contains(&node));
            let stands = match (&app.rollout, app.serving.active.as_slice()) {
                (Some((_, rollout)), _) => rollout.step != Step::Draining,
                (None, []) => app.serving.release.is_some(),
                (None, copies) => copies.iter().all(|active| is_away(active.node)),
            };
            let waits = stands && is_away(data.node);
            if waits != data.waiting_since.is_some() {
                self.push(
                    name,
                    Command::AppData(data::Command::Await {
                        app: name.clone(),
                        node: data.node,
                        waits,
                    }),
                );
            }
        }
        if super::groups::holds_back(self, name, app) {
            return;
        }
        match &app.rollout {
            Some((number, rollout)) => rollouts::plan(self, name, app, (*number, rollout)),
            None if app.tries_version => {}
            None => replicas::plan(self, name, app),
        }
    }

    /// Reports the instances on lost nodes that do not serve. A serving instance is replaced first: its process may well be alive
    /// on a node that is not.
    fn give_up_instances(&mut self, name: &Name, app: &App) {
        let observed = self.observed;
        let mut reports = Vec::new();
        for (id, instance) in &app.live {
            let given_up = match instance.state {
                State::Draining => true,
                State::Starting | State::Healthy => app
                    .rollout
                    .as_ref()
                    .is_none_or(|(_, rollout)| rollout.is_launching()),
                State::Active | State::Stopped | State::Lost => false,
            };
            // Until then it may run: its lease is renewed no more.
            let is_leased = || {
                observed
                    .draining_ms
                    .get(id)
                    .is_some_and(|ms| *ms < observed.lost_after_ms)
            };
            if given_up && !observed.in_contact(instance.node) && !is_leased() {
                reports.push(EndReport {
                    release: id.release,
                    ordinal: id.ordinal,
                    node: instance.node,
                    ending: Ending::Lost,
                    reason: format!("node {} is unreachable", instance.node),
                });
            }
        }
        for command in instances::Command::endings(name, reports, self.can_batch) {
            self.push_instances(name, command);
        }
    }

    fn plan_jobs(&mut self, name: &Name, app: &App) {
        for (run, node) in &app.runs {
            let reason = if !app.running {
                "the app was stopped".to_owned()
            } else if self.observed.in_contact(*node) {
                continue;
            } else {
                format!("node {node} is unreachable")
            };
            self.push(
                name,
                Command::Jobs(jobs::Command::Finish {
                    app: name.clone(),
                    number: *run,
                    failure: Some(reason),
                }),
            );
        }
        if !app.running || (app.serving.active.is_empty() && !app.is_asleep()) {
            return;
        }
        for scheduled in app.scheduled.iter() {
            let (due, next) = scheduled.due(self.observed.now);
            let job = scheduled.job.clone();
            if due.is_some() && app.serving.active.is_empty() {
                self.push_instances(
                    name,
                    instances::Command::Wake {
                        app: name.clone(),
                        cause: format!("job `{job}`"),
                    },
                );
            } else if due.is_some() {
                self.push(
                    name,
                    Command::Jobs(jobs::Command::Start {
                        app: name.clone(),
                        job,
                        due,
                    }),
                );
            }
            if let Some(next) = next {
                self.wake(next);
            }
        }
    }
}

pub(super) fn plan(desired: &Desired, observed: &Observed) -> Plan {
    let due = observed.due(desired);
    let waiting = observed
        .agenda
        .iter()
        .flatten()
        .filter(|(_, at)| **at > observed.now);
    let agenda = Agenda::from_iter(waiting.map(|(name, at)| (name.clone(), *at)));
    let launching = due.iter().map(|(_, app)| app).filter(|app| {
        app.rollout
            .as_ref()
            .is_some_and(|(_, rollout)| rollout.is_launching())
    });
    let starting = launching.flat_map(|app| &app.live).filter(|(_, row)| {
        row.state == State::Starting && observed.now.since(row.placed_at) < LAUNCH_COUNTED_MS
    });
    let mut planner = Planner {
        plan: Plan {
            wake_at: agenda.values().min().copied(),
            agenda,
            ..Plan::default()
        },
        placer: Placer::new(desired, observed),
        observed,
        can_batch: desired.feature_level >= SCALING_FEATURE_LEVEL,
        can_revert: desired.feature_level >= data::DIRECTORIES_FEATURE_LEVEL,
        can_choose_node: desired.feature_level >= data::SAFEGUARDS_FEATURE_LEVEL,
        feature_level: desired.feature_level,
        evacuating: due
            .iter()
            .map(|(_, app)| app)
            .filter(|app| app.backups.holds_app())
            .filter_map(|app| app.home())
            .collect(),
        launch_budget: LAUNCH_MAX.saturating_sub(starting.count()),
        pending: Vec::new(),
        wake_at: None,
    };
    for (name, app) in due {
        planner.plan_app(name, app);
    }
    planner.plan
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
    if app.backups != data::Backups::default() || !app.directories.chains.is_empty() {
        commands.push(Command::AppData(data::Command::Backups {
            app: name.clone(),
            command: data::BackupCommand::Forget,
        }));
    }
    commands.push(Command::Apps(apps::Command::Remove { name: name.clone() }));
    Command::Batch(commands)
}
