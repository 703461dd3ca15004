//! Rollouts that start many replicas at a time.
//!
//! Once a rollout has its release, the scheduler can *launch* replicas instead of assigning the rollout to one node. A node
//! fetches the build, starts a launched replica, waits until it is healthy and reports once. Meanwhile the rollout is at the
//! step `Starting` and has no node.

use super::command::{Refusal, refuse};
use super::reservations::Vacancy;
use super::types::*;
use super::wanted::{Parted, running_as, wanted};
use super::{Event, query, report, request, switch};
use crate::core::{Accepted, Context, Decision, Fault, NodeId, Stop, View};
use crate::deployments::apps::{Name, ProcessName, Spec};
use serde::{Deserialize, Serialize};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of replicas in one launch.
pub const LAUNCH_MAX: usize = 4096;

/// New replicas of one process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Launch {
    pub rollout: RolloutNumber,
    /// The app's last instance: a fence against launching twice.
    pub after: Ordinal,
    pub process: ProcessName,
    /// The node of each replica.
    pub nodes: Vec<NodeId>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaunchReport {
    pub ordinal: Ordinal,
    pub node: NodeId,
    pub result: LaunchResult,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LaunchResult {
    /// The replica is healthy.
    Ready(Process),
    Failed {
        reason: String,
        permanent: bool,
    },
}

impl Rollout {
    /// Whether its starting replicas were launched.
    pub fn is_launching(&self) -> bool {
        self.step == Step::Starting && self.node.is_none()
    }
}

/// The launched replicas of a rollout that have not been reported yet.
pub(super) fn launched(
    view: &dyn View,
    app: &Name,
    rollout: &Rollout,
) -> Result<BTreeMap<Ordinal, Instance>, Fault> {
    if !rollout.is_launching() {
        return Ok(BTreeMap::new());
    }
    let mut rows = query::inactive(view, app, &SERVING.expect(view, app)?)?;
    rows.retain(|_, row| row.state == State::Starting);
    Ok(rows)
}

/// A rollout that has its release, and that no node works on.
struct Batch<'a> {
    app: &'a Name,
    number: RolloutNumber,
    rollout: Rollout,
    serving: Serving,
    spec: Spec,
    starting: BTreeMap<Ordinal, Instance>,
}

impl<'a> Batch<'a> {
    fn read(view: &dyn View, app: &'a Name, number: RolloutNumber) -> Result<Self, Stop<Refusal>> {
        let rollout = report::existing(view, app, number)?;
        if rollout.release.is_none() || !(rollout.step == Step::Queued || rollout.is_launching()) {
            return report::stale(app, number, &rollout);
        }
        Ok(Batch {
            serving: SERVING.expect(view, app)?,
            spec: running_as(view, app, rollout.release)?,
            starting: launched(view, app, &rollout)?,
            app,
            number,
            rollout,
        })
    }

    fn parted(&self, view: &dyn View) -> Result<Parted<'_>, Fault> {
        Parted::of(view, self.app, &self.serving, (self.number, &self.rollout.kind))
    }

    fn wanted(&self, process: &ProcessName) -> usize {
        wanted(&self.spec, &self.serving, process)
    }

    fn stale<T>(&self) -> Result<T, Stop<Refusal>> {
        report::stale(self.app, self.number, &self.rollout)
    }

    /// Drains `leaving`, and makes the rollout's release the app's release.
    fn complete(&self, view: &dyn View, leaving: &[&Active]) -> Result<Vec<Event>, Fault> {
        let mut events = Vec::from_iter(leaving.iter().map(|active| switch::drain(self.app, active)));
        let (app, rollout) = (self.app.clone(), self.number);
        events.push(Event::Completed {
            app: app.clone(),
            rollout,
        });
        if leaving.is_empty() && !switch::draining(view, self.app, &self.serving)? {
            events.push(Event::Finished { app, rollout });
        }
        Ok(events)
    }

    /// The replicas that the healthy replicas `ready` replace.
    fn replaced<'p>(&self, parted: &Parted<'p>, ready: &[&Instance]) -> Vec<&'p Active> {
        let mut replaced = Vec::new();
        for name in self.spec.process_names() {
            let nodes = Vec::from_iter(
                ready
                    .iter()
                    .filter(|row| row.process_name == name)
                    .map(|row| row.node),
            );
            let leaving = parted.leaving.iter().filter(|active| active.process_name == name);
            if self.spec.process(&name).every_node {
                replaced.extend(leaving.filter(|active| nodes.contains(&active.node)));
            } else if !nodes.is_empty() {
                let replicas = self.serving.copies_of(&name).count() + nodes.len();
                replaced.extend(leaving.take(replicas.saturating_sub(self.wanted(&name))));
            }
        }
        replaced
    }

    /// Whether the rollout has all its replicas once those in `ready` serve.
    fn is_complete(&self, parted: &Parted<'_>, ready: &[&Instance]) -> bool {
        let has_all = |name: &ProcessName| {
            let coming = ready.iter().filter(|row| row.process_name == *name).count();
            parted.staying_of(name) + coming >= self.wanted(name)
        };
        ready.len() == self.starting.len()
            && (matches!(self.rollout.kind, Kind::Add { .. })
                || self.spec.process_names().iter().all(has_all))
    }
}

