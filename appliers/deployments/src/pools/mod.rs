//! Manages the machines of node pools on the leader (docs/design/scheduling.md).
//!
//! Each pass records decisions in the log: `autoscale` chooses a pool's size, and `lifecycle` chooses the machines to drain and
//! terminate. One `worker` per pool then makes the calls to the provider, so that a slow provider delays no other pool.

mod autoscale;
mod hook;
mod lifecycle;
mod members;
mod provider;
#[cfg(test)]
mod tests;
mod worker;

pub use provider::check;

use crate::config::Apps;
use crate::scheduler::Shortages;
use crate::snapshot::Snapshots;
use autoscale::Timers;
use members::Site;
use onward_access::KeyRing;
use onward_node::Live;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_runner::InFlight;
use onward_statemachine::deployments::pools::{self, Machines, Pool};
use onward_statemachine::{Fault, NodeId, Revision, View};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use worker::Worker;

/// A pool's name and the revision of its creation, so that a new pool with an old name starts afresh.
type Key = (String, Revision);

#[derive(Clone)]
pub(crate) struct Dependencies {
    pub(crate) snapshots: Arc<Snapshots>,
    pub(crate) shortages: Live<Shortages>,
    pub(crate) unresponsive: Live<BTreeSet<NodeId>>,
    pub(crate) config: Live<Apps>,
    pub(crate) keys: Option<KeyRing>,
}

pub(crate) struct NodePools {
    dependencies: Dependencies,
    timers: BTreeMap<Key, Timers>,
    workers: InFlight<Key>,
}

fn key(pool: &Pool) -> Key {
    (pool.spec.name.clone(), pool.created)
}

/// The pools that are not paused, cheapest first.
fn read(view: &dyn View) -> Result<Vec<(Pool, Machines)>, Fault> {
    let mut all = Vec::new();
    for pool in pools::list(view)?.into_iter().filter(|pool| !pool.is_paused) {
        let machines = pools::machines(view, &pool.spec.name)?;
        all.push((pool, machines));
    }
    all.sort_by_key(|(pool, _)| pool.spec.hourly_price_micros);
    Ok(all)
}

impl NodePools {
    pub(crate) fn new(dependencies: Dependencies) -> Self {
        NodePools {
            dependencies,
            timers: BTreeMap::new(),
            workers: InFlight::default(),
        }
    }
}

impl Applier for NodePools {
    const NAME: &'static str = "node pools";
    const ACTOR: &'static str = "applier:pools@{node}";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Outside;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        for error in self.workers.take_errors() {
            pass.failed(error);
        }
        let pools = pass.read(read);
        let keys = BTreeSet::from_iter(pools.iter().map(|(pool, _)| key(pool)));
        self.workers.retain(|key| keys.contains(key));
        self.timers.retain(|key, _| keys.contains(key));
        if pools.is_empty() {
            pass.clear_alarms();
            return Ok(Next::new("no pools"));
        }
        // In this order: a node that the pools see as drained is drained in the snapshot, and replicas that the snapshot shows on a
        // node are no longer among the shortages.
        let (snapshot, _) = self.dependencies.snapshots.current();
        let mut shortages = Shortages::clone(&self.dependencies.shortages.get());
        let site = Site::new(&snapshot.desired, pass.now());
        for (pool, machines) in &pools {
            let members = site.members(machines);
            let timers = self.timers.entry(key(pool)).or_default();
            let resize = autoscale::plan(&site, (pool, &members), &mut shortages, timers);
            let mut commands = lifecycle::plan(pool, &members, site.now);
            if commands.is_empty() {
                commands.extend(resize);
            }
            for command in commands {
                pass.propose(command).await?;
            }
            let worker = Worker::new(pass.clone(), self.dependencies.clone(), pool.spec.name.clone());
            self.workers.start(key(pool), &pool.spec.name, worker.run());
        }
        let alarms = Vec::from_iter(
            pools
                .iter()
                .flat_map(|(pool, _)| autoscale::alarms(pool, &shortages)),
        );
        pass.set_alarms(alarms);
        let names = Vec::from_iter(pools.iter().map(|(pool, _)| pool.spec.name.as_str()));
        Ok(Next::new(format!("managing {}", names.join(", "))))
    }

    fn step_down(&mut self) {
        self.timers.clear();
        self.workers = InFlight::default();
    }

    async fn woken(&mut self) {
        self.workers.finished().await;
    }
}
