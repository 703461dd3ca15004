//! The sections `[ingress]`, `[git]` and `[apps]` of a node's settings, and the flags that override them.

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use onward_access::Networks;
use onward_runner::TeamPolicy;
use onward_runner_host::gpus;
use onward_runner_host::limits::AppLimits;
use onward_runner_host::processes::memory_total_bytes;
use onward_servers_ingress::published::Permitted;
use onward_servers_ingress::{Settings, loopback};
use onward_statemachine::deployments::apps::is_build_variable_name;
use onward_statemachine::deployments::nodes::Capacity;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The most connections that clients of the ingress may have.
const CONNECTIONS_MAX: usize = 65_536;
/// The default of [`Apps::builds_kept`].
const BUILDS_KEPT: u32 = 5;
/// The default of [`Apps::hooks_dir`].
const HOOKS_DIR: &str = "/etc/onward/hooks";
/// The default of [`Apps::team_uids`]: above the IDs of `useradd`, and below the subordinate IDs of rootless containers.
const TEAM_UIDS: &str = "70000-99999";
/// The default of [`Apps::pids_max`].
const PIDS_MAX: u32 = 4096;
/// The keys of [`Apps::base_images`].
const LANGUAGES: [&str; 7] = ["python", "node", "go", "rust", "ruby", "php", "composer"];
/// The default of [`Apps::lost_after_s`].
const LOST_AFTER_S: u64 = 15;
/// The default of [`Apps::lost_agents_max_percent`].
const LOST_AGENTS_MAX_PERCENT: u32 = 33;
/// The allowed range of [`Apps::lost_after_s`]: below it, a machine that is busy for a moment would count as lost.
const LOST_AFTER_S_RANGE: RangeInclusive<u64> = 3..=86_400;

/// The ingress, and the processes that it leads to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Ingress {
    /// The address and port on which the ingress listens.
    pub listen: SocketAddr,
    /// The same for HTTPS.
    pub listen_tls: SocketAddr,
    /// The domain under which every app is reachable as `NAME.DOMAIN`, whatever routes it has; `apps.ZONE` by default.
    pub domain: Option<String>,
    /// The IP address that instances listen on and other nodes reach them at; the peer address by default.
    pub instance_address: Option<IpAddr>,
    /// The addresses or networks of the proxies whose headers about their clients (`X-Forwarded-For` and the like) are
    /// trusted; this machine by default.
    pub trusted_proxies: Networks,
    /// The time that an instance may neither receive nor send a byte before it answers, in seconds.
    pub timeout_s: u64,
    /// The ports that apps may publish beside the ingress, as `5432,7000-7999`; all from 1024 on by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ports: Option<String>,
    /// The domains in which developers may declare routes; any domain if empty. The state machine enforces it.
    pub route_domains: Vec<String>,
    /// The HTML page for apps in maintenance that have none of their own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maintenance_page: Option<String>,
    /// The same for apps that do not respond.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_page: Option<String>,
}

/// The repositories that apps come from.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Git {
    /// A file with logins for private repositories over https, one line `https://USER:TOKEN@HOST` each, as in
    /// git-credential-store(1); mode 600.
    pub credentials_file: Option<PathBuf>,
    /// The name of a cluster secret that holds the logins, in the format of `credentials_file` and instead of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials_secret: Option<String>,
    /// The names of the secrets that hold private keys for repositories over ssh, by `HOST[:PORT]`, optionally followed
    /// by a path prefix.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub ssh_keys: BTreeMap<String, String>,
    /// The host keys that ssh trusts besides those that the node's user knows, as ssh-keyscan(1) prints them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub known_hosts: Option<String>,
}

