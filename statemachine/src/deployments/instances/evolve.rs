//! Applies the events of rollouts and instances to the state.

use super::delegation::{DELEGATIONS, Delegation};
use super::hooks::{HOOK_RUNS, HookRun};
use super::types::*;
use super::{Event, private};
use crate::core::{Context, Fault, Millis, NodeId, Range, Txn};
use crate::deployments::apps::{Name, ProcessName, Protocol};
use crate::deployments::releases;

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    crate::deployments::touch(txn, ctx);
    match event {
        Event::Queued { .. } => queued(txn, ctx, event),
        Event::Assigned { app, rollout, node } => change(txn, ctx, app, *rollout, |row| {
            row.node = Some(*node);
            row.attempt += 1;
            row.instance = None;
            enter(row, ctx, Step::Fetching);
        }),
        Event::Fetched {
            app,
            rollout,
            commit,
            build,
        } => change(txn, ctx, app, *rollout, |row| {
            row.commit = Some(commit.clone());
            row.build = Some(*build);
            enter(row, ctx, Step::Building);
        }),
        Event::Placed {
            app,
            rollout,
            release,
            ordinal,
            node,
        } => placed(txn, ctx, (app, *release, *ordinal), *rollout, *node),
        Event::WorkerPlaced {
            app,
            rollout,
            release,
            ordinal,
            node,
            process,
        } => {
            let key = (app, *release, *ordinal);
            placed(txn, ctx, key, *rollout, *node)?;
            change_instance(txn, ctx, key, |row| row.process_name = process.clone())
        }
        Event::Unwell {
            app,
            release,
            ordinal,
            reason,
        } => unwell(txn, ctx, (app, *release, *ordinal), reason),
        Event::Started {
            app,
            rollout,
            process,
        } => {
            change_current(txn, ctx, app, *rollout, |row| row.process = Some(process.clone()))?;
            change(txn, ctx, app, *rollout, |row| enter(row, ctx, Step::Checking))
        }
        Event::Checked { app, rollout } => {
            change_current(txn, ctx, app, *rollout, |row| row.state = State::Healthy)?;
            change(txn, ctx, app, *rollout, |row| enter(row, ctx, Step::Switching))
        }
        Event::Switched { app, rollout } => {
            switched(txn, ctx, app, *rollout, true)?;
            change(txn, ctx, app, *rollout, |row| enter(row, ctx, Step::Draining))
        }
        Event::CopySwitched { app, rollout } => {
            switched(txn, ctx, app, *rollout, false)?;
            change(txn, ctx, app, *rollout, |row| {
                row.instance = None;
                row.node = None;
                row.failures = 0;
                row.next_attempt_at = Millis(0);
                enter(row, ctx, Step::Queued);
            })
        }
        Event::Finished { app, rollout } => {
            change(txn, ctx, app, *rollout, |row| enter(row, ctx, Step::Done))?;
            change_serving(txn, app, |serving| serving.rollout = None)
        }
        Event::Failed {
            app,
            rollout,
            reason,
            next_attempt_at,
        } => failed(txn, ctx, (app, *rollout), reason, *next_attempt_at),
        Event::Superseded { app, rollout, reason } => {
            change(txn, ctx, app, *rollout, |row| {
                row.reason = Some(reason.clone());
                enter(row, ctx, Step::Superseded);
            })?;
            change_serving(txn, app, |serving| serving.rollout = None)
        }
        Event::Draining {
            app,
            release,
            ordinal,
        } => {
            change_instance(txn, ctx, (app, *release, *ordinal), |row| {
                row.state = State::Draining;
                row.draining_from = Some(ctx.now);
            })?;
            change_serving(txn, app, |serving| {
                serving.active.retain(|active| active.ordinal != *ordinal);
            })
        }
        Event::Ended { .. } => ended(txn, ctx, event),
        Event::Forgotten { app } => {
            if HOOK_RUNS.contains(txn, app)? {
                HOOK_RUNS.delete(txn, app);
            }
            if DELEGATIONS.contains(txn, app)? {
                DELEGATIONS.delete(txn, app);
            }
            forgotten(txn, app)
        }
        Event::Delegated {
            app,
            rollout,
            builder,
        } => {
            let delegation = Delegation {
                rollout: *rollout,
                builder: *builder,
                done_after_failures: None,
            };
            DELEGATIONS.put(txn, app, &delegation);
            Ok(())
        }
        Event::HandedBack { app, rollout } => {
            let mut delegation = DELEGATIONS.expect(txn, app)?;
            change(txn, ctx, app, *rollout, |row| {
                delegation.done_after_failures = Some(row.failures);
                row.node = None;
                enter(row, ctx, Step::Queued);
            })?;
            DELEGATIONS.put(txn, app, &delegation);
            Ok(())
        }
        Event::Detected {
            app,
            rollout,
            detection,
        } => change(txn, ctx, app, *rollout, |row| {
            if let Kind::Deploy { spec: Some(spec), .. } = &mut row.kind {
                **spec = spec.clone().with_detection(*detection.clone());
            }
        }),
        Event::HookRan {
            app,
            rollout,
            failure,
        } => {
            HOOK_RUNS.put(
                txn,
                app,
                &HookRun {
                    rollout: *rollout,
                    failure: failure.clone(),
                },
            );
            Ok(())
        }
    }
}

