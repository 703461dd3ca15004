use super::types::*;
use super::{Event, kubernetes, query};
use crate::access::{Hash, Kind, Needs, Objects, Verb};
use crate::core::{
    Accepted, Context, Decision, DiskEffect, NameError, NodeId, Properties, Stop, View, check_label_key,
    check_label_value, check_length,
};
use crate::deployments::nodes::{self, LABELS_MAX};
use crate::machines::registry::{self, Machine, Serial, State};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Create a join token from its hash.
    Invite {
        token: Hash,
        valid_ms: u64,
        invitation: Invitation,
    },
    /// Use a join token. Repeating this with a key that has joined changes nothing.
    Join {
        token: Hash,
        key: Hash,
        host_name: String,
        /// The highest ID of any member.
        last_member: NodeId,
    },
    /// Record the address and the version of an agent that has connected.
    Register {
        node: NodeId,
        registration: Registration,
    },
    /// The leader has had no heartbeat from an agent for too long, or has one again.
    SetLost {
        node: NodeId,
        is_lost: bool,
    },
    SetRoles {
        node: NodeId,
        ingress: Option<bool>,
        builder: Option<bool>,
    },
    /// Copy the current name and labels of an agent's machine.
    Inherit {
        node: NodeId,
    },
    /// Revoke an agent.
    Remove {
        node: NodeId,
    },
    SetKubernetes(Box<kubernetes::Declaration>),
    /// Invalidate a join token, if it is still unused.
    Revoke {
        token: Hash,
    },
    /// The leader cannot reach a node whose replicas it does not replace, or can again.
    SetUnreachable {
        node: NodeId,
        is_unreachable: bool,
    },
}

/// The command that revokes an agent and forgets its labels and its drain.
pub fn removal(node: NodeId) -> crate::Command {
    crate::Command::Batch(removal_steps(node).into())
}

/// The commands of [`removal`], for a larger batch.
pub fn removal_steps(node: NodeId) -> [crate::Command; 2] {
    [
        crate::Command::Agents(Command::Remove { node }),
        crate::Command::Nodes(nodes::Command::Forget { node }),
    ]
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            Command::Invite { .. } | Command::SetKubernetes(_) => DiskEffect::Grows,
            Command::Remove { .. } | Command::Revoke { .. } => DiskEffect::Frees,
            _ => DiskEffect::Keeps,
        }
    }

    fn feature_level(&self) -> u32 {
        FEATURE_LEVEL
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        need(Verb::Write, Kind::Cluster, Objects::ONLY);
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("node {node} is not an agent; see `onward node list`, and manage servers with `onward cluster`")]
    NotFound { node: NodeId },
    #[error(transparent)]
    Name(#[from] NameError),
    #[error("the lifetime of a join token must be between 1 ms and 7 days (got {valid_ms} ms)")]
    Lifetime { valid_ms: u64 },
    #[error(
        "the join token is unknown, already used, expired or revoked; create a new one with `onward node invite`"
    )]
    TokenInvalid,
    #[error("too many {what} (maximum {max})")]
    TooMany { what: String, max: usize },
    #[error("machine `{serial}` is not registered, or is being retired")]
    Machine { serial: Serial },
    #[error("node {node} is a Kubernetes cluster, which has no roles and cannot be replaced by an agent")]
    Kubernetes { node: NodeId },
    #[error("agent {node} is already named `{name}`; choose another name")]
    NameTaken { name: String, node: NodeId },
    #[error(
        "Kubernetes cluster `{name}` uses the namespace `{namespace}`, which cannot be changed; add the other \
         namespace under another name"
    )]
    Namespace { name: String, namespace: String },
}

pub(super) fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}

pub(super) fn valid(checked: Result<(), NameError>) -> Result<(), Stop<Refusal>> {
    checked.map_err(|error| Stop::Refuse(Refusal::Name(error)))
}

pub(super) fn at_most(what: &str, count: usize, max: usize) -> Result<(), Stop<Refusal>> {
    if count <= max {
        return Ok(());
    }
    let what = what.to_owned();
    refuse(Refusal::TooMany { what, max })
}

fn existing(view: &dyn View, node: NodeId) -> Result<Agent, Stop<Refusal>> {
    query::get(view, node)?.ok_or(Stop::Refuse(Refusal::NotFound { node }))
}

fn existing_machine_agent(view: &dyn View, node: NodeId) -> Result<Agent, Stop<Refusal>> {
    if kubernetes::get(view, node)?.is_some() {
        return refuse(Refusal::Kubernetes { node });
    }
    existing(view, node)
}

pub(super) fn check_labels(labels: &BTreeMap<String, String>) -> Result<(), Stop<Refusal>> {
    at_most("labels", labels.len(), LABELS_MAX)?;
    for (name, value) in labels {
        valid(check_label_key("label", name))?;
        valid(check_label_value(&format!("value of label `{name}`"), value))?;
    }
    Ok(())
}

/// The ID for a new agent, of which there are `count` so far.
pub(super) fn next_id(view: &dyn View, count: usize, last_member: NodeId) -> Result<NodeId, Stop<Refusal>> {
    at_most("agents", count + 1, AGENTS_MAX)?;
    let floor = (last_member.0.min(u64::MAX / 2) / ID_GAP + 1) * ID_GAP;
    Ok(NodeId(LAST.get(view, &())?.unwrap_or(0).max(floor) + 1))
}

fn in_service(view: &dyn View, serial: &Serial) -> Result<Machine, Stop<Refusal>> {
    match registry::get(view, serial)? {
        Some(machine) if !matches!(machine.status.state, State::Retiring | State::Retired) => Ok(machine),
        _ => refuse(Refusal::Machine {
            serial: serial.clone(),
        }),
    }
}