/// Apps on this node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Apps {
    /// The directory that holds each app's persistent folder; by default `DATA_DIR-apps`, beside the node's `data_dir`.
    pub data_dir: Option<PathBuf>,
    /// The user that builds and apps run as: by default the server's own, or a separate user where access is required.
    pub user: Option<String>,
    /// The user IDs of teams, as `FIRST-LAST`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub team_uids: Option<String>,
    /// The memory that replicas can reserve on this node, in MiB; all of it by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reservable_memory_mib: Option<u32>,
    /// The CPU that replicas can reserve on this node, in thousandths of a core; all cores by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reservable_cpu_milli: Option<u32>,
    /// The UUIDs of the GPUs that replicas can reserve on this node; all NVIDIA GPUs by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gpus: Option<BTreeSet<String>>,
    /// The driver that runs apps on this node; all available drivers by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub driver: Option<DriverKind>,
    /// The address of the container engine, `unix:///PATH` or `tcp://HOST:PORT`; detected by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub docker_host: Option<String>,
    /// The name of a cluster secret that holds logins for image registries, in the format of `credentials_secret` of
    /// `[git]`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub registries_secret: Option<String>,
    /// The time that a node may be out of contact before other nodes run its apps, in seconds; the same on each node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lost_after_s: Option<u64>,
    /// The share of the agents that may become unreachable together and still have their apps replaced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lost_agents_max_percent: Option<u32>,
    /// Whether servers run apps on a site that has agents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub run_on_servers: Option<bool>,
    /// How many builds of each app a node keeps, beside those that run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub builds_kept: Option<u32>,
    /// How many days deleted apps stay in the trash. The state machine reads it from the site's settings.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trash_days: Option<u32>,
    /// The maximum memory of each replica, in MiB; unlimited by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_max_mib: Option<u32>,
    /// The maximum number of processes of each replica.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pids_max: Option<u32>,
    /// The teams that may use the site's logins; all if empty. Nodes receive it in the [`TeamPolicy`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub credential_teams: Vec<String>,
    /// The free space below which a node stops the apps that fill its disk, in MiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_reserve_mib: Option<u64>,
    /// The maximum size of the backups that one app retains, in MiB; half of `files.quota_mib` by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup_quota_mib: Option<u64>,
    /// The base image of each detected language, with `{version}` in it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub base_images: BTreeMap<String, String>,
    /// The Cloud Native Buildpacks builder image.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub buildpacks_builder: Option<String>,
    /// Whether missing language runtimes are installed with micromamba.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub install_runtimes: Option<bool>,
    /// Default variables of all builds.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub build_env: BTreeMap<String, String>,
    /// The secret with the administrator URL of an existing server, by add-on.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub addon_servers: BTreeMap<String, String>,
    /// The image of the servers that Onward runs, by add-on.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub addon_images: BTreeMap<String, String>,
    /// The directory of the site's hooks. Only a server's own file can set it, because hooks run as the server's user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hooks_dir: Option<PathBuf>,
    /// The file in `hooks_dir` that runs before each deploy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pre_deploy_hook: Option<String>,
    /// The file in `hooks_dir` that runs after each deploy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub post_deploy_hook: Option<String>,
}

/// The drivers that run apps on a node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DriverKind {
    /// Plain processes, and containers where there is an engine.
    #[default]
    Auto,
    /// Containers only.
    Docker,
    /// Plain processes only: a container engine on the machine is not used.
    Process,
}

/// Flags for `onward serve` that override settings.
#[derive(Debug, Default, clap::Args)]
#[group(skip)]
pub struct Flags {
    /// Address that the ingress listens on
    #[arg(long, value_name = "ADDR")]
    ingress_listen: Option<SocketAddr>,
}

/// The settings of deployments, and the node's other settings that they depend on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    pub ingress: Ingress,
    pub git: Git,
    pub apps: Apps,
    /// The node's own directory.
    pub data_dir: PathBuf,
    /// The IP address at which peers reach the node.
    pub address: IpAddr,
    /// The DNS zone of the cluster.
    pub zone: String,
    /// The program that guards apps which never run twice, with [`GUARD`](onward_runner::GUARD) as its first argument.
    pub guard: Option<PathBuf>,
}

