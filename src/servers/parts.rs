//! The handles by which a change of the settings reaches servers and appliers.

use super::listeners::Listeners;
use crate::config::Config;
use crate::settings::InForce;
use onward_appliers_backups as backups;
use onward_appliers_deployments::Deployments;
use onward_appliers_files as files;
use onward_appliers_machines::power::Controllers;
use onward_node::Live;
use onward_servers_dns::Queries;
use onward_servers_zeo as zeo;
use std::sync::Arc;

/// The parts of a node that settings of the site change.
pub struct Parts {
    pub listeners: Listeners,
    /// The settings in force. Parts without a handle follow their section of it.
    pub config: Live<Config>,
    pub dns: Queries,
    pub zeo: Live<zeo::Config>,
    pub files: Live<files::Config>,
    pub file_store: Arc<files::Content>,
    pub api_names: Live<Vec<String>>,
    pub ca_domains: Live<Vec<String>>,
    pub controllers: Arc<Controllers>,
    pub netbox: Live<onward_appliers_machines::netbox::Config>,
    pub deployments: Arc<Deployments>,
    pub backups: Arc<backups::Service>,
}

impl Parts {
    /// Puts settings in force, and returns why some are not. A part that cannot take its settings keeps those that it has.
    pub fn configure(&mut self, in_force: &InForce) -> Vec<String> {
        let (before, mut config) = (self.config.get(), in_force.config.clone());
        let mut failures = Vec::new();
        if config.dns != before.dns {
            failures.extend(self.dns.configure(&config.dns).err().map(anyhow::Error::from));
        }
        if config.backup != before.backup
            && let Err(error) = self.backups.configure(&config.backup)
        {
            failures.push(error);
            config.backup.clone_from(&before.backup);
        }
        if config.offload != before.offload
            && let Err(error) = self.file_store.configure_offload(&config.offload)
        {
            failures.push(error);
            config.offload.clone_from(&before.offload);
        }
        failures.extend(
            self.deployments
                .configure(&config.deployments())
                .err()
                .map(anyhow::Error::from),
        );
        self.zeo.set(config.zeo.clone());
        self.files.set(config.files.clone());
        self.api_names.set(config.acme.api_names.clone());
        self.ca_domains.set(config.acme.cluster_ca_domains.clone());
        self.controllers.configure(config.bmc.clone());
        self.netbox.set(config.netbox.clone());
        self.config.set(config);
        // Last, so that a port that opens answers by the new settings.
        failures.extend(
            self.listeners
                .place(in_force, |_| true)
                .into_iter()
                .map(|port| port.error),
        );
        failures.iter().map(|error| format!("{error:#}")).collect()
    }
}
