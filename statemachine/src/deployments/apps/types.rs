use super::container::Container;
use super::fields::fields;
use super::site::Site;
use super::source::Source;
use super::{Backup, Delivery, Lineage, Process, ProcessName, RouteOptions};
use crate::compat::app_spec;
use crate::core::{Fault, Generation, Key, Millis, Revision, Table, Tables};
use crate::deployments::jobs::Job;
use crate::keys;
use crate::machines::registry::Selector;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The most entries of an environment.
pub const ENV_ENTRIES_MAX: usize = 256;
/// The largest environment, names and values together, in bytes.
pub const ENV_BYTES_MAX: usize = 64 * 1024;
/// The most routes of an app.
pub const ROUTES_MAX: usize = 64;
/// The longest build or run command, in bytes.
pub const COMMAND_BYTES_MAX: usize = 8 * 1024;
/// The longest repository URL, in bytes.
pub const URL_BYTES_MAX: usize = 2048;
/// The longest git ref, in bytes.
pub const REFERENCE_BYTES_MAX: usize = 255;
/// The most published ports of an app.
pub const PORTS_MAX: usize = 32;
/// The maximum number of apps in [`Spec::uses`].
pub const USES_MAX: usize = 128;
/// The maximum number of replicas of a process.
pub const REPLICAS_MAX: u32 = 10_000;
/// The longest path prefix of a route, and the longest path of a health check, in bytes.
pub const PATH_BYTES_MAX: usize = 1024;

/// The name of an app: a DNS label.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Name(pub String);

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Key for Name {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode(out);
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Fault> {
        Ok(Name(String::decode(bytes)?))
    }
    fn text(&self) -> String {
        self.0.clone()
    }
}

/// A declared app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct App {
    pub spec: Spec,
    /// Whether it should run.
    pub running: bool,
    /// Whether it was deleted, and goes once nothing of it runs.
    pub deleting: bool,
    /// The count of desired changes, from 1.
    pub generation: Generation,
    /// When it was first declared.
    pub created: Revision,
    /// When anything of this row last changed.
    pub modified: Revision,
    /// Log time of that change.
    pub modified_at: Millis,
}

impl App {
    /// Tells the app from every earlier and later one of its name.
    pub fn id(&self, name: &Name) -> uuid::Uuid {
        crate::core::object_id("app", &name.0, self.created)
    }
}