fn queued(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    let Event::Queued {
        app,
        rollout: number,
        kind,
        generation,
        release,
        commit,
        build,
        not_before,
    } = event
    else {
        return Err(Fault::invariant("unexpected event type while queuing a rollout"));
    };
    let mut rollout = Rollout {
        kind: kind.clone(),
        generation: *generation,
        commit: commit.clone(),
        build: *build,
        release: *release,
        instance: None,
        step: Step::Queued,
        attempt: 0,
        failures: 0,
        node: None,
        next_attempt_at: *not_before,
        trail: Vec::new(),
        reason: None,
        requested_by: ctx.actor.clone(),
        requested_at: ctx.now,
        created: ctx.revision,
        modified: ctx.revision,
    };
    enter(&mut rollout, ctx, Step::Queued);
    ROLLOUTS.put(txn, &(app.clone(), *number), &rollout);
    if let Some(old) = number.0.checked_sub(ROLLOUTS_KEPT_MAX) {
        ROLLOUTS.delete(txn, &(app.clone(), RolloutNumber(old)));
    }
    let mut serving = SERVING.get(txn, app)?.unwrap_or_default();
    serving.rollout = Some(*number);
    serving.last_rollout = *number;
    SERVING.put(txn, app, &serving);
    private::give(txn, app)
}

fn placed(
    txn: &mut Txn<'_>,
    ctx: &Context,
    (app, release, ordinal): (&Name, releases::Number, Ordinal),
    number: RolloutNumber,
    node: NodeId,
) -> Result<(), Fault> {
    let instance = Instance {
        process_name: ProcessName::default(),
        rollout: number,
        node,
        state: State::Starting,
        process: None,
        placed_at: ctx.now,
        active_from: None,
        draining_from: None,
        ended_at: None,
        reason: None,
        created: ctx.revision,
        modified: ctx.revision,
    };
    INSTANCES.put(txn, &(app.clone(), release, ordinal), &instance);
    change_serving(txn, app, |serving| {
        serving.last_ordinal = ordinal;
        serving.live.push((release, ordinal));
    })?;
    change(txn, ctx, app, number, |row| {
        row.release = Some(release);
        row.instance = Some(ordinal);
        if let Kind::Deploy { spec, .. } = &mut row.kind {
            *spec = None;
        }
        enter(row, ctx, Step::Starting);
    })
}

