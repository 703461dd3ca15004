//! The condition of apps: their problems, for lists, metrics and alarms, and whether they run as declared.

use super::groups::Member;
use super::types::*;
use super::wanted::{running_as, wanted};
use super::{is_complete, routing, scaling};
use crate::core::{Fault, Millis, NodeId, Order, Range, View};
use crate::deployments::apps::{self, App, Effect, Name, ProcessName, Spec};
use crate::deployments::{agents, data, releases};
use crate::log::system;
use std::collections::BTreeSet;
use std::ops::ControlFlow;

/// The number of consecutive crashes at which an app counts as crashing.
const CRASHES_MIN: u32 = 2;

/// How long a worker that exited successfully may take to run again before it counts as missing, in ms.
const WORKER_RESTART_MS: u64 = 30_000;

/// A problem of an app.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Trouble {
    /// It should run, did once, and no instance serves.
    Down {
        /// How often it crashed in a row.
        crashes: u32,
    },
    /// It serves, and crashed repeatedly within [`CRASH_WINDOW_MS`] of each start.
    Crashing { crashes: u32 },
    /// No instance ever served, and the last rollout failed.
    NeverServed {
        /// That rollout.
        rollout: RolloutNumber,
    },
    /// One of its processes has no copy, and others have.
    Incomplete { process: ProcessName },
    /// A copy hung, or outgrew its memory, within the last [`CRASH_WINDOW_MS`].
    Unwell { reason: String },
    /// The last deploy or rollback failed, and the release from before it still serves.
    DeployFailed { rollout: RolloutNumber },
    /// A replica is on an agent that was lost or removed, and has not been replaced yet.
    NodeLost { node: NodeId },
    /// Replicas fit on no node.
    Pending { reason: String },
}

impl Trouble {
    /// Its name in lower case.
    pub fn as_str(&self) -> &'static str {
        match self {
            Trouble::Down { .. } => "down",
            Trouble::Crashing { .. } => "crashing",
            Trouble::NeverServed { .. } => "never_served",
            Trouble::Incomplete { .. } => "incomplete",
            Trouble::Unwell { .. } => "unwell",
            Trouble::DeployFailed { .. } => "deploy_failed",
            Trouble::NodeLost { .. } => "node_lost",
            Trouble::Pending { .. } => "pending",
        }
    }
}

/// The latest failure of an app that is down, and whose restart has failed repeatedly.
pub fn restart_failure(view: &dyn View, name: &Name, serving: &Serving) -> Result<Option<Failure>, Fault> {
    let last = ROLLOUTS.get(view, &(name.clone(), serving.last_rollout))?;
    let is_failing = last.is_some_and(|it| it.kind.runs_again() && !it.step.is_end() && it.failures > 1);
    if !serving.active.is_empty() || !is_failing {
        return Ok(None);
    }
    FAILURES.get(view, &(name.clone(), serving.last_failure))
}

/// The problem of an app, if it has one.
pub fn trouble(view: &dyn View, name: &Name, app: &App, serving: &Serving) -> Result<Option<Trouble>, Fault> {
    if !app.running || app.deleting {
        return Ok(None);
    }
    let crashes = serving.crashes;
    let pending = scaling::pending(view, name)?.map(|reason| Trouble::Pending { reason });
    let is_dormant = routing::availability(view, name, app, serving)?.is_dormant();
    let Some(active) = serving.active.last() else {
        if serving.release.is_some() {
            let replaced =
                is_being_replaced(view, name, serving)? || is_worker_restarting(view, name, serving)?;
            if is_dormant || !app.spec.has_replicas() || is_complete(view, name)? {
                return Ok(
                    pending.or(failed_deploy(view, name)?.map(|rollout| Trouble::DeployFailed { rollout }))
                );
            }
            return Ok((!replaced).then_some(Trouble::Down { crashes }));
        }
        let rollout = serving.last_rollout;
        let last = ROLLOUTS.get(view, &(name.clone(), rollout))?;
        let failed = last.is_some_and(|row| row.step == Step::Failed);
        return Ok(failed.then_some(Trouble::NeverServed { rollout }).or(pending));
    };
    for node in BTreeSet::from_iter(serving.active.iter().map(|replica| replica.node)) {
        if agents::is_gone(view, node)? {
            return Ok(Some(Trouble::NodeLost { node }));
        }
    }
    let now = system::clock(view)?.now;
    let failure = FAILURES.get(view, &(name.clone(), serving.last_failure))?;
    if let Some(failure) = failure.filter(|failure| now.since(failure.at) < CRASH_WINDOW_MS) {
        if failure.step.is_none() && failure.reason.starts_with(UNWELL) {
            return Ok(Some(Trouble::Unwell {
                reason: failure.reason,
            }));
        }
        let spec = running_as(view, name, Some(active.release))?;
        let lacks = |process: &ProcessName| {
            wanted(&spec, serving, process) > 0 && serving.copies_of(process).next().is_none()
        };
        let lacking = spec.process_names().into_iter().find(lacks);
        if let Some(process) = lacking
            && serving.release == Some(active.release)
            && !(process.is_web() && is_dormant)
            && (process.is_web() || !is_worker_restarting(view, name, serving)?)
        {
            return Ok(Some(Trouble::Incomplete { process }));
        }
    }
    if crashes >= CRASHES_MIN {
        // The count stays when the app has recovered, until it crashes again.
        let instance = INSTANCES.get(view, &(name.clone(), active.release, active.ordinal))?;
        let from = instance.and_then(|row| row.active_from).unwrap_or_default();
        if now.since(from) < CRASH_WINDOW_MS {
            return Ok(Some(Trouble::Crashing { crashes }));
        }
    }
    Ok(pending.or(failed_deploy(view, name)?.map(|rollout| Trouble::DeployFailed { rollout })))
}

