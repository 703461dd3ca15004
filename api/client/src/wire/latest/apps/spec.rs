//! The full declaration of an app.

use super::delivery::{Environment, Previews, Push};
use super::parts::{Backup, Instruction, Process, RouteOptions};
use crate::wire::{jobs, text};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use utoipa::ToSchema;

/// The full declaration of an app, without its name. It gains fields over time: start from the default.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppSpec)]
pub struct Spec {
    /// The Git repository and the ref that a deploy builds. For an app with an `image` or an `archive` it repeats that
    /// field, and may be left out.
    #[serde(default)]
    #[schema(required = true)]
    pub source: Source,
    /// The image that the app runs in a container: `NAME[:TAG]`, or `NAME@sha256:DIGEST`. Each deploy resolves the tag
    /// anew.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// The file in the cluster that holds the app's source, instead of a repository: a tar archive, plain or compressed
    /// by gzip. A deploy uses the file's content at that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<String>,
    /// The file in the source tree that makes the image of the app: `Dockerfile`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dockerfile: Option<String>,
    /// The image that the source is built and run on, in `/app`, without a Dockerfile: `node:22`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base_image: Option<String>,
    /// The port that the image listens on, which `$PORT` says, too; the first one that it exposes if not said.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// Shell text that builds it in its source tree; without one the tree is run as it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<String>,
    /// The environment of the build, and of nothing else.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "text::map"
    )]
    pub build_env: BTreeMap<String, String>,
    /// The resource limits of each copy.
    #[serde(default, skip_serializing_if = "Resources::is_empty")]
    pub resources: Resources,
    /// Persistent folders of the image, by name: `uploads: /var/www/uploads`. They stay on their node, as `$DATA_DIR`
    /// does.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub volumes: BTreeMap<String, String>,
    /// How many copies of the app run, over the nodes: 1 to 100. A change takes effect without a deploy.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    pub replicas: u32,
    /// Whether two instances never run at once: a deploy stops the old one before it starts the new one, and a lost
    /// instance is replaced elsewhere only once it has certainly ended. For an app with `volumes` this holds unless set
    /// to `false`. A change takes effect with the next start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub single: Option<bool>,
    /// Whether deploys wait once the first copy has switched, until this is `false`. A change takes effect at once.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
    /// On which nodes the app runs; on any without it. A change takes effect at once.
    #[serde(default, skip_serializing_if = "Placement::is_empty")]
    pub placement: Placement,
    /// Ports for other protocols than HTTP, on which every node listens. A change takes effect at once.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<PublishedPort>,
    /// Shell text that runs once before the first instance of a new release starts, in the environment of an instance:
    /// migrations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
    /// The app's jobs, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub jobs: BTreeMap<String, jobs::Spec>,
    /// The folder that the ingress serves itself, of what is built or of the image that the Dockerfile makes; nothing runs then.
    #[serde(default, rename = "static", skip_serializing_if = "Option::is_none")]
    pub static_folder: Option<String>,
    /// Whether paths without a file lead to its `index.html`, for single-page apps.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub spa: bool,
    /// Shell text that runs it in the built tree. It listens on the port that `$PORT` says. Where this is empty, an image runs
    /// its own command, and a source what its Procfile says.
    #[serde(default)]
    #[schema(required = true)]
    pub run: String,
    /// The protocol that the app speaks on `$PORT`; `http` by default.
    #[serde(default)]
    pub protocol: Protocol,
    /// The environment of the running app: at most 256 variables and 64 KiB.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "text::map"
    )]
    pub env: BTreeMap<String, String>,
    /// The hosts and paths that the ingress sends to the app, at most 64.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<Route>,
    /// When an instance counts as healthy.
    #[serde(default)]
    pub health: Health,
    /// How long an instance may take to end after SIGTERM, in ms: 0 to 600000, 10000 if not said.
    #[serde(default = "stop_grace_ms")]
    pub stop_grace_ms: u64,
    /// How long requests under way may take after the route was switched, in ms.
    #[serde(default = "drain_ms")]
    pub drain_ms: u64,
    /// Variables of `env` that get the value of a secret, with its name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, String>,
    /// Variables of `build_env` that get the value of a secret, with its name. A Dockerfile has them by `RUN --mount=type=secret,id=NAME`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub build_secrets: BTreeMap<String, String>,
    /// The app's processes besides `web`, which `run`, `replicas` and `resources` describe: workers, which open no port. Without
    /// `run` and an image, those of the source's Procfile count too.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub processes: BTreeMap<String, Process>,
    /// Whether each node that the app may run on has one copy of `web`. A change takes effect at once.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub every_node: bool,
    /// The network in which each node listens on `ports`, as `10.0.0.0/8` or `127.0.0.1`; by default at the address of its
    /// ingress. A change takes effect at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub publish_at: Option<String>,
    /// How long a copy may hang until it is replaced, in seconds: 20 if not said, 0 for ever. A change takes effect at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hung_after_s: Option<u32>,
    /// Whether the ingress keeps a log of the app's requests. A change takes effect at once.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub log_requests: bool,
    /// How the app's data are backed up. A change takes effect at once.
    #[serde(default, skip_serializing_if = "Backup::is_default")]
    pub backup: Backup,
    /// How the ingress treats requests, by `HOST/PATH`, or by `/PATH` for all hosts. A change takes effect at once.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub route_options: BTreeMap<String, RouteOptions>,
    /// What does not count of the app's image.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ignore: Vec<Instruction>,
    /// What a push to the app's repository does. A change takes effect at once.
    #[serde(default, skip_serializing_if = "Push::is_default")]
    pub push: Push,
    /// Further environments beside the app itself, by name: `stage` is the app `APP-stage`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub environments: BTreeMap<String, Environment>,
    /// An environment for each branch, as the app `APP-BRANCH`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previews: Option<Previews>,
    /// The apps whose `NAME_HOST` and `NAME_PORT` variables this app gets, at most 128. By default it gets those of all apps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uses: Option<BTreeSet<String>>,
}

