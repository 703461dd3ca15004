//! Translates an app's container options, and its place in a group, for the container runtime.

use super::{Contained, ContainerDriver};
use crate::DriverError;
use bollard::models::{
    ContainerCreateBody, EndpointIpamConfig, EndpointSettings, HealthConfig, ImageConfig, NetworkingConfig,
    PortBinding,
};
use onward_statemachine::deployments::apps::{ContainerOptions, Name, Service, SourceId};
use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::path::PathBuf;

/// What a container needs besides its declaration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Setup {
    pub service: Option<Service>,
    /// The source that files are mounted from.
    pub commit: Option<SourceId>,
    /// The read-only files on this machine, by their path in the container.
    pub files: BTreeMap<String, PathBuf>,
    /// Set for the replica that gets the UDP ports.
    pub udp_address: Option<IpAddr>,
    /// Whether the app's `volumes` follow its image. Set for the replicas of an app that is built from its source.
    pub updates_volumes: bool,
}

impl Contained {
    /// The app whose data directory and network the container uses.
    pub(super) fn owner<'a>(&'a self, app: &'a Name) -> &'a Name {
        self.setup.service.as_ref().map_or(app, |service| &service.group)
    }
}

/// An image's configuration with the app's overrides.
pub(super) fn overridden(mut config: ImageConfig, options: &ContainerOptions) -> ImageConfig {
    if options.entrypoint.is_some() {
        config.entrypoint.clone_from(&options.entrypoint);
        config.cmd = None;
    }
    config.cmd = options.command.clone().or(config.cmd);
    config.user = options.user.clone().or(config.user);
    config.working_dir = options.working_dir.clone().or(config.working_dir);
    if let Some(health) = &options.health_command {
        let nanoseconds = |seconds: u32| Some(i64::from(seconds) * 1_000_000_000);
        config.healthcheck = Some(HealthConfig {
            test: Some([&["CMD".to_owned()], &health.words[..]].concat()),
            interval: nanoseconds(health.interval_s),
            timeout: nanoseconds(health.timeout_s),
            retries: Some(health.retries.into()),
            ..HealthConfig::default()
        });
    }
    config
}

/// `config` is the result of [`overridden`].
pub(super) fn apply(body: &mut ContainerCreateBody, options: &ContainerOptions, config: &ImageConfig) {
    if body.entrypoint.is_none() && (options.entrypoint.is_some() || options.command.is_some()) {
        body.entrypoint = Some(
            config
                .entrypoint
                .iter()
                .chain(&config.cmd)
                .flatten()
                .cloned()
                .collect(),
        );
    }
    if options.health_command.is_some() {
        body.healthcheck.clone_from(&config.healthcheck);
    }
    body.user.clone_from(&options.user);
    body.working_dir.clone_from(&options.working_dir);
    body.stop_signal.clone_from(&options.stop_signal);
    body.open_stdin = Some(options.keeps_stdin_open);
    let host = body.host_config.get_or_insert_default();
    host.shm_size = options.shm_mib.map(|mib| i64::from(mib) << 20).or(host.shm_size);
    host.readonly_rootfs = Some(options.is_read_only);
    host.cap_drop = Some(options.dropped_capabilities.iter().cloned().collect());
    host.tmpfs = Some(
        options
            .tmpfs
            .iter()
            .map(|(path, mib)| (path.clone(), format!("exec,mode=1777,size={mib}m")))
            .collect(),
    );
    let hosts = options
        .extra_hosts
        .iter()
        .map(|(name, address)| format!("{name}:{address}"));
    host.extra_hosts.get_or_insert_default().extend(hosts);
}

impl ContainerDriver {
    /// Adds the names and ports at which a replica is reached. The container of a command has none.
    pub(super) fn add_endpoints(
        &self,
        body: &mut ContainerCreateBody,
        order: &Contained,
    ) -> Result<(), DriverError> {
        let options = &order.container.options;
        body.hostname.clone_from(&options.hostname);
        if let Some(address) = order.setup.udp_address {
            for (listen, port) in &options.udp_ports {
                let binding = PortBinding {
                    host_ip: Some(address.to_string()),
                    host_port: Some(listen.to_string()),
                };
                body.exposed_ports
                    .get_or_insert_default()
                    .push(format!("{port}/udp"));
                let bindings = body
                    .host_config
                    .get_or_insert_default()
                    .port_bindings
                    .get_or_insert_default();
                bindings
                    .entry(format!("{port}/udp"))
                    .or_default()
                    .get_or_insert_default()
                    .push(binding);
            }
        }
        let Some(service) = &order.setup.service else {
            return Ok(());
        };
        let mut endpoint = EndpointSettings {
            aliases: Some(service.aliases.iter().chain([&service.name]).cloned().collect()),
            ..EndpointSettings::default()
        };
        // Clients such as nginx resolve a name once, and programs such as RabbitMQ name their files after the host.
        if order.pod.is_single {
            body.hostname
                .get_or_insert_with(|| format!("{:.63}", service.name.replace('_', "-")));
            let index = self.shared.data.service_index(&service.group, &service.name);
            let index = index.map_err(DriverError::io("cannot record the service's address"))?;
            endpoint.ipam_config =
                self.fixed_address(&service.group, index)
                    .map(|address| EndpointIpamConfig {
                        ipv4_address: Some(address.to_string()),
                        ..EndpointIpamConfig::default()
                    });
        }
        body.networking_config = Some(NetworkingConfig {
            endpoints_config: Some(HashMap::from([(self.network(&service.group), endpoint)])),
        });
        Ok(())
    }
}
