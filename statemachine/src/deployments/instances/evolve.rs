//! Applies the events of rollouts and instances to the state.

use super::delegation::{DELEGATIONS, Delegation};
use super::endings::COMPLETED;
use super::hooks::{HOOK_RUNS, HookRun};
use super::reservations::RESERVATIONS;
use super::scaling::{PENDING, SCALING, Scaling};
use super::types::*;
use super::wanted::PREFERRED;
use super::writer::{Writer, enter};
use super::{Event, private};
use crate::core::{Context, Fault, Millis, NodeId, Range, Txn};
use crate::deployments::apps::{self, ProcessName, Protocol};
use crate::deployments::releases;

/// How long a rollout waits after its replica did not fit, in ms.
const REQUEUE_MS: u64 = 500;

type InstanceKey = (releases::Number, Ordinal);

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    evolve_all(txn, ctx, [event].into_iter())
}

/// Applies events that all concern the same app.
pub(crate) fn evolve_all<'e>(
    txn: &mut Txn<'_>,
    ctx: &Context,
    events: impl Iterator<Item = &'e Event>,
) -> Result<(), Fault> {
    let mut events = events.peekable();
    let Some(first) = events.peek() else { return Ok(()) };
    crate::deployments::touch(txn, ctx);
    let mut writer = Writer::new(txn, ctx, first.app());
    events.try_for_each(|event| writer.apply(event))?;
    writer.finish();
    Ok(())
}

