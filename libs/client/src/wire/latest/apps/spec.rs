//! The full declaration of an app.

use super::AuthMode;
use super::container::{Container, Service};
use super::delivery::{Environment, Previews, Push};
use super::ingress::IngressRule;
use super::parts::{Auth, Backup, Instruction, Process, RouteOptions};
use super::scaling::{JobOptions, Reserve, Scale};
use crate::wire::{jobs, text};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use utoipa::ToSchema;

/// The complete specification of an app, without its name. Later versions may add fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppSpec)]
pub struct Spec {
    /// The Git repository and ref to build. Optional if `image` or `archive` is set, in which case this field mirrors
    /// that value.
    #[serde(default)]
    #[schema(required = true)]
    pub source: Source,
    /// The container image to run, as `NAME[:TAG]` or `NAME@sha256:DIGEST`. Each deploy resolves the tag to a digest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// The name of a tar archive (optionally gzip-compressed) in the cluster's file store, used as the source instead
    /// of a repository. Each deploy uses the file's current content.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<String>,
    /// The path of the Dockerfile that builds the app's image, relative to the source tree, such as `Dockerfile`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dockerfile: Option<String>,
    /// The image in which to build and run the app without a Dockerfile, such as `node:22`. The source is placed in
    /// `/app`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base_image: Option<String>,
    /// The port that the app listens on, also passed as `$PORT`. Default: the lowest port that the image exposes, or a free one.
    /// Outside a container, it requires a single-instance app.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// The shell command that builds the app, run in the source tree. If omitted, the source is run without a build
    /// step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<String>,
    /// Environment variables that are set only during the build.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "text::map"
    )]
    pub build_env: BTreeMap<String, String>,
    /// The resource limits for each replica.
    #[serde(default, skip_serializing_if = "Resources::is_empty")]
    pub resources: Resources,
    /// Persistent volumes, as a map of volume name to container path, such as `uploads: /var/www/uploads`. Like
    /// `$DATA_DIR`, volumes are local to their node. A relative path is in the app's working directory, and also works
    /// without a container. There, it can also begin with `~/`, or with `file:` for a single file. Maximum: 16 volumes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub volumes: BTreeMap<String, String>,
    /// The total number of replicas across all nodes (1 to 10000). Default: 1. Changes take effect without a deploy.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    pub replicas: u32,
    /// Whether to guarantee that at most one instance runs at a time. A deploy stops the old instance before starting
    /// the new one, and a lost instance is replaced only once it is certain to have stopped. Default: `true` if the app
    /// has `volumes`, otherwise `false`. Changes take effect at the next start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub single: Option<bool>,
    /// Whether to pause deploys after the first replica has switched to the new release. Set to `false` to resume.
    /// Default: `false`. Changes take effect immediately.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
    /// Constraints on which nodes run the app. Default: any node. Changes take effect immediately.
    #[serde(default, skip_serializing_if = "Placement::is_empty")]
    pub placement: Placement,
    /// Ports to publish on every node, for protocols other than HTTP. Maximum: 32 ports. Changes take effect
    /// immediately.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<PublishedPort>,
    /// The release command: a shell command that runs once before the first replica of a new release starts, in the
    /// same environment as the replicas. Typically used for database migrations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
    /// The app's scheduled and on-demand jobs, keyed by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub jobs: BTreeMap<String, jobs::Spec>,
    /// The directory to serve as a static site, from the build output or the image built by the Dockerfile. The ingress
    /// serves the files directly, and no app process runs.
    #[serde(default, rename = "static", skip_serializing_if = "Option::is_none")]
    pub static_folder: Option<String>,
    /// Whether a static site serves `index.html` for paths that match no file, as single-page apps require. Default:
    /// `false`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub spa: bool,
    /// The shell command that starts the app, run in the built source tree. The app must listen on `$PORT`. If empty,
    /// Onward uses the image's command or the source's Procfile.
    #[serde(default)]
    #[schema(required = true)]
    pub run: String,
    /// The protocol that the app serves on `$PORT`. Default: `http`.
    #[serde(default)]
    pub protocol: Protocol,
    /// Environment variables for the running app. Maximum: 256 variables, 64 KiB in total.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "text::map"
    )]
    pub env: BTreeMap<String, String>,
    /// The hosts and paths that the ingress routes to the app. Maximum: 64 routes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<Route>,
    /// The health check for the app's replicas.
    #[serde(default)]
    pub health: Health,
    /// How long a replica may take to exit after SIGTERM, in milliseconds (0 to 600000). Default: 10000.
    #[serde(default = "stop_grace_ms")]
    pub stop_grace_ms: u64,
    /// How long in-flight requests may take to finish after traffic switches away from a replica, in milliseconds (0 to
    /// 3600000). Default: 30000.
    #[serde(default = "drain_ms")]
    pub drain_ms: u64,
    /// Environment variables set from secrets, as a map of variable name to secret name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, String>,
    /// Build-time environment variables set from secrets, as a map of variable name to secret name. In a Dockerfile,
    /// access them with `RUN --mount=type=secret,id=NAME`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub build_secrets: BTreeMap<String, String>,
    /// The app's worker processes, keyed by name (maximum 16). Workers do not listen on a port. The `web` process is
    /// configured by the app's `run`, `replicas` and `resources` instead. If the app has neither `run` nor an image,
    /// the processes in its Procfile are included too.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub processes: BTreeMap<String, Process>,
    /// Whether to run one `web` replica on every eligible node. Default: `false`. Changes take effect immediately.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub every_node: bool,
    /// The network or address on which each node listens for the published `ports`, such as `10.0.0.0/8` or
    /// `127.0.0.1`. Default: the node's ingress address. Changes take effect immediately.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub publish_at: Option<String>,
    /// How long a replica may be unresponsive before it is replaced, in seconds. Use 0 to disable this check.
    /// Default: 20. Changes take effect immediately.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hung_after_s: Option<u32>,
    /// Whether the ingress writes an access log for the app. Default: `false`. Changes take effect immediately.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub log_requests: bool,
    /// Backup options for the app's data. Changes take effect immediately.
    #[serde(default, skip_serializing_if = "Backup::is_default")]
    pub backup: Backup,
    /// Ingress options, keyed by `HOST/PATH`, or by `/PATH` to match all hosts. Changes take effect immediately.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub route_options: BTreeMap<String, RouteOptions>,
    /// Sign-in rules, keyed by `HOST/PATH`, or by `/PATH` to match all hosts. The most specific rule applies. Changes take
    /// effect immediately.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub auth: BTreeMap<String, Auth>,
    /// The secret with the app's logins for a private repository and for registries, which take precedence over the site's: lines
    /// `https://USER:TOKEN@HOST`, or a private key for an SSH URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login_secret: Option<String>,
    /// The instructions in the app's image to ignore: `entrypoint`, `healthcheck` or both.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ignore: Vec<Instruction>,
    /// Options for deploying on `git push`. Changes take effect immediately.
    #[serde(default, skip_serializing_if = "Push::is_default")]
    pub push: Push,
    /// Additional environments, keyed by name (maximum 16). For example, the environment `stage` runs as the app
    /// `APP-stage`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub environments: BTreeMap<String, Environment>,
    /// Enables a preview environment for each branch. Each preview runs as the app `APP-BRANCH`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previews: Option<Previews>,
    /// The apps whose addresses this app receives in `NAME_HOST` and `NAME_PORT` environment variables. Maximum: 128
    /// apps. Default: all apps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uses: Option<BTreeSet<String>>,
    /// Whether each deploy detects the language, runtime version, build steps and start command from the source.
    /// Fields that the app sets take precedence. Default: `false`; `true` for apps that
    /// a push or `onward app init` creates.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub detect: bool,
    /// The subdirectory of the source that contains the app. Files outside of it are not available. Default: the root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory: Option<String>,
    /// Debian packages to install in the app's container image (maximum 64). Requires `detect`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub system_packages: BTreeSet<String>,
    /// The add-ons to create before the app is deployed, such as `postgres` (maximum 8). Removing an entry does not
    /// delete the add-on.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub needs: BTreeSet<String>,
    /// Autoscaling of the `web` replicas by the requests in flight, instead of a fixed number of `replicas`. Changes take
    /// effect immediately.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scale: Option<Scale>,
    /// The resources that each `web` replica holds on its node. A replica for which no node has them is pending. Default: none.
    #[serde(default, skip_serializing_if = "Reserve::is_empty")]
    pub reserve: Reserve,
    /// How many serving replicas a rollout replaces at a time. Default: 1. Changes take effect immediately.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout_batch: Option<u32>,
    /// The limits and the placement of jobs, keyed by the name of the job.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub job_options: BTreeMap<String, JobOptions>,
    /// The stage of the Dockerfile to build. Default: the last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// The command, user, mounts and other options of the containers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container: Option<Box<Container>>,
    /// Makes the app a group with these services (maximum 50). A group has no replicas. Deploys, rollbacks, backups,
    /// restores and moves of the group apply to all of its services.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub services: BTreeSet<String>,
    /// Makes the app a service of a group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<Box<Service>>,
    /// The Compose files that each push deploys, such as `[compose.yaml]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub compose: Vec<String>,
    /// For a group, the volume that each `name` in its Compose files stands for. Onward maintains this field.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub volume_names: BTreeMap<String, String>,
    /// The version of each language, such as `python: 3.12`, instead of the one that the source requests. The languages are
    /// `python`, `node`, `go`, `rust`, `ruby` and `php`. Requires `detect`.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "text::map"
    )]
    pub runtime: BTreeMap<String, String>,
    /// The shell command that installs the dependencies, instead of the detected package manager. Requires `detect`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub install: Option<String>,
    /// Files that each replica and command gets, keyed by their path in the app's working directory. They replace the
    /// source's files, and need no container. The build does not get them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, File>,
    /// Only in `onward.yaml`: variables to set to a random secret, as a map of name to the number of hexadecimal digits (16 to
    /// 255). A variable that the app already has keeps its value. Maximum: 16 variables.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub generate: BTreeMap<String, u8>,
    /// Whether each deploy first applies the `onward.yaml` in the source. Default: only a push to the cluster does, if
    /// `detect` is set. `onward app create --repository` and the first deploy of a directory set this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub apply_manifest: Option<bool>,
    /// Allowed addresses, passwords, redirects, maintenance, headers and served directories, keyed by `HOST/PATH`, or by `/PATH`
    /// to match all hosts. Changes take effect immediately.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub ingress: BTreeMap<String, IngressRule>,
}

