//! Starts the parts of `onward cluster upgrade` on a server.

use super::Node;
use crate::launcher;
use onward_api::client::Client;
use onward_node::{Files, Live, applier};
use onward_upgrade::{Coordinator, Installation, Policy, Poller, ServerLink, Updater, version_in};
use std::sync::Arc;

impl Node {
    /// Returns the policy for the API.
    pub(super) fn start_upgrades(&self, files: Arc<dyn Files>) -> anyhow::Result<Policy> {
        let own = &self.layers.own;
        let process = launcher::process();
        let policy = Policy {
            config: Live::new(own.upgrade.clone()),
            version: version_in(process.version),
        };
        let updater = Updater {
            link: ServerLink {
                context: self.context.clone(),
                node: self.context.cluster.status().node,
            },
            files: files.clone(),
            installation: Installation::new(&own.data_dir),
            process,
            keys: Some(own.upgrade.keys.clone()),
            status: self.context.tasks.add("updater", Vec::new()),
        };
        let restart = self.restart.clone();
        self.spawn(async move {
            updater.run().await;
            restart.cancel();
        });

        let data_dir = std::path::absolute(&own.data_dir)?;
        // A data directory whose name is not text has no URL. The server still has to start.
        let api = onward_listener::local::url(&data_dir)
            .ok()
            .and_then(|url| Client::new(vec![url]).ok());
        let api = api.map(|client| client.with_actor("upgrade"));
        let (current, stored) = (policy.clone(), files.clone());
        self.follow(
            |config| Some(config.upgrade.clone()),
            move |config, context| {
                current.config.set(config.clone());
                let (files, api) = (stored.clone(), api.clone());
                applier::drive(Coordinator { config, files, api }, context)
            },
        );
        let current = policy.clone();
        self.follow(
            |config| config.upgrade.url.is_some().then(|| config.upgrade.clone()),
            move |config, context| {
                let download = data_dir.join("release.download");
                applier::drive(
                    Poller::new(config, current.clone(), files.clone(), download),
                    context,
                )
            },
        );
        Ok(policy)
    }
}
