//! Founds the site, and changes which hosts are its nodes.

use super::log::Log;
use crate::checks::known::KnownFault;
use crate::host::Host;
use crate::site::State;
use crate::workloads::{self, Workload};
use onward_node::{ChangeError, ChangeRefusal, Changed};
use onward_statemachine::deployments::addons::replication;
use onward_statemachine::deployments::agents::{self, Invitation, Roles};
use onward_statemachine::deployments::{data, nodes};
use onward_statemachine::recovery::{self, Cause, Drill, fixups, numbers};
use onward_statemachine::standby::{self, Fork};
use onward_statemachine::{Command, Millis, NodeId, Reply, Revision, secrets, system};
use rand::RngExt;
use std::collections::{BTreeMap, BTreeSet};

const VOTERS: usize = 3;
/// The voters, one observer, and then the agents.
pub const HOSTS: usize = 7;
/// The agent that has the label `role=batch`.
const BATCH_HOST: usize = HOSTS - 1;

impl State {
    pub fn found(&mut self) {
        self.cluster.id = self.new_id();
        let level = system::FEATURE_LEVEL_MAX;
        self.land(Command::System(system::Command::RaiseFeatureLevel { level }));
        self.land(Command::Secrets(secrets::Command::SetKey {
            by_servers: vec![1],
            by_recovery: vec![1],
            sealed: BTreeMap::new(),
            expect: Revision(0),
        }));
        for index in 0..HOSTS {
            self.hosts.push(Host::new(index > VOTERS));
            self.join(index, None);
        }
    }

    /// Makes a host a node. An agent may take over the ID of another.
    pub fn join(&mut self, host: usize, replaces: Option<NodeId>) {
        let is_observer = self.cluster.voters.len() >= VOTERS && self.cluster.observers.is_empty();
        let node = if self.hosts[host].is_agent {
            self.admit_agent(replaces)
        } else {
            self.admit_server(is_observer)
        };
        self.seat(host, node);
    }

    pub fn join_as_voter(&mut self, host: usize) {
        let node = self.admit_server(false);
        self.seat(host, node);
    }

    fn seat(&mut self, host: usize, node: NodeId) {
        self.hosts[host].node = Some(node);
        self.note(|| format!("host-{host} joins as node {node}"));
        if host == BATCH_HOST {
            let set = [("role".to_owned(), "batch".to_owned())].into();
            self.land(Command::Nodes(nodes::Command::SetLabels {
                node,
                set,
                remove: BTreeSet::new(),
            }));
        }
        self.reconnect();
    }

    fn admit_agent(&mut self, replaces: Option<NodeId>) -> NodeId {
        let (token, key) = self.random.random();
        let invitation = Invitation {
            roles: Roles {
                ingress: false,
                builder: true,
            },
            replaces,
            ..Invitation::default()
        };
        self.land(Command::Agents(agents::Command::Invite {
            token,
            valid_ms: 1000,
            invitation,
        }));
        let last_member = self.read(system::last_node_id);
        self.land(Command::Agents(agents::Command::Join {
            token,
            key,
            host_name: String::new(),
            last_member,
        }));
        let mut agents = self.read(agents::list).into_iter();
        agents
            .find(|(_, agent)| agent.key == key)
            .expect("it has joined")
            .0
    }

    fn admit_server(&mut self, is_observer: bool) -> NodeId {
        let allocate = system::Command::AllocateNodeId {
            above: self.cluster.last_member,
        };
        let Reply::System(system::Reply::NodeId(node)) = self.land(Command::System(allocate)) else {
            unreachable!("the reply is an ID");
        };
        self.cluster.last_member = node;
        if is_observer {
            self.cluster.observers.insert(node);
            self.record_observers();
        } else {
            self.cluster.voters.insert(node);
        }
        node
    }

    fn record_observers(&mut self) {
        let (nodes, after) = (self.cluster.observers.clone(), self.read(standby::get).modified);
        self.land(Command::System(system::Command::SetObservers { nodes, after }));
    }

    /// Whether these servers could elect a leader once the temporary faults have ended.
    pub fn could_lead(&self, voters: &BTreeSet<NodeId>) -> bool {
        let exists = |node: &&NodeId| self.host_of(**node).is_some_and(|host| !self.hosts[host].is_lost);
        voters.iter().filter(exists).count() * 2 > voters.len()
    }