/// The content of a file: either `text` or `secret`. Later versions may add fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppFile)]
pub struct File {
    /// The content. Maximum: 128 KiB for all files and mounts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The name of a secret that has the content.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
}

impl Spec {
    /// A published port that would newly bypass the app's sign-in rules, although the change from `before` has not `named` it.
    pub fn unconfirmed_bypass(&self, before: &Spec, named: &[u16]) -> Option<u16> {
        let bypassing = |spec: &Spec| {
            let requires_sign_in = spec.auth.values().any(|rule| rule.mode == AuthMode::Hard);
            let ports = if requires_sign_in { &spec.ports[..] } else { &[] };
            Vec::from_iter(ports.iter().map(|port| port.listen))
        };
        let known = bypassing(before);
        bypassing(self)
            .into_iter()
            .find(|port| !known.contains(port) && !named.contains(port))
    }

    /// The warning for such a port, if the change has named it.
    pub fn bypass_warning(app: &str, port: u16) -> String {
        format!(
            "port {port} of app `{app}` is open to everyone, because sign-in does not protect published ports"
        )
    }

    /// The warning for a volume that a change removes.
    pub fn removed_volume_warning(name: &str) -> String {
        format!(
            "volume `{name}` is no longer mounted; its files stay in $DATA_DIR/{name}, and return if you declare it again"
        )
    }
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
            auth: BTreeMap::new(),
            login_secret: None,
            ignore: Vec::new(),
            push: Push::default(),
            environments: BTreeMap::new(),
            previews: None,
            uses: None,
            detect: false,
            directory: None,
            system_packages: BTreeSet::new(),
            needs: BTreeSet::new(),
            scale: None,
            reserve: Reserve::default(),
            rollout_batch: None,
            job_options: BTreeMap::new(),
            target: None,
            container: None,
            services: BTreeSet::new(),
            service: None,
            compose: Vec::new(),
            volume_names: BTreeMap::new(),
            runtime: BTreeMap::new(),
            install: None,
            files: BTreeMap::new(),
            generate: BTreeMap::new(),
            apply_manifest: None,
            ingress: BTreeMap::new(),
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
    /// The Git repository: an `https://`, `ssh://`, `git://` or `file://` URL, `user@host:path`, an absolute path, or
    /// `onward:APP` for a repository hosted by the cluster. Must not contain a password.
    pub repository: String,
    /// The branch, tag, full ref name or commit to deploy, unless a deploy specifies another.
    #[serde(rename = "ref")]
    pub reference: String,
}

