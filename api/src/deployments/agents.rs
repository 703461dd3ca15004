//! Invitations, roles and removal of agents. `/v1/nodes` lists them.

use crate::access::convert::hash;
use crate::convert::{ConvertFrom, time};
use crate::deployments::data::stranded::LeaveData;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::problem::{NO_KEYS, codes};
use crate::server::request::{Call, Fresh, Json, Params, Path};
use crate::subjects::{AffectedObjects, Subject};
use crate::wire::latest::apps::Event;
use crate::wire::nodes::{Agent, Invite, Invited, Roles};
use onward_access::VOUCHED_FOR;
use onward_node::Agents;
use onward_node::alarms::SiteAlarm;
use onward_statemachine::deployments::agents::{self, Command, Invitation, kubernetes};
use onward_statemachine::deployments::nodes;
use onward_statemachine::{Command as AnyCommand, Fault, NodeId, Reply, Span, View, access, secrets};
use std::collections::{BTreeMap, BTreeSet};

/// An agent that is marked as lost this soon after a key renewal may already have been offline during it.
const LOSS_NOTICED_MS: u64 = 10 * 60_000;

codes!(agents::Refusal {
    /// The node is not an agent.
    NotFound => 404 "agent_not_found",
    /// An agent's name, label, address or version is invalid.
    Name => 400 "agent_name",
    /// The lifetime of the join token is out of range.
    Lifetime => 400 "agent_token_lifetime",
    /// The join token is unknown, used, expired or revoked.
    TokenInvalid => 403 "agent_token_invalid",
    /// There would be too many agents, join tokens or labels.
    TooMany => 409 "agent_too_many",
    /// The agent's machine is not registered, or is being retired.
    Machine => 409 "agent_machine",
    /// The node is a Kubernetes cluster rather than an agent.
    Kubernetes => 409 "agent_kubernetes",
    /// An agent has the name of the new Kubernetes cluster.
    NameTaken => 409 "agent_name_taken",
    /// The namespace of a Kubernetes cluster cannot be changed.
    Namespace => 409 "kubernetes_namespace",
});

endpoints! {
    tag "deployments";

    /// Create a join token for an agent from the hash of its secret
    NODE_INVITE => invite,
        All(Write, Cluster), writes, body<Invite>, answer<Invited>;

    /// Change whether an agent builds apps and serves the ingress
    NODE_SET_ROLES => set_roles,
        All(Write, Cluster), writes, body<Roles>, done;

    /// Remove an agent and revoke its key, or remove a Kubernetes cluster and its credentials
    NODE_REMOVE => remove,
        All(Write, Cluster), writes, query<LeaveData>, done;
}

async fn invite(app: App, call: Call, Json(invite): Json<Invite>) -> Answer {
    let keys = app.dependencies.keys.as_ref().ok_or_else(|| {
        NO_KEYS.because("agents connect over TLS, but this cluster has no keys; run `onward secure` first")
    })?;
    let command = Command::Invite {
        token: hash("hash", &invite.hash)?,
        valid_ms: invite.valid_ms,
        invitation: Invitation {
            roles: agents::Roles {
                ingress: invite.ingress,
                builder: invite.builder,
            },
            name: invite.name,
            labels: invite.labels,
            machine: None,
            replaces: invite.replaces.map(NodeId),
        },
    };
    let done = app.propose(call, AnyCommand::Agents(command)).await?;
    let members = app.dependencies.cluster.status().members;
    done.answer_with(&Invited {
        servers: members.into_iter().map(|member| member.http_url).collect(),
        fingerprint: keys.member_ca_fingerprint(),
    })
}

async fn set_roles(
    app: App,
    Path(node): Path<u64>,
    call: Call,
    Json(Roles { ingress, builder }): Json<Roles>,
) -> Answer {
    let node = NodeId(node);
    let command = Command::SetRoles {
        node,
        ingress,
        builder,
    };
    app.propose(call, AnyCommand::Agents(command)).await?.answer()
}

async fn remove(app: App, Path(node): Path<u64>, call: Call, Params(leave): Params<LeaveData>) -> Answer {
    let node = NodeId(node);
    // A repeated request finds the agent removed.
    if app
        .dependencies
        .reader
        .read(|view| agents::get(view, node))
        .is_some()
    {
        leave.check(&app, node).await?;
    }
    let mut command = agents::removal(node);
    let cluster = app.read(Fresh::default(), |view| {
        Ok(kubernetes::get(view, node)?.and(agents::get(view, node)?))
    });
    if let (AnyCommand::Batch(commands), Some(cluster)) = (&mut command, cluster.await?.value) {
        let name = kubernetes::secret(&cluster.name);
        commands.push(AnyCommand::Secrets(secrets::Command::Discard { name }));
    }
    app.propose_made(call, command, |reply| matches!(reply, Reply::Batch(_)))
        .await?
        .answer()
}