    pub fn remove_server(&mut self, id: NodeId) -> Result<Changed, ChangeError> {
        let mut voters = self.cluster.voters.clone();
        voters.remove(&id);
        if self.cluster.leader.is_none() || !self.could_lead(&voters) {
            return Err(ChangeError::NoLeader);
        }
        self.cluster.voters = voters;
        if self.cluster.observers.remove(&id) {
            self.record_observers();
        }
        self.land(Command::Nodes(nodes::Command::Forget { node: id }));
        self.leave(id);
        Ok(Changed::Removed { id })
    }

    /// A node that is no longer in the cluster stops its apps, and exits.
    pub fn leave(&mut self, node: NodeId) {
        if let Some(host) = self.host_of(node) {
            self.power_off(host);
            self.hosts[host].node = None;
        }
    }

    pub fn switch_site(&mut self) -> Result<(), ChangeError> {
        let responds = |node: &NodeId| self.host_of(*node).is_some_and(|host| self.is_connected(host));
        if self.cluster.observers.is_empty() || !self.cluster.observers.iter().all(responds) {
            return Err(ChangeRefusal::NotTheStandbySite {
                observers: Vec::new(),
            }
            .into());
        }
        std::mem::swap(&mut self.cluster.voters, &mut self.cluster.observers);
        self.record_observers();
        self.reconnect();
        Ok(())
    }

    /// Activates an observer after the loss of the active site. The other nodes have to join again.
    pub fn force_switch(&mut self) {
        let exists = |node: &NodeId| self.host_of(*node).is_some_and(|host| !self.hosts[host].is_lost);
        let Some(node) = self.cluster.observers.iter().copied().find(exists) else {
            return;
        };
        let servers = Vec::from_iter(self.cluster.voters.union(&self.cluster.observers).copied());
        let others = Vec::from_iter(servers.into_iter().filter(|it| *it != node));
        let former_cluster = self.cluster.id.to_string();
        others.iter().for_each(|other| self.leave(*other));
        self.begin_cluster();
        self.cluster.voters.insert(node);
        let fork = Fork {
            former_cluster,
            cluster: self.cluster.id.to_string(),
            shared: self.cluster.log.revision,
            node,
            followers: BTreeSet::new(),
            former_members: others.into_iter().map(|it| (it, String::new())).collect(),
        };
        let drill = self.read(recovery::drill);
        self.recover(
            Cause::ForcedActivation,
            drill,
            vec![Command::System(system::Command::Fork { fork })],
        );
    }

    /// Shuts the site down, and restores a backup on one server. The other nodes have to join again.
    pub fn restore_cluster(&mut self, backup: Log, copied_at: Millis, host: usize, is_drill: bool) {
        self.begin_cluster();
        for other in &mut self.hosts {
            other.former_agent = other
                .node
                .take()
                .filter(|_| other.is_agent)
                .or(other.former_agent);
        }
        self.cluster.log = backup;
        let drill = is_drill.then_some(Drill {
            suspends_tokens: None,
            copied_at,
        });
        self.recover(Cause::Restore, drill, self.read(recovery::interruptions));
        if is_drill {
            self.land_all(self.read(fixups::stop_apps));
        }
        self.record_observers();
        self.join(host, None);
    }

    fn begin_cluster(&mut self) {
        self.cluster.id = self.new_id();
        self.cluster.voters.clear();
        self.cluster.observers.clear();
        for host in 0..self.hosts.len() {
            self.power_off(host);
        }
    }

    fn recover(&mut self, cause: Cause, drill: Option<Drill>, mut first: Vec<Command>) {
        let shared = self.cluster.log.revision;
        self.cluster.log.revision = numbers::skipped_revision(shared, self.now());
        first.push(Command::Recovery(recovery::Command::Begin {
            cause,
            shared,
            serial: 1,
            drill,
        }));
        self.land_all(first);
        self.land_all(self.read(|view| fixups::end_instances(view, "the cluster was recovered")));
        self.land_all(self.read(fixups::lose_agents));
        self.land_all(self.read(data::interruptions));
        if let Some(service) = self.read(|view| Workload::Shop.owner(view))
            && self
                .read(|view| replication::get(view, &workloads::database()))
                .is_some()
        {
            self.excuse(&service, KnownFault::MemberRecovery);
        }
        self.hosts.iter_mut().for_each(|host| host.replica = None);
        self.reconnect();
    }
}
