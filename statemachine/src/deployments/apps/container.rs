//! Apps that run in containers: of an image from a registry, or of one that a Dockerfile in their source makes.
//!
//! Texts that this file puts into refusals or events are frozen: see `compat::wording`.

use super::fields::fields;
use super::types::{PATH_BYTES_MAX, PORTS_MAX, Spec};
use super::{BUILD_OWNER, DIRECTORY, EnvValue, REBUILT, Refusal, Source, SourceId};
use crate::core::check_length;
use crate::deployments::PROCESSES_FEATURE_LEVEL;
use crate::deployments::builds::{Inputs, Recipe};
use crate::deployments::data::SAFEGUARDS_FEATURE_LEVEL;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The variable among the inputs of a build that names the stage of its Dockerfile.
pub const TARGET: &str = "ONWARD_TARGET";
/// The prefix of an image digest.
const DIGEST: &str = "sha256:";
/// The longest name of an image, without its tag, in bytes.
const NAME_BYTES_MAX: usize = 255;
/// The longest tag, in bytes.
const TAG_BYTES_MAX: usize = 128;
const DOCKERFILE_BYTES_MAX: usize = 1024;
/// The lowest memory limit that container engines accept.
const MEMORY_MIB_MIN: u32 = 6;
const CPU_MILLI_MIN: u32 = 10;
/// Lower ports belong to the system.
const FIXED_PORT_MIN: u16 = 1024;

fields! {
    /// The container settings of an app.
    #[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
    pub struct Container {
        /// The file in the source tree that makes its image.
        pub dockerfile: Option<String> => Build,
        /// The image that a source tree is built and run on, without a Dockerfile.
        pub base_image: Option<String> => Build,
        /// The port that the app listens on. By default, that is the port that its image exposes, or else `$PORT`.
        pub port: Option<u16> => Release,
        /// The most memory that it may take, in MiB.
        pub memory_mib: Option<u32> => Release,
        /// The CPU limit, in thousandths of a processor.
        pub cpu_milli: Option<u32> => Release,
        /// Persistent directories of the container, by name.
        pub volumes: BTreeMap<String, String> => Release,
        /// What does not count of the image.
        pub ignored: BTreeSet<Instruction> => Release,
        /// The stage of the Dockerfile to build.
        pub target: Option<String> => Build,
        pub options: Box<super::ContainerOptions> => Release,
    }
}

/// Something that an image declares.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Instruction {
    Entrypoint,
    Healthcheck,
    /// The init process that Onward adds. From feature level 13 on.
    Init,
}

/// Checks the tag or digest of an image.
pub(super) fn check_reference(reference: &str) -> Result<(), Refusal> {
    if is_tag(reference) || digest(reference).is_some() {
        return Ok(());
    }
    let rule =
        "a tag has letters, digits, `_`, `-` and `.`, and a digest is `sha256:` with 64 hexadecimal digits";
    Err(Refusal::Image {
        image: reference.to_owned(),
        rule: rule.to_owned(),
    })
}

impl Spec {
    /// Whether the app runs in a container.
    pub fn is_contained(&self) -> bool {
        self.source.image().is_some()
            || self.container.dockerfile.is_some()
            || self.container.base_image.is_some()
    }

    /// Whether the app may declare settings that only containers support.
    pub(crate) fn may_be_contained(&self) -> bool {
        self.is_contained() || self.needs_detection()
    }

    /// The port of the node on which an app outside a container listens, if it cannot use `$PORT`.
    pub fn fixed_port(&self) -> Option<u16> {
        self.container.port.filter(|_| !self.may_be_contained())
    }

    /// Whether plain processes build or run the app.
    pub fn runs_processes(&self) -> bool {
        let serves_files = self.site.is_some() && self.build.is_none() && self.plan().is_none();
        !self.is_contained() && !serves_files && !self.is_group()
    }

