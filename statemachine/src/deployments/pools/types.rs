use crate::access::Hash;
use crate::core::{Millis, NodeId, Revision, Table, Tables};
use crate::deployments::agents::Roles;
use crate::deployments::apps::Reserve;
use crate::deployments::nodes::{Capacity, Offer};
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub const FEATURE_LEVEL: u32 = 11;
pub const POOLS_MAX: usize = 32;
/// The maximum size of one pool.
pub const MACHINES_MAX: u32 = 200;
/// The maximum length of a provider's ID for a machine.
pub const ID_BYTES_MAX: usize = 100;
/// Longer errors and reasons are cut.
pub const TEXT_BYTES_MAX: usize = 1000;
/// The node label whose value is the name of the node's pool.
pub const LABEL: &str = "pool";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spec {
    pub name: String,
    /// `ec2`, or the name of a hook.
    pub provider: String,
    /// The provider's options for new machines.
    pub template: BTreeMap<String, String>,
    pub credentials_secret: Option<String>,
    pub min: u32,
    pub max: u32,
    pub autoscale: bool,
    /// The declared price of one machine for one hour, in millionths of `currency`.
    pub hourly_price_micros: u64,
    pub currency: String,
    pub labels: BTreeMap<String, String>,
    pub roles: Roles,
    /// A script that runs on each new machine before the agent is installed.
    pub setup: String,
    /// The URLs at which the machines reach the servers. Empty for the URLs that the servers advertise.
    pub servers: Vec<String>,
    pub join_timeout_s: u32,
    pub idle_timeout_s: u32,
}

impl Spec {
    /// The labels of the agents that join.
    pub fn node_labels(&self) -> BTreeMap<String, String> {
        let mut labels = self.labels.clone();
        labels.insert(LABEL.to_owned(), self.name.clone());
        labels
    }

    /// Whether machines that are created from both specs are alike.
    pub fn builds_like(&self, other: &Spec) -> bool {
        self.provider == other.provider && self.template == other.template && self.setup == other.setup
    }
}

/// What the last machine that joined a pool could run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineProfile {
    pub capacity: Reserve,
    pub containers: bool,
    pub processes: bool,
}

impl MachineProfile {
    pub fn new(offer: Offer, capacity: &Capacity) -> Self {
        MachineProfile {
            capacity: capacity.amount(),
            containers: offer.containers,
            processes: offer.processes,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pool {
    pub spec: Spec,
    /// The number of active machines that it should have.
    pub size: u32,
    /// Its row is removed after its last machine.
    pub is_deleting: bool,
    /// Set by a restore, because the original site may still manage the machines.
    pub is_paused: bool,
    /// Whether a machine was ever requested.
    pub was_used: bool,
    /// Whether the provider was called since `spec` last changed.
    pub is_checked: bool,
    /// Why the last calls to the provider failed.
    pub error: Option<String>,
    /// The number of consecutive machines that never joined.
    pub failed_joins: u32,
    /// `None` until a machine has joined with the current template.
    pub profile: Option<MachineProfile>,
    pub created_at: Millis,
    pub created: Revision,
    /// The last change of `spec`.
    pub modified: Revision,
}

impl Pool {
    pub fn is_failing(&self) -> bool {
        self.error.is_some() || self.failed_joins > 0
    }

    /// The value that marks the pool's machines at the provider. The time distinguishes pools with the same name in sites that
    /// share an account. Unlike the cluster's ID, it survives a restore.
    pub fn tag(&self) -> String {
        format!("{}-{}", self.spec.name, self.created_at.0)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// It counts toward the pool's size.
    Active,
    Draining,
    Terminating(Cause),
}

/// Why a machine is terminated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    /// The pool has shrunk.
    Surplus,
    /// The provider has neither confirmed nor rejected the request for it.
    Unconfirmed,
    NeverJoined,
    /// Its agent was lost for longer than the join timeout.
    Lost,
    /// Its agent is unreachable, and the provider no longer lists it.
    Vanished,
    /// A user has removed its agent.
    Removed,
    /// It has the pool's tag, but had no row.
    Stray,
}

/// A machine of a pool. Its key has its name, which is also the name of its agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Machine {
    pub phase: Phase,
    /// When `phase` began.
    pub since: Millis,
    /// The provider's ID, once it is known.
    pub id: Option<String>,
    /// Its agent, once that was ready.
    pub node: Option<NodeId>,
    /// The hash of its join token; `None` for a stray machine.
    pub token: Option<Hash>,
    pub requested_at: Millis,
    pub created: Revision,
}

impl Machine {
    pub fn is_terminating(&self) -> bool {
        matches!(self.phase, Phase::Terminating(_))
    }

    /// Whether it counts toward the pool's maximum. Only a request that was given up does not.
    pub fn may_cost_money(&self) -> bool {
        self.id.is_some() || !self.is_terminating()
    }
}

/// The machines of one pool, by name.
pub type Machines = BTreeMap<String, Machine>;

impl Pool {
    /// How many machines are to be requested now.
    pub fn missing(&self, machines: &Machines) -> usize {
        let count = |counts: fn(&Machine) -> bool| machines.values().filter(|it| counts(it)).count();
        let below_size = (self.size as usize).saturating_sub(count(|it| it.phase == Phase::Active));
        let below_max = (self.spec.max as usize).saturating_sub(count(Machine::may_cost_money));
        if self.is_paused {
            0
        } else {
            below_size.min(below_max)
        }
    }
}

pub(super) const POOLS: Table<String, Pool> = Table::new(keys::NODE_POOLS, "node pools");
pub(super) const MACHINES: Table<(String, String), Machine> =
    Table::new(keys::POOL_MACHINES, "pool machines");
pub(crate) const TABLES: Tables = &[&POOLS, &MACHINES];
