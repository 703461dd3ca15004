//! A UDP socket that tells by which interface a request came, and answers through it: to clients that have no address yet, too.

use nix::libc;
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrIn, recvmsg, sendmsg, setsockopt, sockopt,
};
use std::io::{self, IoSlice, IoSliceMut};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::AsRawFd;
use tokio::io::Interest;
use tokio::net::UdpSocket;

/// Room for the requests of thousands of machines that are switched on at once.
const RECEIVE_BYTES: usize = 16 << 20;

#[derive(Debug)]
pub struct Socket(UdpSocket);

/// The interface and addresses by which a request arrived.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PacketInfo {
    pub(crate) interface: u32,
    /// The address that it was sent to.
    pub(crate) to: Ipv4Addr,
    /// The port that it was sent from.
    pub(crate) from: u16,
}

impl Socket {
    pub(crate) fn bind(listen: SocketAddrV4) -> io::Result<Socket> {
        let socket = std::net::UdpSocket::bind(listen)?;
        socket.set_nonblocking(true)?;
        socket.set_broadcast(true)?;
        setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?;
        // Without the privilege to exceed its limit, the kernel grants what it allows.
        if setsockopt(&socket, sockopt::RcvBufForce, &RECEIVE_BYTES).is_err() {
            setsockopt(&socket, sockopt::RcvBuf, &RECEIVE_BYTES)?;
        }
        Ok(Socket(UdpSocket::from_std(socket)?))
    }

    /// Waits for a request, and returns its length, at most that of `bytes`.
    pub(crate) async fn receive(&self, bytes: &mut [u8]) -> io::Result<(usize, PacketInfo)> {
        let mut control = nix::cmsg_space!(libc::in_pktinfo);
        let receive = || {
            let mut parts = [IoSliceMut::new(bytes)];
            let got = recvmsg::<SockaddrIn>(
                self.0.as_raw_fd(),
                &mut parts,
                Some(&mut control),
                MsgFlags::empty(),
            )?;
            let from = got.address.map_or(0, |peer| peer.port());
            let packet_info = got.cmsgs()?.find_map(|message| match message {
                ControlMessageOwned::Ipv4PacketInfo(info) => Some(PacketInfo {
                    interface: info.ipi_ifindex.cast_unsigned(),
                    to: Ipv4Addr::from(info.ipi_addr.s_addr.to_ne_bytes()),
                    from,
                }),
                _ => None,
            });
            Ok((got.bytes, packet_info.ok_or(io::ErrorKind::AddrNotAvailable)?))
        };
        self.0.async_io(Interest::READABLE, receive).await
    }

    /// Sends an answer from one of this machine's addresses; through an interface, where no route says which.
    pub(crate) async fn send(
        &self,
        bytes: &[u8],
        to: SocketAddrV4,
        from: Ipv4Addr,
        interface: u32,
    ) -> io::Result<()> {
        let info = libc::in_pktinfo {
            ipi_ifindex: interface.cast_signed(),
            ipi_spec_dst: libc::in_addr {
                s_addr: u32::from_ne_bytes(from.octets()),
            },
            ipi_addr: libc::in_addr { s_addr: 0 },
        };
        let to = SockaddrIn::from(to);
        let send = || {
            sendmsg(
                self.0.as_raw_fd(),
                &[IoSlice::new(bytes)],
                &[ControlMessage::Ipv4PacketInfo(&info)],
                MsgFlags::empty(),
                Some(&to),
            )?;
            Ok(())
        };
        self.0.async_io(Interest::WRITABLE, send).await
    }
}