impl Writer<'_, '_> {
    fn apply(&mut self, event: &Event) -> Result<(), Fault> {
        let (ctx, app) = (self.ctx, self.app);
        match *event {
            Event::Queued { .. } => self.queued(event)?,
            Event::Assigned { rollout, node, .. } => self.change(rollout, |row| {
                row.node = Some(node);
                row.attempt += 1;
                row.instance = None;
                enter(row, ctx, Step::Fetching);
            })?,
            Event::Fetched {
                rollout,
                ref commit,
                build,
                ..
            } => self.change(rollout, |row| {
                row.commit = Some(commit.clone());
                row.build = Some(build);
                enter(row, ctx, Step::Building);
            })?,
            Event::Placed {
                rollout,
                release,
                ordinal,
                node,
                ..
            } => self.placed(rollout, (release, ordinal), node, &ProcessName::default())?,
            Event::WorkerPlaced {
                rollout,
                release,
                ordinal,
                node,
                ref process,
                ..
            } => self.placed(rollout, (release, ordinal), node, process)?,
            Event::Launched {
                rollout,
                release,
                ordinal,
                node,
                ref process,
                ..
            } => {
                self.add_instance(rollout, (release, ordinal), node, process)?;
                if self.launching.replace(rollout) != Some(rollout) {
                    self.change(rollout, |row| {
                        if row.step != Step::Starting {
                            row.attempt = row.attempt.max(1);
                            enter(row, ctx, Step::Starting);
                        }
                    })?;
                }
            }
            Event::Reserved {
                ordinal,
                node,
                ref reservation,
                ..
            } => RESERVATIONS.put(self.txn, &(node.0, app.clone(), ordinal), reservation),
            Event::Requeued { rollout, release, .. } => self.change(rollout, |row| {
                set_release(row, release);
                row.node = None;
                row.next_attempt_at = row.next_attempt_at.max(ctx.now.plus(REQUEUE_MS));
                enter(row, ctx, Step::Queued);
            })?,
            Event::Unwell {
                release,
                ordinal,
                ref reason,
                ..
            } => self.unwell((release, ordinal), reason)?,
            Event::Started {
                rollout, ref process, ..
            } => {
                self.change_instance(self.current(rollout)?, |row| row.process = Some(process.clone()))?;
                self.change(rollout, |row| enter(row, ctx, Step::Checking))?;
            }
            Event::Checked { rollout, .. } => {
                self.change_instance(self.current(rollout)?, |row| row.state = State::Healthy)?;
                self.change(rollout, |row| enter(row, ctx, Step::Switching))?;
            }
            Event::Switched { rollout, .. } => {
                self.activate(self.current(rollout)?, None)?;
                self.completed(rollout)?;
            }
            Event::CopySwitched { rollout, .. } => {
                self.activate(self.current(rollout)?, None)?;
                self.change(rollout, |row| {
                    row.instance = None;
                    row.node = None;
                    row.failures = 0;
                    row.next_attempt_at = Millis(0);
                    enter(row, ctx, Step::Queued);
                })?;
            }
            Event::Activated {
                release,
                ordinal,
                ref process,
                ..
            } => self.activate((release, ordinal), Some(process))?,
            Event::Completed { rollout, .. } => self.completed(rollout)?,
            Event::Finished { rollout, .. } => {
                self.change(rollout, |row| enter(row, ctx, Step::Done))?;
                self.serving()?.rollout = None;
            }
            Event::Failed {
                rollout,
                ref reason,
                next_attempt_at,
                ..
            } => self.failed(rollout, reason, next_attempt_at)?,
            Event::Superseded {
                rollout, ref reason, ..
            } => {
                self.change(rollout, |row| {
                    row.reason = Some(reason.clone());
                    enter(row, ctx, Step::Superseded);
                })?;
                self.serving()?.rollout = None;
            }
            Event::Draining { release, ordinal, .. } => {
                self.change_instance((release, ordinal), |row| {
                    row.state = State::Draining;
                    row.draining_from = Some(ctx.now);
                })?;
                self.serving()?;
                self.inactive.insert(ordinal);
            }
            Event::Ended {
                release,
                ordinal,
                ref ending,
                ref reason,
                restart_at,
                ..
            } => self.ended((release, ordinal), ending, reason, restart_at)?,
            Event::Forgotten { .. } => self.forgotten()?,
            Event::Delegated { rollout, builder, .. } => {
                DELEGATIONS.put(
                    self.txn,
                    app,
                    &Delegation {
                        rollout,
                        builder,
                        done_after_failures: None,
                    },
                );
            }
            Event::HandedBack { rollout, .. } => {
                let mut delegation = DELEGATIONS.expect(self.txn, app)?;
                self.change(rollout, |row| {
                    delegation.done_after_failures = Some(row.failures);
                    row.node = None;
                    enter(row, ctx, Step::Queued);
                })?;
                DELEGATIONS.put(self.txn, app, &delegation);
            }
            Event::Detected {
                rollout,
                ref detection,
                ..
            } => self.change(rollout, |row| {
                if let Kind::Deploy { spec: Some(spec), .. } = &mut row.kind {
                    **spec = spec.clone().with_detection(*detection.clone());
                }
            })?,
            Event::HookRan {
                rollout, ref failure, ..
            } => HOOK_RUNS.put(
                self.txn,
                app,
                &HookRun {
                    rollout,
                    failure: failure.clone(),
                },
            ),
            Event::Scaled {
                replicas: Some(replicas),
                ref reason,
                ..
            } => {
                SCALING.put(
                    self.txn,
                    app,
                    &Scaling {
                        replicas,
                        reason: reason.clone(),
                        since: ctx.now,
                    },
                );
            }
            Event::Scaled { replicas: None, .. } => SCALING.delete(self.txn, app),
            Event::PendingChanged {
                reason: Some(ref reason),
                ..
            } => PENDING.put(self.txn, app, reason),
            Event::PendingChanged { reason: None, .. } => PENDING.delete(self.txn, app),
            Event::Preferred {
                rollout, ref process, ..
            } => {
                let failures = ROLLOUTS.expect(self.txn, &(app.clone(), rollout))?.failures;
                PREFERRED.put(self.txn, app, &(rollout, failures, process.clone()));
            }
        }
        Ok(())
    }

    fn queued(&mut self, event: &Event) -> Result<(), Fault> {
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
        let ctx = self.ctx;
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
        ROLLOUTS.put(self.txn, &(app.clone(), *number), &rollout);
        if let Some(old) = number.0.checked_sub(ROLLOUTS_KEPT_MAX) {
            ROLLOUTS.delete(self.txn, &(app.clone(), RolloutNumber(old)));
        }
        self.delete_existing(&COMPLETED, app)?;
        let serving = self.serving_or_new()?;
        serving.rollout = Some(*number);
        serving.last_rollout = *number;
        // Only its group can reach a service.
        if crate::deployments::apps::get(self.txn, app)?
            .is_some_and(|row| row.spec.is_group() || row.spec.service.is_some())
        {
            return Ok(());
        }
        private::give(self.txn, app)
    }

