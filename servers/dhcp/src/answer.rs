//! The answer to a client, as a function of the log, the settings and the request.

use crate::link::Link;
use crate::pools::{Pool, Subnet};
use crate::request::Request;
use dhcproto::v4::MessageType;
use onward_servers_boot::uuids::Uuids;
use onward_statemachine::machines::registry::{self, MacAddress};
use onward_statemachine::machines::{ipam, leases};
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
    /// The address is the client's by the plan.
    Acknowledge(Assignment),
    /// The address is the client's once the log says so.
    Lease(Assignment),
    /// The client must start over; with the reason.
    Refuse(&'static str),
    /// Everything but an address.
    Inform,
    Release(Ipv4Addr),
    Decline(Ipv4Addr),
}

/// The inputs of an answer besides the log.
pub(crate) struct Terms<'a> {
    pub(crate) pools: &'a [Pool],
    /// The addresses of this machine, which no client may get.
    pub(crate) own: &'a [Ipv4Addr],
    /// Whether an address was just offered to another client.
    pub(crate) offered: &'a dyn Fn(Ipv4Addr, MacAddress) -> bool,
    pub(crate) now: Millis,
    pub(crate) uuids: &'a Uuids,
}

/// Answers a request from a link.
pub(crate) fn answer(
    view: &dyn View,
    terms: &Terms<'_>,
    request: &Request,
    link: &Link,
) -> Result<Answer, Fault> {
    let wanted = request.wanted();
    match request.kind {
        MessageType::Inform => return Ok(Answer::Inform),
        MessageType::Release => return Ok(Answer::Release(request.message.ciaddr())),
        MessageType::Decline => {
            return Ok(wanted.map_or(Answer::Silence("it declines no address"), Answer::Decline));
        }
        MessageType::Discover => {}
        MessageType::Request if request.server().is_none_or(|server| server == link.server) => {}
        MessageType::Request => return Ok(Answer::Silence("it takes the offer of another server")),
        _ => return Ok(Answer::Silence("that is no request of a client")),
    }
    let discovers = request.kind == MessageType::Discover;
    if let Some(given) = planned(view, terms, request, link)? {
        return Ok(match wanted == Some(given.address) {
            _ if discovers => Answer::Offer(given),
            true => Answer::Acknowledge(given),
            false => Answer::Refuse("the machine has another address by the plan"),
        });
    }
    let plan = ipam::plan(view)?.map(|stored| stored.plan);
    let here = terms.pools.iter().filter_map(|pool| {
        let subnet = pool.subnet(plan.as_ref(), link.net);
        subnet.net.contains(&link.place).then_some((pool, subnet))
    });
    let here: Vec<(&Pool, Subnet)> = here.collect();
    if here.is_empty() {
        return Ok(Answer::Nothing(
            "no pool is for its subnet, and it is not registered",
        ));
    }
    if !discovers {
        let pool = here
            .iter()
            .find(|(pool, _)| wanted.is_some_and(|wanted| pool.contains(wanted)));
        return Ok(match (pool, wanted) {
            (Some((_, subnet)), Some(address)) => Answer::Lease(Assignment {
                address,
                subnet: *subnet,
            }),
            _ => Answer::Refuse("the address is none of its subnet"),
        });
    }
    let found = free(view, terms, request.client, wanted, &here)?;
    Ok(found.map_or(Answer::Nothing("the pools of its subnet are full"), Answer::Offer))
}

/// The address that a registered machine has on a link.
fn planned(
    view: &dyn View,
    terms: &Terms<'_>,
    request: &Request,
    link: &Link,
) -> Result<Option<Assignment>, Fault> {
    let by_uuid = || match request.uuid() {
        Some(uuid) => terms.uuids.find(view, uuid),
        None => Ok(None),
    };
    let machine = match registry::by_mac(view, request.client)? {
        Some(machine) => Some(machine),
        None => by_uuid()?,
    };
    let Some(machine) = machine else {
        return Ok(None);
    };
    let mut on_link = machine.addresses.iter().filter_map(|own| {
        let net = ipnet::Ipv4Net::new(own.ip, own.mask_bits).ok()?.trunc();
        let router = Some(own.gateway);
        net.contains(&link.place).then_some(Assignment {
            address: own.ip,
            subnet: Subnet { net, router },
        })
    });
    Ok(on_link.next())
}

/// An address for a client: its current or previous one, the requested one, or a free one. Nodes that see the same
/// request choose the same address.
fn free(
    view: &dyn View,
    terms: &Terms<'_>,
    client: MacAddress,
    wanted: Option<Ipv4Addr>,
    pools: &[(&Pool, Subnet)],
) -> Result<Option<Assignment>, Fault> {
    let given = |address: Ipv4Addr| {
        let pool = pools.iter().find(|(pool, _)| pool.contains(address));
        pool.map(|(_, subnet)| Assignment {
            address,
            subnet: *subnet,
        })
    };
    let held = leases::held_by(view, client)?;
    let held = held.into_iter().filter_map(|address| match address {
        IpAddr::V4(address) => Some(address),
        IpAddr::V6(_) => None,
    });
    for address in held.chain(wanted) {
        if let Some(given) = given(address)
            && use_of(view, terms, address, client, &given.subnet)? != Use::Taken
        {
            return Ok(Some(given));
        }
    }
    // Prefer never-leased addresses to those whose client may return.
    let start = spread(client);
    let mut second = None;
    for (pool, subnet) in pools {
        for address in pool.from(start) {
            match use_of(view, terms, address, client, subnet)? {
                Use::Free => return Ok(given(address)),
                Use::RunOut => second = second.or(given(address)),
                Use::Taken => {}
            }
        }
    }
    Ok(second)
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

fn use_of(
    view: &dyn View,
    terms: &Terms<'_>,
    address: Ipv4Addr,
    client: MacAddress,
    subnet: &Subnet,
) -> Result<Use, Fault> {
    let is_special = [subnet.net.network(), subnet.net.broadcast()].contains(&address);
    if is_special
        || subnet.router == Some(address)
        || terms.own.contains(&address)
        || (terms.offered)(address, client)
    {
        return Ok(Use::Taken);
    }
    if registry::by_address(view, address.into())?.is_some() {
        return Ok(Use::Taken);
    }
    Ok(match leases::get(view, address.into())? {
        None => Use::Free,
        Some(lease) if lease.client == Some(client) => Use::Free,
        Some(lease) if lease.until <= terms.now => Use::RunOut,
        Some(_) => Use::Taken,
    })
}
