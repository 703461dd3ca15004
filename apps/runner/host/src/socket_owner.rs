//! Asks the kernel which user owns a local TCP socket (sock_diag(7)). That requires no privileges.

use nix::sys::socket::{AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::AsRawFd;

/// From linux/sock_diag.h and linux/netlink.h.
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const IPPROTO_TCP: u8 = 6;
/// `nlmsghdr` and `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 16 + 56;
/// The offsets of `idiag_uid` and `idiag_inode` in a response.
const UID_OFFSET: usize = 16 + 64;
const INODE_OFFSET: usize = UID_OFFSET + 4;

/// The user of the socket that is bound to `local` and connected to `peer`. `None` if its process has already closed it.
pub fn socket_owner(local: SocketAddr, peer: SocketAddr) -> Option<u32> {
    let padded = |address: Ipv4Addr| (u128::from(address.to_bits()) << 96).to_be_bytes();
    let (family, from, to) = match (local.ip().to_canonical(), peer.ip().to_canonical()) {
        (IpAddr::V4(from), IpAddr::V4(to)) => (AddressFamily::Inet, padded(from), padded(to)),
        (IpAddr::V6(from), IpAddr::V6(to)) => (AddressFamily::Inet6, from.octets(), to.octets()),
        _ => return None,
    };
    let request = [
        &REQUEST_BYTES.to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        // The sequence number and the sender.
        &[0; 8],
        &[family as u8, IPPROTO_TCP, 0, 0],
        // Any state.
        &[0xff; 4],
        &local.port().to_be_bytes(),
        &peer.port().to_be_bytes(),
        &from,
        &to,
        // Any interface, and any cookie.
        &[0; 4],
        &[0xff; 8],
    ]
    .concat();
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    let netlink = socket(
        AddressFamily::Netlink,
        SockType::Datagram,
        flags,
        SockProtocol::NetlinkSockDiag,
    )
    .ok()?;
    // The kernel queues its response before `send` returns.
    send(netlink.as_raw_fd(), &request, MsgFlags::empty()).ok()?;
    let mut buffer = [0; 1024];
    let length = recv(netlink.as_raw_fd(), &mut buffer, MsgFlags::empty()).ok()?;
    let response = &buffer[..length];
    let number = |offset: usize| Some(u32::from_ne_bytes(*response.get(offset..)?.first_chunk()?));
    let is_found = response.get(4..6)? == SOCK_DIAG_BY_FAMILY.to_ne_bytes();
    // If no connection matches, the kernel may describe a listener, whose peer port is 0.
    let is_connected = response.get(22..24)? == peer.port().to_be_bytes();
    (is_found && is_connected && number(INODE_OFFSET)? != 0).then_some(number(UID_OFFSET)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn only_an_open_socket_has_an_owner() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let client = TcpStream::connect(server).unwrap();
        let (_accepted, from) = listener.accept().unwrap();
        assert_eq!(
            socket_owner(from, server),
            Some(nix::unistd::Uid::effective().as_raw())
        );
        assert_eq!(socket_owner(server, "127.0.0.1:1".parse().unwrap()), None);
        drop(client);
        assert_eq!(socket_owner(from, server), None);
    }
}
