//! Ending an instance that is out of service, once its requests are through.

use super::act::{ActError, LOOK, Worker, ended};
use crate::driver::usage::Machine;
use crate::driver::{InstanceId, Status, procfs};
use crate::logs::without_output;
use nix::sys::signal::Signal;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::instances::{self, Ending, Instance, Step};
use onward_statemachine::{Command, deployments};
use std::time::Duration;

/// How long an instance that no longer gets requests stays at least, so that every node has the new routes.
const SETTLE_MS: u64 = 1_000;
/// How long a rollout waits for the connections of the instance that it has replaced. WebSockets stay open for longer.
const LINGER_MS: u64 = 3_000;

impl Worker {
    /// Lets an instance finish its requests, stops it, and reports that.
    pub(super) async fn drain(&self, id: &InstanceId) -> Result<(), ActError> {
        let row = self
            .reader
            .read(|view| instances::instance(view, &id.app, id.release, id.ordinal));
        let Some(instance) = row.filter(|row| row.created == id.created && !row.state.is_end()) else {
            return Ok(());
        };
        let spec = self.release(&id.app, id.release).map(|release| release.spec);
        let (drain_ms, grace_ms) = spec.map_or((0, apps::STOP_GRACE_MS_DEFAULT), |spec| {
            // TCP connections are long-lived, as those to databases, and the next instance waits for the end of this one.
            let lasts = spec.protocol == apps::Protocol::Tcp && spec.is_single();
            (if lasts { 0 } else { spec.drain_ms }, spec.stop_grace_ms)
        });
        // One that was found stopped by a signal may still answer what it was asked.
        if let (Some(process), Some(_)) = (&instance.process, &instance.reason)
            && let Ok(machine) = tokio::task::spawn_blocking(Machine::read).await
        {
            let _ = machine.usage(process).signal(Signal::SIGCONT);
        }
        if instance.active_from.is_some() && instance.process_name.is_web() {
            self.quiet(id, &instance, drain_ms).await?;
        }
        // An instance that ended by itself is reported as such; its output is already in the report of its failure.
        let (ending, reason) = match self.driver.status(id) {
            Status::Exited { reason } => (Ending::Exited, without_output(&reason).to_owned()),
            Status::Running(_) | Status::Absent => (
                Ending::Stopped,
                instance.reason.unwrap_or_else(|| "it was stopped".to_owned()),
            ),
        };
        self.driver.stop(id, Duration::from_millis(grace_ms)).await?;
        self.propose(Command::Instances(ended(id, self.node, ending, reason)))
            .await
            .map(|_| ())
    }

    /// Waits until no request is under way to an instance: none of this ingress, and no connection of any other, once
    /// all have had time to learn of the switch. At most as long as the app allows.
    async fn quiet(&self, id: &InstanceId, instance: &Instance, drain_ms: u64) -> Result<(), ActError> {
        let from = instance.draining_from.unwrap_or_default();
        let process = instance.process.as_ref();
        loop {
            let waited_ms = self.proposer.now().since(from);
            let settled =
                waited_ms >= SETTLE_MS.min(drain_ms) && self.ingress.revision() >= instance.modified;
            let busy = || {
                self.ingress.in_flight(&id.app, id.ordinal) > 0
                    || process.is_some_and(|process| procfs::connections(process) > 0)
            };
            if self.gone(id).is_some() || waited_ms >= drain_ms || (settled && !busy()) {
                return Ok(());
            }
            if waited_ms >= LINGER_MS {
                self.finish(&id.app).await?;
            }
            tokio::time::sleep(LOOK).await;
        }
    }

    /// Ends the rollout of an app, if it waits for nothing but earlier instances.
    async fn finish(&self, app: &Name) -> Result<(), ActError> {
        let waiting = self.reader.read(|view| {
            let number = instances::serving(view, app)?.and_then(|serving| serving.rollout);
            let row = number
                .map(|number| instances::rollout(view, app, number))
                .transpose()?;
            let waits = row.flatten().is_some_and(|row| row.step == Step::Draining)
                && deployments::knows_processes(view)?;
            Ok(number.filter(|_| waits))
        });
        if let Some(rollout) = waiting {
            self.propose(Command::Instances(instances::Command::Finish {
                app: app.clone(),
                rollout,
            }))
            .await?;
        }
        Ok(())
    }
}
