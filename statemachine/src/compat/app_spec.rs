//! The stored form of a declaration. Fields added at [`FEATURE_LEVEL`] are stored in a variant of its protocol, one
//! entry for each field that is set, so that a declaration without any has the bytes that earlier releases wrote.
//!
//! [`FEATURE_LEVEL`]: crate::deployments::FEATURE_LEVEL

use crate::deployments::apps::{
    self, Backup, Container, Env, Health, Lineage, Placement, Process, ProcessName, Route, Site, Source,
};
use crate::deployments::jobs::{Job, QueueOptions};
use crate::deployments::pushes;
use crate::{deployments, secrets, system};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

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
    Workers(BTreeMap<ProcessName, Process>),
    EveryNode,
    PublishAt(IpNet),
    HungAfterS(u32),
    LogRequests,
    Backup(Backup),
    Lineage(Lineage),
    /// No map, whose keys would have to be text where rows are described.
    RouteOptions(Vec<(Route, RouteOptions)>),
    Ignored(BTreeSet<apps::Instruction>),
    /// Of routes in `RouteOptions`, which stands before it.
    Https(Vec<(Route, apps::HttpsOptions)>),
    Delivery(Box<apps::Delivery>),
    Uses(BTreeSet<apps::Name>),
    WebOnly,
    ApprovedHosts(BTreeSet<String>),
    /// This and the next two complete `Delivery`, which comes first.
    EnvironmentBuildEnv(BTreeMap<String, Env>),
    PreviewBuildEnv(Env),
    PreviewInherit(bool),
    /// Completes `Lineage`, which comes first.
    BuildOwner(apps::Name),
    Detect,
    Directory(String),
    SystemPackages(BTreeSet<String>),
    Needs(BTreeSet<String>),
    RepositoryManifest(String),
    /// Completes `Lineage`, which comes first.
    Detection(Box<apps::Detection>),
    /// This and the next complete `Delivery`, which comes first.
    EnvironmentProcesses(BTreeMap<String, BTreeMap<ProcessName, u32>>),
    EnvironmentJobs(BTreeMap<String, BTreeSet<String>>),
    Auth(Vec<(Route, apps::Auth)>),
    LoginSecret(String),
    Scale(apps::Scale),
    RolloutBatch(u32),
    Reserve(BTreeMap<ProcessName, apps::Reserve>),
    /// Completes `Jobs`, which comes first.
    JobQueues(BTreeMap<String, QueueOptions>),
    /// Completes `Backup`, which comes first.
    BackupRetention {
        daily: u32,
        weekly: u32,
    },
    Target(String),
    ContainerOptions(Box<apps::ContainerOptions>),
    Services(BTreeSet<String>),
    Service(Box<apps::Service>),
    Compose(Vec<String>),
    /// Completes `Lineage`, which comes first.
    Members(BTreeMap<apps::Name, deployments::releases::Number>),
    /// Completes `Service`, which comes first.
    Lifecycle(apps::Lifecycle),
    VolumeNames(BTreeMap<String, String>),
    Runtime(BTreeMap<String, String>),
    Install(String),
    ApplyManifest(bool),
    Ingress(Vec<(Route, apps::IngressRule)>),
}

#[derive(Serialize, Deserialize)]
struct RouteOptions {
    sticky: Option<bool>,
    http2: Option<bool>,
    body_mib: Option<u32>,
    requests_per_s: Option<u32>,
}

impl From<apps::RouteOptions> for RouteOptions {
    fn from(
        apps::RouteOptions {
            sticky,
            http2,
            body_mib,
            requests_per_s,
            https: _,
        }: apps::RouteOptions,
    ) -> Self {
        RouteOptions {
            sticky,
            http2,
            body_mib,
            requests_per_s,
        }
    }
}

impl From<RouteOptions> for apps::RouteOptions {
    fn from(
        RouteOptions {
            sticky,
            http2,
            body_mib,
            requests_per_s,
        }: RouteOptions,
    ) -> Self {
        apps::RouteOptions {
            sticky,
            http2,
            body_mib,
            requests_per_s,
            https: Default::default(),
        }
    }
}

