//! The answer to a client, as a function of the log, the settings and the request.

use crate::link::Link;
use crate::pools::{Pool, Subnet};
use crate::registered::Registered;
use crate::request::{Request, code};
use dhcproto::v4::MessageType;
use onward_servers_boot::uuids::Uuids;
use onward_statemachine::machines::registry::{self, Alias, Assigned, MacAddress, identifier};
use onward_statemachine::machines::{ipam, leases, networks};
use onward_statemachine::services::addresses;
use onward_statemachine::{Fault, Millis, View};
use std::net::{IpAddr, Ipv4Addr};

/// An address for a client, with the network parameters to use it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Assignment {
    pub(crate) address: Ipv4Addr,
    pub(crate) subnet: Subnet,
}

/// The decision on a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Answer {
    /// No reply, since the request is for another server or there is nothing to give; with the reason.
    Silence(&'static str),
    /// The client should get an address and cannot; with the reason, for operators.
    Nothing(&'static str),
    Offer(Assignment),
    /// The address is the machine's fixed address.
    Acknowledge(Assignment),
    /// The address is the client's once the log says so.
    Lease(Assignment),
    /// The client must start over; with the reason.
    Refuse(&'static str),
    /// Everything but an address; with the subnet of the client, if it is known.
    Inform(Option<Subnet>),
    Release(Ipv4Addr),
    Decline(Ipv4Addr),
}

/// The inputs of an answer besides the log.
pub(crate) struct Terms<'a> {
    pub(crate) pools: &'a [Pool],
    /// The addresses of servers and relays, which no client may get.
    pub(crate) reserved: &'a dyn Fn() -> Vec<Ipv4Addr>,
    /// Whether a server of this cluster has an address.
    pub(crate) is_of_server: &'a dyn Fn(Ipv4Addr) -> bool,
    /// Whether an address is not to be offered to a client: it was just offered to another, or this one declined it.
    pub(crate) withheld: &'a dyn Fn(Ipv4Addr, MacAddress) -> bool,
    pub(crate) now: Millis,
}

/// The registered machine that asks: by its hardware address, its client identifier, its UUID, or its switch port.
pub(crate) fn identify(
    view: &dyn View,
    uuids: &Uuids,
    request: &Request,
) -> Result<Option<Registered>, Fault> {
    let mut found = registry::by_mac(view, request.client)?;
    if let (None, Some(id)) = (&found, request.option(code::CLIENT_ID)) {
        found = registry::by_alias(view, Alias::ClientId, &identifier(id))?;
    }
    if let (None, Some(uuid)) = (&found, request.uuid()) {
        found = uuids.find(view, uuid)?;
    }
    for port in request.switch_ports() {
        if found.is_none() {
            found = registry::by_alias(view, Alias::SwitchPort, &port)?;
        }
    }
    found.map(|machine| Registered::read(view, machine)).transpose()
}

/// Answers a request from a link.
pub(crate) fn answer(
    view: &dyn View,
    terms: &Terms<'_>,
    request: &Request,
    link: &Link,
    known: Option<&Registered>,
) -> Result<Answer, Fault> {
    let wanted = request.wanted();
    match request.kind {
        MessageType::Release => return Ok(Answer::Release(request.message.ciaddr())),
        MessageType::Decline => {
            return Ok(wanted.map_or(
                Answer::Silence("the DHCPDECLINE message does not specify which address the client declined"),
                Answer::Decline,
            ));
        }
        MessageType::Discover | MessageType::Inform => {}
        MessageType::Request if request.server().is_none_or(|server| server == link.identifier) => {}
        MessageType::Request => return Ok(Answer::Silence("the client accepted another server's offer")),
        _ => {
            return Ok(Answer::Silence(
                "the DHCP message type is not a supported client request",
            ));
        }
    }
    let networks = networks::on_link(view, link.place.into())?;
    if let Some(given) = known.and_then(|known| fixed(known, request, link, &networks)) {
        const CONFLICT: &str = "the machine's address conflicts with a server's address";
        let is_conflict =
            !known.is_some_and(|known| known.machine.is_server()) && (terms.is_of_server)(given.address);
        return Ok(match request.kind {
            MessageType::Inform => Answer::Inform(Some(given.subnet)),
            MessageType::Request if is_conflict && !request.is_bootp => Answer::Refuse(CONFLICT),
            _ if is_conflict => Answer::Nothing(CONFLICT),
            MessageType::Discover => Answer::Offer(given),
            _ if request.is_bootp || wanted == Some(given.address) => Answer::Acknowledge(given),
            _ => Answer::Refuse("this machine has a different fixed address"),
        });
    }
    if request.is_bootp {
        return Ok(Answer::Nothing(
            "BOOTP clients cannot use a pool because they never release addresses; register the machine",
        ));
    }
    let plan = ipam::plan(view)?.map(|stored| stored.plan);
    let here = terms.pools.iter().filter_map(|pool| {
        let of_network = pool.subnet_among(&networks);
        let subnet = of_network.unwrap_or_else(|| pool.subnet(plan.as_ref(), link.net));
        (of_network.is_some() || subnet.net.contains(&link.place)).then_some((*pool, subnet))
    });
    let mut reserved = (terms.reserved)();
    for row in addresses::all(view)? {
        if let IpAddr::V4(address) = row.spec.address {
            reserved.push(address);
        }
    }
    let here = Pools {
        pools: networks.iter().flat_map(Pool::of_network).chain(here).collect(),
        reserved,
        view,
        terms,
        client: request.client,
    };
    Ok(match request.kind {
        MessageType::Inform => Answer::Inform(here.pools.first().map(|(_, subnet)| *subnet)),
        MessageType::Discover if here.pools.is_empty() => {
            Answer::Nothing("the client is not registered and its subnet has no pool")
        }
        MessageType::Discover => {
            let found = here.free(wanted)?;
            found.map_or(
                Answer::Nothing("all pools in the client's subnet are full"),
                Answer::Offer,
            )
        }
        _ => here.requested(request)?,
    })
}

/// The address that a registered machine has on a link with these networks.
fn fixed(
    known: &Registered,
    request: &Request,
    link: &Link,
    networks: &[networks::Spec],
) -> Option<Assignment> {
    let is_on_link = |own: &Assigned| {
        own.subnet.contains(&IpAddr::V4(link.place))
            || (own.ip.is_ipv4() && networks.iter().any(|it| it.cidr.contains(&own.ip)))
    };
    let own = known.addresses_on(is_on_link, Some(request.client));
    let own = own.first()?;
    let IpAddr::V4(address) = own.ip else { return None };
    let subnet = Subnet::of(own.subnet, own.gateway)?;
    Some(Assignment { address, subnet })
}

/// The pools of a link, as one client finds them.
struct Pools<'a> {
    pools: Vec<(Pool, Subnet)>,
    reserved: Vec<Ipv4Addr>,
    view: &'a dyn View,
    terms: &'a Terms<'a>,
    client: MacAddress,
}