    /// What keeps the app from running in pods, as the end of a sentence about Kubernetes.
    pub fn unsupported_on_kubernetes(&self) -> Option<&'static str> {
        let backup = &self.backup;
        let reasons = [
            (
                self.is_group() || self.service.is_some(),
                "cannot run groups, whose services share one node",
            ),
            (
                *self.container.options != super::ContainerOptions::default(),
                if self.container.options.require_container() {
                    "does not support the `container` field"
                } else {
                    "does not support the `files` field"
                },
            ),
            (
                self.container.volumes.values().any(|path| !path.starts_with('/')),
                "requires absolute paths in `volumes`",
            ),
            (
                self.site.is_some(),
                "cannot serve a static site (`static`); use an image with a web server",
            ),
            (
                !self.may_be_contained(),
                "runs only containers; use an image, a Dockerfile or a base image",
            ),
            (
                !self.needs.is_empty(),
                "cannot reach add-ons (`needs`); pass the address of a database in a variable",
            ),
            (
                self.uses.as_ref().is_some_and(|apps| !apps.is_empty()),
                "cannot reach other apps by their private names (`uses`); use their routes or published ports",
            ),
            (
                self.ports.values().any(Option::is_some),
                "can publish only the port that the app serves on; remove the container port from `ports`",
            ),
            (
                backup.every_s.is_some() || backup.run.is_some() || backup.failover,
                "does not support backups of app data (`backup`); use the cluster's volume snapshots",
            ),
            (
                self.reserve.values().any(|it| it.gpus > 0),
                "does not support GPU reservations",
            ),
        ];
        reasons
            .into_iter()
            .find_map(|(applies, reason)| applies.then_some(reason))
    }

    /// The inputs of its build at a commit.
    pub fn inputs(&self, commit: SourceId) -> Inputs {
        if let Some(taken) = &self.lineage.taken {
            return taken.inputs.clone();
        }
        let Container {
            base_image,
            dockerfile,
            ..
        } = &self.container;
        let command = self.build.clone();
        let recipe = match (base_image.clone(), &self.source, dockerfile.clone()) {
            (Some(image), ..) => Recipe::Within { image, command },
            (None, Source::Image { name, .. }, _) => Recipe::Pull { image: name.clone() },
            (None, _, Some(path)) => Recipe::Dockerfile { path },
            (None, _, None) => command.map_or(Recipe::Tree, Recipe::Shell),
        };
        let recipe = self
            .plan()
            .map_or(recipe, |plan| Recipe::Detected(Box::new(plan.clone())));
        let mut env = self.build_env.clone();
        if let Some(directory) = &self.directory {
            env.insert(DIRECTORY.to_owned(), EnvValue::Plain(directory.clone()));
        }
        if let Some(target) = &self.container.target {
            env.insert(TARGET.to_owned(), EnvValue::Plain(target.clone()));
        }
        let rebuilt = self.lineage.rebuilt;
        env.extend(rebuilt.map(|at| (REBUILT.to_owned(), EnvValue::Plain(at.to_string()))));
        if let Some(owner) = &self.lineage.build_owner {
            env.insert(BUILD_OWNER.to_owned(), EnvValue::Plain(owner.0.clone()));
        }
        Inputs { commit, recipe, env }
    }
}

/// An image at a tag or digest, as an engine takes it.
pub fn at(name: &str, reference: &str) -> String {
    let mark = if reference.starts_with(DIGEST) { '@' } else { ':' };
    format!("{name}{mark}{reference}")
}

/// The id of the image with this digest.
pub fn digest(reference: &str) -> Option<SourceId> {
    SourceId::parse(reference.strip_prefix(DIGEST)?).filter(|commit| commit.as_str().len() == 64)
}

/// The digest that [`digest`] was made of.
pub fn digest_of(commit: &SourceId) -> String {
    format!("{DIGEST}{commit}")
}

fn is_tag(text: &str) -> bool {
    let inner = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-' | b'.');
    let first = text.bytes().next();
    (1..=TAG_BYTES_MAX).contains(&text.len())
        && text.bytes().all(inner)
        && first.is_some_and(|b| !matches!(b, b'-' | b'.'))
}

