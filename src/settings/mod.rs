//! The settings in force on one server: a flag comes before the file, the file before the log, the log before the default.
//!
//! [`Layers`] puts them together, and is pure. [`Follower`] is the applier that puts the result in force, and reports.

mod follower;
mod rules;
#[cfg(test)]
mod tests;

use crate::config::{self, Config, Flags};
use anyhow::{Context, anyhow};
pub use follower::Follower;
use onward_node::settings::{OF_THE_SITE, PORTS, Setting};
use onward_statemachine::settings::Values;
pub use rules::check;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;

/// Where a file has the first setting, those of the site that begin as the second do not count: they exclude each other.
const RIVALS: [(&str, &str); 7] = [
    ("backup.directory", "backup.s3."),
    ("backup.s3.endpoint", "backup.directory"),
    ("backup.s3.credentials_file", "backup.s3.credentials_secret"),
    ("backup.s3.credentials_secret", "backup.s3.credentials_file"),
    ("offload.s3.credentials_file", "offload.s3.credentials_secret"),
    ("offload.s3.credentials_secret", "offload.s3.credentials_file"),
    ("git.credentials_file", "git.credentials_secret"),
];

/// What one server says itself. The default says nothing.
#[derive(Debug, Clone, Default)]
pub struct Layers {
    /// Flags, file and defaults, without the log.
    pub own: Config,
    /// The settings that the flags or the file give.
    given: BTreeSet<&'static str>,
    file: Option<PathBuf>,
}

/// The settings that a server is to go by.
#[derive(Debug, Clone)]
pub struct InForce {
    pub config: Config,
    /// By the name of the setting `listen`.
    pub ports: BTreeMap<&'static str, Port>,
}

/// Where a protocol is served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Port {
    /// `None` where it is not served.
    pub address: Option<SocketAddr>,
    /// The setting that says so.
    pub setting: &'static str,
    pub origin: Origin,
    /// Whether the server does without the port while another program has it: nobody chose it.
    pub is_optional: bool,
}

/// The layer that a value comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// A flag, or the file.
    Server,
    Site,
    Default,
}

impl Layers {
    /// Reads the flags and the file that they name.
    pub fn load(flags: &Flags) -> anyhow::Result<Layers> {
        let text = flags.config.as_deref().map(config::text_of).transpose()?;
        let mut layers = Layers::of(Config::load(flags)?, &text.unwrap_or_default())?;
        layers.given.extend(flags.names());
        layers.file = flags.config.as_deref().map(std::path::absolute).transpose()?;
        Ok(layers)
    }

    /// `own` is what the file with this text comes to.
    fn of(own: Config, text: &str) -> anyhow::Result<Layers> {
        let (file, values): (Value, _) = (toml::from_str(text)?, tree(&own)?);
        let is_meant =
            |setting: &&Setting| !own.lists_defaults || value_of(&values, setting) != setting.default_value();
        let of_site = OF_THE_SITE.iter().filter(is_meant).map(|setting| setting.name);
        let names = of_site
            .chain(PORTS.map(|(_, listen)| listen))
            .chain(RIVALS.map(|(name, _)| name));
        let given = names.filter(|name| get(&file, name).is_some()).collect();
        Ok(Layers {
            own,
            given,
            file: None,
        })
    }

    /// The settings of this server on a site that has these. Those that this release does not know are passed over.
    pub fn resolve(&self, site: &Values) -> anyhow::Result<InForce> {
        let mut values = tree(&self.own)?;
        for (name, value) in site.iter().filter(|(name, _)| self.takes(name)) {
            set(
                &mut values,
                name,
                serde_json::from_str(value).with_context(|| name.clone())?,
            );
        }
        let mut ports = BTreeMap::new();
        for (setting, listen) in PORTS {
            let port = self.port(setting, listen, site)?;
            if let Some(address) = port.address {
                set(&mut values, listen, address.to_string().into());
            }
            ports.insert(listen, port);
        }
        let mut config: Config =
            serde_path_to_error::deserialize(values).map_err(|error| unreadable(&error))?;
        config.data_dir.clone_from(&self.own.data_dir);
        config.check_servers()?;
        Ok(InForce { config, ports })
    }

    /// Whether the site has the say in a setting other than a port.
    fn takes(&self, name: &str) -> bool {
        let is_excluded =
            |(given, rival): &(&str, &str)| self.given.contains(given) && name.starts_with(rival);
        Setting::of_site(name).is_some()
            && !self.given.contains(name)
            && !RIVALS.iter().any(is_excluded)
            && !PORTS.iter().any(|(port, _)| *port == name)
    }

