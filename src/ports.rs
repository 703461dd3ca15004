//! The ports of a node, for `onward dev` and for the commands that look at its addresses.

use crate::config::Config;
use std::net::SocketAddr;

/// Where a server listens.
pub struct Port {
    /// The port's name in `onward dev --json`.
    pub name: &'static str,
    /// Its distance from the first port of a node of `onward dev`.
    pub offset: u16,
    pub setting: fn(&mut Config) -> &mut SocketAddr,
}

const fn port(name: &'static str, offset: u16, setting: fn(&mut Config) -> &mut SocketAddr) -> Port {
    Port {
        name,
        offset,
        setting,
    }
}

/// Every port of a node.
pub const PORTS: &[Port] = &[
    port("http", 0, |config| &mut config.http.listen),
    port("dns", 53, |config| &mut config.dns.listen),
    port("dns_tls", 54, |config| &mut config.dns.listen_tls),
    port("dhcp", 67, |config| &mut config.dhcp.listen),
    port("tftp", 69, |config| &mut config.tftp.listen),
    port("zeo", 90, |config| &mut config.zeo.listen),
    port("etcd", 79, |config| config.etcd.listen_mut()),
    port("ingress", 80, |config| &mut config.ingress.listen),
    port("ingress_tls", 43, |config| &mut config.ingress.listen_tls),
    port("peer", 1, |config| &mut config.peer.listen),
];

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// A section with an address and without a row fails here.
    #[test]
    fn every_address_of_the_settings_is_in_the_list() {
        let mut config = Config::default();
        config.etcd.listen_mut();
        let settings = toml::Table::try_from(&config).expect("settings are TOML");
        let listens = |section: &toml::Value| -> Vec<String> {
            let fields = section.as_table().into_iter().flatten();
            let fields = fields.filter(|(name, _)| name.starts_with("listen"));
            fields
                .filter_map(|(_, address)| Some(address.as_str()?.to_owned()))
                .collect()
        };
        let named: BTreeSet<String> = settings.values().flat_map(listens).collect();
        let listed: BTreeSet<String> = PORTS
            .iter()
            .map(|port| (port.setting)(&mut config).to_string())
            .collect();
        assert_eq!(listed, named);
        let offsets: BTreeSet<u16> = PORTS.iter().map(|port| port.offset).collect();
        assert_eq!(offsets.len(), PORTS.len(), "two have the same place");
    }
}
