use super::kubernetes::{CLUSTERS, KubernetesCluster};
use super::types::*;
use crate::access::{Hash, Issuer};
use crate::core::{Context, Fault, Millis, NodeId, Txn};
use crate::machines::registry::Serial;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    Invited {
        token: Hash,
        invitation: Invitation,
        expires: Millis,
    },
    /// A join token was used, has expired, was revoked, or was superseded by a newer one for the same machine.
    TokenEnded {
        token: Hash,
    },
    /// A new agent joined, or took the place of the agent with this ID.
    Joined {
        node: NodeId,
        name: String,
        key: Hash,
        roles: Roles,
        machine: Option<Serial>,
        labels: BTreeMap<String, String>,
    },
    Registered {
        node: NodeId,
        registration: Registration,
    },
    Lost {
        node: NodeId,
    },
    Returned {
        node: NodeId,
    },
    RolesChanged {
        node: NodeId,
        roles: Roles,
    },
    /// The name or the labels of an agent's machine changed, or the labels of a Kubernetes cluster.
    Inherited {
        node: NodeId,
        name: String,
        labels: BTreeMap<String, String>,
    },
    Removed {
        node: NodeId,
    },
    KubernetesSet {
        node: NodeId,
        cluster: KubernetesCluster,
    },
    ReachabilityChanged {
        node: NodeId,
        is_unreachable: bool,
    },
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    match event {
        Event::Invited {
            token,
            invitation,
            expires,
        } => {
            let row = Token {
                invitation: invitation.clone(),
                expires: *expires,
            };
            TOKENS.put(txn, &token.to_vec(), &row);
            if let Some(issuer) = Issuer::of(txn, ctx)? {
                ISSUERS.put(txn, &token.to_vec(), &issuer);
            }
            return Ok(());
        }
        Event::TokenEnded { token } => {
            let token = token.to_vec();
            TOKENS.delete(txn, &token);
            if ISSUERS.contains(txn, &token)? {
                ISSUERS.delete(txn, &token);
            }
            return Ok(());
        }
        Event::Joined {
            node,
            name,
            key,
            roles,
            machine,
            labels,
        } => {
            let replaced = AGENTS.get(txn, &node.0)?;
            let agent = Agent {
                name: name.clone(),
                key: *key,
                roles: *roles,
                machine: machine.clone(),
                labels: labels.clone(),
                registration: replaced.as_ref().and_then(|it| it.registration.clone()),
                lost_since: replaced.as_ref().and_then(|it| it.lost_since),
                is_unreachable: false,
                replaced_at: replaced.filter(Agent::is_ready).map(|_| ctx.now),
                joined_at: ctx.now,
                modified: ctx.revision,
            };
            AGENTS.put(txn, &node.0, &agent);
            let last = LAST.get(txn, &())?.unwrap_or(0);
            LAST.put(txn, &(), &last.max(node.0));
        }
        Event::Registered { node, registration } => {
            change(txn, ctx, *node, |agent| {
                agent.registration = Some(registration.clone());
            })?;
        }
        Event::Lost { node } => change(txn, ctx, *node, |agent| agent.lost_since = Some(ctx.now))?,
        Event::Returned { node } => change(txn, ctx, *node, |agent| agent.lost_since = None)?,
        Event::RolesChanged { node, roles } => change(txn, ctx, *node, |agent| agent.roles = *roles)?,
        Event::Inherited { node, name, labels } => change(txn, ctx, *node, |agent| {
            agent.name.clone_from(name);
            agent.labels.clone_from(labels);
        })?,
        Event::Removed { node } => {
            AGENTS.delete(txn, &node.0);
            if CLUSTERS.contains(txn, &node.0)? {
                CLUSTERS.delete(txn, &node.0);
            }
        }
        Event::KubernetesSet { node, cluster } => CLUSTERS.put(txn, &node.0, cluster),
        Event::ReachabilityChanged { node, is_unreachable } => {
            change(txn, ctx, *node, |agent| agent.is_unreachable = *is_unreachable)?;
        }
    }
    crate::deployments::touch(txn, ctx);
    Ok(())
}

fn change(
    txn: &mut Txn<'_>,
    ctx: &Context,
    node: NodeId,
    edit: impl FnOnce(&mut Agent),
) -> Result<(), Fault> {
    let mut agent = AGENTS.expect(txn, &node.0)?;
    edit(&mut agent);
    agent.modified = ctx.revision;
    AGENTS.put(txn, &node.0, &agent);
    Ok(())
}