impl Pools<'_> {
    fn assignment(&self, address: Ipv4Addr) -> Option<Assignment> {
        let (_, subnet) = self.pools.iter().find(|(pool, _)| pool.contains(address))?;
        Some(Assignment {
            address,
            subnet: *subnet,
        })
    }

    /// The addresses of these pools that the client has, or had last.
    fn held(&self) -> Result<impl Iterator<Item = Assignment>, Fault> {
        let held = leases::held_by(self.view, self.client)?;
        Ok(held.into_iter().filter_map(|address| match address {
            IpAddr::V4(address) => self.assignment(address),
            IpAddr::V6(_) => None,
        }))
    }

    /// The answer to a client that wants to take or keep an address.
    fn requested(&self, request: &Request) -> Result<Answer, Fault> {
        let Some(wanted) = request.wanted().filter(|_| !self.pools.is_empty()) else {
            return Ok(Answer::Silence(
                "the client's subnet has no pool of DHCP addresses, or the client did not specify which \
                 address it wants",
            ));
        };
        let is_here = self.pools.iter().any(|(_, subnet)| subnet.net.contains(&wanted));
        Ok(match self.assignment(wanted) {
            Some(given) if self.is_reserved(&given) => {
                Answer::Refuse("the requested address belongs to a server or router")
            }
            Some(given) => Answer::Lease(given),
            None if !is_here => Answer::Refuse("the requested address is outside the client's subnet"),
            // RFC 2131, 4.3.2: another server may have given it.
            None if request.server().is_none() && self.held()?.next().is_none() => Answer::Silence(
                "the requested address is not in any pool and may be leased by another DHCP server",
            ),
            None => Answer::Refuse("the requested address is not in any pool"),
        })
    }

    /// An address for the client: its current or previous one, the requested one, or a free one. Nodes that see the same
    /// request choose the same address.
    fn free(&self, wanted: Option<Ipv4Addr>) -> Result<Option<Assignment>, Fault> {
        for given in self
            .held()?
            .chain(wanted.and_then(|wanted| self.assignment(wanted)))
        {
            if self.use_of(&given)? != Use::Taken {
                return Ok(Some(given));
            }
        }
        // Prefer never-leased addresses to those whose client may return.
        let mut second = None;
        for (pool, subnet) in &self.pools {
            for address in pool.from(spread(self.client)) {
                let given = Assignment {
                    address,
                    subnet: *subnet,
                };
                match self.use_of(&given)? {
                    Use::Free => return Ok(Some(given)),
                    Use::RunOut => second = second.or(Some(given)),
                    Use::Taken => {}
                }
            }
        }
        Ok(second)
    }

    fn is_reserved(&self, Assignment { address, subnet }: &Assignment) -> bool {
        [subnet.net.network(), subnet.net.broadcast()].contains(address)
            || subnet.router == Some(*address)
            || self.reserved.contains(address)
    }

    fn use_of(&self, given: &Assignment) -> Result<Use, Fault> {
        let address = given.address;
        if self.is_reserved(given)
            || (self.terms.withheld)(address, self.client)
            || registry::by_address(self.view, address.into())?.is_some()
        {
            return Ok(Use::Taken);
        }
        Ok(match leases::get(self.view, address.into())? {
            None => Use::Free,
            Some(lease) if lease.client == Some(self.client) => Use::Free,
            Some(lease) if lease.until <= self.terms.now => Use::RunOut,
            Some(_) => Use::Taken,
        })
    }
}

/// The pool offset to search from, so that clients rarely collide: FNV-1a, folded.
fn spread(client: MacAddress) -> u64 {
    let hash = client.0.iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    });
    hash ^ hash >> 32
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Use {
    Free,
    /// The address's DHCP lease has expired.
    RunOut,
    Taken,
}