/// The way to a node, if it is an agent.
pub(crate) fn connection(app: &App, node: NodeId) -> Option<&dyn Agents> {
    let dependencies = &app.dependencies;
    dependencies.reader.read(|view| agents::get(view, node))?;
    dependencies.agents.as_deref()
}

fn state(agent: &agents::Agent) -> &'static str {
    match (&agent.registration, agent.lost_since) {
        (None, _) => "joined",
        (_, None) if agent.is_unreachable => "unreachable",
        (_, None) => "ready",
        (_, Some(_)) => "lost",
    }
}

/// The number of agents in each state, and an alarm for each lost one. A drained agent is expected to go down.
pub(crate) fn census(view: &dyn View) -> Result<(BTreeMap<String, u64>, Vec<SiteAlarm>), Fault> {
    let drained = nodes::drained(view)?;
    let renewal = access::last_key_renewal(view)?;
    let mut counts = BTreeMap::new();
    let mut alarms = Vec::new();
    for (node, agent) in agents::list(view)? {
        for name in ["joined", "ready", "unreachable", "lost"] {
            *counts.entry(name.to_owned()).or_default() += u64::from(name == state(&agent));
        }
        if agent.lost_since.is_none() || drained.contains_key(&node) {
            continue;
        }
        let name = agent.name;
        alarms.push(if kubernetes::get(view, node)?.is_some() {
            SiteAlarm::KubernetesDetached { name }
        } else if renewal.is_some_and(|renewal| agent.lost_since <= Some(renewal.at.plus(LOSS_NOTICED_MS))) {
            SiteAlarm::AgentMissedRotation {
                node,
                name,
                advice: rejoining(node),
            }
        } else {
            SiteAlarm::AgentLost { node, name }
        });
    }
    Ok((counts, alarms))
}

/// What to do about an agent that does not have the CA of the last key renewal.
fn rejoining(node: NodeId) -> String {
    format!(
        "unless it connects within {} of the rotation, it must join again: run `onward node invite --replaces \
         {node}`, and add `--force` to the printed command",
        Span(VOUCHED_FOR.as_millis() as u64)
    )
}

/// A warning for each agent that is offline while the cluster's keys are renewed.
pub(crate) fn warnings_of_renewal(view: &dyn View) -> Result<Vec<String>, Fault> {
    let mut warnings = Vec::new();
    for (node, agent) in agents::list(view)? {
        if !agent.is_ready() && kubernetes::get(view, node)?.is_none() {
            warnings.push(format!(
                "agent {node} ({}) is offline; {}",
                agent.name,
                rejoining(node)
            ));
        }
    }
    Ok(warnings)
}

impl ConvertFrom<agents::Agent> for Agent {
    fn convert_from(agent: agents::Agent) -> Self {
        let state = state(&agent).to_owned();
        let (address, version) = agent.registration.map(|it| (it.address, it.version)).unzip();
        Agent {
            name: agent.name,
            state,
            ingress: agent.roles.ingress,
            builder: agent.roles.builder,
            machine: agent.machine.map(|serial| serial.0),
            address,
            version,
            joined_at: time(agent.joined_at),
            lost_since: agent.lost_since.map(time),
        }
    }
}

impl ConvertFrom<agents::Event> for Event {
    fn convert_from(event: agents::Event) -> Self {
        let (node, step, detail) = match event {
            agents::Event::Invited {
                invitation, expires, ..
            } => {
                return Event::AgentInvited {
                    expires_at: time(expires),
                    machine: invitation.machine.map(|serial| serial.0),
                };
            }
            agents::Event::TokenEnded { .. } => return Event::AgentTokenEnded {},
            agents::Event::Joined { node, name, .. } => (node, "joined", Some(name)),
            agents::Event::Registered { node, registration } => (
                node,
                "registered",
                Some(format!(
                    "{}, version {}",
                    registration.address, registration.version
                )),
            ),
            agents::Event::Lost { node } => (node, "lost", None),
            agents::Event::Returned { node } => (node, "returned", None),
            agents::Event::ReachabilityChanged { node, is_unreachable } => (
                node,
                if is_unreachable { "unreachable" } else { "returned" },
                None,
            ),
            agents::Event::RolesChanged { node, roles } => (
                node,
                "roles_changed",
                Some(format!("ingress: {}, builder: {}", roles.ingress, roles.builder)),
            ),
            agents::Event::Inherited { node, name, .. } => (node, "inherited", Some(name)),
            agents::Event::Removed { node } => (node, "removed", None),
            agents::Event::KubernetesSet { node, cluster } => (
                node,
                "kubernetes_set",
                Some(format!("namespace {}", cluster.namespace)),
            ),
        };
        Event::Agent {
            node: node.0,
            step: step.to_owned(),
            detail,
        }
    }
}

impl AffectedObjects for agents::Event {
    fn affected_objects(&self, _: &mut BTreeSet<Subject>) {}
}
