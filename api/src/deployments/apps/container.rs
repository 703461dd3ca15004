//! Converts container options, and the services of groups.

use crate::convert::{Convert, ConvertFrom, TryConvertFrom};
use crate::wire::Invalid;
use crate::wire::latest::apps::{
    Container, File, HealthCommand, Mount, PublishedPort, RestartPolicy, Service,
};
use onward_statemachine::deployments::apps::{self, Content};
use std::collections::BTreeMap;

impl TryConvertFrom<Container> for apps::ContainerOptions {
    fn try_convert_from(container: Container) -> Result<Self, Invalid> {
        let mut extra_hosts = BTreeMap::new();
        for (name, address) in container.extra_hosts {
            let invalid = Invalid::new(format!("container.extra_hosts.{name}"), "expected an IP address");
            extra_hosts.insert(name, address.parse().map_err(|_| invalid)?);
        }
        let mut mounts = BTreeMap::new();
        for (path, mount) in container.mounts {
            let mount =
                mount_to_log(mount).map_err(|rule| Invalid::new(format!("container.mounts.{path}"), rule))?;
            mounts.insert(path, mount);
        }
        let mut udp_ports = BTreeMap::new();
        for PublishedPort { listen, port } in container.udp_ports {
            if udp_ports.insert(listen, port.unwrap_or(listen)).is_some() {
                return Err(Invalid::new(
                    "container.udp_ports",
                    format!("port {listen} is listed more than once"),
                ));
            }
        }
        Ok(apps::ContainerOptions {
            entrypoint: container.entrypoint,
            command: container.command,
            user: container.user,
            working_dir: container.working_dir,
            hostname: container.hostname,
            stop_signal: container.stop_signal,
            shm_mib: container.shm_mib,
            is_read_only: container.read_only,
            keeps_stdin_open: container.stdin_open,
            dropped_capabilities: container.cap_drop,
            health_command: container.health.map(|health| apps::HealthCommand {
                words: health.command,
                interval_s: health.interval_s.unwrap_or(30),
                timeout_s: health.timeout_s.unwrap_or(30),
                retries: health.retries.unwrap_or(3),
            }),
            tmpfs: container.tmpfs,
            placeholders: container.placeholders,
            extra_hosts,
            mounts,
            udp_ports,
        })
    }
}

/// The log has an app's `files` among its mounts, with relative paths.
pub(super) fn with_files(
    container: Container,
    files: BTreeMap<String, File>,
) -> Result<apps::ContainerOptions, Invalid> {
    let mut options: apps::ContainerOptions = container.try_convert()?;
    if let Some((path, _)) = options.files().next() {
        let rule =
            format!("`{path}` is not an absolute path; for a file in the app's directory, use `files`");
        return Err(Invalid::new("container.mounts", rule));
    }
    for (path, file) in files {
        let content = match (file.text, file.secret) {
            (Some(text), None) => Content::Text(text),
            (None, Some(name)) => Content::Secret(name),
            _ => {
                return Err(Invalid::new(
                    format!("files.{path}"),
                    "requires either `text` or `secret`",
                ));
            }
        };
        let mount = apps::Mount {
            volume: None,
            content: Some(content),
            is_read_only: false,
        };
        let relative = path.trim_start_matches("./").to_owned();
        options.mounts.insert(relative.clone(), mount);
        if options.files().all(|(it, _)| *it != relative) {
            let rule = "must be a path within the app's directory, such as `config/local.py`";
            return Err(Invalid::new(format!("files.{path}"), rule));
        }
    }
    Ok(options)
}

pub(super) fn without_files(
    mut options: apps::ContainerOptions,
) -> (Option<Container>, BTreeMap<String, File>) {
    let files = BTreeMap::from_iter(options.files().map(|(path, mount)| {
        let Mount { text, secret, .. } = mount.clone().convert();
        (path.clone(), File { text, secret })
    }));
    options.remove_files();
    (options.require_container().then(|| options.convert()), files)
}

