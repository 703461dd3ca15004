//! Tells the other hosts on a link that an address has moved here.

use crate::kernel::Interface;
use nix::sys::socket::{MsgFlags, sendto};
use socket2::{Domain, Protocol, Socket, Type};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV6};
use std::os::fd::AsRawFd;

const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);

pub(crate) fn announce(address: IpAddr, interface: &Interface) -> io::Result<()> {
    match (address, interface.link.addr().filter(|_| interface.uses_arp)) {
        (_, None) => Ok(()),
        (IpAddr::V4(address), Some(mac)) => gratuitous_arp(address, mac, interface),
        (IpAddr::V6(address), Some(mac)) => neighbor_advertisement(address, mac, interface),
    }
}

/// RFC 5227, section 2.3.
fn gratuitous_arp(address: Ipv4Addr, mac: [u8; 6], interface: &Interface) -> io::Result<()> {
    const ETHERTYPE_ARP: [u8; 2] = [0x08, 0x06];
    const REQUEST_FOR_IPV4_ON_ETHERNET: [u8; 8] = [0, 1, 0x08, 0x00, 6, 4, 0, 1];
    let ip = address.octets();
    let frame = [
        &[0xff; 6][..],
        &mac,
        &ETHERTYPE_ARP,
        &REQUEST_FOR_IPV4_ON_ETHERNET,
        &mac,
        &ip,
        &[0; 6],
        &ip,
    ]
    .concat();
    let socket = Socket::new(Domain::PACKET, Type::RAW.nonblocking(), None)?;
    sendto(socket.as_raw_fd(), &frame, &interface.link, MsgFlags::empty())?;
    Ok(())
}

/// RFC 4861, section 7.2.6. The kernel fills in the checksum.
fn neighbor_advertisement(address: Ipv6Addr, mac: [u8; 6], interface: &Interface) -> io::Result<()> {
    const HEADER_WITH_OVERRIDE_FLAG: [u8; 8] = [136, 0, 0, 0, 0x20, 0, 0, 0];
    const TARGET_LINK_LAYER_ADDRESS: [u8; 2] = [2, 1];
    let message = [
        &HEADER_WITH_OVERRIDE_FLAG[..],
        &address.octets(),
        &TARGET_LINK_LAYER_ADDRESS,
        &mac,
    ]
    .concat();
    let socket = Socket::new(Domain::IPV6, Type::RAW.nonblocking(), Some(Protocol::ICMPV6))?;
    socket.set_multicast_hops_v6(255)?;
    socket.set_multicast_loop_v6(false)?;
    socket.send_to(
        &message,
        &SocketAddrV6::new(ALL_NODES, 0, 0, interface.index()).into(),
    )?;
    Ok(())
}
