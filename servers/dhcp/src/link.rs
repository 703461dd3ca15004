//! A client's link: its subnet, and the address by which it knows this server.

use crate::request::{Request, address, code, relay};
use ipnet::Ipv4Net;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// How long the addresses of the machine are remembered.
const REMEMBERED: Duration = Duration::from_secs(2);

/// The link that a request came from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Link {
    /// The address at which the client renews: this server's, or that of a relay which asks to be in between (RFC 5107).
    pub(crate) identifier: Ipv4Addr,
    /// This server's address, from which the client loads.
    pub(crate) server: Ipv4Addr,
    /// An address in the subnet of the client.
    pub(crate) place: Ipv4Addr,
    /// The subnet, if this machine is directly attached to it.
    pub(crate) net: Option<Ipv4Net>,
}

/// The IPv4 addresses of one interface, with their subnets.
type Addresses = Vec<(Ipv4Addr, Ipv4Net)>;

type ByIndex = BTreeMap<u32, Interface>;

/// The interfaces of this machine.
#[derive(Debug, Default)]
pub(crate) struct Interfaces {
    seen: Mutex<Option<(Instant, Arc<ByIndex>)>>,
}

#[derive(Debug, Default)]
pub(crate) struct Interface {
    pub(crate) name: String,
    pub(crate) addresses: Addresses,
    pub(crate) ipv6: Vec<Ipv6Addr>,
}

impl Interfaces {
    /// All interfaces, by index.
    pub(crate) fn all(&self) -> Arc<ByIndex> {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((at, found)) = &*seen
            && at.elapsed() < REMEMBERED
        {
            return Arc::clone(found);
        }
        let found = Arc::new(look());
        *seen = Some((Instant::now(), Arc::clone(&found)));
        found
    }
}

fn look() -> ByIndex {
    let mut found = ByIndex::new();
    for entry in nix::ifaddrs::getifaddrs().into_iter().flatten() {
        let Ok(index) = nix::net::if_::if_nametoindex(entry.interface_name.as_str()) else {
            continue;
        };
        let interface = found.entry(index).or_default();
        interface.name.clone_from(&entry.interface_name);
        interface.ipv6.extend(
            entry
                .address
                .and_then(|address| Some(address.as_sockaddr_in6()?.ip())),
        );
        let v4 = |address: Option<nix::sys::socket::SockaddrStorage>| Some(address?.as_sockaddr_in()?.ip());
        if let (Some(address), Some(mask)) = (v4(entry.address), v4(entry.netmask))
            && let Ok(net) = Ipv4Net::with_netmask(address, mask)
        {
            interface.addresses.push((address, net.trunc()));
        }
    }
    found
}

impl Link {
    /// The link of a request that an interface received, at one of its addresses or as a broadcast. `None` if the
    /// interface has no address to reply from.
    pub(crate) fn of(request: &Request, addresses: &Addresses, to: Ipv4Addr) -> Option<Link> {
        // RFC 3527, and RFC 3011 for clients that ask on behalf of others.
        let selected = address(request.of_relay(relay::LINK)).or(address(request.option(code::SUBNET)));
        let asked = addresses.iter().find(|(address, _)| *address == to);
        let own = |(address, _): &(Ipv4Addr, Ipv4Net)| *address;
        let relay = request.message.giaddr();
        if !relay.is_unspecified() {
            let server = asked.or(addresses.first()).map(own)?;
            return Some(Link {
                identifier: address(request.of_relay(relay::SERVER)).unwrap_or(server),
                server,
                place: selected.unwrap_or(relay),
                net: None,
            });
        }
        // A renewing client already has an address, in whichever subnet.
        let renews = Some(request.message.ciaddr()).filter(|address| !address.is_unspecified());
        let place = selected.or(renews);
        let at_place = |(_, net): &&(Ipv4Addr, Ipv4Net)| place.is_some_and(|place| net.contains(&place));
        let near = addresses.iter().find(at_place).or(asked).or(addresses.first())?;
        let place = place.unwrap_or(near.0);
        let server = asked.map_or(near.0, own);
        Some(Link {
            identifier: server,
            server,
            place,
            net: Some(near.1).filter(|net| net.contains(&place)),
        })
    }
}