/// The settings that a server passes on to its agents. Those that concern only the server's machine are unset.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedSettings {
    pub ingress: Ingress,
    pub git: Git,
    pub apps: Apps,
    pub zone: String,
    #[serde(default)]
    pub teams: TeamPolicy,
    /// This and the following are not in `apps` or `ingress`, where earlier agents refuse unknown settings.
    #[serde(default)]
    pub disk_reserve_mib: Option<u64>,
    #[serde(default)]
    pub maintenance_page: Option<String>,
    #[serde(default)]
    pub error_page: Option<String>,
}

impl Config {
    pub fn shared(&self, teams: TeamPolicy) -> SharedSettings {
        let mut shared = SharedSettings {
            teams,
            disk_reserve_mib: self.apps.disk_reserve_mib,
            maintenance_page: self.ingress.maintenance_page.clone(),
            error_page: self.ingress.error_page.clone(),
            ingress: self.ingress.clone(),
            git: self.git.clone(),
            apps: self.apps.clone(),
            zone: self.zone.clone(),
        };
        shared.ingress.listen = Ingress::default().listen;
        shared.ingress.listen_tls = Ingress::default().listen_tls;
        shared.ingress.instance_address = None;
        shared.ingress.maintenance_page = None;
        shared.ingress.error_page = None;
        shared.git.credentials_file = None;
        shared.apps.data_dir = None;
        shared.apps.user = None;
        shared.apps.team_uids = None;
        shared.apps.driver = None;
        shared.apps.reservable_memory_mib = None;
        shared.apps.reservable_cpu_milli = None;
        shared.apps.gpus = None;
        shared.apps.docker_host = None;
        shared.apps.hooks_dir = None;
        shared.apps.disk_reserve_mib = None;
        shared.apps.credential_teams.clear();
        shared
    }
}

impl Flags {
    /// The settings that the flags give.
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        self.ingress_listen.map(|_| "ingress.listen").into_iter()
    }
}

impl Default for Ingress {
    fn default() -> Self {
        Ingress {
            listen: SocketAddr::from((Ipv4Addr::LOCALHOST, 7480)),
            listen_tls: SocketAddr::from((Ipv4Addr::LOCALHOST, 7443)),
            domain: None,
            instance_address: None,
            trusted_proxies: loopback(),
            timeout_s: 120,
            ports: None,
            route_domains: Vec::new(),
            maintenance_page: None,
            error_page: None,
        }
    }
}

impl Ingress {
    /// Applies the flags.
    pub fn set(&mut self, flags: &Flags) {
        self.listen = flags.ingress_listen.unwrap_or(self.listen);
    }
}

impl Apps {
    pub fn is_default(&self) -> bool {
        *self == Apps::default()
    }

    pub fn lost_agents_max_percent(&self) -> u32 {
        self.lost_agents_max_percent.unwrap_or(LOST_AGENTS_MAX_PERCENT)
    }

    /// The path of a hook.
    pub fn hook(&self, name: &str) -> PathBuf {
        self.hooks_dir
            .as_deref()
            .unwrap_or(Path::new(HOOKS_DIR))
            .join(name)
    }

    pub(crate) fn team_uids(&self) -> Result<RangeInclusive<u32>, String> {
        let (first, last) = self
            .team_uids
            .as_deref()
            .unwrap_or(TEAM_UIDS)
            .split_once('-')
            .unwrap_or_default();
        match (first.trim().parse(), last.trim().parse()) {
            (Ok(first @ 1000..), Ok(last)) if first <= last && last < u32::MAX => Ok(first..=last),
            _ => Err(format!(
                "apps.team_uids: must be a range of user IDs from 1000 up, such as `{TEAM_UIDS}`"
            )),
        }
    }

    pub(crate) fn capacity(&self) -> Capacity {
        let cores = std::thread::available_parallelism().map_or(1, usize::from) as u32;
        Capacity {
            memory_mib: self
                .reservable_memory_mib
                .unwrap_or_else(|| u32::try_from(memory_total_bytes() >> 20).unwrap_or(u32::MAX)),
            cpu_milli: self.reservable_cpu_milli.unwrap_or(cores * 1000),
            gpus: self
                .gpus
                .clone()
                .unwrap_or_else(|| gpus::gpus(Path::new(gpus::NVIDIA_GPUS))),
        }
    }

