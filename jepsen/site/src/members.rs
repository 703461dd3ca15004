//! Adds servers and agents as the manual describes. Each step is repeated until it works, because a fault may strike.

use crate::host::{Host, Kind};
use crate::operator::{Outcome, items, text};
use crate::site::{SERVERS, Site};
use std::collections::BTreeSet;

impl Site<'_> {
    /// Runs a command that takes a node out of service. If it is refused because of app data, repeats it with a flag.
    pub async fn run_or_add(&self, line: &str, flag: &str) -> Outcome {
        let outcome = self.run(line).await;
        if outcome.is_ok() || !outcome.stderr.contains(flag) {
            return outcome;
        }
        self.run(&format!("{line} {flag}")).await
    }

    /// Joins a host that is shut down, optionally in place of a node whose data stays where it is.
    pub async fn join(&self, host: &Host<'_>, replaces: Option<u64>) -> anyhow::Result<()> {
        let flags = replaces.map_or(String::new(), |id| format!(" --replaces {id}"));
        let join = async || match host.kind {
            Kind::Server => self.join_server(host, &flags).await,
            Kind::Agent => self.join_agent(host, &flags).await,
        };
        self.wait_for(&format!("host {} has joined", host.number), join)
            .await?;
        host.enable();
        let is_ready = async || {
            let Ok(Some(listed)) = self.listed(host).await else {
                return false;
            };
            match host.kind {
                Kind::Agent => listed["agent"]["state"] == "ready",
                Kind::Server => {
                    listed["id"].as_u64() != replaces
                        && listed["voter"] == self.is_voter(host)
                        && self.try_query(host, "kv?prefix=none").await.is_some()
                }
            }
        };
        self.expect(&format!("host {} is ready", host.number), is_ready)
            .await
    }

    async fn join_server(&self, host: &Host<'_>, flags: &str) -> Option<()> {
        let role = if self.is_voter(host) { "" } else { " --observer" };
        let line = format!("cluster invite -o json{role}{flags}");
        let invitation = self.run_or_add(&line, "--leave-data").await.json();
        let line = format!(
            "join {} --ca-fingerprint {} {}{role}{flags}",
            invitation["url"].as_str()?,
            text(&invitation["authority"]),
            server_flags(host)
        );
        let joined = self.run_on(host, &line, &text(&invitation["secret"])).await;
        joined.is_ok().then_some(())
    }

    async fn join_agent(&self, host: &Host<'_>, flags: &str) -> Option<()> {
        let config = format!(
            "data_dir = {:?}\nlisten = \"{}:7402\"\n",
            host.data_dir(),
            host.ip
        );
        std::fs::write(host.config(), config).ok()?;
        let new = format!(" --name agent{} --builder", host.number);
        let line = format!(
            "node invite -o json{}",
            if flags.is_empty() { &new } else { flags }
        );
        let invitation = self.run(&line).await.json();
        let token = invitation["token"].as_str()?;
        let servers = Vec::from_iter(items(&invitation["servers"]).iter().map(text)).join(" ");
        let line = format!(
            "agent join {servers} --force --config {}",
            host.config().display()
        );
        self.run_on(host, &line, token).await.is_ok().then_some(())
    }

    /// Notes that these servers are now the voters.
    pub fn activate(&self, hosts: &[&Host<'_>]) {
        debug_assert!(hosts.iter().all(|host| SERVERS.contains(&host.number)));
        self.voters
            .replace(BTreeSet::from_iter(hosts.iter().map(|host| host.number)));
    }
}

/// The flags with which `init` and `join` set up a server on a host.
pub fn server_flags(host: &Host<'_>) -> String {
    format!(
        "--address {} --config {} --data-dir {}",
        host.ip,
        host.config().display(),
        host.data_dir().display()
    )
}