fields! {
    /// The declaration of an app, of which each release keeps a copy.
    #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(from = "app_spec::Spec", into = "app_spec::Spec")]
    pub struct Spec {
        pub source: Source => Build,
        /// Shell text that builds it in its source tree; without one the tree is run as it is.
        pub build: Option<String> => Build,
        /// The environment of the build, and of nothing else.
        pub build_env: Env => Build,
        /// Shell text that runs it in the built tree. An image runs its own command where this is empty.
        pub run: String => Release,
        /// The protocol that the app speaks on its assigned port.
        pub protocol: Protocol => Release,
        /// The environment of the running app.
        pub env: Env => Release,
        /// The routes that the ingress sends to the app; sorted, without duplicates.
        pub routes: Vec<Route> => Release,
        /// When an instance counts as healthy.
        pub health: Health => Release,
        /// How long an instance that was asked to stop may take, in ms.
        pub stop_grace_ms: u64 => Release,
        /// How long in-flight requests may take after the route was switched, in ms.
        pub drain_ms: u64 => Release,
        /// The container settings, if the app runs in a container.
        pub container: Container => Nested,
        /// How many copies of it run, over the nodes.
        pub replicas: u32 => Live,
        /// Shell text that runs once before the first instance of a new release.
        pub before: Option<String> => Release,
        /// The app's jobs, by name.
        pub jobs: BTreeMap<String, Job> => Release,
        /// On which nodes it runs.
        pub placement: Placement => Live,
        /// The ports that every node listens on for it, and where each leads: to a port of its container, or to the one that it
        /// serves on.
        pub ports: BTreeMap<u16, Option<u16>> => Live,
        /// The static site, if the app is only files and nothing of it runs.
        pub site: Option<Site> => Nested,
        /// Whether two instances never run at once, also if that means that none does for a while; see [`Spec::is_single`].
        pub single: Option<bool> => Live,
        /// Whether deploys wait once the first copy has switched.
        pub paused: bool => Live,
        /// Its processes besides `web`, which the fields above describe. Adding or removing one takes a release.
        pub workers: BTreeMap<ProcessName, Process> => Release,
        /// Whether each node that it may run on has one copy of `web`.
        pub every_node: bool => Live,
        /// The network in which each node listens on `ports`; at the address of its ingress without one.
        pub publish_at: Option<IpNet> => Live,
        /// How long a copy may hang until it is replaced, in s; 0 for ever.
        pub hung_after_s: u32 => Live,
        /// Whether the ingress keeps a log of its requests.
        pub log_requests: bool => Live,
        pub backup: Backup => Live,
        /// By host, or by an empty one for all, and path.
        pub route_options: BTreeMap<Route, RouteOptions> => Live,
        pub lineage: Lineage => Release,
        pub delivery: Box<Delivery> => Live,
        /// The apps whose `NAME_HOST` and `NAME_PORT` variables it gets; `None` for all apps.
        pub uses: Option<BTreeSet<Name>> => Release,
        /// Whether only `web` runs, without workers or a release command. Set for isolated previews; users cannot declare it.
        pub web_only: bool => Release,
        /// The hosts that require an extra permission, and were declared by somebody who had it. Users cannot declare it.
        pub approved_hosts: BTreeSet<String> => Live,
        /// Whether each deploy fills in undeclared fields from the source, and each push reads `onward.yaml`.
        pub detect: bool => Build,
        /// The subdirectory of the source that is the app.
        pub directory: Option<String> => Build,
        /// The packages to install in a detected image.
        pub system_packages: BTreeSet<String> => Build,
        /// The add-ons that a deploy requires.
        pub needs: BTreeSet<String> => Release,
        /// The `spec` of the `onward.yaml` that a push applied last, as JSON. Users cannot declare it, and a declaration without
        /// it keeps the stored one.
        pub repository_manifest: Option<String> => Live,
        /// Who must sign in, by host (empty for all hosts) and path.
        pub auth: BTreeMap<Route, super::Auth> => Live,
        /// The secret with the login or the SSH key for the app's repository.
        pub login_secret: Option<String> => Release,
        /// Autoscaling, which overrides `replicas`.
        pub scale: Option<super::Scale> => Live,
        /// How many serving replicas a rollout replaces at a time.
        pub rollout_batch: u32 => Live,
        /// What each replica holds on its node, by process.
        pub reserve: BTreeMap<ProcessName, super::Reserve> => Release,
        /// The names of its services, if it is a group.
        pub services: BTreeSet<String> => Release,
        pub service: Option<Box<super::Service>> => Release,
        /// The Compose files from which each push declares the group's services.
        pub compose: Vec<String> => Live,
        /// For a group, the volume that each `name` in its Compose files stands for.
        pub volume_names: BTreeMap<String, String> => Live,
        /// The version of each language, which replaces the one that the source requests.
        pub runtime: BTreeMap<String, String> => Build,
        /// Shell text that replaces the detected installation of dependencies.
        pub install: Option<String> => Build,
        /// See [`Spec::applies_manifest`].
        pub apply_manifest: Option<bool> => Live,
        pub ingress: super::IngressRules => Live,
    }
}

impl Spec {
    /// A declaration that says nothing but its source.
    pub fn of(source: Source) -> Spec {
        Spec {
            source,
            build: None,
            build_env: Env::new(),
            run: String::new(),
            protocol: Protocol::Http,
            env: Env::new(),
            routes: Vec::new(),
            health: Health::default(),
            stop_grace_ms: STOP_GRACE_MS_DEFAULT,
            drain_ms: DRAIN_MS_DEFAULT,
            container: Container::default(),
            replicas: 1,
            before: None,
            jobs: BTreeMap::new(),
            placement: Placement::default(),
            ports: BTreeMap::new(),
            site: None,
            single: None,
            paused: false,
            workers: BTreeMap::new(),
            every_node: false,
            publish_at: None,
            hung_after_s: HUNG_AFTER_S_DEFAULT,
            log_requests: false,
            backup: Backup::default(),
            route_options: BTreeMap::new(),
            lineage: Lineage::default(),
            delivery: Box::default(),
            uses: None,
            web_only: false,
            approved_hosts: BTreeSet::new(),
            detect: false,
            directory: None,
            system_packages: BTreeSet::new(),
            needs: BTreeSet::new(),
            repository_manifest: None,
            auth: BTreeMap::new(),
            login_secret: None,
            scale: None,
            rollout_batch: 1,
            reserve: BTreeMap::new(),
            services: BTreeSet::new(),
            service: None,
            compose: Vec::new(),
            volume_names: BTreeMap::new(),
            runtime: BTreeMap::new(),
            install: None,
            apply_manifest: None,
            ingress: BTreeMap::new(),
        }
    }

    /// Whether two instances never run at once. An app with volumes may well be a database, which two instances would
    /// destroy.
    pub fn is_single(&self) -> bool {
        let mut mounts = self.container.options.mounts.values();
        self.single
            .unwrap_or_else(|| !self.container.volumes.is_empty() || mounts.any(super::Mount::is_writable))
    }