/// Checks the image and container settings.
pub(super) fn check(spec: &Spec, level: u32) -> Result<(), Refusal> {
    if let Some(image) = spec.source.image() {
        check_name(image)?;
        for (field, is_set) in [
            ("build", spec.build.is_some()),
            ("build_env", !spec.build_env.is_empty()),
            ("dockerfile", spec.container.dockerfile.is_some()),
            ("base_image", spec.container.base_image.is_some()),
        ] {
            if is_set {
                return refuse(
                    field,
                    "it builds a source, and this app has an image: leave out one of them",
                );
            }
        }
    }
    if let Some(path) = &spec.container.dockerfile {
        check_length("dockerfile", path, DOCKERFILE_BYTES_MAX)?;
        let leaves = path.split('/').any(|part| part.is_empty() || part == "..");
        if leaves || path.chars().any(char::is_control) {
            return refuse(
                "dockerfile",
                "it is a path within the source, such as `Dockerfile` or `deploy/Dockerfile`",
            );
        }
        if spec.build_env.values().any(|value| value.secret().is_some()) && level < PROCESSES_FEATURE_LEVEL {
            return refuse(
                "build_secrets",
                "a Dockerfile keeps what it is given in the history of its image: give the secret to the app that runs",
            );
        }
        if spec.build.is_some() {
            return refuse(
                "build",
                "the Dockerfile builds the app: let it run this command (`RUN ...`)",
            );
        }
    }
    if let Some(image) = &spec.container.base_image {
        check_base_image(spec, image, level)?;
    }
    match spec.container.port {
        Some(0) => return refuse("port", "it takes 1 to 65535"),
        Some(port) if !spec.may_be_contained() && level >= SAFEGUARDS_FEATURE_LEVEL => {
            check_fixed_port(spec, port)?;
        }
        Some(_) if !spec.may_be_contained() => {
            return refuse(
                "port",
                "it says where an image listens; an app without one listens on $PORT",
            );
        }
        _ => {}
    }
    if !spec.container.ignored.is_empty() && !spec.may_be_contained() {
        return refuse(
            "ignore",
            "it is about what an image declares, and the app has none",
        );
    }
    super::volumes::check(spec, level)?;
    super::options::check(spec, level)?;
    check_ports(spec)?;
    let is_limited = spec.container.memory_mib.or(spec.container.cpu_milli).is_some();
    if is_limited && !spec.may_be_contained() && level < PROCESSES_FEATURE_LEVEL {
        return refuse(
            "resources",
            "only containers are held to them: the app takes an `image` or a `dockerfile`",
        );
    }
    check_limits(
        "resources",
        spec,
        spec.container.memory_mib,
        spec.container.cpu_milli,
    )
}

fn check_fixed_port(spec: &Spec, port: u16) -> Result<(), Refusal> {
    if port < FIXED_PORT_MIN {
        return refuse("port", "must be at least 1024 outside a container");
    }
    if !spec.is_single() {
        return refuse(
            "port",
            "outside a container, two replicas cannot share a fixed port; set `single: true`, or listen on $PORT",
        );
    }
    Ok(())
}

pub(super) fn check_limits(
    field: &str,
    spec: &Spec,
    memory_mib: Option<u32>,
    cpu_milli: Option<u32>,
) -> Result<(), Refusal> {
    if cpu_milli.is_some() && !spec.may_be_contained() {
        return refuse(
            field,
            "only containers are held to a share of the processors: the app takes an `image` or a `dockerfile`",
        );
    }
    if memory_mib.is_some_and(|mib| mib < MEMORY_MIB_MIN)
        || cpu_milli.is_some_and(|milli| milli < CPU_MILLI_MIN)
    {
        return refuse(
            field,
            "memory_mib takes at least 6, and cpu_milli at least 10, thousandths of a processor",
        );
    }
    Ok(())
}

fn check_base_image(spec: &Spec, image: &str, level: u32) -> Result<(), Refusal> {
    let source = Source::of_image(image);
    check_name(source.image().unwrap_or_default())?;
    source.check_reference(source.reference())?;
    if spec.container.dockerfile.is_some() {
        return refuse(
            "base_image",
            "the Dockerfile says what it begins with (`FROM`): leave out one of them",
        );
    }
    if spec.reads_procfile() && level < PROCESSES_FEATURE_LEVEL {
        return refuse("run", "the base image does not know the app: say what runs it");
    }
    match spec.build_env.values().any(|value| value.secret().is_some()) && level < PROCESSES_FEATURE_LEVEL {
        true => refuse(
            "build_secrets",
            "an image keeps what it is built with in its history: give the secret to the app that runs",
        ),
        false => Ok(()),
    }
}