/// The fields of [`apps::ISOLATION_FEATURE_LEVEL`] that are set.
fn isolation_fields(spec: &apps::Spec) -> Vec<Field> {
    let environments = spec.delivery.environments.iter();
    let build_envs: BTreeMap<String, Env> = environments
        .filter(|(_, it)| !it.build_env.is_empty())
        .map(|(name, it)| (name.clone(), it.build_env.clone()))
        .collect();
    let previews = spec.delivery.previews.as_ref();
    let fields = [
        spec.uses.clone().map(Field::Uses),
        spec.web_only.then_some(Field::WebOnly),
        (!spec.approved_hosts.is_empty()).then(|| Field::ApprovedHosts(spec.approved_hosts.clone())),
        (!build_envs.is_empty()).then_some(Field::EnvironmentBuildEnv(build_envs)),
        previews
            .filter(|it| !it.build_env.is_empty())
            .map(|it| Field::PreviewBuildEnv(it.build_env.clone())),
        previews.and_then(|it| it.inherit).map(Field::PreviewInherit),
        spec.lineage.build_owner.clone().map(Field::BuildOwner),
    ];
    fields.into_iter().flatten().collect()
}

/// The fields of [`deployments::DETECTION_FEATURE_LEVEL`] that are set.
fn detection_fields(spec: &apps::Spec) -> Vec<Field> {
    let mut processes = BTreeMap::new();
    let mut jobs = BTreeMap::new();
    for (name, environment) in &spec.delivery.environments {
        if !environment.processes.is_empty() {
            processes.insert(name.clone(), environment.processes.clone());
        }
        jobs.extend(environment.jobs.clone().map(|jobs| (name.clone(), jobs)));
    }
    let fields = [
        spec.detect.then_some(Field::Detect),
        spec.directory.clone().map(Field::Directory),
        (!spec.system_packages.is_empty()).then(|| Field::SystemPackages(spec.system_packages.clone())),
        (!spec.needs.is_empty()).then(|| Field::Needs(spec.needs.clone())),
        spec.repository_manifest.clone().map(Field::RepositoryManifest),
        spec.lineage.detection.clone().map(Field::Detection),
        (!processes.is_empty()).then_some(Field::EnvironmentProcesses(processes)),
        (!jobs.is_empty()).then_some(Field::EnvironmentJobs(jobs)),
    ];
    fields.into_iter().flatten().collect()
}

/// The fields of [`apps::AUTH_FEATURE_LEVEL`] that are set.
fn auth_fields(spec: &apps::Spec) -> Vec<Field> {
    let fields = [
        (!spec.auth.is_empty()).then(|| Field::Auth(Vec::from_iter(spec.auth.clone()))),
        spec.login_secret.clone().map(Field::LoginSecret),
    ];
    fields.into_iter().flatten().collect()
}

/// The fields of [`apps::SCALING_FEATURE_LEVEL`] that are set.
fn scaling_fields(spec: &apps::Spec) -> Vec<Field> {
    let queues = spec
        .jobs
        .iter()
        .filter(|(_, job)| job.queue != QueueOptions::default());
    let queues = BTreeMap::from_iter(queues.map(|(name, job)| (name.clone(), job.queue.clone())));
    let fields = [
        spec.scale.map(Field::Scale),
        (spec.rollout_batch != 1).then_some(Field::RolloutBatch(spec.rollout_batch)),
        (!spec.reserve.is_empty()).then(|| Field::Reserve(spec.reserve.clone())),
        (!queues.is_empty()).then_some(Field::JobQueues(queues)),
    ];
    fields.into_iter().flatten().collect()
}

/// The field of [`deployments::data::DIRECTORIES_FEATURE_LEVEL`], if it is set.
fn retention_field(spec: &apps::Spec) -> Option<Field> {
    let Backup {
        keep_daily: daily,
        keep_weekly: weekly,
        ..
    } = spec.backup;
    (daily > 0 || weekly > 0).then_some(Field::BackupRetention { daily, weekly })
}