    fn add_instance(
        &mut self,
        rollout: RolloutNumber,
        (release, ordinal): InstanceKey,
        node: NodeId,
        process: &ProcessName,
    ) -> Result<(), Fault> {
        let instance = Instance {
            process_name: process.clone(),
            rollout,
            node,
            state: State::Starting,
            process: None,
            placed_at: self.ctx.now,
            active_from: None,
            draining_from: None,
            ended_at: None,
            reason: None,
            created: self.ctx.revision,
            modified: self.ctx.revision,
        };
        INSTANCES.put(self.txn, &(self.app.clone(), release, ordinal), &instance);
        let serving = self.serving()?;
        serving.last_ordinal = ordinal;
        serving.live.push((release, ordinal));
        Ok(())
    }

    fn placed(
        &mut self,
        number: RolloutNumber,
        (release, ordinal): InstanceKey,
        node: NodeId,
        process: &ProcessName,
    ) -> Result<(), Fault> {
        let ctx = self.ctx;
        self.add_instance(number, (release, ordinal), node, process)?;
        self.change(number, |row| {
            set_release(row, release);
            row.instance = Some(ordinal);
            enter(row, ctx, Step::Starting);
        })
    }

    /// Puts an instance into service. A launched instance reports its `process` only now.
    fn activate(&mut self, (release, ordinal): InstanceKey, process: Option<&Process>) -> Result<(), Fault> {
        let (ctx, app) = (self.ctx, self.app);
        let instance = self.change_instance((release, ordinal), |row| {
            row.state = State::Active;
            row.active_from = Some(ctx.now);
            row.process = process.cloned().or(row.process.take());
        })?;
        let process = instance.process.ok_or_else(|| {
            Fault::invariant(format!(
                "instance {ordinal} of app {app} is marked healthy but has no process"
            ))
        })?;
        let spec = releases::get(self.txn, app, release)?
            .ok_or_else(|| {
                Fault::invariant(format!(
                    "release {release} of app {app} is running, but its record is missing"
                ))
            })?
            .spec;
        let is_web = instance.process_name.is_web();
        if is_web && spec.is_contained() && spec.protocol == Protocol::Tcp {
            private::claim(self.txn, app, process.port)?;
        }
        let routes = apps::own_routes(self.txn, app, if is_web { spec.routes } else { Vec::new() })?;
        self.serving()?.active.push(Active {
            process_name: instance.process_name,
            release,
            ordinal,
            node: instance.node,
            address: process.address,
            port: process.port,
            protocol: spec.protocol,
            routes,
            since: ctx.revision,
        });
        Ok(())
    }

    /// The release of a rollout that has all its replicas becomes the app's release.
    fn completed(&mut self, number: RolloutNumber) -> Result<(), Fault> {
        let ctx = self.ctx;
        let mut release = None;
        self.change(number, |row| {
            release = row.release;
            enter(row, ctx, Step::Draining);
        })?;
        let serving = self.serving()?;
        // Another release starts with a clean record; a restart of the same one does not.
        if serving.release != release {
            serving.crashes = 0;
        }
        serving.release = release;
        serving.good.extend(release);
        if serving.good.len() > GOOD_KEPT_MAX {
            serving.good.pop_first();
        }
        Ok(())
    }

