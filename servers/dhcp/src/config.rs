//! The section `[dhcp]` of a node's settings.

use crate::options::Rules;
use crate::pools::Pool;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};

/// The port at which firmware repeats its request to a proxy.
pub(crate) const PROXY_PORT: u16 = 4011;

/// The settings of the DHCP server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The address and port that the DHCP server listens on; `0.0.0.0:67` serves clients on all interfaces.
    pub listen: SocketAddr,
    /// The names of the network interfaces to serve; all by default.
    pub interfaces: Vec<String>,
    /// Whether DHCPv6 is served too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ipv6: bool,
    /// Whether addresses are given, or only what to load.
    pub mode: Mode,
    /// The address ranges leased to unregistered machines, such as `10.0.0.100-10.0.0.200`. Append `/24 via 10.0.0.1`
    /// if the address plan does not give the subnet and router.
    pub pools: Vec<String>,
    /// The duration of a DHCP lease, in seconds.
    pub lease_s: u32,
    /// The addresses of the DNS servers that are announced to clients.
    pub dns: Vec<Ipv4Addr>,
    /// The domain of clients.
    pub domain: String,
    /// The domains in which clients look for short names.
    pub search: Vec<String>,
    /// The addresses of the time servers of clients.
    pub ntp: Vec<Ipv4Addr>,
    /// Further options by name or number, for `*`, a subnet, a selector of machines, or `machine/NAME`.
    pub options: BTreeMap<String, BTreeMap<String, Value>>,
}

/// The role of the DHCP server.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// Hands out addresses and boot files.
    #[default]
    Server,
    /// Hands out only boot files, beside another server that assigns the addresses.
    Proxy,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            listen: SocketAddr::from((Ipv4Addr::LOCALHOST, 7467)),
            interfaces: Vec::new(),
            ipv6: false,
            mode: Mode::default(),
            pools: Vec::new(),
            lease_s: 3600,
            dns: Vec::new(),
            domain: String::new(),
            search: Vec::new(),
            ntp: Vec::new(),
            options: BTreeMap::new(),
        }
    }
}

/// Why DHCP is not served.
#[derive(Debug, thiserror::Error)]
pub enum DhcpError {
    #[error("dhcp.pools: {0}")]
    Pool(String),
    #[error("dhcp.lease_s: must be between 60 and 2592000")]
    Lease,
    #[error("dhcp.listen: must be an IPv4 address and port, such as 0.0.0.0:67")]
    Family,
    #[error("dhcp.{setting}: {why}")]
    Option { setting: &'static str, why: String },
}

impl Config {
    /// The rule that a setting breaks, if one does.
    pub fn check(&self) -> Result<(), DhcpError> {
        for pool in &self.pools {
            pool.parse::<Pool>().map_err(DhcpError::Pool)?;
        }
        if !(60..=2_592_000).contains(&self.lease_s) {
            return Err(DhcpError::Lease);
        }
        if self.ipv6 && self.mode == Mode::Proxy {
            let why = "DHCPv6 assigns addresses, so it requires `dhcp.mode=server`".to_owned();
            return Err(DhcpError::Option { setting: "ipv6", why });
        }
        self.rules()?;
        self.listen.is_ipv4().then_some(()).ok_or(DhcpError::Family)
    }

    /// The options for clients that these settings give, apart from the DNS servers.
    pub(crate) fn rules(&self) -> Result<Rules, DhcpError> {
        let mut rules = Rules::default();
        let of_site = [
            (
                "domain",
                "domain-name",
                json!(self.domain),
                self.domain.is_empty(),
            ),
            (
                "search",
                "domain-search",
                json!(self.search),
                self.search.is_empty(),
            ),
            ("ntp", "ntp-servers", json!(self.ntp), self.ntp.is_empty()),
        ];
        for (setting, option, value, _) in of_site.into_iter().filter(|(.., is_unset)| !is_unset) {
            rules
                .add("*", option, &value)
                .map_err(|why| DhcpError::Option { setting, why })?;
        }
        for (clients, options) in &self.options {
            for (option, value) in options {
                let setting = "options";
                rules
                    .add(clients, option, value)
                    .map_err(|why| DhcpError::Option { setting, why })?;
            }
        }
        Ok(rules)
    }

    /// Where DHCPv6 is served, if it is. Multicasts reach only a socket on all addresses.
    pub fn ipv6_listen(&self) -> Option<SocketAddr> {
        self.ipv6
            .then(|| (std::net::Ipv6Addr::UNSPECIFIED, crate::v6::SERVER_PORT).into())
    }

    /// Where firmware asks a proxy again; `None` for a server.
    pub fn proxy_listen(&self) -> Option<SocketAddr> {
        (self.mode == Mode::Proxy).then(|| SocketAddr::new(self.listen.ip(), PROXY_PORT))
    }
}
