//! Receives requests with the address that they were sent to: firmware drops answers that come from another one.

use nix::libc;
use nix::sys::socket::{ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, setsockopt, sockopt};
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::AsRawFd;
use tokio::io::Interest;
use tokio::net::UdpSocket;

/// Takes a port. To be called within a tokio runtime.
pub fn bind(listen: SocketAddr) -> io::Result<UdpSocket> {
    let socket = std::net::UdpSocket::bind(listen)?;
    socket.set_nonblocking(true)?;
    match listen {
        SocketAddr::V4(_) => setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?,
        SocketAddr::V6(_) => setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?,
    }
    UdpSocket::from_std(socket)
}

/// Waits for a request, and returns its length, its sender, and this server's address in it.
pub(crate) async fn receive(socket: &UdpSocket, bytes: &mut [u8]) -> io::Result<(usize, SocketAddr, IpAddr)> {
    let mut control = nix::cmsg_space!(libc::in6_pktinfo);
    let listens = socket.local_addr()?.ip();
    let receive = || {
        let mut parts = [IoSliceMut::new(bytes)];
        let got = recvmsg::<SockaddrStorage>(
            socket.as_raw_fd(),
            &mut parts,
            Some(&mut control),
            MsgFlags::empty(),
        )?;
        let here = got.cmsgs()?.find_map(|message| match message {
            // For a broadcast, this is the address of the interface.
            ControlMessageOwned::Ipv4PacketInfo(info) => {
                Some(Ipv4Addr::from(info.ipi_spec_dst.s_addr.to_ne_bytes()).into())
            }
            ControlMessageOwned::Ipv6PacketInfo(info) => {
                let asked = Ipv6Addr::from(info.ipi6_addr.s6_addr);
                (!asked.is_unicast_link_local() && !asked.is_multicast()).then_some(asked.into())
            }
            _ => None,
        });
        let client = got.address.and_then(|client| {
            let four = client
                .as_sockaddr_in()
                .map(|client| SocketAddr::V4((*client).into()));
            four.or(client
                .as_sockaddr_in6()
                .map(|client| SocketAddr::V6((*client).into())))
        });
        Ok((
            got.bytes,
            client.ok_or(io::ErrorKind::AddrNotAvailable)?,
            here.unwrap_or(listens),
        ))
    };
    socket.async_io(Interest::READABLE, receive).await
}
