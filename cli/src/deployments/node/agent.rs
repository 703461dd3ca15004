//! The commands of `onward node` that apply only to agents.

use super::resolve;
use crate::access::invitation::warn_if_shortened;
use crate::shell::{Failure, LabelChange, Result, Session, changes_of, duration, label_change};
use clap::{ArgGroup, Args};
use onward_api_client::client::SiteRequest;
use onward_api_client::client::{hash_digits, new_secret};
use onward_api_client::wire::nodes::{self, Agent, Roles};
use serde::Serialize;
use std::time::Duration;

/// Arguments of `node invite`.
#[derive(Debug, Args)]
pub struct Invite {
    /// The agent's name. Defaults to its host name
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// A label that the agent has from the start; may be repeated
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = label_change)]
    labels: Vec<LabelChange>,
    /// Let the agent build apps. It then receives the source code, logins and build secrets of what it builds
    #[arg(long)]
    builder: bool,
    /// Let the agent serve all routes and published ports. It then receives the routes' HTTPS certificates
    #[arg(long)]
    ingress: bool,
    /// The agent whose ID, name, labels, roles and app data the new one takes over, for example after a reinstall
    #[arg(long, value_name = "NODE")]
    replaces: Option<String>,
    /// How long the token is valid (maximum 7d)
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = duration)]
    expires: Duration,
}

/// Arguments of `node set`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("roles").args(["builder", "ingress"]).required(true).multiple(true))]
pub struct Set {
    /// The ID or the name of the agent
    node: String,
    /// Whether the agent builds apps
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    builder: Option<bool>,
    /// Whether the agent serves all routes and published ports
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    ingress: Option<bool>,
}

/// Arguments of `node remove`.
#[derive(Debug, Args)]
pub struct Remove {
    /// The ID or the name of the agent
    node: String,
    #[command(flatten)]
    data: super::data::DataOptions,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
}

#[derive(Debug, Serialize)]
struct InviteOutput {
    token: String,
    servers: Vec<String>,
    valid_ms: u64,
    revision: u64,
}

/// `agent`, with its roles.
pub(super) fn kind(agent: &Agent) -> String {
    let roles = [
        (true, "agent"),
        (agent.builder, "builder"),
        (agent.ingress, "ingress"),
    ];
    Vec::from_iter(roles.iter().filter(|(has, _)| *has).map(|(_, name)| *name)).join(", ")
}

/// An agent, and the apps that run on it.
pub(super) async fn find(session: &Session<'_>, id: u64) -> Result<(Agent, Vec<String>)> {
    let mut nodes = session.client.node_list().await?.value.nodes.into_iter();
    let found = nodes
        .find(|node| node.node == id)
        .and_then(|node| Some((node.agent?, node.apps)));
    found.ok_or_else(|| {
        Failure::Refused(format!(
            "node {id} is not an agent; see `onward node list`, and manage servers with `onward cluster`"
        ))
    })
}

pub(super) async fn invite(session: &mut Session<'_>, arguments: Invite) -> Result {
    let (labels, removed) = changes_of(arguments.labels)?;
    if let Some(name) = removed.first() {
        return Err(Failure::Refused(format!("--label {name}-: expected KEY=VALUE")));
    }
    let secret = new_secret();
    let mut invite = nodes::Invite {
        hash: hash_digits(&secret),
        valid_ms: u64::try_from(arguments.expires.as_millis()).unwrap_or(u64::MAX),
        name: arguments.name,
        labels,
        ingress: arguments.ingress,
        builder: arguments.builder,
        replaces: None,
    };
    if let Some(node) = &arguments.replaces {
        let node = resolve(session, node).await?;
        let (replaced, _) = find(session, node).await?;
        invite.replaces = Some(node);
        invite.ingress |= replaced.ingress;
        invite.builder |= replaced.builder;
    }
    if let Some(name) = &invite.name {
        let mut nodes = session.client.node_list().await?.value.nodes.into_iter();
        let has_name = |node: &nodes::Node| node.agent.as_ref().is_some_and(|agent| agent.name == *name);
        if let Some(other) = nodes.find(|node| has_name(node) && Some(node.node) != invite.replaces) {
            return Err(Failure::Refused(format!(
                "agent {0} is already named `{name}`; choose another name, or use `--replaces {0}`",
                other.node
            )));
        }
    }
    let invited = session.client.node_invite(&invite).await?;
    let made = InviteOutput {
        token: format!("{secret}.{}", invited.value.fingerprint),
        servers: invited.value.servers,
        valid_ms: invite.valid_ms,
        revision: invited.revision,
    };
    if !session.output.structured() {
        warn_if_shortened(session, arguments.expires).await;
        session
            .output
            .message("run this command on the new machine (the token works only once):");
    }
    session.output.show_secret(&made, |made| {
        format!(
            "echo {} | sudo onward agent join {}\n",
            made.token,
            made.servers.join(" ")
        )
    })
}

pub(super) async fn set(
    session: &mut Session<'_>,
    Set {
        node,
        builder,
        ingress,
    }: Set,
) -> Result {
    let node = resolve(session, &node).await?;
    let done = session
        .client
        .node_set_roles(node, &Roles { ingress, builder })
        .await?;
    session.output.done(&done, |done| {
        format!("agent {node}: roles set at revision {}", done.revision)
    })
}

pub(super) async fn remove(session: &mut Session<'_>, Remove { node, data, yes }: Remove) -> Result {
    let node = resolve(session, &node).await?;
    let (agent, apps) = find(session, node).await?;
    let mut action = format!("remove agent {node} ({})", agent.name);
    if !apps.is_empty() {
        action += &format!(", which still runs {}", apps.join(", "));
    }
    let nodes = session.client.node_list().await?.value.nodes;
    if nodes.iter().any(|it| it.node == node && it.kubernetes.is_some()) {
        return Err(Failure::Refused(format!(
            "node {node} is a Kubernetes cluster; use `onward kubernetes remove {}`",
            agent.name
        )));
    }
    if nodes.iter().all(|it| it.node == node || it.agent.is_none()) {
        session
            .output
            .message("warning: this is the last agent, so apps will run on the servers");
    }
    if data.confirm(session, node, &action, yes).await? {
        let requested = session
            .client
            .operation_begin_on_site(SiteRequest::EvacuateAndRemove(node))
            .await?;
        if let Some(revision) = super::data::wait_until_moved(session, &requested, &[node]).await? {
            let done = serde_json::json!({ "revision": revision });
            return session
                .output
                .done(&done, |_| format!("agent {node} removed at revision {revision}"));
        }
    }
    let done = if data.leave_data {
        session.client.node_remove_leaving_data(node).await?
    } else {
        session.client.node_remove(node).await?
    };
    session.output.done(&done, |done| {
        format!("agent {node} removed at revision {}", done.revision)
    })
}
