//! Records in the log which secrets this server's settings name: a role without access to them cannot reach them
//! through an app either, whichever server runs it.

use crate::config::Config;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::secrets::{Command, SERVERS_FEATURE_LEVEL, of_servers};
use onward_statemachine::{Command as AnyCommand, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The time between two passes once the log is up to date.
const IDLE_INTERVAL: Duration = Duration::from_secs(30);

/// The secrets that settings name.
pub fn named(config: &Config) -> BTreeSet<String> {
    by_setting(config).map(|(_, name)| name.clone()).collect()
}

/// Each setting that names a secret, with that name.
pub fn by_setting(config: &Config) -> impl Iterator<Item = (&'static str, &String)> {
    let [of_backup, of_offload] =
        [&config.backup.s3, &config.offload.s3].map(|s3| s3.as_ref()?.credentials_secret.as_ref());
    [
        ("acme.binding_secret", config.acme.binding_secret.as_ref()),
        ("apps.registries_secret", config.apps.registries_secret.as_ref()),
        ("backup.s3.credentials_secret", of_backup),
        ("bmc.accounts_secret", Some(&config.bmc.accounts_secret)),
        ("git.credentials_secret", config.git.credentials_secret.as_ref()),
        ("netbox.token_secret", config.netbox.token_secret.as_ref()),
        ("offload.s3.credentials_secret", of_offload),
        ("sso.credentials_secret", config.sso.credentials_secret.as_ref()),
    ]
    .into_iter()
    .filter_map(|(setting, name)| Some((setting, name?)))
    .chain(config.git.ssh_keys.values().map(|name| ("git.ssh_keys", name)))
    .chain(
        config
            .apps
            .addon_servers
            .values()
            .map(|name| ("apps.addon_servers", name)),
    )
}

/// Keeps the log in step with the secrets that this server names; the leader removes the entries of servers that left.
pub struct ServerSecrets(pub BTreeSet<String>);

impl Applier for ServerSecrets {
    const NAME: &'static str = "secrets";
    const ACTOR: &'static str = "node:secrets@{node}";
    const SCOPE: Scope = Scope::EveryNode;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let next = Next::new("keeping track of which secrets the server settings refer to");
        if pass.status.feature_level < SERVERS_FEATURE_LEVEL {
            return Ok(next);
        }
        let members = pass.status.servers().map(|member| member.id).collect();
        let changes = plan(
            pass.read(of_servers).named,
            (pass.status.node, &self.0),
            pass.leads().then_some(&members),
        );
        if changes.is_empty() {
            return Ok(next.after(IDLE_INTERVAL));
        }
        for (node, names) in changes {
            pass.propose(AnyCommand::Secrets(Command::Name { node, names }))
                .await?;
        }
        Ok(next)
    }
}

/// The updates that the log lacks: this server's secret names, and the removal of those of former members.
fn plan(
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
    use onward_node::testing::SingleNode;

    #[tokio::test]
    async fn the_log_is_told_once() {
        let (node, mut applier) = (SingleNode::newest(), ServerSecrets(["bmc".to_owned()].into()));
        node.run_once(&mut applier).await.expect("a pass");
        assert_eq!(node.read(of_servers).named[&NodeId(1)], applier.0);
        let next = node.run_once(&mut applier).await.expect("a pass");
        assert_eq!(next.after, Some(IDLE_INTERVAL));
    }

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
            [acme]
            binding_secret = "binding"
            [netbox]
            token_secret = "netbox"
            [sso]

            credentials_secret = "sso"
            [backup.s3]
            endpoint = "https://s3.example"
            bucket = "b"
            credentials_secret = "store"
            [offload.s3]
            endpoint = "https://s3.example"
            bucket = "o"
            credentials_secret = "offload"
        "#;
        let catalog = onward_node::settings::OF_THE_SITE.iter();
        let of_secrets = catalog.filter(|setting| setting.name.ends_with("_secret"));
        assert_eq!(
            of_secrets.count(),
            settings.matches("_secret").count(),
            "a new one needs a line here"
        );
        let names = named(&toml::from_str(settings).expect("settings"));
        let expected = [
            "binding",
            "controllers",
            "deploy-key",
            "git",
            "netbox",
            "offload",
            "registries",
            "sso",
            "store",
        ];
        assert_eq!(names, expected.map(str::to_owned).into());
        assert_eq!(named(&Config::default()), BTreeSet::from(["bmc".to_owned()]));
    }

    #[test]
    fn the_log_hears_of_what_is_new_and_of_who_is_gone() {
        let names =
            |names: &[&str]| -> BTreeSet<String> { names.iter().map(|name| (*name).to_owned()).collect() };
        let known = BTreeMap::from([(NodeId(1), names(&["bmc"])), (NodeId(2), names(&["git"]))]);
        let members = BTreeSet::from([NodeId(1), NodeId(3)]);
        let own = names(&["bmc"]);
        let found = |names, members| plan(known.clone(), (NodeId(1), names), members);
        assert_eq!(found(&own, None), []);
        assert_eq!(found(&own, Some(&members)), [(NodeId(2), names(&[]))]);
        let other = names(&["other"]);
        assert_eq!(found(&other, None), [(NodeId(1), other.clone())]);
    }
}