/// Makes an instance active; with the `last` copy of a rollout, its release becomes the app's release.
fn switched(
    txn: &mut Txn<'_>,
    ctx: &Context,
    app: &Name,
    number: RolloutNumber,
    last: bool,
) -> Result<(), Fault> {
    let rollout = ROLLOUTS.expect(txn, &(app.clone(), number))?;
    let (release, ordinal) = current(&rollout)?;
    let instance = INSTANCES.expect(txn, &(app.clone(), release, ordinal))?;
    let process = instance.process.ok_or_else(|| {
        Fault::invariant(format!(
            "instance {ordinal} of app {app} is marked healthy but has no process"
        ))
    })?;
    let spec = releases::get(txn, app, release)?
        .ok_or_else(|| {
            Fault::invariant(format!(
                "release {release} of app {app} is running, but its record is missing"
            ))
        })?
        .spec;
    change_instance(txn, ctx, (app, release, ordinal), |row| {
        row.state = State::Active;
        row.active_from = Some(ctx.now);
    })?;
    let is_web = instance.process_name.is_web();
    if is_web && spec.is_contained() && spec.protocol == Protocol::Tcp {
        private::claim(txn, app, process.port)?;
    }
    change_serving(txn, app, |serving| {
        serving.active.push(Active {
            process_name: instance.process_name,
            release,
            ordinal,
            node: instance.node,
            address: process.address,
            port: process.port,
            protocol: spec.protocol,
            routes: if is_web { spec.routes } else { Vec::new() },
            since: ctx.revision,
        });
        if !last {
            return;
        }
        // Another release starts with a clean record; a restart of the same one does not.
        if serving.release != Some(release) {
            serving.crashes = 0;
        }
        serving.release = Some(release);
        serving.good.insert(release);
        if serving.good.len() > GOOD_KEPT_MAX {
            serving.good.pop_first();
        }
    })
}

fn failed(
    txn: &mut Txn<'_>,
    ctx: &Context,
    (app, number): (&Name, RolloutNumber),
    reason: &str,
    next_attempt_at: Option<Millis>,
) -> Result<(), Fault> {
    let rollout = ROLLOUTS.expect(txn, &(app.clone(), number))?;
    let failure = Failure {
        rollout: number,
        step: Some(rollout.step),
        attempt: rollout.attempt,
        node: rollout.node,
        reason: reason.to_owned(),
        at: ctx.now,
        next_attempt_at,
    };
    record(txn, app, &failure)?;
    change(txn, ctx, app, number, |row| {
        row.reason = Some(reason.to_owned());
        row.failures = row.failures.saturating_add(1);
        row.instance = None;
        match next_attempt_at {
            None => enter(row, ctx, Step::Failed),
            Some(at) => {
                row.next_attempt_at = at;
                row.attempt += 1;
                // From starting on, the next attempt begins with another instance: an event of its own.
                if matches!(row.step, Step::Fetching | Step::Building) {
                    enter(row, ctx, Step::Fetching);
                }
            }
        }
    })?;
    if next_attempt_at.is_none() {
        change_serving(txn, app, |serving| serving.rollout = None)?;
    }
    Ok(())
}

fn ended(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    let Event::Ended {
        app,
        release,
        ordinal,
        ending,
        reason,
        restart_at,
    } = event
    else {
        return Err(Fault::invariant(
            "unexpected event type while recording an instance exit",
        ));
    };
    let key = (*release, *ordinal);
    change_instance(txn, ctx, (app, *release, *ordinal), |row| {
        row.state = match ending {
            Ending::Lost => State::Lost,
            Ending::Stopped | Ending::Exited => State::Stopped,
        };
        row.ended_at = Some(ctx.now);
        row.reason = Some(reason.clone());
    })?;
    let instance = INSTANCES.expect(txn, &(app.clone(), *release, *ordinal))?;
    let mut crashes = 0;
    change_serving(txn, app, |serving| {
        serving.active.retain(|active| active.ordinal != *ordinal);
        serving.live.retain(|live| *live != key);
        serving.ended.push(key);
        if let Some(at) = restart_at {
            serving.crashes = crashes_with(serving, &instance, ctx.now);
            serving.restart_at = *at;
            crashes = serving.crashes;
        }
    })?;
    forget_ended(txn, app)?;
    if restart_at.is_some() {
        let failure = Failure {
            rollout: instance.rollout,
            step: None,
            attempt: crashes,
            node: Some(instance.node),
            reason: reason.clone(),
            at: ctx.now,
            next_attempt_at: *restart_at,
        };
        record(txn, app, &failure)?;
    }
    Ok(())
}

fn unwell(
    txn: &mut Txn<'_>,
    ctx: &Context,
    key: (&Name, releases::Number, Ordinal),
    reason: &str,
) -> Result<(), Fault> {
    change_instance(txn, ctx, key, |row| row.reason = Some(reason.to_owned()))?;
    let instance = INSTANCES.expect(txn, &(key.0.clone(), key.1, key.2))?;
    let failure = Failure {
        rollout: instance.rollout,
        step: None,
        attempt: 1,
        node: Some(instance.node),
        reason: reason.to_owned(),
        at: ctx.now,
        next_attempt_at: None,
    };
    record(txn, key.0, &failure)
}