fn if_changed(is_changed: bool, event: Event) -> Decision<Event, Refusal> {
    Ok(if is_changed {
        Accepted::event(event)
    } else {
        Accepted::unchanged()
    })
}

pub fn decide(view: &dyn View, ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    match *command {
        Command::Invite {
            token,
            valid_ms,
            ref invitation,
        } => invite(view, ctx, token, valid_ms, invitation),
        Command::Join {
            token,
            key,
            ref host_name,
            last_member,
        } => join(view, ctx, token, key, host_name, last_member),
        Command::Register {
            node,
            ref registration,
        } => {
            valid(check_length(
                "agent address",
                &registration.address,
                TEXT_BYTES_MAX,
            ))?;
            valid(check_length(
                "agent version",
                &registration.version,
                TEXT_BYTES_MAX,
            ))?;
            let is_changed = existing(view, node)?.registration.as_ref() != Some(registration);
            let registration = registration.clone();
            if_changed(is_changed, Event::Registered { node, registration })
        }
        Command::SetLost { node, is_lost } => {
            let event = if is_lost {
                Event::Lost { node }
            } else {
                Event::Returned { node }
            };
            if_changed(existing(view, node)?.lost_since.is_some() != is_lost, event)
        }
        Command::SetRoles {
            node,
            ingress,
            builder,
        } => {
            let before = existing_machine_agent(view, node)?.roles;
            let roles = Roles {
                ingress: ingress.unwrap_or(before.ingress),
                builder: builder.unwrap_or(before.builder),
            };
            if_changed(roles != before, Event::RolesChanged { node, roles })
        }
        Command::Inherit { node } => {
            let agent = existing(view, node)?;
            let Some(serial) = &agent.machine else {
                return Ok(Accepted::unchanged());
            };
            let (name, labels) = query::inheritance(view, &in_service(view, serial)?)?;
            let is_changed = name != agent.name || labels != agent.labels;
            if_changed(is_changed, Event::Inherited { node, name, labels })
        }
        Command::Remove { node } => {
            existing(view, node)?;
            Ok(Accepted::event(Event::Removed { node }))
        }
        Command::SetKubernetes(ref declaration) => kubernetes::declare(view, declaration),
        Command::SetUnreachable { node, is_unreachable } => if_changed(
            existing(view, node)?.is_unreachable != is_unreachable,
            Event::ReachabilityChanged { node, is_unreachable },
        ),
        Command::Revoke { token } => if_changed(
            TOKENS.contains(view, &token.to_vec())?,
            Event::TokenEnded { token },
        ),
    }
}

fn invite(
    view: &dyn View,
    ctx: &Context,
    token: Hash,
    valid_ms: u64,
    invitation: &Invitation,
) -> Decision<Event, Refusal> {
    if !(1..=TOKEN_MS_MAX).contains(&valid_ms) {
        return refuse(Refusal::Lifetime { valid_ms });
    }
    if let Some(name) = &invitation.name {
        valid(check_label_key("agent name", name))?;
    }
    check_labels(&invitation.labels)?;
    if let Some(serial) = &invitation.machine {
        in_service(view, serial)?;
    }
    if let Some(node) = invitation.replaces {
        existing_machine_agent(view, node)?;
    }
    let mut events = Vec::new();
    let mut unused = 0;
    for (token, row) in query::tokens(view)? {
        let is_superseded = invitation.machine.is_some() && row.invitation.machine == invitation.machine;
        if !is_superseded && query::if_open(view, ctx.now, token, row)?.is_some() {
            unused += 1;
            continue;
        }
        events.push(Event::TokenEnded { token });
    }
    at_most("unused join tokens", unused + 1, TOKENS_MAX)?;
    events.push(Event::Invited {
        token,
        invitation: invitation.clone(),
        expires: ctx.now.plus(valid_ms),
    });
    Ok(Accepted::events(events))
}

fn join(
    view: &dyn View,
    ctx: &Context,
    token: Hash,
    key: Hash,
    host_name: &str,
    last_member: NodeId,
) -> Decision<Event, Refusal> {
    let agents = query::list(view)?;
    if agents.values().any(|agent| agent.key == key) {
        return Ok(Accepted::unchanged());
    }
    let open = match TOKENS.get(view, &token.to_vec())? {
        Some(row) => query::if_open(view, ctx.now, token, row)?,
        None => None,
    };
    let Some(invitation) = open.map(|open| open.invitation) else {
        return refuse(Refusal::TokenInvalid);
    };
    let replaced = match (&invitation.machine, invitation.replaces) {
        (Some(serial), _) => query::of_machine(view, serial)?,
        (None, Some(node)) => Some((node, existing(view, node)?)),
        (None, None) => None,
    };
    let node = match &replaced {
        Some((node, _)) => *node,
        None => next_id(view, agents.len(), last_member)?,
    };
    let replaced = replaced.map(|(_, agent)| agent);
    let machine = invitation.machine.or_else(|| replaced.as_ref()?.machine.clone());
    let (name, labels) = match &machine {
        Some(serial) => query::inheritance(view, &in_service(view, serial)?)?,
        None => {
            let (old_name, mut labels) = replaced.map(|it| (Some(it.name), it.labels)).unwrap_or_default();
            labels.extend(invitation.labels);
            let reported = check_label_key("host name", host_name)
                .ok()
                .map(|()| host_name.to_owned());
            let name = invitation.name.or(old_name).or(reported);
            (name.unwrap_or_else(|| format!("agent-{node}")), labels)
        }
    };
    let joined = Event::Joined {
        node,
        name,
        key,
        roles: invitation.roles,
        machine,
        labels,
    };
    Ok(Accepted::events(vec![Event::TokenEnded { token }, joined]))
}