/// The last deploy or rollback of an app, if it failed. Later restarts do not hide it.
fn failed_deploy(view: &dyn View, name: &Name) -> Result<Option<RolloutNumber>, Fault> {
    let Some((number, failed)) = last_deploy(view, name)?.filter(|(_, row)| row.step == Step::Failed) else {
        return Ok(None);
    };
    // A later deploy of its group skips a service that is back at the declaration which it runs.
    let group = last_deploy(view, &apps::data_owner(view, name)?)?;
    let is_overtaken = group.is_some_and(|(_, row)| row.step == Step::Done && row.created > failed.created);
    Ok((!is_overtaken).then_some(number))
}

fn last_deploy(view: &dyn View, name: &Name) -> Result<Option<(RolloutNumber, Rollout)>, Fault> {
    let mut last = None;
    ROLLOUTS.scan(
        view,
        &Range::within(name),
        Order::Descending,
        |(_, number), row| {
            if row.kind.runs_again() {
                return Ok(ControlFlow::Continue(()));
            }
            last = Some((number, row));
            Ok(ControlFlow::Break(()))
        },
    )?;
    Ok(last)
}

/// Whether the last instance that ended was a worker, just now, and nothing has failed since it was started.
fn is_worker_restarting(view: &dyn View, name: &Name, serving: &Serving) -> Result<bool, Fault> {
    let Some(&(release, ordinal)) = serving.ended.last() else {
        return Ok(false);
    };
    let Some(instance) = INSTANCES.get(view, &(name.clone(), release, ordinal))? else {
        return Ok(false);
    };
    let failure = FAILURES.get(view, &(name.clone(), serving.last_failure))?;
    let ended_ms = system::clock(view)?
        .now
        .since(instance.ended_at.unwrap_or_default());
    Ok(!instance.process_name.is_web()
        && instance.state == State::Stopped
        && ended_ms < WORKER_RESTART_MS
        && failure.is_none_or(|failure| failure.at < instance.placed_at))
}

/// Whether nothing of an app listens because its next instance is on its way: it never runs twice, or its data are restored.
pub(super) fn is_being_replaced(view: &dyn View, name: &Name, serving: &Serving) -> Result<bool, Fault> {
    let rollout = serving
        .rollout
        .map(|number| ROLLOUTS.expect(view, &(name.clone(), number)));
    let failures = rollout.transpose()?.map(|rollout| rollout.failures);
    let Some(app) = apps::get(view, name)?.filter(|app| app.running && serving.web().next().is_none()) else {
        return Ok(false);
    };
    Ok(match data::backups(view, app.spec.data_owner(name))?.restoring {
        Some(_) => failures.unwrap_or(0) == 0,
        None => app.spec.is_single() && serving.crashes == 0 && failures == Some(0),
    })
}

/// Whether an app that may sleep is about to get its first `web` replica, as opposed to failing to start.
pub(super) fn is_waking(view: &dyn View, name: &Name, app: &App, serving: &Serving) -> Result<bool, Fault> {
    if !app.running || !app.spec.may_sleep() || serving.release.is_none() {
        return Ok(false);
    }
    let woken_at = scaling::scaling(view, name)?.map(|it| it.since);
    let failure = FAILURES.get(view, &(name.clone(), serving.last_failure))?;
    Ok(failure.is_none_or(|failure| failure.step.is_none() || Some(failure.at) < woken_at))
}

