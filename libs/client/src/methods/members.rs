//! Changes of the members, for clients.

use crate::endpoints::{CLUSTER_ADD, CLUSTER_REMOVE, CLUSTER_REPLACE, CLUSTER_TRANSFER};
use crate::transport::{Answer, Client, Done};
use crate::wire::members::{AdmittedMember, Leader, NewMember, Transfer};

/// Membership and leadership.
impl Client {
    /// Admits a node that will run at an address.
    pub async fn cluster_add(&self, peer_address: &str) -> Answer<AdmittedMember> {
        let peer_address = peer_address.to_owned();
        let call = CLUSTER_ADD.call().one_at_a_time();
        self.call(call.json(&NewMember { peer_address })).await
    }

    /// Admits a node that replaces a member.
    pub async fn cluster_replace(&self, gone: u64, peer_address: &str) -> Answer<AdmittedMember> {
        let peer_address = peer_address.to_owned();
        let call = CLUSTER_REPLACE.with(&[&gone])?.one_at_a_time();
        self.call(call.json(&NewMember { peer_address })).await
    }

    /// Removes a member.
    pub async fn cluster_remove(&self, node: u64) -> Done {
        let call = CLUSTER_REMOVE.with(&[&node])?;
        self.call(call.one_at_a_time()).await
    }

    /// Makes another voter the leader; by default the best one.
    pub async fn cluster_transfer(&self, to: Option<u64>) -> Answer<Leader> {
        let call = CLUSTER_TRANSFER.call().one_at_a_time();
        self.call(call.json(&Transfer { to })).await
    }
}