/// Deletes the rows of instances that ended long ago.
fn forget_ended(txn: &mut Txn<'_>, app: &Name) -> Result<(), Fault> {
    let mut serving = SERVING.expect(txn, app)?;
    while serving.ended.len() > ENDED_KEPT_MAX {
        let (release, ordinal) = serving.ended.remove(0);
        INSTANCES.delete(txn, &(app.clone(), release, ordinal));
    }
    SERVING.put(txn, app, &serving);
    Ok(())
}

/// Keeps a failure, and deletes the one that is [`FAILURES_KEPT_MAX`] older.
fn record(txn: &mut Txn<'_>, app: &Name, failure: &Failure) -> Result<(), Fault> {
    let mut serving = SERVING.expect(txn, app)?;
    serving.last_failure += 1;
    FAILURES.put(txn, &(app.clone(), serving.last_failure), failure);
    if let Some(old) = serving.last_failure.checked_sub(FAILURES_KEPT_MAX) {
        FAILURES.delete(txn, &(app.clone(), old));
    }
    SERVING.put(txn, app, &serving);
    Ok(())
}

fn forgotten(txn: &mut Txn<'_>, app: &Name) -> Result<(), Fault> {
    let range = Range::within(app);
    for (key, _) in ROLLOUTS.list(txn, &range, usize::MAX)? {
        ROLLOUTS.delete(txn, &key);
    }
    for (key, _) in INSTANCES.list(txn, &range, usize::MAX)? {
        INSTANCES.delete(txn, &key);
    }
    for (key, _) in FAILURES.list(txn, &range, usize::MAX)? {
        FAILURES.delete(txn, &key);
    }
    SERVING.delete(txn, app);
    if private::PORTS.contains(txn, app)? {
        private::PORTS.delete(txn, app);
    }
    Ok(())
}

/// Moves a rollout to a step, and records the step.
fn enter(row: &mut Rollout, ctx: &Context, step: Step) {
    row.step = step;
    if row.trail.len() == TRAIL_MAX {
        row.trail.remove(0);
    }
    row.trail.push(Passage {
        step,
        attempt: row.attempt,
        node: row.node,
        at: ctx.now,
    });
}

fn change(
    txn: &mut Txn<'_>,
    ctx: &Context,
    app: &Name,
    number: RolloutNumber,
    with: impl FnOnce(&mut Rollout),
) -> Result<(), Fault> {
    let key = (app.clone(), number);
    let mut row = ROLLOUTS.expect(txn, &key)?;
    with(&mut row);
    row.modified = ctx.revision;
    ROLLOUTS.put(txn, &key, &row);
    Ok(())
}

fn change_serving(txn: &mut Txn<'_>, app: &Name, with: impl FnOnce(&mut Serving)) -> Result<(), Fault> {
    let mut row = SERVING.expect(txn, app)?;
    with(&mut row);
    SERVING.put(txn, app, &row);
    Ok(())
}

fn current(rollout: &Rollout) -> Result<(releases::Number, Ordinal), Fault> {
    rollout.release.zip(rollout.instance).ok_or_else(|| {
        Fault::invariant(format!(
            "a rollout reached step {}, but no app instance is recorded for it",
            rollout.step
        ))
    })
}

fn change_current(
    txn: &mut Txn<'_>,
    ctx: &Context,
    app: &Name,
    number: RolloutNumber,
    with: impl FnOnce(&mut Instance),
) -> Result<(), Fault> {
    let rollout = ROLLOUTS.expect(txn, &(app.clone(), number))?;
    let (release, ordinal) = current(&rollout)?;
    change_instance(txn, ctx, (app, release, ordinal), with)
}

fn change_instance(
    txn: &mut Txn<'_>,
    ctx: &Context,
    (app, release, ordinal): (&Name, releases::Number, Ordinal),
    with: impl FnOnce(&mut Instance),
) -> Result<(), Fault> {
    let key = (app.clone(), release, ordinal);
    let mut row = INSTANCES.expect(txn, &key)?;
    with(&mut row);
    row.modified = ctx.revision;
    INSTANCES.put(txn, &key, &row);
    Ok(())
}