    fn check(&self) -> Result<(), String> {
        self.team_uids()?;
        if !self.capacity().has_valid_gpus() {
            return Err(
                "apps.gpus: must be a list of at most 64 GPU UUIDs, as `nvidia-smi -L` prints them"
                    .to_owned(),
            );
        }
        if self.lost_agents_max_percent() > 100 {
            return Err("apps.lost_agents_max_percent: must be between 0 and 100".to_owned());
        }
        if self
            .hooks_dir
            .as_ref()
            .is_some_and(|directory| !directory.is_absolute())
        {
            return Err("apps.hooks_dir: must be an absolute path".to_owned());
        }
        for (setting, name) in [
            ("apps.pre_deploy_hook", &self.pre_deploy_hook),
            ("apps.post_deploy_hook", &self.post_deploy_hook),
        ] {
            if name
                .as_ref()
                .is_some_and(|name| name.is_empty() || name.starts_with('.') || name.contains('/'))
            {
                return Err(format!(
                    "{setting}: must be the name of a file in `apps.hooks_dir` (default: {HOOKS_DIR}), not a path"
                ));
            }
        }
        if let Some(language) = self
            .base_images
            .keys()
            .find(|name| !LANGUAGES.contains(&name.as_str()))
        {
            return Err(format!(
                "apps.base_images: unknown language `{language}`; expected one of {}",
                LANGUAGES.join(", ")
            ));
        }
        // Image names become lines of a Dockerfile.
        let mut images = self
            .base_images
            .values()
            .chain(self.addon_images.values())
            .chain(&self.buildpacks_builder);
        if let Some(image) = images.find(|image| {
            !image
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "._-/:@{}".contains(c))
        }) {
            return Err(format!(
                "apps: `{}` is not a valid image name",
                image.escape_debug()
            ));
        }
        if let Some(name) = self.build_env.keys().find(|name| !is_build_variable_name(name)) {
            return Err(format!(
                "apps.build_env: `{}` is not allowed; use letters, digits and `_`, and not PORT, HOST or ONWARD_*",
                name.escape_debug()
            ));
        }
        Ok(())
    }
}

impl Config {
    /// Checks the settings; the error names the broken rule.
    pub fn check(&self) -> Result<(), String> {
        self.apps.check()?;
        if self.instance_address().is_unspecified() {
            return Err(
                "ingress.instance_address: must be set to this node's IP address when the peer listener \
                 binds to all interfaces"
                    .to_owned(),
            );
        }
        if self.git.credentials_file.is_some() && self.git.credentials_secret.is_some() {
            return Err("git: set either credentials_file or credentials_secret, not both".to_owned());
        }
        if !LOST_AFTER_S_RANGE.contains(&self.lost_after().as_secs()) {
            return Err("apps.lost_after_s: must be between 3 and 86400".to_owned());
        }
        for (setting, value) in [
            ("apps.memory_max_mib", self.apps.memory_max_mib),
            ("apps.pids_max", self.apps.pids_max),
        ] {
            if let Some(value @ ..16) = value {
                return Err(format!("{setting}: {value} is too low (minimum 16)"));
            }
        }
        if let Some(text) = &self.ingress.ports
            && port_ranges(text).is_none()
        {
            return Err(
                "ingress.ports: must be a list of ports and port ranges, such as `5432,7000-7999`".to_owned(),
            );
        }
        match self.ingress.timeout_s {
            0 => Err("ingress.timeout_s: must be at least 1".to_owned()),
            _ => Ok(()),
        }
    }

    /// Where apps may publish ports on this node.
    pub(crate) fn published_ports(&self) -> Permitted {
        let set = self.ingress.ports.as_deref();
        Permitted {
            address: self.ingress.listen.ip(),
            ports: set.map_or(Vec::from_iter(std::iter::once(1024..=u16::MAX)), |text| {
                port_ranges(text).unwrap_or_default()
            }),
        }
    }