    /// The variables and fields that refer to secrets, each with the name of its secret.
    pub fn secrets(&self) -> impl Iterator<Item = (&str, &str)> {
        let all = self.build_env.iter().chain(&self.env);
        let login = self
            .login_secret
            .as_deref()
            .map(|secret| ("login_secret", secret));
        all.filter_map(|(variable, value)| Some((variable.as_str(), value.secret()?)))
            .chain(login)
            .chain(self.container.options.secrets())
    }

    /// The secrets without which a replica cannot start.
    pub fn runtime_secrets(&self) -> impl Iterator<Item = &str> {
        let of_container = self.container.options.secrets().map(|(_, name)| name);
        self.env.values().filter_map(EnvValue::secret).chain(of_container)
    }

    /// The cluster's files that it is built from or mounts.
    pub fn archives(&self) -> impl Iterator<Item = &str> {
        let mounted = self.container.options.archives().map(|(file, _)| file.as_str());
        self.source.archive().into_iter().chain(mounted)
    }
}

/// Where copies of an app run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// The labels that a node has to have, as a [`Selector`].
    pub selector: String,
    /// The label over whose values the copies are spread.
    pub spread: Option<String>,
}

impl Placement {
    /// The labels that a node has to have.
    pub fn selector(&self) -> Selector {
        // It was checked when the app was declared.
        Selector::parse(&self.selector).unwrap_or_default()
    }
}

/// Environment variables by name.
pub type Env = BTreeMap<String, EnvValue>;

/// The value of an environment variable.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum EnvValue {
    Plain(String),
    /// The value of the secret with this name.
    Secret(String),
}

impl EnvValue {
    /// The name of the secret, unless the value is plain.
    pub fn secret(&self) -> Option<&str> {
        match self {
            EnvValue::Plain(_) => None,
            EnvValue::Secret(name) => Some(name),
        }
    }
}

/// The protocol that an app speaks on its port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Protocol {
    /// HTTP/1.1; the ingress can route to it.
    Http,
    /// Anything over TCP; it has no routes.
    Tcp,
}

/// Requests for this host, and for paths below this prefix, go to one app.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Route {
    /// A DNS name in lower case, without a port.
    pub host: String,
    /// `/`, or `/segment...` without a slash at its end; it covers whole segments only.
    pub path: String,
}

impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.host, self.path)
    }
}

/// When an instance counts as healthy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Health {
    pub probe: Probe,
    /// The time between two probes, in ms.
    pub interval_ms: u64,
    /// How long one probe may take, in ms.
    pub timeout_ms: u64,
    /// How long after its start an instance must have answered, in ms.
    pub deadline_ms: u64,
}

/// How an instance is asked whether it is healthy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Probe {
    /// It takes a connection.
    Tcp,
    /// It answers GET of this path with 2xx or 3xx.
    Http {
        /// The path, and a query if there is one.
        path: String,
    },
}

impl Default for Health {
    fn default() -> Self {
        Health {
            probe: Probe::Tcp,
            interval_ms: 250,
            timeout_ms: 2_000,
            deadline_ms: 30_000,
        }
    }
}

/// The default of [`Spec::stop_grace_ms`].
pub const STOP_GRACE_MS_DEFAULT: u64 = 10_000;
/// The default of [`Spec::hung_after_s`].
pub const HUNG_AFTER_S_DEFAULT: u32 = 20;
/// The default of [`Spec::drain_ms`].
pub const DRAIN_MS_DEFAULT: u64 = 30_000;

/// Identifies the exact content of a source: a commit of git, or the SHA-256 digest of an image or an archive. 40 or 64
/// lower-case hexadecimal digits; rows and wire types have it in fields named `commit`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SourceId(String);

impl SourceId {
    /// The id with these digits; `None` for anything else.
    pub fn parse(text: &str) -> Option<Self> {
        let hex = |b: u8| b.is_ascii_digit() || (b'a'..=b'f').contains(&b);
        (matches!(text.len(), 40 | 64) && text.bytes().all(hex)).then(|| SourceId(text.to_owned()))
    }

    /// The digits.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether this value obeys the rule, for one that was decoded and not parsed.
    pub fn is_valid(&self) -> bool {
        SourceId::parse(&self.0).is_some()
    }
}

impl fmt::Display for SourceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

pub(super) const APPS: Table<Name, App> = Table::new(keys::APPS, "apps");
/// App by (host, path prefix).
pub(super) const ROUTES: Table<(String, String), Name> = Table::new(keys::ROUTES, "routes");
/// With the one row that all areas of this domain write.
pub(crate) const TABLES: Tables = &[
    &APPS,
    &ROUTES,
    &super::indexes::USES,
    &super::auth::RETAINED,
    &super::ingress::RETAINED,
    &super::ingress::FORMER_HOSTS,
    &crate::deployments::references::REFERENCES,
    &crate::deployments::CHANGED,
];