impl Default for Spec {
    fn default() -> Self {
        Spec {
            source: Source::default(),
            image: None,
            archive: None,
            dockerfile: None,
            base_image: None,
            port: None,
            build: None,
            build_env: BTreeMap::new(),
            resources: Resources::default(),
            volumes: BTreeMap::new(),
            replicas: one(),
            single: None,
            paused: false,
            placement: Placement::default(),
            ports: Vec::new(),
            before: None,
            jobs: BTreeMap::new(),
            static_folder: None,
            spa: false,
            run: String::new(),
            protocol: Protocol::default(),
            env: BTreeMap::new(),
            routes: Vec::new(),
            health: Health::default(),
            stop_grace_ms: stop_grace_ms(),
            drain_ms: drain_ms(),
            secrets: BTreeMap::new(),
            build_secrets: BTreeMap::new(),
            processes: BTreeMap::new(),
            every_node: false,
            publish_at: None,
            hung_after_s: None,
            log_requests: false,
            backup: Backup::default(),
            route_options: BTreeMap::new(),
            ignore: Vec::new(),
            push: Push::default(),
            environments: BTreeMap::new(),
            previews: None,
            uses: None,
        }
    }
}

fn one() -> u32 {
    1
}

#[allow(clippy::trivially_copy_pass_by_ref)] // serde gives a reference
fn is_one(count: &u32) -> bool {
    *count == 1
}

pub(crate) fn stop_grace_ms() -> u64 {
    10_000
}

pub(crate) fn drain_ms() -> u64 {
    30_000
}

/// The location of an app's source.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Source {
    /// `https://`, `ssh://`, `git://` or `file://` URL, `user@host:path`, an absolute path, or `onward:APP` for what is pushed to the
    /// cluster; never with a password.
    pub repository: String,
    /// The branch, tag, full ref name or commit that is deployed when none is named.
    #[serde(rename = "ref")]
    pub reference: String,
}

/// The resource limits of a container; an omitted resource is unlimited.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AppResources)]
pub struct Resources {
    /// Memory, in MiB: at least 6. A container that uses more is killed, and a plain process is replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_mib: Option<u32>,
    /// CPU time, in thousandths of a processor: 1500 for one and a half. For containers only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu_milli: Option<u32>,
}

impl Resources {
    /// Whether nothing is limited.
    pub fn is_empty(&self) -> bool {
        *self == Resources::default()
    }
}

/// A published port of an app, for any protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PublishedPort {
    /// The port on which every node listens, at the address of its ingress.
    pub listen: u16,
    /// The port in the container; by default the one that the app serves on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
}

/// The nodes on which an app runs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AppPlacement)]
pub struct Placement {
    /// The labels that a node has to have, as machines are selected: `gpu`, `zone in (a, b)`, `!old`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub selector: String,
    /// The label of nodes over whose values the copies are spread: `rack`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spread: Option<String>,
}

impl Placement {
    /// Whether any node will do.
    pub fn is_empty(&self) -> bool {
        *self == Placement::default()
    }
}

/// The protocol that an app speaks on its port.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Protocol {
    /// HTTP/1.1; the ingress can route to it.
    #[default]
    Http,
    /// Anything over TCP; it has no routes.
    Tcp,
}

/// Requests for this host, and for paths below this prefix, go to one app.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Route {
    /// A DNS name in lower case, without a port: `shop.example.org`.
    pub host: String,
    /// `/`, or `/segment...`; it covers whole segments only.
    #[serde(default = "root")]
    pub path: String,
}

fn root() -> String {
    "/".to_owned()
}

/// When an instance counts as healthy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AppHealth)]
pub struct Health {
    /// The instance answers GET of this path with 2xx or 3xx; without it, it takes a connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http_path: Option<String>,
    /// The time between two probes, in ms: 20 to 60000, 250 if not said.
    #[serde(default = "interval_ms")]
    pub interval_ms: u64,
    /// How long one probe may take, in ms: 20 to 60000, 2000 if not said.
    #[serde(default = "timeout_ms")]
    pub timeout_ms: u64,
    /// How long after its start an instance must have answered, in ms.
    #[serde(default = "deadline_ms")]
    pub deadline_ms: u64,
}

fn interval_ms() -> u64 {
    250
}

fn timeout_ms() -> u64 {
    2_000
}

fn deadline_ms() -> u64 {
    30_000
}

impl Default for Health {
    fn default() -> Self {
        Health {
            http_path: None,
            interval_ms: interval_ms(),
            timeout_ms: timeout_ms(),
            deadline_ms: deadline_ms(),
        }
    }
}
