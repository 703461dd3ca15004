//! The configuration file of an agent. It has only the settings of this machine; the site's settings come from the servers.

use onward_apphost::config::{DriverKind, SharedSettings};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

/// The same as a server's, because some builds contain their own path and can be copied only between identical paths.
pub const DATA_DIR: &str = "/var/lib/onward";
/// The default port for connections from other nodes.
pub const PORT: u16 = 7402;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    pub data_dir: PathBuf,
    /// Where other nodes connect. By default, [`PORT`] at the address from which this machine reaches the servers.
    pub listen: Option<SocketAddr>,
    /// The `host:port` that other nodes use, if it differs from `listen`.
    pub advertise: Option<String>,
    pub ingress: Ingress,
    pub apps: Apps,
}

/// The fields mean the same as on a server. The listeners open only if the agent has the ingress role.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Ingress {
    pub listen: Option<SocketAddr>,
    pub listen_tls: Option<SocketAddr>,
    pub instance_address: Option<IpAddr>,
}

/// The fields mean the same as on a server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Apps {
    pub data_dir: Option<PathBuf>,
    pub user: Option<String>,
    pub team_uids: Option<String>,
    pub reservable_memory_mib: Option<u32>,
    pub reservable_cpu_milli: Option<u32>,
    pub gpus: Option<BTreeSet<String>>,
    pub driver: Option<DriverKind>,
    pub docker_host: Option<String>,
    pub hooks_dir: Option<PathBuf>,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            data_dir: PathBuf::from(DATA_DIR),
            listen: None,
            advertise: None,
            ingress: Ingress::default(),
            apps: Apps::default(),
        }
    }
}

impl Config {
    /// Combines the settings of the site with those of this machine, whose address is `address`.
    pub(crate) fn with_site(&self, site: SharedSettings, address: IpAddr) -> onward_apphost::Config {
        let SharedSettings {
            mut ingress,
            git,
            mut apps,
            zone,
            disk_reserve_mib,
            maintenance_page,
            error_page,
            ..
        } = site;
        apps.disk_reserve_mib = disk_reserve_mib;
        (ingress.maintenance_page, ingress.error_page) = (maintenance_page, error_page);
        ingress
            .listen
            .set_ip(self.ingress.listen.map_or(address, |listen| listen.ip()));
        ingress.instance_address = self.ingress.instance_address;
        apps.data_dir.clone_from(&self.apps.data_dir);
        apps.user.clone_from(&self.apps.user);
        apps.team_uids.clone_from(&self.apps.team_uids);
        apps.driver = self.apps.driver;
        apps.reservable_memory_mib = self.apps.reservable_memory_mib;
        apps.reservable_cpu_milli = self.apps.reservable_cpu_milli;
        apps.gpus.clone_from(&self.apps.gpus);
        apps.docker_host.clone_from(&self.apps.docker_host);
        apps.hooks_dir.clone_from(&self.apps.hooks_dir);
        onward_apphost::Config {
            ingress,
            git,
            apps,
            zone,
            address,
            data_dir: self.data_dir.clone(),
            guard: std::env::current_exe().ok(),
        }
    }
}
