//! How a container is started: its command, user, mounts and health command.

use super::container::{is_absolute_path, is_relative_path, refuse};
use super::{COMMAND_BYTES_MAX, PORTS_MAX, Refusal, Spec};
use crate::core::{check_label, check_length};
use crate::deployments::data::SAFEGUARDS_FEATURE_LEVEL;
use crate::files::{self, Digest};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;

/// The maximum number of entries in each map of [`ContainerOptions`].
const ENTRIES_MAX: usize = 64;
/// The maximum size of all [`Content::Text`] of an app.
const TEXT_BYTES_MAX: usize = 128 << 10;
const NAME_BYTES_MAX: usize = 253;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerOptions {
    pub entrypoint: Option<Vec<String>>,
    pub command: Option<Vec<String>>,
    pub user: Option<String>,
    pub working_dir: Option<String>,
    pub hostname: Option<String>,
    pub stop_signal: Option<String>,
    pub shm_mib: Option<u32>,
    pub is_read_only: bool,
    pub keeps_stdin_open: bool,
    pub dropped_capabilities: BTreeSet<String>,
    pub extra_hosts: BTreeMap<String, IpAddr>,
    pub health_command: Option<HealthCommand>,
    /// By path in the container. From feature level 13 on, a relative path is one of the app's [files](Self::files).
    pub mounts: BTreeMap<String, Mount>,
    /// The size in MiB, by path in the container.
    pub tmpfs: BTreeMap<String, u32>,
    /// The container's port, by the node's.
    pub udp_ports: BTreeMap<u16, u16>,
    /// The secret for each `{{secret:KEY}}`.
    pub placeholders: BTreeMap<String, String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthCommand {
    pub words: Vec<String>,
    pub interval_s: u32,
    pub timeout_s: u32,
    pub retries: u32,
}

/// A volume, read-only content, or a volume that starts with some content.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mount {
    pub volume: Option<String>,
    pub content: Option<Content>,
    pub is_read_only: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Content {
    /// A file or directory of an archive, or else of the app's source.
    Source {
        path: String,
        archive: Option<(String, Digest)>,
    },
    Secret(String),
    Text(String),
}

impl Mount {
    pub fn is_writable(&self) -> bool {
        self.volume.is_some() && !self.is_read_only
    }

    fn secret(&self) -> Option<&str> {
        match &self.content {
            Some(Content::Secret(name)) => Some(name),
            _ => None,
        }
    }
}

impl ContainerOptions {
    /// The mounts in the app's working directory, which need no container.
    pub fn files(&self) -> impl Iterator<Item = (&String, &Mount)> {
        self.mounts.iter().filter(|(path, _)| is_relative_path(path))
    }

    /// Whether it has anything besides [`Self::files`].
    pub fn require_container(&self) -> bool {
        let mut others = self.clone();
        others.remove_files();
        others != ContainerOptions::default()
    }

    pub fn remove_files(&mut self) {
        self.mounts.retain(|path, _| !is_relative_path(path));
    }

    /// The paths and placeholders that refer to secrets, each with the name of its secret.
    pub fn secrets(&self) -> impl Iterator<Item = (&str, &str)> {
        let mounted = self
            .mounts
            .iter()
            .filter_map(|(path, it)| Some((path.as_str(), it.secret()?)));
        mounted.chain(
            self.placeholders
                .iter()
                .map(|(key, name)| (key.as_str(), name.as_str())),
        )
    }

    pub fn archives(&self) -> impl Iterator<Item = &(String, Digest)> {
        self.mounts.values().filter_map(|mount| match &mount.content {
            Some(Content::Source { archive, .. }) => archive.as_ref(),
            _ => None,
        })
    }

    /// Environments and previews inherit neither secrets nor published ports.
    pub(super) fn remove_uninherited(&mut self) {
        self.mounts.retain(|_, mount| mount.secret().is_none());
        self.udp_ports.clear();
    }
}

pub(super) fn check(spec: &Spec, level: u32) -> Result<(), Refusal> {
    if let Some(target) = &spec.container.target {
        check_name("target", target)?;
        if spec.container.dockerfile.is_none() && !spec.needs_detection() {
            return refuse("target", "requires a Dockerfile");
        }
    }
    let options = &*spec.container.options;
    if *options == ContainerOptions::default() {
        return Ok(());
    }
    let has_only_files = level >= SAFEGUARDS_FEATURE_LEVEL && !options.require_container();
    if has_only_files && spec.site.is_some() {
        return refuse("files", "does not apply to a static site");
    }
    if !has_only_files && (!spec.may_be_contained() || spec.site.is_some()) {
        return refuse("container", "requires an app that runs in a container");
    }
    for (field, count, max) in [
        ("container.mounts", options.mounts.len(), ENTRIES_MAX),
        ("container.tmpfs", options.tmpfs.len(), ENTRIES_MAX),
        ("container.extra_hosts", options.extra_hosts.len(), ENTRIES_MAX),
        (
            "container.cap_drop",
            options.dropped_capabilities.len(),
            ENTRIES_MAX,
        ),
        ("container.placeholders", options.placeholders.len(), ENTRIES_MAX),
        ("container.udp_ports", options.udp_ports.len(), PORTS_MAX),
    ] {
        if count > max {
            return refuse(field, &format!("too many entries: {count} (maximum {max})"));
        }
    }
    for (field, names) in [
        ("container.user", Vec::from_iter(&options.user)),
        ("container.hostname", Vec::from_iter(&options.hostname)),
        ("container.stop_signal", Vec::from_iter(&options.stop_signal)),
        (
            "container.cap_drop",
            Vec::from_iter(&options.dropped_capabilities),
        ),
        (
            "container.extra_hosts",
            Vec::from_iter(options.extra_hosts.keys()),
        ),
        (
            "container.placeholders",
            Vec::from_iter(options.placeholders.keys()),
        ),
    ] {
        names.into_iter().try_for_each(|name| check_name(field, name))?;
    }
    if options
        .working_dir
        .as_ref()
        .is_some_and(|path| path != "/" && !is_absolute_path(path))
    {
        return refuse("container.working_dir", "must be an absolute path");
    }
    if options
        .tmpfs
        .values()
        .chain(&options.shm_mib)
        .any(|mib| *mib == 0)
    {
        return refuse(
            "container",
            "the sizes in `tmpfs` and `shm_mib` must be at least 1",
        );
    }
    let has_derived_apps = !spec.delivery.environments.is_empty() || spec.delivery.previews.is_some();
    if !options.placeholders.is_empty() && has_derived_apps {
        return refuse(
            "container.placeholders",
            "cannot be combined with environments or previews, which inherit no secrets",
        );
    }
    if options
        .udp_ports
        .iter()
        .any(|(listen, port)| *listen == 0 || *port == 0)
    {
        return refuse("container.udp_ports", "each port must be between 1 and 65535");
    }
    if !options.udp_ports.is_empty() && !spec.is_single() {
        return refuse(
            "container.udp_ports",
            "requires `single: true`, because only one container can open a port",
        );
    }
    check_commands(spec, options)?;
    check_mounts(spec, options, level)
}

pub(super) fn check_name(field: &str, name: &str) -> Result<(), Refusal> {
    check_length(field, name, NAME_BYTES_MAX)?;
    let is_valid = name
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "_.-:".contains(c));
    if name.is_empty() || name.starts_with('-') || !is_valid {
        return refuse(field, &format!("`{}` is not a valid name", name.escape_debug()));
    }
    Ok(())
}