fn check_ports(spec: &Spec) -> Result<(), Refusal> {
    if spec.ports.len() > PORTS_MAX {
        return refuse("ports", "an app has at most 32");
    }
    let all = spec
        .ports
        .iter()
        .flat_map(|(listen, port)| [Some(*listen), *port]);
    if all.flatten().any(|port| port == 0) {
        return refuse("ports", "each takes 1 to 65535");
    }
    if !spec.may_be_contained() && spec.ports.values().any(Option::is_some) {
        return refuse(
            "ports",
            "an app without an image listens on $PORT alone: name no other port of it",
        );
    }
    Ok(())
}

pub(super) fn is_relative_path(path: &str) -> bool {
    let is_plain = |part: &str| !matches!(part, "" | "." | "..") && !part.contains(char::is_control);
    path.len() <= PATH_BYTES_MAX && path.split('/').all(is_plain)
}

pub(super) fn is_absolute_path(path: &str) -> bool {
    path.strip_prefix('/').is_some_and(is_relative_path)
}

pub(super) fn refuse(field: &str, rule: &str) -> Result<(), Refusal> {
    Err(Refusal::Container {
        field: field.to_owned(),
        rule: rule.to_owned(),
    })
}

/// Checks the name of an image: `[HOST[:PORT]/]PATH`, whose path is in lower case.
fn check_name(image: &str) -> Result<(), Refusal> {
    check_length("image", image, NAME_BYTES_MAX)?;
    let bad = |rule: &str| {
        Err(Refusal::Image {
            image: image.to_owned(),
            rule: rule.to_owned(),
        })
    };
    let (host, path) = match image.split_once('/') {
        Some((host, path)) if host.contains(['.', ':']) || host == "localhost" => (Some(host), path),
        _ => (None, image),
    };
    if host.is_some_and(|host| !super::validate::is_host(host)) {
        return bad("its registry is no host name");
    }
    let inner = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || matches!(b, b'.' | b'_' | b'-');
    let edge = |b: Option<u8>| b.is_some_and(|b| b.is_ascii_alphanumeric());
    let is_part =
        |part: &str| part.bytes().all(inner) && edge(part.bytes().next()) && edge(part.bytes().next_back());
    match path.split('/').all(is_part) {
        true => Ok(()),
        false => bad("the name of an image is in lower case, with `.`, `_` and `-` only within it"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn images_are_taken_apart_and_put_together() {
        let digest = format!("sha256:{}", "0a".repeat(32));
        for (image, name, full) in [
            ("nginx", "nginx", "nginx:latest".to_owned()),
            ("nginx:1.25", "nginx", "nginx:1.25".to_owned()),
            (
                "registry.test:5000/team/app",
                "registry.test:5000/team/app",
                "registry.test:5000/team/app:latest".to_owned(),
            ),
            (
                "registry.test:5000/app:v1",
                "registry.test:5000/app",
                "registry.test:5000/app:v1".to_owned(),
            ),
            (&format!("app:v1@{digest}"), "app", format!("app@{digest}")),
        ] {
            let source = Source::of_image(image);
            assert_eq!(
                (source.image(), source.full_image()),
                (Some(name), Some(full)),
                "{image}"
            );
            assert_eq!(check_name(name), Ok(()), "{image}");
            assert_eq!(source.check_reference(source.reference()), Ok(()), "{image}");
        }
        for image in ["Nginx", "", "a//b", "-a", "a b", "ho_st.test:x/a", "a/../b"] {
            assert!(check_name(image).is_err(), "{image}");
        }
        for reference in ["", "-x", ".x", "a/b", "a b", "sha256:12", "sha256:zz"] {
            assert!(
                Source::of_image("a").check_reference(reference).is_err(),
                "{reference}"
            );
        }
    }
}