/// The fields of [`apps::GROUPS_FEATURE_LEVEL`] that are set.
fn group_fields(spec: &apps::Spec) -> Vec<Field> {
    let options = &spec.container.options;
    let fields = [
        spec.container.target.clone().map(Field::Target),
        (**options != apps::ContainerOptions::default()).then(|| Field::ContainerOptions(options.clone())),
        spec.is_group().then(|| Field::Services(spec.services.clone())),
        spec.service.clone().map(Field::Service),
        (!spec.compose.is_empty()).then(|| Field::Compose(spec.compose.clone())),
        (!spec.lineage.members.is_empty()).then(|| Field::Members(spec.lineage.members.clone())),
    ];
    fields.into_iter().flatten().collect()
}

/// The fields of [`deployments::data::SAFEGUARDS_FEATURE_LEVEL`] that are set.
fn level_13_fields(spec: &apps::Spec) -> Vec<Field> {
    let lifecycle = spec.service.as_ref().map(|it| it.lifecycle.clone());
    let fields = [
        lifecycle
            .filter(|it| *it != apps::Lifecycle::default())
            .map(Field::Lifecycle),
        (!spec.volume_names.is_empty()).then(|| Field::VolumeNames(spec.volume_names.clone())),
        (!spec.runtime.is_empty()).then(|| Field::Runtime(spec.runtime.clone())),
        spec.install.clone().map(Field::Install),
        spec.apply_manifest.map(Field::ApplyManifest),
        (!spec.ingress.is_empty()).then(|| Field::Ingress(Vec::from_iter(spec.ingress.clone()))),
    ];
    fields.into_iter().flatten().collect()
}

/// The fields of [`pushes::FEATURE_LEVEL`] that are set.
fn delivery_fields(spec: &apps::Spec) -> Vec<Field> {
    let https = spec
        .route_options
        .iter()
        .map(|(route, it)| (route.clone(), it.https));
    let https = Vec::from_iter(https.filter(|(_, it)| *it != apps::HttpsOptions::default()));
    let fields = [
        (!https.is_empty()).then_some(Field::Https(https)),
        (*spec.delivery != apps::Delivery::default()).then(|| Field::Delivery(spec.delivery.clone())),
    ];
    fields.into_iter().flatten().collect()
}

/// The fields of [`deployments::PROCESSES_FEATURE_LEVEL`] that are set.
fn later_fields(spec: &apps::Spec) -> Vec<Field> {
    let fields = [
        (!spec.workers.is_empty()).then(|| Field::Workers(spec.workers.clone())),
        spec.every_node.then_some(Field::EveryNode),
        spec.publish_at.map(Field::PublishAt),
        (spec.hung_after_s != apps::HUNG_AFTER_S_DEFAULT).then_some(Field::HungAfterS(spec.hung_after_s)),
        spec.log_requests.then_some(Field::LogRequests),
        (spec.backup != Backup::default()).then(|| Field::Backup(spec.backup.clone())),
        (spec.lineage != Lineage::default()).then(|| Field::Lineage(spec.lineage.clone())),
        (!spec.route_options.is_empty()).then(|| {
            Field::RouteOptions(
                spec.route_options
                    .iter()
                    .map(|(route, it)| (route.clone(), (*it).into()))
                    .collect(),
            )
        }),
        (!spec.container.ignored.is_empty()).then(|| Field::Ignored(spec.container.ignored.clone())),
    ];
    fields.into_iter().flatten().collect()
}

/// The lowest feature level whose members all understand this declaration.
pub(crate) fn feature_level(spec: &apps::Spec) -> u32 {
    let has_fields = matches!(Spec::from(spec.clone()).protocol, Protocol::With(..));
    if !level_13_fields(spec).is_empty() || spec.container.ignored.contains(&apps::Instruction::Init) {
        deployments::data::SAFEGUARDS_FEATURE_LEVEL
    } else if !group_fields(spec).is_empty() {
        apps::GROUPS_FEATURE_LEVEL
    } else if retention_field(spec).is_some() {
        deployments::data::DIRECTORIES_FEATURE_LEVEL
    } else if !scaling_fields(spec).is_empty() {
        apps::SCALING_FEATURE_LEVEL
    } else if !auth_fields(spec).is_empty() {
        apps::AUTH_FEATURE_LEVEL
    } else if !detection_fields(spec).is_empty() {
        deployments::DETECTION_FEATURE_LEVEL
    } else if !isolation_fields(spec).is_empty() {
        apps::ISOLATION_FEATURE_LEVEL
    } else if !delivery_fields(spec).is_empty() {
        pushes::FEATURE_LEVEL
    } else if !later_fields(spec).is_empty() {
        deployments::PROCESSES_FEATURE_LEVEL
    } else if has_fields || !matches!(spec.source, Source::Repository { .. }) {
        deployments::FEATURE_LEVEL
    } else if spec.secrets().next().is_some() {
        secrets::FEATURE_LEVEL
    } else {
        system::FEATURE_LEVEL_OLDEST
    }
}