/// An app that should run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition {
    /// Whether an instance serves, or a request would wake the app.
    pub serves: bool,
    /// The number of active replicas.
    pub replicas: usize,
    /// How many steps and instances of it failed since it was declared.
    pub failures: u64,
    /// The app's problem, if any.
    pub trouble: Option<Trouble>,
    /// Whether there is a release to roll back to.
    pub has_earlier_release: bool,
    /// The log time at which this may change without any event.
    pub expires: Option<Millis>,
}

/// Whether the first process of an app has a copy.
fn serves(view: &dyn View, name: &Name, serving: &Serving) -> Result<bool, Fault> {
    let mut has_replica = false;
    for replica in &serving.active {
        if agents::is_gone(view, replica.node)? {
            continue;
        }
        if replica.process_name.is_web() {
            return Ok(true);
        }
        has_replica = true;
    }
    if !has_replica {
        return Ok(false);
    }
    Ok(!running_as(view, name, serving.release)?.process_names()[0].is_web())
}

/// The condition of an app, if it should run and was deployed.
pub fn condition(view: &dyn View, name: &Name, app: &App) -> Result<Option<Condition>, Fault> {
    let Some(serving) = SERVING.get(view, name)?.filter(|_| app.running && !app.deleting) else {
        return Ok(None);
    };
    let availability = routing::availability(view, name, app, &serving)?;
    let is_complete = (!app.spec.has_replicas() || is_complete(view, name)?)
        && serving.release.is_some()
        && !Member::all(view, name)?.iter().any(Member::is_down);
    Ok(Some(Condition {
        serves: availability.is_dormant() || serves(view, name, &serving)? || is_complete,
        replicas: serving.active.len(),
        failures: serving.last_failure,
        trouble: trouble(view, name, app, &serving)?,
        has_earlier_release: serving.good.iter().any(|good| Some(*good) < serving.release),
        expires: next_deadline(view, name, &serving)?,
    }))
}

/// The next of the times at which [`trouble`] stops counting a recent failure, exit or start.
fn next_deadline(view: &dyn View, name: &Name, serving: &Serving) -> Result<Option<Millis>, Fault> {
    let mut deadlines = Vec::new();
    let failure = FAILURES.get(view, &(name.clone(), serving.last_failure))?;
    deadlines.extend(failure.map(|failure| failure.at.plus(CRASH_WINDOW_MS)));
    if let Some(&(release, ordinal)) = serving.ended.last() {
        let ended = INSTANCES.get(view, &(name.clone(), release, ordinal))?;
        deadlines.extend(
            ended
                .and_then(|row| row.ended_at)
                .map(|at| at.plus(WORKER_RESTART_MS)),
        );
    }
    if let Some(active) = serving.active.last().filter(|_| serving.crashes >= CRASHES_MIN) {
        let started = INSTANCES.get(view, &(name.clone(), active.release, active.ordinal))?;
        deadlines.extend(
            started
                .and_then(|row| row.active_from)
                .map(|at| at.plus(CRASH_WINDOW_MS)),
        );
    }
    let now = system::clock(view)?.now;
    Ok(deadlines.into_iter().filter(|at| now < *at).min())
}

/// What it takes for a declaration of an app to take effect, including earlier changes that were never rolled out.
pub fn effect_of(view: &dyn View, name: &Name, spec: &Spec) -> Result<Effect, Fault> {
    if !needs_deploy(view, name, spec)? {
        return Ok(Effect::Live);
    }
    let is_built = releases::newest(view, name)?.is_some_and(|(_, release)| release.spec.is_built_as(spec));
    Ok(if is_built { Effect::Release } else { Effect::Build })
}

/// Whether an app needs a deploy to run as `spec` says: neither its release nor the deploy under way has that
/// declaration. `false` for an app that is not to run.
pub fn needs_deploy(view: &dyn View, name: &Name, spec: &Spec) -> Result<bool, Fault> {
    let stopped = apps::get(view, name)?.is_some_and(|app| !app.running || app.deleting);
    if stopped {
        return Ok(false);
    }
    let serving = SERVING.get(view, name)?.unwrap_or_default();
    let mut release = serving.release;
    if let Some(number) = serving.rollout {
        let rollout = ROLLOUTS.expect(view, &(name.clone(), number))?;
        if let Kind::Deploy {
            spec: Some(coming), ..
        } = &rollout.kind
        {
            return Ok(!coming.runs_as(spec));
        }
        release = rollout.release.or(release);
    }
    let Some(number) = release else { return Ok(true) };
    let release = releases::get(view, name, number)?;
    Ok(release.is_none_or(|release| !release.spec.runs_as(spec)))
}
