//! The stored form of a declaration. Fields added at [`FEATURE_LEVEL`] are stored in a variant of its protocol, one
//! entry for each field that is set, so that a declaration without any has the bytes that earlier releases wrote.
//!
//! [`FEATURE_LEVEL`]: crate::deployments::FEATURE_LEVEL

use crate::deployments::apps::{self, Container, Env, Health, Placement, Route, Site, Source};
use crate::deployments::jobs::Job;
use crate::{deployments, secrets, system};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Serialize, Deserialize)]
pub(crate) struct Spec {
    source: Source,
    build: Option<String>,
    build_env: Env,
    run: String,
    protocol: Protocol,
    env: Env,
    routes: Vec<Route>,
    health: Health,
    stop_grace_ms: u64,
    drain_ms: u64,
}

#[derive(Serialize, Deserialize)]
enum Protocol {
    Http,
    Tcp,
    With(apps::Protocol, Vec<Field>),
}

#[derive(Serialize, Deserialize)]
enum Field {
    Dockerfile(String),
    Port(u16),
    Replicas(u32),
    MemoryMib(u32),
    CpuMilli(u32),
    Before(String),
    Jobs(BTreeMap<String, Job>),
    Site(Site),
    Volumes(BTreeMap<String, String>),
    Placement(Placement),
    Ports(BTreeMap<u16, Option<u16>>),
    BaseImage(String),
    Single(bool),
    Paused,
}

/// The lowest feature level whose members all understand this declaration.
pub(crate) fn feature_level(spec: &apps::Spec) -> u32 {
    let has_fields = matches!(Spec::from(spec.clone()).protocol, Protocol::With(..));
    if has_fields || !matches!(spec.source, Source::Repository { .. }) {
        deployments::FEATURE_LEVEL
    } else if spec.secrets().next().is_some() {
        secrets::FEATURE_LEVEL
    } else {
        system::FEATURE_LEVEL_OLDEST
    }
}

impl From<apps::Spec> for Spec {
    fn from(spec: apps::Spec) -> Self {
        let Container {
            dockerfile,
            base_image,
            port,
            memory_mib,
            cpu_milli,
            volumes,
        } = spec.container;
        let fields = [
            dockerfile.map(Field::Dockerfile),
            port.map(Field::Port),
            (spec.replicas != 1).then_some(Field::Replicas(spec.replicas)),
            memory_mib.map(Field::MemoryMib),
            cpu_milli.map(Field::CpuMilli),
            spec.before.map(Field::Before),
            (!spec.jobs.is_empty()).then_some(Field::Jobs(spec.jobs)),
            spec.site.map(Field::Site),
            (!volumes.is_empty()).then_some(Field::Volumes(volumes)),
            (spec.placement != Placement::default()).then_some(Field::Placement(spec.placement)),
            (!spec.ports.is_empty()).then_some(Field::Ports(spec.ports)),
            base_image.map(Field::BaseImage),
            spec.single.map(Field::Single),
            spec.paused.then_some(Field::Paused),
        ];
        let fields: Vec<Field> = fields.into_iter().flatten().collect();
        Spec {
            source: spec.source,
            build: spec.build,
            build_env: spec.build_env,
            run: spec.run,
            protocol: match spec.protocol {
                protocol if !fields.is_empty() => Protocol::With(protocol, fields),
                apps::Protocol::Http => Protocol::Http,
                apps::Protocol::Tcp => Protocol::Tcp,
            },
            env: spec.env,
            routes: spec.routes,
            health: spec.health,
            stop_grace_ms: spec.stop_grace_ms,
            drain_ms: spec.drain_ms,
        }
    }
}

impl From<Spec> for apps::Spec {
    fn from(spec: Spec) -> Self {
        let (protocol, fields) = match spec.protocol {
            Protocol::Http => (apps::Protocol::Http, Vec::new()),
            Protocol::Tcp => (apps::Protocol::Tcp, Vec::new()),
            Protocol::With(protocol, fields) => (protocol, fields),
        };
        let mut container = Container::default();
        let mut replicas = 1;
        let (mut placement, mut ports) = (Placement::default(), BTreeMap::new());
        let (mut before, mut jobs, mut site) = (None, BTreeMap::new(), None);
        let (mut single, mut paused) = (None, false);
        for field in fields {
            match field {
                Field::Dockerfile(path) => container.dockerfile = Some(path),
                Field::Port(port) => container.port = Some(port),
                Field::Replicas(count) => replicas = count,
                Field::MemoryMib(mib) => container.memory_mib = Some(mib),
                Field::CpuMilli(milli) => container.cpu_milli = Some(milli),
                Field::Before(command) => before = Some(command),
                Field::Jobs(declared) => jobs = declared,
                Field::Site(declared) => site = Some(declared),
                Field::Volumes(volumes) => container.volumes = volumes,
                Field::Placement(declared) => placement = declared,
                Field::Ports(declared) => ports = declared,
                Field::BaseImage(image) => container.base_image = Some(image),
                Field::Single(declared) => single = Some(declared),
                Field::Paused => paused = true,
            }
        }
        apps::Spec {
            source: spec.source,
            build: spec.build,
            build_env: spec.build_env,
            run: spec.run,
            protocol,
            env: spec.env,
            routes: spec.routes,
            health: spec.health,
            stop_grace_ms: spec.stop_grace_ms,
            drain_ms: spec.drain_ms,
            container,
            replicas,
            before,
            jobs,
            placement,
            ports,
            site,
            single,
            paused,
        }
    }
}
