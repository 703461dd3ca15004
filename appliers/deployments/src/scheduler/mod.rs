//! The scheduler: the leader decides what runs where. It never touches a machine.

mod backups;
mod builders;
mod liveness;
mod placement;
mod plan;
mod replicas;
#[cfg(test)]
mod tests;

pub(crate) use liveness::LostAfter;

use crate::config::Apps;
use crate::state::{self, Desired};
use onward_node::applier::{Applier, Next, Pass, PassError, Scope};
use onward_node::{Live, Reader};
use onward_runner::InFlight;
use onward_runner_drivers::InstanceId;
use onward_servers_ingress::deployments_changed;
use onward_statemachine::deployments::{self, instances::State};
use onward_statemachine::{NodeId, Revision, codec};
use plan::Observed;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

pub(crate) struct Scheduler {
    reader: Arc<dyn Reader>,
    lost_after: LostAfter,
    config: Live<Apps>,
    /// The agents that have missed heartbeats.
    unresponsive: Live<BTreeSet<NodeId>>,
    desired: Desired,
    /// The last change to deployments that `desired` includes; `None` on a follower.
    seen: Option<Revision>,
    /// The revision of the replica before the last pass.
    applied: Revision,
    /// When the scheduler first saw each instance draining.
    draining: BTreeMap<InstanceId, Instant>,
    /// Keyed by the encoded command. A slow proposal must not delay other apps.
    proposals: InFlight<Vec<u8>>,
}

impl Scheduler {
    pub(crate) fn new(
        reader: Arc<dyn Reader>,
        lost_after: LostAfter,
        config: Live<Apps>,
        unresponsive: Live<BTreeSet<NodeId>>,
    ) -> Self {
        Scheduler {
            reader,
            lost_after,
            config,
            unresponsive,
            desired: Desired::default(),
            seen: None,
            applied: Revision(0),
            draining: BTreeMap::new(),
            proposals: InFlight::default(),
        }
    }

    fn observe(&mut self, pass: &Pass) -> Observed {
        self.applied = pass.status.applied;
        pass.read(|view| {
            let changed = Some(deployments::changed(view)?);
            if self.seen != changed {
                self.desired = state::desired(view)?;
                self.seen = changed;
            }
            Ok(())
        });
        let now = Instant::now();
        let live = self.desired.apps.values().flat_map(|app| &app.live);
        self.draining = live
            .filter(|(_, instance)| instance.state == State::Draining)
            .map(|(id, _)| (id.clone(), *self.draining.get(id).unwrap_or(&now)))
            .collect();
        let mut contacts =
            liveness::contacts(&pass.status, pass.led_for.unwrap_or_default().as_millis() as u64);
        // The log says which agents are lost, so a new leader neither gives up nor revives any.
        let ready = self.desired.agents.iter().filter(|(_, agent)| agent.is_ready());
        contacts.extend(ready.map(|(node, _)| (*node, 0)));
        Observed {
            node: pass.status.node,
            unresponsive: BTreeSet::clone(&self.unresponsive.get()),
            spares_servers: self.config.get().run_on_servers == Some(false)
                && !self.desired.agents.is_empty(),
            now: pass.now(),
            contacts,
            lost_after_ms: self.lost_after.get().as_millis() as u64,
            draining_ms: self
                .draining
                .iter()
                .map(|(id, since)| (id.clone(), (now - *since).as_millis() as u64))
                .collect(),
        }
    }
}

impl Applier for Scheduler {
    const NAME: &'static str = "scheduler";
    const ACTOR: &'static str = crate::ACTOR;
    const SCOPE: Scope = Scope::Leader;
    const INTERVAL: Duration = Duration::from_millis(500);
    const PROPOSE_DEADLINE: Duration = crate::PROPOSE_DEADLINE;

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        for error in self.proposals.take_errors() {
            pass.failed(error);
        }
        let observed = self.observe(pass);
        let plan = plan::plan(&self.desired, &observed);
        pass.set_alarms("apps", plan.alarms.into_iter());
        let mut planned = HashSet::new();
        for (app, command) in plan.commands {
            let key = codec::encode(&command);
            planned.insert(key.clone());
            let pass = pass.clone();
            self.proposals
                .start(key, format_args!("scheduling {app}"), async move {
                    pass.propose(command).await?;
                    Ok(())
                });
        }
        self.proposals.retain(|key| planned.contains(key));
        let delay_ms = plan.wake_at.map_or(u64::MAX, |at| at.since(observed.now).max(1));
        Ok(Next::new(self.proposals.summary()).after(Self::INTERVAL.min(Duration::from_millis(delay_ms))))
    }

    fn step_down(&mut self) {
        *self = Scheduler::new(
            Arc::clone(&self.reader),
            self.lost_after.clone(),
            self.config.clone(),
            self.unresponsive.clone(),
        );
    }

    async fn woken(&mut self) {
        let Some(seen) = self.seen else {
            return std::future::pending().await;
        };
        tokio::select! {
            () = self.proposals.finished() => {}
            () = deployments_changed(&*self.reader, self.applied, Some(seen)) => {}
        }
    }
}