fn mount_to_log(mount: Mount) -> Result<apps::Mount, &'static str> {
    let parse = |text: String| {
        let (file, digest) = text.rsplit_once('@')?;
        Some((file.to_owned(), digest.parse().ok()?))
    };
    let archive = mount
        .archive
        .map(|text| parse(text).ok_or("`archive` must be `NAME@SHA256`"))
        .transpose()?;
    let content = match (mount.source, mount.secret, mount.text) {
        (Some(path), None, None) => Some(Content::Source { path, archive }),
        (None, ..) if archive.is_some() => return Err("`archive` requires `source`"),
        (None, secret, None) => secret.map(Content::Secret),
        (None, None, text) => text.map(Content::Text),
        _ => return Err("set only one of `source`, `secret` and `text`"),
    };
    Ok(apps::Mount {
        volume: mount.volume,
        is_read_only: mount.read_only,
        content,
    })
}

impl ConvertFrom<apps::Mount> for Mount {
    fn convert_from(stored: apps::Mount) -> Self {
        let mut mount = Mount {
            volume: stored.volume,
            read_only: stored.is_read_only,
            ..Mount::default()
        };
        match stored.content {
            Some(Content::Source { path, archive }) => {
                mount.source = Some(path);
                mount.archive = archive.map(|(file, digest)| format!("{file}@{digest}"));
            }
            Some(Content::Secret(name)) => mount.secret = Some(name),
            Some(Content::Text(text)) => mount.text = Some(text),
            None => {}
        }
        mount
    }
}

impl ConvertFrom<apps::ContainerOptions> for Container {
    fn convert_from(options: apps::ContainerOptions) -> Self {
        Container {
            entrypoint: options.entrypoint,
            command: options.command,
            user: options.user,
            working_dir: options.working_dir,
            hostname: options.hostname,
            stop_signal: options.stop_signal,
            shm_mib: options.shm_mib,
            read_only: options.is_read_only,
            stdin_open: options.keeps_stdin_open,
            cap_drop: options.dropped_capabilities,
            extra_hosts: options
                .extra_hosts
                .into_iter()
                .map(|(name, address)| (name, address.to_string()))
                .collect(),
            health: options.health_command.map(|health| HealthCommand {
                command: health.words,
                interval_s: Some(health.interval_s),
                timeout_s: Some(health.timeout_s),
                retries: Some(health.retries),
            }),
            mounts: options
                .mounts
                .into_iter()
                .map(|(path, mount)| (path, mount.convert()))
                .collect(),
            udp_ports: options
                .udp_ports
                .into_iter()
                .map(|(listen, port)| PublishedPort {
                    listen,
                    port: Some(port),
                })
                .collect(),
            tmpfs: options.tmpfs,
            placeholders: options.placeholders,
        }
    }
}

impl ConvertFrom<Service> for apps::Service {
    fn convert_from(service: Service) -> Self {
        apps::Service {
            group: apps::Name(service.group),
            name: service.name,
            aliases: service.aliases,
            depends_on: service.depends_on,
            is_one_off: service.one_off,
            lifecycle: apps::Lifecycle {
                starts_after: service.starts_after,
                restart: service.restart.map(|it| match it {
                    RestartPolicy::Always => apps::Restart::Always,
                    RestartPolicy::OnFailure => apps::Restart::OnFailure,
                }),
                is_port_optional: service.optional_port,
            },
        }
    }
}

impl ConvertFrom<apps::Service> for Service {
    fn convert_from(service: apps::Service) -> Self {
        Service {
            group: service.group.0,
            name: service.name,
            aliases: service.aliases,
            depends_on: service.depends_on,
            one_off: service.is_one_off,
            starts_after: service.lifecycle.starts_after,
            restart: service.lifecycle.restart.map(|it| match it {
                apps::Restart::Always => RestartPolicy::Always,
                apps::Restart::OnFailure => RestartPolicy::OnFailure,
            }),
            optional_port: service.lifecycle.is_port_optional,
        }
    }
}