/// Queues a rollout that replaces these replicas and starts the missing ones.
pub(super) fn replace(
    view: &dyn View,
    app: &Name,
    replaces: &BTreeSet<Ordinal>,
    reason: &str,
) -> Decision<Event, Refusal, Reply> {
    let serving = query::serving(view, app)?.unwrap_or_default();
    let active = serving
        .active
        .iter()
        .filter(|active| replaces.contains(&active.ordinal));
    if replaces.is_empty() || active.count() < replaces.len() {
        return refuse(Refusal::NotActive { app: app.clone() });
    }
    let kind = Kind::Replace {
        reason: bounded(reason, REASON_BYTES_MAX),
        replaces: replaces.clone(),
    };
    request::run_again(view, app, &serving, kind)
}

pub(super) fn launch(view: &dyn View, app: &Name, launch: &Launch) -> Decision<Event, Refusal, Reply> {
    let Launch {
        rollout,
        after,
        process,
        nodes,
    } = launch;
    let batch = Batch::read(view, app, *rollout)?;
    let declared = batch.spec.process(process);
    let starting = batch
        .starting
        .values()
        .filter(|row| row.process_name == *process)
        .count();
    let replicas = batch.parted(view)?.staying_of(process) + starting + nodes.len();
    if *after != batch.serving.last_ordinal
        || !(1..=LAUNCH_MAX).contains(&nodes.len())
        || declared.is_single()
        || (replicas > batch.wanted(process) && !declared.every_node)
    {
        return batch.stale();
    }
    let need = batch.spec.reserve_of(process);
    let mut vacancies = BTreeMap::new();
    let mut events = Vec::new();
    let mut ordinal = *after;
    for &node in nodes {
        ordinal = ordinal.next();
        events.push(Event::Launched {
            app: app.clone(),
            rollout: *rollout,
            release: batch.rollout.release.unwrap_or_default(),
            ordinal,
            node,
            process: process.clone(),
        });
        if need.is_empty() {
            continue;
        }
        let vacancy = match vacancies.entry(node) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(Vacancy::of(view, node, app, &[])?),
        };
        let Some(reserved) = vacancy.take(app, ordinal, need, false) else {
            let reason = format!("node {node} does not have the resources that a replica reserves");
            return refuse(Refusal::NoPlace {
                app: app.clone(),
                reason,
            });
        };
        events.push(reserved);
    }
    Ok(Accepted::events(events))
}