    fn port(&self, setting: &'static str, listen: &'static str, site: &Values) -> anyhow::Result<Port> {
        let (own, default) = (
            address_in(&self.own, listen)?,
            address_in(&Config::default(), listen)?,
        );
        // DNS and the ingress are part of every site; the other protocols stay on loopback until somebody asks for them.
        let is_always_served = Setting::of_site(setting).is_some_and(|port| port.default.is_some());
        let (address, setting, origin) = match site.get(setting) {
            _ if self.given.contains(listen) => (own, listen, Origin::Server),
            Some(port) => {
                let port: u16 = port.parse().map_err(|_| {
                    anyhow!("{setting}: must be between 1 and 65535, or 0 to disable the listener")
                })?;
                (
                    (port > 0).then(|| SocketAddr::new(self.address_for(listen), port)),
                    setting,
                    Origin::Site,
                )
            }
            None => {
                let ip = self.own.address.filter(|_| is_always_served);
                let address =
                    default.map(|default| SocketAddr::new(ip.unwrap_or(default.ip()), default.port()));
                (address, listen, Origin::Default)
            }
        };
        let is_optional = !is_always_served && origin != Origin::Site && address == default;
        Ok(Port {
            address,
            setting,
            origin,
            is_optional,
        })
    }

    /// The address at which this server has a port of the site.
    fn address_for(&self, listen: &str) -> IpAddr {
        let address = self.own.address.unwrap_or(self.own.http.listen.ip());
        match address {
            _ if listen != "dhcp.listen" => address,
            // Broadcasts reach only a socket on all addresses.
            _ if !address.is_loopback() => Ipv4Addr::UNSPECIFIED.into(),
            IpAddr::V4(_) => address,
            IpAddr::V6(_) => Ipv4Addr::LOCALHOST.into(),
        }
    }

    /// The settings of the site in which this server differs from one that says nothing itself, with its values.
    pub fn overrides(&self, site: &Values) -> anyhow::Result<Values> {
        let (here, plain) = (self.resolve(site)?, Layers::default().resolve(site)?);
        let (values, of_site) = (tree(&here.config)?, tree(&plain.config)?);
        let differs = |setting: &&Setting| value_of(&values, setting) != value_of(&of_site, setting);
        let own = |setting: &Setting| (setting.name.to_owned(), value_of(&values, setting).to_string());
        let mut found: Values = OF_THE_SITE.iter().filter(differs).map(own).collect();
        for (setting, listen) in PORTS {
            let Port {
                address: Some(address),
                origin: Origin::Server,
                ..
            } = here.ports[listen]
            else {
                continue;
            };
            let expected = site.get(setting).map(String::as_str);
            // Several servers on one machine, as those of `onward dev`, cannot have the same ports.
            let is_local = address.ip() == Ipv4Addr::LOCALHOST || address.ip() == Ipv6Addr::LOCALHOST;
            let default = Setting::of_site(setting).and_then(|port| port.default);
            let port = address.port().to_string();
            if (expected.is_some() || !is_local) && expected.or(default) != Some(&port) {
                found.insert(setting.to_owned(), port);
            }
        }
        Ok(found)
    }
}

/// Names the setting, and not the place within its value.
fn unreadable(error: &serde_path_to_error::Error<serde_json::Error>) -> anyhow::Error {
    let path = error.path().to_string();
    let table = OF_THE_SITE
        .iter()
        .find(|setting| path.starts_with(&format!("{}.", setting.name)));
    anyhow!("{}: {}", table.map_or(&*path, |table| table.name), error.inner())
}

/// The settings as sections and keys; without the data directory, whose name may be no text.
fn tree(config: &Config) -> serde_json::Result<Value> {
    serde_json::to_value(Config {
        data_dir: PathBuf::new(),
        ..config.clone()
    })
}

fn get<'a>(tree: &'a Value, name: &str) -> Option<&'a Value> {
    let found = name.split('.').try_fold(tree, |section, key| section.get(key));
    found.filter(|value| !value.is_null())
}

fn set(tree: &mut Value, name: &str, value: Value) {
    *name.split('.').fold(tree, |section, key| &mut section[key]) = value;
}

fn value_of(tree: &Value, setting: &Setting) -> Value {
    get(tree, setting.name)
        .cloned()
        .unwrap_or_else(|| setting.default_value())
}

fn address_in(config: &Config, listen: &str) -> anyhow::Result<Option<SocketAddr>> {
    let address = get(&tree(config)?, listen).cloned().unwrap_or_default();
    Ok(serde_json::from_value(address)?)
}