impl apps::Spec {
    /// Whether it needs more than an [outdated](deployments::agents::Agent::is_outdated) agent does.
    pub fn needs_current_agent(&self) -> bool {
        !group_fields(self).is_empty() || self.container.volumes.values().any(|path| !path.starts_with('/'))
    }

    /// Whether an agent of 0.3.0 would build or run it incorrectly.
    pub fn needs_level_13_agent(&self) -> bool {
        let mut volumes = self.container.volumes.values();
        !self.runtime.is_empty()
            || self.install.is_some()
            || self.container.options.files().next().is_some()
            || self.fixed_port().is_some()
            || self.needs_port_filter()
            || self.ingress.values().any(|rule| rule.serve.is_some())
            || volumes.any(|path| apps::VolumePath::parse(path).is_for_processes())
    }

    /// Unsets the fields that an agent of 0.3.0 cannot decode. It runs the app as that release did.
    pub fn strip_level_13(&mut self) {
        if let Some(service) = &mut self.service {
            service.lifecycle = apps::Lifecycle::default();
        }
        self.container.ignored.remove(&apps::Instruction::Init);
        self.volume_names.clear();
        self.runtime.clear();
        self.ingress.clear();
        (self.install, self.apply_manifest) = (None, None);
    }

    /// Unsets the other fields that an outdated agent cannot decode.
    pub fn strip_for_outdated_agent(&mut self) {
        (self.backup.keep_daily, self.backup.keep_weekly) = (0, 0);
        (self.container.target, self.service) = (None, None);
        *self.container.options = apps::ContainerOptions::default();
        self.services.clear();
        self.compose.clear();
        self.lineage.members.clear();
    }
}

