//! The agents of a cluster. They are started, signalled and partitioned by the same functions as servers.

use super::config::Membership;
use super::{Cluster, POLL, START_TIMEOUT};
use anyhow::{Context, ensure};
use serde_json::{Value, json};
use std::time::Instant;

/// Makes an agent log every assignment that it accepts, in a format that a checker can read.
pub(super) const LOGGING: [(&str, &str); 2] = [
    ("ONWARD_LOG", "info,onward_agent::connection=debug"),
    ("ONWARD_LOG_FORMAT", "json"),
];

impl Cluster {
    /// The numbers of the agents' places. They differ from the node IDs that Onward assigns.
    pub fn agent_ids(&self) -> Vec<u64> {
        let mut ids = self.all_ids();
        ids.retain(|id| self.is_agent(*id));
        ids
    }

    pub(super) fn is_agent(&self, id: u64) -> bool {
        id > self.options.nodes
    }

    /// Invites an agent and runs `onward agent join` in its network namespace.
    pub(super) async fn join_agent(&self, id: u64) -> anyhow::Result<()> {
        let server = &self.node(1).http;
        let token = self.join_token(&format!("agent{id}")).await?;
        let config = self.write_config(id, &Membership::Initial)?;
        let config = config.to_str().context("the path is not valid UTF-8")?;
        let binary = self
            .options
            .binary
            .to_str()
            .context("the path is not valid UTF-8")?;
        let arguments = ["agent", "join", server, "--config", config];
        let joined = self.network.place(id).command(binary, &arguments, &token).await;
        joined
            .map(drop)
            .with_context(|| format!("agent {id} cannot join"))
    }

    /// Uses a server's local socket, because a cluster without access control accepts invitations only there.
    async fn join_token(&self, name: &str) -> anyhow::Result<String> {
        let socket = self.node(1).dir.join("data/onward.sock");
        ensure!(
            socket.exists(),
            "cannot invite agents: {} is missing, probably because the path is too long for a socket; shorten it with --dir or --name",
            socket.display()
        );
        let local = crate::client::http()
            .unix_socket(socket)
            .timeout(START_TIMEOUT)
            .build()?;
        let secret = onward_access::new_secret();
        let hash = onward_access::hash_digits(&secret);
        let invitation = json!({"hash": hash, "valid_ms": 60_000, "name": name, "builder": true});
        let deadline = Instant::now() + START_TIMEOUT;
        // A new cluster refuses invitations until it has raised its feature level.
        loop {
            let request = local
                .post("http://localhost/v1/nodes/invitations")
                .json(&invitation);
            let response: Value = request.send().await?.json().await?;
            if let Some(fingerprint) = response["fingerprint"].as_str() {
                return Ok(format!("{secret}.{fingerprint}"));
            }
            ensure!(Instant::now() < deadline, "cannot invite {name}: {response}");
            tokio::time::sleep(POLL).await;
        }
    }
}
