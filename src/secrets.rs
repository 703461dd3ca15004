//! Tells the log which secrets the settings of this server name: a role that is kept from these does not reach them by an
//! app either, whichever server runs it.

use crate::config::Config;
use onward_node::{NodeContext, Proposal, Role};
use onward_statemachine::secrets::{Command, SERVERS_FEATURE_LEVEL, of_servers};
use onward_statemachine::{Actor, Command as AnyCommand, NodeId, system};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use toml::{Table, Value};

/// Between two looks, while the log does not know, and after that.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
const IDLE_INTERVAL: Duration = Duration::from_secs(30);
/// How long a proposal waits for an outcome.
const DEADLINE_MS: u64 = 5_000;

/// The secrets that settings name: those that end with `_secret`, and the keys for ssh.
pub fn named(config: &Config) -> Result<BTreeSet<String>, toml::ser::Error> {
    let mut found = BTreeSet::new();
    collect(&Table::try_from(config)?, &mut found);
    Ok(found)
}

fn collect(settings: &Table, found: &mut BTreeSet<String>) {
    for (setting, value) in settings {
        match value {
            Value::String(name) if setting.ends_with("_secret") => drop(found.insert(name.clone())),
            Value::Table(keys) if setting == "ssh_keys" => {
                found.extend(keys.values().filter_map(Value::as_str).map(str::to_owned));
            }
            Value::Table(section) => collect(section, found),
            _ => {}
        }
    }
}

/// Keeps the log in step with the settings of this server; the leader has it forget those of servers that left.
pub async fn run(context: NodeContext, names: BTreeSet<String>) {
    let task = context.tasks.add("secrets", Vec::new());
    loop {
        let status = context.cluster.status();
        let known = context.reader.read(|view| {
            let is_early = system::gate(view)?.feature_level < SERVERS_FEATURE_LEVEL;
            Ok((!is_early).then_some(of_servers(view)?.named))
        });
        let members: BTreeSet<NodeId> = status.members.iter().map(|member| member.id).collect();
        let leads = status.role == Role::Leader;
        let news = known.map(|known| news(known, (status.node, &names), leads.then_some(&members)));
        let pause = match &news {
            Some(news) if news.is_empty() => IDLE_INTERVAL,
            _ => LOOK_INTERVAL,
        };
        task.set("tells the log which secrets are those of servers");
        for (node, names) in news.into_iter().flatten() {
            let command = AnyCommand::Secrets(Command::Name { node, names });
            let proposal = Proposal::new(Actor::new(&format!("node:secrets@{}", status.node)), command);
            if let Err(error) = context.proposer.propose(proposal, DEADLINE_MS).await {
                task.failed(error);
            }
        }
        tokio::time::sleep(pause).await;
    }
}

/// What the log does not know yet: the names of this server, and that others of which it knows some are no members.
fn news(
    mut known: BTreeMap<NodeId, BTreeSet<String>>,
    (node, names): (NodeId, &BTreeSet<String>),
    members: Option<&BTreeSet<NodeId>>,
) -> Vec<(NodeId, BTreeSet<String>)> {
    let own = known.remove(&node).unwrap_or_default();
    let own = (own != *names).then(|| (node, names.clone()));
    let is_gone = |node: &NodeId| members.is_some_and(|members| !members.contains(node));
    let gone = known
        .into_keys()
        .filter(is_gone)
        .map(|node| (node, BTreeSet::new()));
    own.into_iter().chain(gone).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_secret_of_the_settings_is_found() {
        let settings = r#"
            [bmc]
            accounts_secret = "controllers"
            [apps]
            registries_secret = "registries"
            [git]
            credentials_secret = "git"
            ssh_keys = { "github.com" = "deploy-key" }
            [backup.s3]
            endpoint = "https://s3.example"
            bucket = "b"
            credentials_secret = "store"
        "#;
        let found = |config: &Config| named(config).expect("settings are TOML");
        let names = found(&toml::from_str(settings).expect("settings"));
        let expected = ["controllers", "deploy-key", "git", "registries", "store"];
        assert_eq!(names, expected.map(str::to_owned).into());
        assert_eq!(found(&Config::default()), BTreeSet::from(["bmc".to_owned()]));
    }

    #[test]
    fn the_log_hears_of_what_is_new_and_of_who_is_gone() {
        let names =
            |names: &[&str]| -> BTreeSet<String> { names.iter().map(|name| (*name).to_owned()).collect() };
        let known = BTreeMap::from([(NodeId(1), names(&["bmc"])), (NodeId(2), names(&["git"]))]);
        let members = BTreeSet::from([NodeId(1), NodeId(3)]);
        let own = names(&["bmc"]);
        let found = |names, members| news(known.clone(), (NodeId(1), names), members);
        assert_eq!(found(&own, None), []);
        assert_eq!(found(&own, Some(&members)), [(NodeId(2), names(&[]))]);
        let other = names(&["other"]);
        assert_eq!(found(&other, None), [(NodeId(1), other.clone())]);
    }
}
