//! Asks the kernel about the TCP sockets of this machine, and aborts them (sock_diag(7)). Only aborting requires a privilege.

use nix::sys::socket::{AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket};
use procfs::net::TcpState;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::fd::AsRawFd;

/// From linux/sock_diag.h and linux/netlink.h.
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const SOCK_DESTROY: u16 = 21;
const NLMSG_ERROR: u16 = 2;
const NLM_F_REQUEST: u16 = 1;
const NLM_F_ACK: u16 = 4;
const IPPROTO_TCP: u8 = 6;
const ANY_COOKIE: [u8; 8] = [0xff; 8];
const HEADER_BYTES: usize = 16;
/// `nlmsghdr` and `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 16 + 56;
/// The offsets of the fields of `inet_diag_msg` in a response.
const PEER_PORT_OFFSET: usize = HEADER_BYTES + 6;
const COOKIE_OFFSET: usize = HEADER_BYTES + 44;
const UID_OFFSET: usize = HEADER_BYTES + 64;
const INODE_OFFSET: usize = UID_OFFSET + 4;

/// One end of a TCP connection.
pub struct Socket {
    local: SocketAddr,
    peer: SocketAddr,
    /// Identifies the socket, whatever has its addresses later.
    cookie: [u8; 8],
    /// `None` if no process has it open.
    pub owner: Option<u32>,
}

impl Socket {
    /// The socket that is bound to `local` and connected to `peer`.
    pub fn find(local: SocketAddr, peer: SocketAddr) -> Option<Socket> {
        let response = request(SOCK_DIAG_BY_FAMILY, local, peer, ANY_COOKIE).ok()?;
        let number = |offset: usize| Some(u32::from_ne_bytes(*response.get(offset..)?.first_chunk()?));
        // If no connection matches, the kernel may describe a listener, whose peer port is 0.
        if *response.get(PEER_PORT_OFFSET..)?.first_chunk()? != peer.port().to_be_bytes() {
            return None;
        }
        Some(Socket {
            local,
            peer,
            cookie: *response.get(COOKIE_OFFSET..)?.first_chunk()?,
            owner: number(UID_OFFSET).filter(|_| number(INODE_OFFSET) != Some(0)),
        })
    }

    /// Resets the connection. Requires `CAP_NET_ADMIN`, and a kernel with `CONFIG_INET_DIAG_DESTROY`.
    pub fn abort(&self) -> io::Result<()> {
        request(SOCK_DESTROY, self.local, self.peer, self.cookie).map(drop)
    }
}

/// The user of the socket that is bound to `local` and connected to `peer`. `None` if its process has already closed it.
pub fn socket_owner(local: SocketAddr, peer: SocketAddr) -> Option<u32> {
    Socket::find(local, peer)?.owner
}

/// The local and the peer address of each established socket. IPv4 addresses are not mapped to IPv6.
pub fn established() -> Vec<(SocketAddr, SocketAddr)> {
    let canonical = |address: SocketAddr| SocketAddr::new(address.ip().to_canonical(), address.port());
    // A machine without IPv6 has no table for it.
    let all = [procfs::net::tcp(), procfs::net::tcp6()]
        .into_iter()
        .flatten()
        .flatten();
    all.filter(|it| it.state == TcpState::Established)
        .map(|it| (canonical(it.local_address), canonical(it.remote_address)))
        .collect()
}

/// Checks with a connection of its own that this process can abort sockets.
pub fn check_abort() -> io::Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let client = TcpStream::connect(listener.local_addr()?)?;
    let socket = Socket::find(client.local_addr()?, client.peer_addr()?);
    socket.ok_or(io::ErrorKind::Unsupported)?.abort()
}

fn request(kind: u16, local: SocketAddr, peer: SocketAddr, cookie: [u8; 8]) -> io::Result<Vec<u8>> {
    let padded = |address: Ipv4Addr| (u128::from(address.to_bits()) << 96).to_be_bytes();
    let (family, from, to) = match (local.ip().to_canonical(), peer.ip().to_canonical()) {
        (IpAddr::V4(from), IpAddr::V4(to)) => (AddressFamily::Inet, padded(from), padded(to)),
        (IpAddr::V6(from), IpAddr::V6(to)) => (AddressFamily::Inet6, from.octets(), to.octets()),
        _ => return Err(io::ErrorKind::InvalidInput.into()),
    };
    let request = [
        &REQUEST_BYTES.to_ne_bytes()[..],
        &kind.to_ne_bytes(),
        &(NLM_F_REQUEST | NLM_F_ACK).to_ne_bytes(),
        // The sequence number and the sender.
        &[0; 8],
        &[family as u8, IPPROTO_TCP, 0, 0],
        // Any state.
        &[0xff; 4],
        &local.port().to_be_bytes(),
        &peer.port().to_be_bytes(),
        &from,
        &to,
        // Any interface.
        &[0; 4],
        &cookie,
    ]
    .concat();
    let netlink = socket(
        AddressFamily::Netlink,
        SockType::Datagram,
        SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK,
        SockProtocol::NetlinkSockDiag,
    )?;
    // The kernel queues its response before `send` returns.
    send(netlink.as_raw_fd(), &request, MsgFlags::empty())?;
    let mut response = vec![0; 1024];
    let length = recv(netlink.as_raw_fd(), &mut response, MsgFlags::empty())?;
    response.truncate(length);
    // An acknowledgment is an error with the number 0.
    let is_error = response.get(4..6) == Some(&NLMSG_ERROR.to_ne_bytes());
    let number = response.get(HEADER_BYTES..).and_then(<[u8]>::first_chunk);
    match number.map(|it| i32::from_ne_bytes(*it)) {
        Some(number) if is_error && number != 0 => Err(io::Error::from_raw_os_error(-number)),
        _ => Ok(response),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_open_socket_has_an_owner() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let client = TcpStream::connect(server).unwrap();
        let (_accepted, from) = listener.accept().unwrap();
        assert!(established().contains(&(from, server)));
        assert_eq!(
            socket_owner(from, server),
            Some(nix::unistd::Uid::effective().as_raw())
        );
        assert_eq!(socket_owner(server, "127.0.0.1:1".parse().unwrap()), None);
        drop(client);
        assert_eq!(socket_owner(from, server), None);
    }
}