    pub(crate) fn runner_settings(&self) -> onward_runner::Settings {
        let Permitted { address, ports } = self.published_ports();
        onward_runner::Settings {
            publishable: (address, ports),
            builds_kept: self.apps.builds_kept.unwrap_or(BUILDS_KEPT) as usize,
            limits: self.app_limits(),
            disk_reserve_mib: self.apps.disk_reserve_mib,
            lost_after: self.lost_after(),
            builds: onward_runner::BuildSettings {
                base_images: self.apps.base_images.clone(),
                buildpacks_builder: self.apps.buildpacks_builder.clone(),
                installs_runtimes: self.apps.install_runtimes.unwrap_or(false),
                env: self.apps.build_env.clone(),
            },
            pre_deploy_hook: self
                .apps
                .pre_deploy_hook
                .as_deref()
                .map(|name| self.apps.hook(name)),
        }
    }

    fn app_limits(&self) -> AppLimits {
        AppLimits {
            memory_mib: self.apps.memory_max_mib,
            pids: self.apps.pids_max.unwrap_or(PIDS_MAX),
            backup_bytes: self.apps.backup_quota_mib.map(|mib| mib.saturating_mul(1 << 20)),
        }
    }

    /// How long a node may be silent until it is given up.
    pub fn lost_after(&self) -> Duration {
        Duration::from_secs(self.apps.lost_after_s.unwrap_or(LOST_AFTER_S))
    }

    /// Where instances of apps listen.
    pub(crate) fn instance_address(&self) -> IpAddr {
        self.ingress.instance_address.unwrap_or(self.address)
    }

    /// The domain below which every app is reachable.
    pub fn domain(&self) -> String {
        let domain = self.ingress.domain.clone();
        domain.unwrap_or_else(|| format!("apps.{}", self.zone))
    }

    /// The directory of the apps' persistent folders. It lies outside of the node's own directory, which has to be
    /// emptied when the machine joins anew.
    pub fn apps_data_dir(&self) -> PathBuf {
        let beside = || {
            let dir = std::path::absolute(&self.data_dir).unwrap_or_else(|_| self.data_dir.clone());
            let mut name = dir.file_name().unwrap_or_default().to_owned();
            name.push("-apps");
            dir.with_file_name(name)
        };
        self.apps.data_dir.clone().unwrap_or_else(beside)
    }

    pub(crate) fn ingress_settings(&self) -> Settings {
        let page = |html: &Option<String>| html.clone().filter(|it| !it.trim().is_empty()).map(Into::into);
        Settings {
            domain: Some(self.domain()),
            trusted_proxies: self.ingress.trusted_proxies.clone(),
            timeout: Duration::from_secs(self.ingress.timeout_s),
            connections_max: connections_max(),
            maintenance_page: page(&self.ingress.maintenance_page),
            error_page: page(&self.ingress.error_page),
        }
    }
}

/// Parses `5432,7000-7999`; blank text means no ports.
fn port_ranges(text: &str) -> Option<Vec<RangeInclusive<u16>>> {
    let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
    let range = |part: &str| {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let (first, last) = (first.trim().parse().ok()?, last.trim().parse().ok()?);
        (first > 0 && first <= last).then_some(first..=last)
    };
    parts.map(range).collect()
}

/// The folder with all that deployments keep, in the directory of a node.
pub const FOLDER: &str = "apps";

pub fn folder(data_dir: &Path) -> PathBuf {
    data_dir.join(FOLDER)
}

/// The connection limit of the ingress, from the open-file limit, which is raised as far as the system allows: half of
/// the files, including connections to instances. The node needs the other half to go on.
fn connections_max() -> usize {
    let resource = Resource::RLIMIT_NOFILE;
    let (soft, hard) = getrlimit(resource).unwrap_or((1024, 1024));
    let files = match setrlimit(resource, hard, hard) {
        Ok(()) => hard,
        Err(_) => soft,
    };
    usize::try_from(files / 4)
        .unwrap_or(usize::MAX)
        .clamp(1, CONNECTIONS_MAX)
}