/// Outdated reports are ignored, so that one of them does not discard the others.
pub(super) fn report(
    view: &dyn View,
    ctx: &Context,
    app: &Name,
    reports: &[LaunchReport],
) -> Decision<Event, Refusal, Reply> {
    if crate::deployments::data::is_reverting(view, app)? {
        return Ok(Accepted::unchanged());
    }
    let number = query::serving(view, app)?.and_then(|serving| serving.rollout);
    let batch = match Batch::read(view, app, number.unwrap_or_default()) {
        Err(Stop::Refuse(_)) => return Ok(Accepted::unchanged()),
        other => other?,
    };
    let is_current = |it: &&LaunchReport| {
        batch
            .starting
            .get(&it.ordinal)
            .is_some_and(|row| row.node == it.node)
    };
    let current = BTreeMap::from_iter(reports.iter().filter(is_current).map(|it| (it.ordinal, it)));
    let (rollout, release) = (batch.number, batch.rollout.release.unwrap_or_default());
    let mut events = Vec::new();
    let mut ready = Vec::new();
    let mut failure = None;
    for (ordinal, LaunchReport { node, result, .. }) in current {
        let app = app.clone();
        match result {
            LaunchResult::Ready(process) => {
                ready.push(&batch.starting[&ordinal]);
                events.push(Event::Activated {
                    app,
                    rollout,
                    release,
                    ordinal,
                    process: process.clone(),
                });
            }
            LaunchResult::Failed { reason, permanent } => {
                let reason = bounded(&format!("node {node}: {reason}"), REASON_BYTES_MAX);
                if *permanent && !batch.rollout.kind.runs_again() {
                    let mut events = report::let_go(view, &app, &batch.rollout)?;
                    events.extend(switch::take_back(&app, &batch.serving));
                    events.push(Event::Failed {
                        app,
                        rollout,
                        reason,
                        next_attempt_at: None,
                    });
                    return Ok(Accepted::events(events));
                }
                failure.get_or_insert(reason);
                events.push(Event::Draining {
                    app,
                    release,
                    ordinal,
                });
            }
        }
    }
    let parted = batch.parted(view)?;
    if !ready.is_empty() && batch.is_complete(&parted, &ready) {
        events.extend(batch.complete(view, &parted.leaving)?);
        return Ok(Accepted::events(events));
    }
    events.extend(
        batch
            .replaced(&parted, &ready)
            .into_iter()
            .map(|active| switch::drain(app, active)),
    );
    // The failures of one batch count as one attempt. The scheduler then retries with a single replica.
    if let (Some(reason), 0) = (failure, batch.rollout.failures) {
        let next_attempt_at = Some(ctx.now.plus(backoff_ms(1)));
        events.push(Event::Failed {
            app: app.clone(),
            rollout,
            reason,
            next_attempt_at,
        });
    }
    Ok(Accepted::events(events))
}

/// Ends a rollout that needs no more replicas, or whose remaining replicas fit nowhere and would replace none.
pub(super) fn settle(view: &dyn View, app: &Name, number: RolloutNumber) -> Decision<Event, Refusal, Reply> {
    let batch = Batch::read(view, app, number)?;
    if !batch.starting.is_empty() {
        return batch.stale();
    }
    let parted = batch.parted(view)?;
    let is_running = |name: &ProcessName| parted.staying_of(name) > 0 || batch.wanted(name) == 0;
    if batch.is_complete(&parted, &[])
        || (parted.leaving.is_empty() && batch.spec.process_names().iter().all(is_running))
    {
        return Ok(Accepted::events(batch.complete(view, &parted.leaving)?));
    }
    if batch.rollout.kind.replaces_all() && !parted.leaving.is_empty() || !batch.rollout.kind.runs_again() {
        return batch.stale();
    }
    Ok(Accepted::event(Event::Finished {
        app: app.clone(),
        rollout: number,
    }))
}

pub(super) fn prefer(
    view: &dyn View,
    app: &Name,
    rollout: RolloutNumber,
    process: &ProcessName,
) -> Decision<Event, Refusal, Reply> {
    let batch = Batch::read(view, app, rollout)?;
    if !batch.starting.is_empty() || batch.parted(view)?.staying_of(process) >= batch.wanted(process) {
        return batch.stale();
    }
    Ok(Accepted::event(Event::Preferred {
        app: app.clone(),
        rollout,
        process: process.clone(),
    }))
}

pub(super) fn abandon(
    view: &dyn View,
    app: &Name,
    number: RolloutNumber,
    reason: &str,
) -> Decision<Event, Refusal, Reply> {
    let rollout = report::existing(view, app, number)?;
    if rollout.step.is_end() || rollout.step == Step::Draining || rollout.node.is_some() {
        return report::stale(app, number, &rollout);
    }
    let mut events = report::let_go(view, app, &rollout)?;
    events.extend(switch::take_back(app, &SERVING.expect(view, app)?));
    events.push(Event::Failed {
        app: app.clone(),
        rollout: number,
        reason: bounded(reason, REASON_BYTES_MAX),
        next_attempt_at: None,
    });
    Ok(Accepted::events(events))
}
