//! The agents of `onward dev`. Each is a builder and has an ingress.

use super::{Flags, PortPlan, Process, READY_TIMEOUT, spawn, wait_ready};
use crate::config::Config;
use crate::private;
use anyhow::{Context, ensure};
use onward_agent::{JoinToken, is_joined};
use onward_api::client::{Client, hash_digits, new_secret};
use onward_api::wire::nodes::Invite;
use onward_api::wire::settings::Change;
use onward_listener::local;
use serde::Serialize;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use tokio::net::TcpStream;
use tokio::time::Instant;

pub const COUNT_MAX: i64 = 10;
/// The offset of the first agent's ports from the base port. Each agent has three.
const FIRST_PORT: u16 = 10;

pub struct Agent {
    name: String,
    dir: PathBuf,
    config: onward_agent::Config,
}

#[derive(Debug, Serialize)]
pub struct Output<'a> {
    pub id: u64,
    pub pid: u32,
    pub dir: &'a Path,
    pub ingress: String,
    ingress_tls: String,
}

/// Reads the configurations of the existing agents, and writes those of any additional ones.
pub fn lay_out(
    dir: &Path,
    server: &Config,
    flags: &Flags,
    ports: &mut PortPlan,
) -> anyhow::Result<Vec<Agent>> {
    let mut agents = Vec::new();
    for index in 0.. {
        let name = format!("agent{}", index + 1);
        let dir = dir.join(&name);
        let file = dir.join("onward.toml");
        if !file.exists() {
            if index >= flags.agents.unwrap_or(0) {
                break;
            }
            let mut port = |plus: u16| ports.port(FIRST_PORT + 3 * index + plus);
            let mut config = onward_agent::Config {
                data_dir: dir.join("data"),
                listen: Some(port(0)?),
                ..onward_agent::Config::default()
            };
            config.ingress.listen = Some(port(1)?);
            config.ingress.listen_tls = Some(port(2)?);
            config.apps.user.clone_from(&server.apps.user);
            config.apps.hooks_dir.clone_from(&server.apps.hooks_dir);
            let text = toml::to_string(&config)?;
            private::make_above(&dir)
                .and_then(|()| private::make_above(&config.data_dir))
                .and_then(|()| std::fs::write(&file, text))
                .with_context(|| format!("cannot write {}", file.display()))?;
        }
        let config = crate::agent::read_config(&file)?;
        agents.push(Agent { name, dir, config });
    }
    ensure!(
        flags
            .agents
            .is_none_or(|wanted| usize::from(wanted) == agents.len()),
        "--agents: the existing cluster in {} already has {} agents; omit --agents to resume it",
        dir.display(),
        agents.len()
    );
    Ok(agents)
}

/// Joins the agents that are new, starts all, and waits until each can run and serve apps.
pub async fn start<'a>(
    server: &Config,
    agents: &'a [Agent],
    children: &mut Vec<Process>,
) -> anyhow::Result<Vec<Output<'a>>> {
    let client = Client::new(vec![local::url(&server.data_dir)?])?;
    if agents
        .first()
        .is_some_and(|first| !is_joined(&first.config.data_dir))
    {
        let change = Change {
            set: [("apps.run_on_servers".to_owned(), false.into())]
                .into_iter()
                .collect(),
            ..Change::default()
        };
        client
            .settings_change(&change)
            .await
            .context("cannot set apps.run_on_servers")?;
    }
    let first = children.len();
    let mut outputs = Vec::new();
    for Agent { name, dir, config } in agents {
        if !is_joined(&config.data_dir) {
            join(&client, name, &config.data_dir)
                .await
                .with_context(|| format!("cannot join {name}"))?;
        }
        let id = onward_agent::node_of(&config.data_dir)?;
        // An agent that a user has removed would exit immediately.
        if !client
            .node_list()
            .await?
            .value
            .nodes
            .iter()
            .any(|node| node.node == id && node.agent.is_some())
        {
            continue;
        }
        let process = spawn(format!("agent {id}"), "agent", dir, &config.data_dir)?;
        let text = |address: Option<SocketAddr>| address.map(|it| it.to_string()).unwrap_or_default();
        outputs.push(Output {
            id,
            pid: process.child.id().unwrap_or_default(),
            dir,
            ingress: text(config.ingress.listen),
            ingress_tls: text(config.ingress.listen_tls),
        });
        children.push(process);
    }
    let deadline = Instant::now() + READY_TIMEOUT;
    for (output, process) in outputs.iter().zip(&mut children[first..]) {
        wait_ready(process, deadline, async || {
            is_ready(&client, output).await.unwrap_or(false)
        })
        .await?;
    }
    Ok(outputs)
}

async fn join(client: &Client, name: &str, data_dir: &Path) -> anyhow::Result<()> {
    let secret = new_secret();
    let invite = Invite {
        hash: hash_digits(&secret),
        valid_ms: READY_TIMEOUT.as_millis() as u64,
        name: Some(name.to_owned()),
        ingress: true,
        builder: true,
        ..Invite::default()
    };
    let invited = client.node_invite(&invite).await?.value;
    let token: JoinToken = format!("{secret}.{}", invited.fingerprint).parse()?;
    onward_agent::join(data_dir, &invited.servers, &token, false, READY_TIMEOUT).await?;
    Ok(())
}

async fn is_ready(client: &Client, output: &Output<'_>) -> Option<bool> {
    let nodes = client.node_list().await.ok()?.value.nodes;
    let node = nodes.into_iter().find(|node| node.node == output.id)?;
    let agent = node.agent?;
    let serves = !agent.ingress || TcpStream::connect(&output.ingress).await.is_ok();
    Some(agent.lost_since.is_none() && node.offer.is_some() && serves)
}
