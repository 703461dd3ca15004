//! The servers. Consensus has a simulator of its own, so here the log is one store, and a connected majority has a leader.

pub mod log;
pub mod membership;
pub mod server;
mod services;

use crate::site::State;
use log::Log;
use onward_node::{ClusterStatus, Member, Role};
use onward_statemachine::{NodeId, Revision, system};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

/// How long the leader keeps what a server has reported.
const REPORT_LIFETIME: Duration = Duration::from_secs(3);

#[derive(Default)]
pub struct Cluster {
    pub id: Uuid,
    pub log: Log,
    pub voters: BTreeSet<NodeId>,
    pub observers: BTreeSet<NodeId>,
    pub last_member: NodeId,
    pub term: u64,
    /// The index of its host.
    pub leader: Option<usize>,
    /// Since when there has been a leader.
    pub led_since: Option<Instant>,
}

impl State {
    pub fn host_of(&self, node: NodeId) -> Option<usize> {
        self.hosts.iter().position(|host| host.node == Some(node))
    }

    /// Whether Onward on this host exchanges messages with a leader.
    pub fn is_connected(&self, host: usize) -> bool {
        self.cluster.leader.is_some() && self.hosts[host].responds()
    }

    fn responding_voters(&self) -> Vec<usize> {
        let hosts = self.cluster.voters.iter().filter_map(|node| self.host_of(*node));
        hosts.filter(|host| self.hosts[*host].responds()).collect()
    }

    /// Call this after each change to a host or to the members.
    pub fn reconnect(&mut self) {
        let voters = self.responding_voters();
        if voters.len() * 2 <= self.cluster.voters.len()
            || self.cluster.leader.is_some_and(|it| !voters.contains(&it))
        {
            self.cluster.leader = None;
            self.cluster.led_since = None;
        }
        for index in 0..self.hosts.len() {
            if self.is_connected(index) {
                self.hosts[index].replica = None;
            } else if !self.hosts[index].is_agent {
                self.hosts[index]
                    .replica
                    .get_or_insert_with(|| self.cluster.log.clone());
            }
        }
        self.changed.notify_waiters();
    }

    pub fn elect(&mut self) {
        if self.cluster.leader.is_none() {
            let voters = self.responding_voters();
            if voters.len() * 2 > self.cluster.voters.len() {
                let leader = voters[self.cluster.term as usize % voters.len()];
                self.cluster.term += 1;
                self.cluster.leader = Some(leader);
                self.cluster.led_since = Some(Instant::now());
                self.note(|| format!("host-{leader} is the leader"));
                self.reconnect();
            }
        }
        for index in 0..self.hosts.len() {
            if self.is_connected(index) {
                self.hosts[index].last_contact = (self.cluster.term, Instant::now());
            }
        }
    }

    fn member(&self, id: NodeId) -> Member {
        let contact = self.host_of(id).map(|host| self.hosts[host].last_contact);
        let silence = contact.map_or(Duration::MAX, |(_, at)| at.elapsed());
        Member {
            id,
            peer_address: String::new(),
            http_url: String::new(),
            voter: self.cluster.voters.contains(&id),
            matched: contact
                .filter(|(term, _)| *term == self.cluster.term)
                .map(|_| self.cluster.log.revision),
            last_contact_ms: Some(silence.as_millis().try_into().unwrap_or(u64::MAX)),
            disk: None,
            feature_level_max: (silence < REPORT_LIFETIME).then_some(system::FEATURE_LEVEL_MAX),
        }
    }

    /// The cluster as a server sees it.
    pub fn status(&self, host: usize) -> ClusterStatus {
        let cluster = &self.cluster;
        let applied = self.hosts[host].replica.as_ref().unwrap_or(&cluster.log).revision;
        let leader = cluster.leader.filter(|_| self.is_connected(host));
        ClusterStatus {
            cluster_id: cluster.id,
            node: self.hosts[host].node.unwrap_or(NodeId(0)),
            role: if leader == Some(host) {
                Role::Leader
            } else {
                Role::Follower
            },
            leader: leader.and_then(|leader| self.hosts[leader].node),
            term: cluster.term,
            last_log: applied,
            committed: applied,
            applied,
            snapshot: Revision(0),
            first_log: Revision(1),
            log_time: self.now(),
            members: cluster.voters.iter().map(|id| self.member(*id)).collect(),
            observers: cluster.observers.iter().map(|id| self.member(*id)).collect(),
            healthy: leader.is_some(),
            under_way: None,
            agreed: applied,
            oldest: Revision(0),
            journal_bytes: None,
            alarms: Vec::new(),
            notes: Vec::new(),
            feature_level: system::FEATURE_LEVEL_MAX,
            feature_level_max: system::FEATURE_LEVEL_MAX,
        }
    }
}
