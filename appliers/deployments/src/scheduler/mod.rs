//! The scheduler: the leader decides what runs where. It never touches a machine.

mod builders;
mod data;
mod groups;
mod liveness;
mod members;
mod placement;
mod plan;
mod queues;
mod replicas;
mod rollouts;
#[cfg(test)]
mod tests;

pub(crate) use liveness::{LostAfter, contacts};
pub(crate) use plan::{Shortage, Shortages};

use crate::config::Apps;
use crate::desired::Desired;
use crate::snapshot::{Snapshot, Snapshots};
use futures::future::join_all;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_node::{Live, Reader};
use onward_runner::InFlight;
use onward_runner_drivers::InstanceId;
use onward_servers_ingress::deployments_changed;
use onward_statemachine::deployments::instances::State;
use onward_statemachine::deployments::pools;
use onward_statemachine::machines::registry::Selector;
use onward_statemachine::{NodeId, Outcome, Revision, codec, standby};
use plan::{ALWAYS, Agenda, Observed};
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

pub(crate) struct Scheduler {
    reader: Arc<dyn Reader>,
    snapshots: Arc<Snapshots>,
    lost_after: LostAfter,
    config: Live<Apps>,
    /// The agents that have missed heartbeats.
    unresponsive: Live<BTreeSet<NodeId>>,
    shortages: Live<Shortages>,
    /// `None` on a follower.
    last: Option<LastPass>,
    /// When the scheduler first saw each instance of a single-instance process draining.
    draining: BTreeMap<InstanceId, Instant>,
    /// Keyed by the encoded command. A slow proposal must not delay other apps.
    proposals: InFlight<Vec<u8>>,
}

struct LastPass {
    snapshot: Arc<Snapshot>,
    /// The revision of the replica before the pass.
    applied: Revision,
    observed: Observed,
    agenda: Agenda,
}

/// Adds the apps that have changed to the last agenda. `None` if the nodes have changed, which concerns every app.
fn updated_agenda(
    mut agenda: Agenda,
    (old, before): (&Desired, &Observed),
    (new, now): (&Desired, &Observed),
) -> Option<Agenda> {
    let nodes = |it: &Observed| {
        (
            it.spares_servers,
            Vec::from_iter(it.contacts.keys().map(|node| (*node, it.in_contact(*node)))),
        )
    };
    if !Arc::ptr_eq(&old.nodes, &new.nodes)
        || nodes(before) != nodes(now)
        || before.unresponsive != now.unresponsive
        || before.unheard != now.unheard
        || before.observers != now.observers
        || old.feature_level != new.feature_level
    {
        return None;
    }
    for (name, _) in onward_node::differences(old.apps(), new.apps()) {
        agenda.insert(name.clone(), ALWAYS);
    }
    Some(agenda)
}

impl Scheduler {
    pub(crate) fn new(
        reader: Arc<dyn Reader>,
        snapshots: Arc<Snapshots>,
        lost_after: LostAfter,
        config: Live<Apps>,
        unresponsive: Live<BTreeSet<NodeId>>,
    ) -> Self {
        Scheduler {
            reader,
            snapshots,
            lost_after,
            config,
            unresponsive,
            shortages: Live::default(),
            last: None,
            draining: BTreeMap::new(),
            proposals: InFlight::default(),
        }
    }

    /// What the last pass could not place, while this server is the leader.
    pub(crate) fn shortages(&self) -> Live<Shortages> {
        self.shortages.clone()
    }