    fn failed(
        &mut self,
        number: RolloutNumber,
        reason: &str,
        next_attempt_at: Option<Millis>,
    ) -> Result<(), Fault> {
        let ctx = self.ctx;
        let rollout = ROLLOUTS.expect(self.txn, &(self.app.clone(), number))?;
        self.record(&Failure {
            rollout: number,
            step: Some(rollout.step),
            attempt: rollout.attempt,
            node: rollout.node,
            reason: reason.to_owned(),
            at: ctx.now,
            next_attempt_at,
        })?;
        self.change(number, |row| {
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
            self.serving()?.rollout = None;
        }
        Ok(())
    }

    fn ended(
        &mut self,
        key: InstanceKey,
        ending: &Ending,
        reason: &str,
        restart_at: Option<Millis>,
    ) -> Result<(), Fault> {
        let (now, app) = (self.ctx.now, self.app);
        let instance = self.change_instance(key, |row| {
            row.state = match ending {
                Ending::Lost => State::Lost,
                Ending::Stopped | Ending::Exited | Ending::Completed => State::Stopped,
            };
            row.ended_at = Some(now);
            row.reason = Some(reason.to_owned());
        })?;
        self.delete_existing(&RESERVATIONS, &(instance.node.0, app.clone(), key.1))?;
        if *ending == Ending::Completed {
            COMPLETED.put(self.txn, app, &());
        }
        self.inactive.insert(key.1);
        self.ended.insert(key);
        let serving = self.serving()?;
        serving.ended.push(key);
        if let Some(at) = restart_at {
            serving.crashes = crashes_with(serving, &instance, now);
            serving.restart_at = at;
        }
        let crashes = serving.crashes;
        let surplus = serving.ended.len().saturating_sub(ENDED_KEPT_MAX);
        for (release, ordinal) in Vec::from_iter(serving.ended.drain(..surplus)) {
            INSTANCES.delete(self.txn, &(app.clone(), release, ordinal));
        }
        if restart_at.is_some() {
            self.record_crash(&instance, crashes, reason, restart_at)?;
        }
        Ok(())
    }

    fn unwell(&mut self, key: InstanceKey, reason: &str) -> Result<(), Fault> {
        let instance = self.change_instance(key, |row| row.reason = Some(reason.to_owned()))?;
        self.record_crash(&instance, 1, reason, None)
    }

    fn record_crash(
        &mut self,
        instance: &Instance,
        attempt: u32,
        reason: &str,
        next_attempt_at: Option<Millis>,
    ) -> Result<(), Fault> {
        self.record(&Failure {
            rollout: instance.rollout,
            step: None,
            attempt,
            node: Some(instance.node),
            reason: reason.to_owned(),
            at: self.ctx.now,
            next_attempt_at,
        })
    }

    /// Keeps a failure, and deletes the one that is [`FAILURES_KEPT_MAX`] older.
    fn record(&mut self, failure: &Failure) -> Result<(), Fault> {
        let serving = self.serving()?;
        serving.last_failure += 1;
        let number = serving.last_failure;
        FAILURES.put(self.txn, &(self.app.clone(), number), failure);
        if let Some(old) = number.checked_sub(FAILURES_KEPT_MAX) {
            FAILURES.delete(self.txn, &(self.app.clone(), old));
        }
        Ok(())
    }

    fn forgotten(&mut self) -> Result<(), Fault> {
        let app = self.app;
        let range = Range::within(app);
        for (key, _) in ROLLOUTS.list(self.txn, &range, usize::MAX)? {
            ROLLOUTS.delete(self.txn, &key);
        }
        for (key, _) in INSTANCES.list(self.txn, &range, usize::MAX)? {
            INSTANCES.delete(self.txn, &key);
        }
        for (key, _) in FAILURES.list(self.txn, &range, usize::MAX)? {
            FAILURES.delete(self.txn, &key);
        }
        self.delete_serving()?;
        self.delete_existing(&HOOK_RUNS, app)?;
        self.delete_existing(&DELEGATIONS, app)?;
        self.delete_existing(&SCALING, app)?;
        self.delete_existing(&PENDING, app)?;
        self.delete_existing(&PREFERRED, app)?;
        self.delete_existing(&COMPLETED, app)?;
        private::write(self.txn, app, None)
    }
}

/// The declaration of a deploy moves into its release.
fn set_release(row: &mut Rollout, release: releases::Number) {
    row.release = Some(release);
    if let Kind::Deploy { spec, .. } = &mut row.kind {
        *spec = None;
    }
}