/// The resource limits of a container; an omitted resource is unlimited.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AppResources)]
pub struct Resources {
    /// The memory limit, in MiB. A container that exceeds the limit is killed; a process outside a container is
    /// replaced. Minimum: 6. Default: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_mib: Option<u32>,
    /// The CPU limit, in thousandths of a core (1500 is 1.5 cores). Applies only to containers. Minimum: 10. Default:
    /// no limit.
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
    /// The port that every node listens on, at its ingress address unless `publish_at` is set.
    pub listen: u16,
    /// The target port in the container. Default: the port that the app serves on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
}

/// The nodes on which an app runs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AppPlacement)]
pub struct Placement {
    /// A label selector that nodes must match, such as `gpu`, `zone in (a, b)` or `!old`. Uses the same syntax as
    /// machine selectors. Default: all nodes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub selector: String,
    /// The node label to spread replicas by. For example, `rack` distributes replicas across racks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spread: Option<String>,
}

impl Placement {
    /// Whether any node will do.
    pub fn is_empty(&self) -> bool {
        *self == Placement::default()
    }
}

/// The protocol that an app serves on its port.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Protocol {
    /// HTTP/1.1. The ingress can route requests to the app.
    #[default]
    Http,
    /// Any TCP protocol. The app cannot have routes.
    Tcp,
}

/// A route, which sends requests for a host and path prefix to an app.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Route {
    /// The host name to match, in lowercase and without a port, such as `shop.example.org`.
    pub host: String,
    /// The path prefix to match, such as `/api`. Matches whole path segments only. Default: `/`.
    #[serde(default = "root")]
    pub path: String,
}

fn root() -> String {
    "/".to_owned()
}

/// The health check for the app's replicas.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AppHealth)]
pub struct Health {
    /// The path for HTTP health checks. A GET request must return a 2xx or 3xx status. If omitted, a replica is healthy
    /// once it accepts a TCP connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http_path: Option<String>,
    /// The interval between health checks, in milliseconds (20 to 60000). Default: 250.
    #[serde(default = "interval_ms")]
    pub interval_ms: u64,
    /// The timeout for each health check, in milliseconds (20 to 60000). Default: 2000.
    #[serde(default = "timeout_ms")]
    pub timeout_ms: u64,
    /// How long a new replica has to pass its first health check, in milliseconds (100 to 3600000). Default: 30000.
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