    fn observe(&mut self, pass: &Pass, desired: &Desired) -> Observed {
        let leads_ms = pass.led_for.unwrap_or_default().as_millis() as u64;
        let mut contacts = contacts(&pass.status, leads_ms);
        // A former voter still runs apps and stores their data, until they have moved.
        contacts.extend(
            pass.status
                .observers
                .iter()
                .map(|it| (it.id, liveness::silent_ms(it, leads_ms))),
        );
        // The log says which agents are lost, so a new leader neither gives up nor revives any.
        let ready = desired.nodes.agents.iter().filter(|(_, agent)| agent.is_ready());
        contacts.extend(ready.map(|(node, _)| (*node, 0)));
        let fork = pass.read(|view| standby::origin(view, &pass.status.cluster_id.to_string()));
        let mut observed = Observed {
            node: pass.status.node,
            observers: pass.status.observers.iter().map(|member| member.id).collect(),
            abandoned: fork
                .into_iter()
                .flat_map(|(_, fork)| fork.former_members.into_keys())
                .filter(|node| !contacts.contains_key(node))
                .collect(),
            unheard: pass
                .status
                .servers()
                .filter(|it| it.matched.is_none())
                .map(|it| it.id)
                .collect(),
            unresponsive: BTreeSet::clone(&self.unresponsive.get()),
            spares_servers: self.config.get().run_on_servers == Some(false)
                && (!desired.nodes.agents.is_empty()
                    || pass.read(|view| pools::may_supply(view, &Selector::default()))),
            now: pass.now(),
            contacts,
            lost_after_ms: self.lost_after.get().as_millis() as u64,
            ..Observed::default()
        };
        observed.agenda = self.last.take().and_then(|last| {
            updated_agenda(
                last.agenda,
                (&last.snapshot.desired, &last.observed),
                (desired, &observed),
            )
        });
        let now = Instant::now();
        let draining = observed.due(desired).into_iter().flat_map(|(_, app)| {
            app.live
                .iter()
                .filter(|(_, row)| row.state == State::Draining && app.process(&row.process_name).single)
        });
        self.draining = draining
            .map(|(id, _)| (id.clone(), *self.draining.get(id).unwrap_or(&now)))
            .collect();
        observed.draining_ms = self
            .draining
            .iter()
            .map(|(id, since)| (id.clone(), (now - *since).as_millis() as u64))
            .collect();
        observed
    }
}

impl Applier for Scheduler {
    const NAME: &'static str = "scheduler";
    const ACTOR: &'static str = crate::ACTOR;
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_millis(500);
    const PROPOSE_DEADLINE: Duration = crate::PROPOSE_DEADLINE;

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        for error in self.proposals.take_errors() {
            pass.failed(error);
        }
        let (snapshot, applied) = self.snapshots.current();
        let observed = self.observe(pass, &snapshot.desired);
        let plan = plan::plan(&snapshot.desired, &observed);
        pass.set_alarms(plan.alarms);
        self.shortages.set(plan.shortages);
        let mut planned = HashSet::new();
        for (app, command) in plan.commands {
            let key = codec::encode(&command);
            planned.insert(key.clone());
            let pass = pass.clone();
            self.proposals
                .start(key, format_args!("scheduling {app}"), async move {
                    // A refusal changes nothing, so the next pass would propose the same command again.
                    if let Outcome::Refused { .. } = pass.propose(command).await? {
                        tokio::time::sleep(Self::INTERVAL).await;
                    }
                    Ok(())
                });
        }
        self.proposals.retain(|key| planned.contains(key));
        for outcome in join_all(plan.launches.into_iter().map(|launch| pass.propose(launch))).await {
            outcome?;
        }
        let delay_ms = plan.wake_at.map_or(u64::MAX, |at| at.since(observed.now).max(1));
        self.last = Some(LastPass {
            snapshot,
            applied,
            observed,
            agenda: plan.agenda,
        });
        Ok(Next::new(self.proposals.summary()).after(Self::INTERVAL.min(Duration::from_millis(delay_ms))))
    }

    fn step_down(&mut self) {
        self.last = None;
        self.draining.clear();
        self.shortages.set(Shortages::new());
        self.proposals = InFlight::default();
    }

    async fn woken(&mut self) {
        let Some(last) = &self.last else {
            return std::future::pending().await;
        };
        tokio::select! {
            biased;
            () = self.proposals.finished() => {}
            () = deployments_changed(&*self.reader, last.applied, Some(last.snapshot.revision)) => {}
        }
    }
}
