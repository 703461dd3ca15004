//! A UDP socket that answers from the address that was asked (RFC 2181 section 4.1), whichever of a machine's it was.
//!
//! A server that listens on all addresses would otherwise answer from the address of the outgoing interface, and the client
//! would discard such an answer.

use crate::responder::Ends;
use nix::libc;
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, MultiHeaders, Shutdown, SockaddrStorage, recvmmsg,
    sendmsg, setsockopt, shutdown, sockopt,
};
use rustix::net::addr::SocketAddrArg;
use rustix::net::{MMsgHdr, SendAncillaryBuffer, SendFlags, sendmmsg};
use std::io::{self, IoSlice, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::os::fd::AsRawFd;

/// The largest query that is read; a longer one is truncated, and then does not parse.
pub(crate) const QUERY_BYTES_MAX: usize = 4096;
/// The most datagrams that are taken or sent at once.
pub(crate) const BATCH: usize = 32;

/// A socket on which threads wait.
#[derive(Debug)]
pub(crate) struct Socket {
    socket: UdpSocket,
    /// The listening address, if it is a single one. Answers then leave from it automatically.
    only: Option<IpAddr>,
}

/// The source and destination of a datagram.
pub(crate) struct PacketInfo {
    peer: SocketAddr,
    here: Here,
}

/// A local address, in the form that the kernel reports and accepts.
enum Here {
    Unknown,
    /// The socket's only address.
    Only(IpAddr),
    V4(libc::in_pktinfo),
    /// Also for IPv4 on a dual-stack socket.
    V6(libc::in6_pktinfo),
}

impl Socket {
    pub(crate) fn new(socket: UdpSocket) -> io::Result<Socket> {
        let only = Some(socket.local_addr()?.ip()).filter(|ip| !ip.is_unspecified());
        if only.is_none() {
            // The system tells for each datagram where it was sent to.
            match socket.local_addr()? {
                SocketAddr::V4(_) => setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?,
                SocketAddr::V6(_) => setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?,
            }
        }
        Ok(Socket { socket, only })
    }

    /// Waits for a datagram, and takes all that are there by then; returns the length of each, which is at most that of its buffer.
    pub(crate) fn receive(
        &self,
        buffers: &mut [[u8; QUERY_BYTES_MAX]],
    ) -> io::Result<Vec<(usize, PacketInfo)>> {
        let control = self.only.is_none().then(|| nix::cmsg_space!(libc::in6_pktinfo));
        let mut headers = MultiHeaders::<SockaddrStorage>::preallocate(buffers.len(), control);
        let mut slices: Vec<_> = buffers
            .iter_mut()
            .map(|buffer| [IoSliceMut::new(buffer)])
            .collect();
        let flags = MsgFlags::MSG_WAITFORONE;
        let got = recvmmsg(
            self.socket.as_raw_fd(),
            &mut headers,
            slices.iter_mut(),
            flags,
            None,
        )?;
        let mut received = Vec::new();
        for datagram in got {
            let peer = datagram.address.as_ref().and_then(std_address);
            let peer = peer.ok_or(io::ErrorKind::AddrNotAvailable)?;
            let here = match self.only {
                Some(only) => Here::Only(only),
                None => datagram
                    .cmsgs()?
                    .find_map(|message| Here::of(&message))
                    .unwrap_or(Here::Unknown),
            };
            received.push((datagram.bytes, PacketInfo { peer, here }));
        }
        Ok(received)
    }

    /// Wakes all waiting threads.
    pub(crate) fn wake(&self) {
        // The call fails with "not connected", but still wakes the threads.
        let _ = shutdown(self.socket.as_raw_fd(), Shutdown::Both);
    }

    /// Answers each datagram at its source, from its destination address. A failed send does not stop the rest.
    pub(crate) fn answer<'a>(
        &self,
        answers: &'a [(Vec<u8>, PacketInfo)],
    ) -> Result<(), (io::Error, &'a PacketInfo)> {
        let mut rest = answers;
        let mut failed = None;
        while let [(bytes, packet_info), tail @ ..] = rest {
            if tail.is_empty() || self.only.is_none() {
                if let Err(error) = self.answer_one(bytes, packet_info) {
                    failed = Some((error, packet_info));
                }
                rest = tail;
                continue;
            }
            let slices: Vec<_> = rest.iter().map(|(bytes, _)| [IoSlice::new(bytes)]).collect();
            let peers: Vec<_> = rest
                .iter()
                .map(|(_, packet_info)| packet_info.peer.as_any())
                .collect();
            let mut controls: Vec<_> = rest.iter().map(|_| SendAncillaryBuffer::default()).collect();
            let messages = peers.iter().zip(&slices).zip(&mut controls);
            let mut messages: Vec<_> = messages
                .map(|((peer, slice), control)| MMsgHdr::new_with_addr(peer, slice, control))
                .collect();
            // An error refers to the first message.
            let count = sendmmsg(&self.socket, &mut messages, SendFlags::empty()).unwrap_or(0);
            rest = &rest[count..];
            if count == 0 {
                let (bytes, packet_info) = &rest[0];
                if let Err(error) = self.answer_one(bytes, packet_info) {
                    failed = Some((error, packet_info));
                }
                rest = &rest[1..];
            }
        }
        failed.map_or(Ok(()), Err)
    }

    fn answer_one(&self, bytes: &[u8], packet_info: &PacketInfo) -> io::Result<()> {
        let control = match &packet_info.here {
            Here::Unknown | Here::Only(_) => None,
            Here::V4(info) => Some(ControlMessage::Ipv4PacketInfo(info)),
            Here::V6(info) => Some(ControlMessage::Ipv6PacketInfo(info)),
        };
        sendmsg(
            self.socket.as_raw_fd(),
            &[IoSlice::new(bytes)],
            control.as_slice(),
            MsgFlags::empty(),
            Some(&SockaddrStorage::from(packet_info.peer)),
        )?;
        Ok(())
    }
}

fn std_address(address: &SockaddrStorage) -> Option<SocketAddr> {
    let v4 = address
        .as_sockaddr_in()
        .map(|peer| SocketAddr::V4((*peer).into()));
    v4.or_else(|| Some(SocketAddr::V6((*address.as_sockaddr_in6()?).into())))
}

impl PacketInfo {
    /// The addresses at both ends.
    pub(crate) fn ends(&self) -> Ends {
        let here = match &self.here {
            Here::Unknown => None,
            Here::Only(only) => Some(*only),
            Here::V4(info) => Some(Ipv4Addr::from(info.ipi_spec_dst.s_addr.to_ne_bytes()).into()),
            Here::V6(info) => Some(Ipv6Addr::from(info.ipi6_addr.s6_addr).to_canonical()),
        };
        Ends {
            here,
            client: Some(self.peer.ip()),
        }
    }
}

impl std::fmt::Display for PacketInfo {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.peer.fmt(f)
    }
}

impl Here {
    /// Routing chooses the interface, as for any answer; only a link-local address needs it set.
    fn of(message: &ControlMessageOwned) -> Option<Here> {
        match message {
            ControlMessageOwned::Ipv4PacketInfo(info) => Some(Here::V4(libc::in_pktinfo {
                ipi_ifindex: 0,
                ..*info
            })),
            ControlMessageOwned::Ipv6PacketInfo(info) => {
                let mut info = *info;
                if !Ipv6Addr::from(info.ipi6_addr.s6_addr).is_unicast_link_local() {
                    info.ipi6_ifindex = 0;
                }
                Some(Here::V6(info))
            }
            _ => None,
        }
    }
}