fn check_commands(spec: &Spec, options: &ContainerOptions) -> Result<(), Refusal> {
    let health = options.health_command.as_ref();
    for (field, words) in [
        ("container.entrypoint", options.entrypoint.as_ref()),
        ("container.command", options.command.as_ref()),
        ("container.health.command", health.map(|it| &it.words)),
    ] {
        let text = words.map(|words| words.join(" ")).unwrap_or_default();
        if !text.is_empty() {
            check_length(field, &text, COMMAND_BYTES_MAX)?;
        }
        if text.contains('\0') {
            return refuse(field, "must not contain a NUL character");
        }
    }
    if options.command.is_some() && !spec.run.is_empty() {
        return refuse(
            "container.command",
            "cannot be combined with `run`; remove one of them",
        );
    }
    if health.is_some_and(|it| it.words.is_empty() || [it.interval_s, it.timeout_s, it.retries].contains(&0))
    {
        return refuse(
            "container.health",
            "requires a command, and its numbers must be at least 1",
        );
    }
    Ok(())
}

fn check_file(spec: &Spec, path: &str, mount: &Mount) -> Result<(), Refusal> {
    let field = format!("files.{path}");
    if mount.volume.is_some() || !matches!(mount.content, Some(Content::Secret(_) | Content::Text(_))) {
        return refuse(&field, "requires either `text` or `secret`");
    }
    let mut volumes = spec.container.volumes.iter();
    let overlaps = |volume: super::VolumePath<'_>| {
        !volume.is_in_home
            && (Path::new(path).starts_with(volume.path) || Path::new(volume.path).starts_with(path))
    };
    match volumes.find(|(_, volume)| overlaps(super::VolumePath::parse(volume))) {
        Some((name, _)) => refuse(
            &field,
            &format!("overlaps volume `{name}`; choose a path outside of it"),
        ),
        None => Ok(()),
    }
}

fn check_mounts(spec: &Spec, options: &ContainerOptions, level: u32) -> Result<(), Refusal> {
    let is_file = |path: &str| level >= SAFEGUARDS_FEATURE_LEVEL && is_relative_path(path);
    for (path, mount) in options.mounts.iter().filter(|(path, _)| is_file(path)) {
        check_file(spec, path, mount)?;
    }
    let mut paths = BTreeSet::from_iter(spec.container.volumes.values());
    let mounted = options.mounts.keys().filter(|path| !is_file(path));
    for path in mounted.chain(options.tmpfs.keys()) {
        let is_data_directory = path == "/data" && spec.service.is_none();
        if !is_absolute_path(path) || is_data_directory || !paths.insert(path) {
            let rule = format!(
                "`{:.200}` is not an absolute path, or is already mounted",
                path.escape_debug().to_string()
            );
            return refuse("container.mounts", &rule);
        }
    }
    let mut text_bytes = 0;
    for (path, mount) in &options.mounts {
        let field = format!("container.mounts.{path}");
        if let Some(volume) = &mount.volume {
            check_label("name of a volume", volume)?;
        }
        match &mount.content {
            None if mount.volume.is_none() => {
                return refuse(&field, "requires `volume`, `source`, `secret` or `text`");
            }
            Some(Content::Source { path, .. }) if !is_relative_path(path) => {
                return refuse(
                    &field,
                    "`source` must be a relative path, such as `config/site.conf`",
                );
            }
            Some(Content::Source {
                archive: Some((file, _)),
                ..
            }) => files::check_name(file)?,
            Some(Content::Source { .. }) if spec.source.image().is_some() => {
                return refuse(
                    &field,
                    "`source` requires `archive`, because the app is deployed from an image",
                );
            }
            Some(Content::Text(text)) => text_bytes += text.len(),
            _ => {}
        }
    }
    if text_bytes > TEXT_BYTES_MAX {
        let rule = format!(
            "too much `text`: {text_bytes} bytes (maximum {TEXT_BYTES_MAX}); mount files from the source"
        );
        return refuse("container.mounts", &rule);
    }
    Ok(())
}
