//! This host's interfaces and addresses.

use crate::LIFETIME_S;
use futures::TryStreamExt;
use ipnet::IpNet;
use nix::ifaddrs::{InterfaceAddress, getifaddrs};
use nix::net::if_::InterfaceFlags;
use nix::sys::socket::{LinkAddr, SockaddrStorage};
use onward_statemachine::services::addresses::{Mode, Spec};
use rtnetlink::packet_route::address::{AddressAttribute, AddressHeaderFlags, AddressMessage};
use rtnetlink::{AddressMessageBuilder, Handle};
use std::net::IpAddr;

const CAP_NET_ADMIN: u32 = 12;
const CAP_NET_RAW: u32 = 13;

#[derive(Debug, Clone)]
pub(crate) struct Interface {
    pub(crate) name: String,
    pub(crate) link: LinkAddr,
    pub(crate) uses_arp: bool,
}

impl Interface {
    pub(crate) fn index(&self) -> u32 {
        self.link.ifindex() as u32
    }
}

fn ip(address: SockaddrStorage) -> Option<IpAddr> {
    let v4 = address.as_sockaddr_in().map(|address| address.ip().into());
    v4.or_else(|| Some(address.as_sockaddr_in6()?.ip().into()))
}

/// Whether an interface has another address on the subnet of `address`.
fn is_on_subnet(entry: &InterfaceAddress, address: IpAddr) -> bool {
    let subnet = || IpNet::with_netmask(ip(entry.address?)?, ip(entry.netmask?)?).ok();
    subnet().is_some_and(|subnet| subnet.addr() != address && subnet.contains(&address))
}

fn has_capability(number: u32) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let effective = status
        .lines()
        .find_map(|line| u64::from_str_radix(line.strip_prefix("CapEff:")?.trim(), 16).ok());
    // Without /proc, the attempt itself shows whether it is allowed.
    effective.is_none_or(|bits| bits >> number & 1 == 1)
}

/// The interface for an address, or why this host cannot hold it.
fn find_interface(spec: &Spec) -> Result<Interface, String> {
    let all =
        Vec::from_iter(getifaddrs().map_err(|error| format!("cannot list the network interfaces: {error}"))?);
    let name = match (&spec.interface, spec.mode) {
        (Some(name), _) => name,
        (None, Mode::Routed) => "lo",
        (None, Mode::Floating) => {
            let entry = all.iter().find(|entry| is_on_subnet(entry, spec.address));
            &entry.ok_or("no network interface is on the address's subnet; set `interface`, or exclude the server with `selector`")?.interface_name
        }
    };
    let mut entries = all.iter().filter(|entry| entry.interface_name == name);
    let found = entries.find_map(|entry| Some((entry.flags, *entry.address?.as_link_addr()?)));
    let (flags, link) = found.ok_or_else(|| format!("network interface `{name}` does not exist"))?;
    if !flags.contains(InterfaceFlags::IFF_UP | InterfaceFlags::IFF_RUNNING) {
        return Err(format!("network interface `{name}` is down"));
    }
    Ok(Interface {
        name: name.to_owned(),
        link,
        uses_arp: !flags.intersects(InterfaceFlags::IFF_LOOPBACK | InterfaceFlags::IFF_NOARP),
    })
}

/// A netlink connection, opened on first use.
#[derive(Default)]
pub(crate) struct Kernel(Option<Handle>);

impl Kernel {
    fn handle(&mut self) -> Result<Handle, String> {
        if let Some(handle) = &self.0 {
            return Ok(handle.clone());
        }
        let (connection, handle, _) =
            rtnetlink::new_connection().map_err(|error| format!("cannot open a netlink socket: {error}"))?;
        tokio::spawn(connection);
        Ok(self.0.insert(handle).clone())
    }

    /// Drops the connection, in case it is the cause of an error.
    fn failed(&mut self, what: &str, error: &rtnetlink::Error) -> String {
        self.0 = None;
        format!("cannot {what}: {error}")
    }

    async fn instances(&mut self, address: IpAddr) -> Result<Vec<AddressMessage>, String> {
        let all = self.handle()?.address().dump().execute();
        all.try_filter(|it| std::future::ready(has_address(it, address)))
            .try_collect()
            .await
            .map_err(|error| self.failed("list the addresses", &error))
    }

    /// The interface for an address, or why this host cannot hold it.
    pub(crate) async fn probe(&mut self, spec: &Spec) -> Result<Interface, String> {
        if !has_capability(CAP_NET_ADMIN) || (spec.mode == Mode::Floating && !has_capability(CAP_NET_RAW)) {
            return Err("the server lacks the CAP_NET_ADMIN or CAP_NET_RAW capability".to_owned());
        }
        // Giving such an address a lifetime would take it away from the host later.
        if self.instances(spec.address).await?.iter().any(is_permanent) {
            return Err("the address is configured permanently on this host; remove it there".to_owned());
        }
        find_interface(spec)
    }

    /// Adds an address, or restarts its lifetime. It is deprecated from the start, so that it is never chosen as a source address.
    pub(crate) async fn renew(&mut self, address: IpAddr, interface: &Interface) -> Result<(), String> {
        let prefix_length = IpNet::from(address).prefix_len();
        let mut message = AddressMessageBuilder::<IpAddr>::new()
            .ifindex(interface.index())
            .address(address, prefix_length)
            .lifetimes(0, LIFETIME_S)
            .build();
        if address.is_ipv6() {
            message.header.flags |= AddressHeaderFlags::NoDad;
        }
        let request = self.handle()?.address().replace(message);
        request
            .execute()
            .await
            .map_err(|error| self.failed("add the address", &error))
    }

    pub(crate) async fn remove(&mut self, address: IpAddr) -> Result<(), String> {
        for instance in self.instances(address).await? {
            if !is_permanent(&instance) {
                let removed = self.handle()?.address().del(instance).execute().await;
                removed.map_err(|error| self.failed("remove the address", &error))?;
            }
        }
        Ok(())
    }
}

fn has_address(message: &AddressMessage, address: IpAddr) -> bool {
    let is_it = |attribute: &_| matches!(attribute, AddressAttribute::Address(it) | AddressAttribute::Local(it) if *it == address);
    message.attributes.iter().any(is_it)
}

fn is_permanent(address: &AddressMessage) -> bool {
    address.header.flags.contains(AddressHeaderFlags::Permanent)
}
