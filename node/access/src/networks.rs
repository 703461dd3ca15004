//! Network allowlists for requests that carry no credentials.

use ipnet::IpNet;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};
use std::net::IpAddr;

/// Networks, and single addresses as people write them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Networks(Vec<IpNet>);

impl Networks {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn contain(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        self.0.iter().any(|network| network.contains(&address))
    }

    /// The length of the longest prefix that has an address.
    pub fn longest_match(&self, address: IpAddr) -> Option<u8> {
        let networks = self
            .0
            .iter()
            .filter(|network| network.contains(&address.to_canonical()));
        networks.map(IpNet::prefix_len).max()
    }

    /// Whether an address is in one of the networks; an empty list allows all.
    pub fn allow(&self, address: IpAddr) -> bool {
        self.0.is_empty() || self.contain(address)
    }
}

impl<const N: usize> From<[IpNet; N]> for Networks {
    fn from(networks: [IpNet; N]) -> Self {
        Networks(networks.to_vec())
    }
}

impl<'de> Deserialize<'de> for Networks {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let network = |text: String| match (text.parse::<IpNet>(), text.parse::<IpAddr>()) {
            (Ok(network), _) => Ok(network),
            (_, Ok(address)) => Ok(address.into()),
            _ => Err(D::Error::custom(format!(
                "`{text}` is not a valid IP address or network (such as 10.0.0.0/8)"
            ))),
        };
        let texts = Vec::<String>::deserialize(deserializer)?;
        texts
            .into_iter()
            .map(network)
            .collect::<Result<_, _>>()
            .map(Networks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn networks_are_read_as_people_write_them() {
        let read = |value: serde_json::Value| Networks::deserialize(value);
        let networks = read(serde_json::json!(["10.0.0.0/8", "192.0.2.7", "fd00::1"])).unwrap();
        for (address, is_allowed) in [
            ("10.1.2.3", true),
            ("::ffff:10.1.2.3", true),
            ("192.0.2.7", true),
            ("192.0.2.8", false),
            ("fd00::2", false),
        ] {
            assert_eq!(networks.allow(address.parse().unwrap()), is_allowed, "{address}");
        }
        assert!(Networks::default().allow([192, 0, 2, 8].into()));
        let error = read(serde_json::json!(["lb.example"])).unwrap_err();
        assert!(
            error
                .to_string()
                .contains("`lb.example` is not a valid IP address"),
            "{error}"
        );
    }
}