impl From<apps::Spec> for Spec {
    fn from(spec: apps::Spec) -> Self {
        let later = later_fields(&spec)
            .into_iter()
            .chain(delivery_fields(&spec))
            .chain(isolation_fields(&spec))
            .chain(detection_fields(&spec))
            .chain(auth_fields(&spec))
            .chain(scaling_fields(&spec))
            .chain(retention_field(&spec))
            .chain(group_fields(&spec))
            .chain(level_13_fields(&spec));
        let Container {
            dockerfile,
            base_image,
            port,
            memory_mib,
            cpu_milli,
            volumes,
            ignored: _,
            target: _,
            options: _,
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
        let fields: Vec<Field> = fields.into_iter().flatten().chain(later).collect();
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
        let mut spec = apps::Spec {
            build: spec.build,
            build_env: spec.build_env,
            run: spec.run,
            protocol,
            env: spec.env,
            routes: spec.routes,
            health: spec.health,
            stop_grace_ms: spec.stop_grace_ms,
            drain_ms: spec.drain_ms,
            ..apps::Spec::of(spec.source)
        };
        for field in fields {
            match field {
                Field::Dockerfile(path) => spec.container.dockerfile = Some(path),
                Field::Port(port) => spec.container.port = Some(port),
                Field::Replicas(count) => spec.replicas = count,
                Field::MemoryMib(mib) => spec.container.memory_mib = Some(mib),
                Field::CpuMilli(milli) => spec.container.cpu_milli = Some(milli),
                Field::Before(command) => spec.before = Some(command),
                Field::Jobs(jobs) => spec.jobs = jobs,
                Field::Site(site) => spec.site = Some(site),
                Field::Volumes(volumes) => spec.container.volumes = volumes,
                Field::Placement(placement) => spec.placement = placement,
                Field::Ports(ports) => spec.ports = ports,
                Field::BaseImage(image) => spec.container.base_image = Some(image),
                Field::Single(single) => spec.single = Some(single),
                Field::Paused => spec.paused = true,
                Field::Workers(workers) => spec.workers = workers,
                Field::EveryNode => spec.every_node = true,
                Field::PublishAt(network) => spec.publish_at = Some(network),
                Field::HungAfterS(seconds) => spec.hung_after_s = seconds,
                Field::LogRequests => spec.log_requests = true,
                Field::Backup(backup) => spec.backup = backup,
                Field::Lineage(lineage) => spec.lineage = lineage,
                Field::RouteOptions(options) => {
                    spec.route_options = options
                        .into_iter()
                        .map(|(route, it)| (route, it.into()))
                        .collect();
                }
                Field::Https(options) => {
                    for (route, https) in options {
                        spec.route_options.entry(route).or_default().https = https;
                    }
                }
                Field::Delivery(delivery) => spec.delivery = delivery,
                Field::Uses(uses) => spec.uses = Some(uses),
                Field::BuildOwner(app) => spec.lineage.build_owner = Some(app),
                Field::WebOnly => spec.web_only = true,
                Field::Auth(rules) => spec.auth = rules.into_iter().collect(),
                Field::LoginSecret(secret) => spec.login_secret = Some(secret),
                Field::Detect => spec.detect = true,
                Field::Target(stage) => spec.container.target = Some(stage),
                Field::ContainerOptions(options) => spec.container.options = options,
                Field::Services(names) => spec.services = names,
                Field::Service(service) => spec.service = Some(service),
                Field::Lifecycle(lifecycle) => {
                    if let Some(service) = &mut spec.service {
                        service.lifecycle = lifecycle;
                    }
                }
                Field::VolumeNames(names) => spec.volume_names = names,
                Field::Runtime(versions) => spec.runtime = versions,
                Field::Install(command) => spec.install = Some(command),
                Field::ApplyManifest(applies) => spec.apply_manifest = Some(applies),
                Field::Ingress(rules) => spec.ingress = rules.into_iter().collect(),
                Field::Compose(files) => spec.compose = files,
                Field::Members(releases) => spec.lineage.members = releases,
                Field::Scale(scale) => spec.scale = Some(scale),
                Field::RolloutBatch(count) => spec.rollout_batch = count,
                Field::Reserve(reserve) => spec.reserve = reserve,
                Field::JobQueues(mut all) => {
                    for (name, job) in &mut spec.jobs {
                        job.queue = all.remove(name).unwrap_or_default();
                    }
                }
                Field::BackupRetention { daily, weekly } => {
                    spec.backup.keep_daily = daily;
                    spec.backup.keep_weekly = weekly;
                }
                Field::Directory(directory) => spec.directory = Some(directory),
                Field::SystemPackages(packages) => spec.system_packages = packages,
                Field::Needs(addons) => spec.needs = addons,
                Field::RepositoryManifest(json) => spec.repository_manifest = Some(json),
                Field::Detection(detection) => spec.lineage.detection = Some(detection),
                Field::EnvironmentProcesses(mut all) => {
                    for (name, environment) in &mut spec.delivery.environments {
                        environment.processes = all.remove(name).unwrap_or_default();
                    }
                }
                Field::EnvironmentJobs(mut all) => {
                    for (name, environment) in &mut spec.delivery.environments {
                        environment.jobs = all.remove(name);
                    }
                }
                Field::ApprovedHosts(hosts) => spec.approved_hosts = hosts,
                Field::EnvironmentBuildEnv(build_envs) => {
                    for (name, build_env) in build_envs {
                        if let Some(environment) = spec.delivery.environments.get_mut(&name) {
                            environment.build_env = build_env;
                        }
                    }
                }
                Field::PreviewBuildEnv(build_env) => {
                    if let Some(previews) = &mut spec.delivery.previews {
                        previews.build_env = build_env;
                    }
                }
                Field::PreviewInherit(inherit) => {
                    if let Some(previews) = &mut spec.delivery.previews {
                        previews.inherit = Some(inherit);
                    }
                }
                Field::Ignored(ignored) => spec.container.ignored = ignored,
            }
        }
        spec
    }
}
