//! Address pools for unregistered machines.

use ipnet::{IpNet, Ipv4Net};
use onward_node::settings::pool_range;
use onward_statemachine::machines::ipam::AddressPlan;
use onward_statemachine::machines::networks;
use std::net::{IpAddr, Ipv4Addr};
use std::str::FromStr;

/// The most addresses of a pool.
const ADDRESSES_MAX: u32 = 1 << 16;
/// The prefix length of a subnet whose size is unknown.
const BITS_DEFAULT: u8 = 24;

/// `FIRST-LAST`, with `/BITS` where neither the address plan nor an interface says how large the subnet is, and `via ROUTER`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Pool {
    pub(crate) first: Ipv4Addr,
    pub(crate) last: Ipv4Addr,
    bits: Option<u8>,
    router: Option<Ipv4Addr>,
}

/// The subnet parameters that a client needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Subnet {
    pub(crate) net: Ipv4Net,
    pub(crate) router: Option<Ipv4Addr>,
}

impl Subnet {
    /// `None` for IPv6.
    pub(crate) fn of(net: IpNet, gateway: Option<IpAddr>) -> Option<Self> {
        let IpNet::V4(net) = net else { return None };
        let router = match gateway {
            Some(IpAddr::V4(router)) => Some(router),
            _ => None,
        };
        Some(Subnet { net, router })
    }
}

impl Pool {
    /// The pools of a network, with its subnet.
    pub(crate) fn of_network(network: &networks::Spec) -> impl Iterator<Item = (Pool, Subnet)> {
        network.pools.iter().filter_map(|range| {
            let (IpAddr::V4(first), IpAddr::V4(last)) = (range.first, range.last) else {
                return None;
            };
            let pool = Pool {
                first,
                last,
                bits: None,
                router: None,
            };
            Some((pool, Subnet::of(network.cidr, network.gateway)?))
        })
    }

    /// The subnet of the network that the pool is in, unless its setting gives the prefix length.
    pub(crate) fn subnet_among(&self, networks: &[networks::Spec]) -> Option<Subnet> {
        let network = networks
            .iter()
            .find(|it| self.bits.is_none() && it.cidr.contains(&IpAddr::V4(self.first)))?;
        Subnet::of(network.cidr, self.router.map(IpAddr::V4).or(network.gateway))
    }

    /// The pool's subnet, from its setting, the plan, or the interface that received the request.
    pub(crate) fn subnet(&self, plan: Option<&AddressPlan>, interface: Option<Ipv4Net>) -> Subnet {
        let of_plan = plan
            .map(|plan| &plan.machines)
            .filter(|pool| pool.cidr.contains(&self.first));
        let of_interface = interface.filter(|net| net.contains(&self.first));
        let bits = self
            .bits
            .or(of_plan.map(|pool| pool.mask_bits))
            .or(of_interface.map(|net| net.prefix_len()))
            .unwrap_or(BITS_DEFAULT);
        let net = Ipv4Net::new(self.first, bits).unwrap_or_default().trunc();
        let gateway = of_plan.map(|pool| Ipv4Addr::from(u32::from(net.network()) + pool.gateway_offset));
        Subnet {
            net,
            router: self.router.or(gateway),
        }
    }

    pub(crate) fn contains(&self, address: Ipv4Addr) -> bool {
        (self.first..=self.last).contains(&address)
    }

    /// The pool's addresses from offset `start`, wrapping around.
    pub(crate) fn from(&self, start: u64) -> impl Iterator<Item = Ipv4Addr> + use<> {
        let (first, count) = (u32::from(self.first), self.count());
        let start = (start % u64::from(count)) as u32;
        (0..count).map(move |place| Ipv4Addr::from(first + (start + place) % count))
    }

    fn count(&self) -> u32 {
        u32::from(self.last) - u32::from(self.first) + 1
    }
}

impl FromStr for Pool {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || {
            format!(
                "invalid pool `{text}`: expected a range such as `10.0.0.100-10.0.0.200`, optionally \
                 followed by `/24 via 10.0.0.1`"
            )
        };
        let (range, router) = match text.split_once(" via ") {
            Some((range, router)) => (range, Some(router.trim().parse().map_err(|_| wrong())?)),
            None => (text, None),
        };
        let bits = range.split_once('/').map(|(_, bits)| bits.trim().parse());
        let bits = bits.transpose().map_err(|_| wrong())?;
        let (first, last) = pool_range(text).ok_or_else(wrong)?.into_inner();
        let pool = Pool {
            first,
            last,
            bits,
            router,
        };
        if bits.is_some_and(|bits| !(8..=30).contains(&bits)) {
            return Err(wrong());
        }
        if u32::from(pool.last) - u32::from(pool.first) >= ADDRESSES_MAX {
            return Err(format!(
                "pool `{text}` is too large (maximum {ADDRESSES_MAX} addresses)"
            ));
        }
        let net = pool.subnet(None, None).net;
        match pool.bits.is_none() || net.contains(&pool.last) {
            true => Ok(pool),
            false => Err(format!("pool `{text}` spans more than one subnet")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pools_are_read_with_what_they_say() {
        let pool: Pool = "10.0.0.100 - 10.0.0.103/25 via 10.0.0.1".parse().unwrap();
        let subnet = pool.subnet(None, None);
        assert_eq!(subnet.net.to_string(), "10.0.0.0/25");
        assert_eq!(subnet.router, Some(Ipv4Addr::new(10, 0, 0, 1)));
        let from: Vec<String> = pool.from(6).map(|address| address.to_string()).collect();
        assert_eq!(from, ["10.0.0.102", "10.0.0.103", "10.0.0.100", "10.0.0.101"]);
        for text in [
            "",
            "10.0.0.1",
            "10.0.0.9-10.0.0.1",
            "10.0.0.1-10.0.1.1/24",
            "10.0.0.0-10.9.0.0",
            "10.0.0.1-10.0.0.9/40",
            "10.0.0.1-10.0.0.9 via me",
        ] {
            assert!(text.parse::<Pool>().is_err(), "{text}");
        }
    }

    #[test]
    fn the_interface_says_what_nothing_else_does() {
        let pool: Pool = "10.0.0.100-10.0.0.103".parse().unwrap();
        let interface = "10.0.0.1/20".parse::<Ipv4Net>().unwrap().trunc();
        assert_eq!(pool.subnet(None, Some(interface)).net, interface);
        assert_eq!(pool.subnet(None, None).net.prefix_len(), 24);
    }
}
