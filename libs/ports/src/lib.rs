//! Reserves ports for servers that bind them later, or that restart.
//!
//! A reservation is a socket with the abstract name `onward-port-N` (unix(7)). Like a port, such a name belongs to one network
//! namespace, is visible to all users, and is released when its process exits. It keeps other callers of this library away
//! from the port, and leaves the port itself free for the server.

use socket2::{Domain, Socket, Type};
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{self, UnixDatagram};

/// Below the ports that Linux assigns by itself (`ip_local_port_range`), so that no other program gets one by chance.
const LOOPBACK_PORTS: Range<u16> = 20_000..32_000;

/// A port that no other caller gets until this is dropped.
#[derive(Debug)]
pub struct Reservation {
    address: SocketAddr,
    _name: UnixDatagram,
}

impl Reservation {
    /// Reserves a port that is free for TCP and UDP on 127.0.0.1.
    ///
    /// # Errors
    /// If all ports are in use, or no socket can be created.
    pub fn loopback() -> io::Result<Reservation> {
        let count = LOOPBACK_PORTS.len();
        let first = RandomState::new().hash_one(()) as usize % count;
        for port in LOOPBACK_PORTS.cycle().skip(first).take(count) {
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
            if let Some(reservation) = Reservation::of(address)?
                && bind(address, Type::STREAM).is_ok()
                && bind(address, Type::DGRAM).is_ok()
            {
                return Ok(reservation);
            }
        }
        let (first, last) = (LOOPBACK_PORTS.start, LOOPBACK_PORTS.end - 1);
        let message = format!("all ports from {first} to {last} are in use");
        Err(io::Error::new(io::ErrorKind::AddrInUse, message))
    }

    /// Reserves a free TCP port that Linux chooses, and that is not `excluded`. Such a port is out of the way of the ports
    /// that administrators choose for their servers.
    ///
    /// # Errors
    /// If all ports are in use, or the address is not one of this machine.
    pub fn ephemeral(address: IpAddr, excluded: impl Fn(u16) -> bool) -> io::Result<Reservation> {
        // These stay bound, so that Linux chooses another port each time.
        let mut rejected = Vec::new();
        loop {
            let socket = bind(SocketAddr::new(address, 0), Type::STREAM)?;
            let chosen = socket.local_addr()?.as_socket().expect("an IP socket");
            if !excluded(chosen.port())
                && let Some(reservation) = Reservation::of(chosen)?
            {
                return Ok(reservation);
            }
            rejected.push(socket);
        }
    }

    /// Reserves this TCP port, unless it is reserved or a server listens there. Closed connections do not count.
    ///
    /// # Errors
    /// If no socket can be created, or the address is not one of this machine.
    pub fn if_free(address: SocketAddr) -> io::Result<Option<Reservation>> {
        let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
        socket.set_reuse_address(true)?;
        match socket.bind(&address.into()) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => Ok(None),
            bound => bound.and_then(|()| Reservation::of(address)),
        }
    }

    /// Reserves the port of this address, even if a server listens there. Returns `None` if it is already reserved.
    ///
    /// # Errors
    /// If no socket can be created.
    pub fn of(address: SocketAddr) -> io::Result<Option<Reservation>> {
        let name = net::SocketAddr::from_abstract_name(format!("onward-port-{}", address.port()))?;
        match UnixDatagram::bind_addr(&name) {
            Ok(name) => Ok(Some(Reservation { address, _name: name })),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    pub fn port(&self) -> u16 {
        self.address.port()
    }
}

/// Binds without listening. A child that another thread forks keeps a copy of the socket until its `exec`, and
/// `SO_REUSEADDR` lets the real server bind in spite of that copy.
fn bind(address: SocketAddr, kind: Type) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), kind, None)?;
    socket.bind(&address.into())?;
    socket.set_reuse_address(true)?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;
    use std::net::{TcpListener, UdpSocket};

    const LOCALHOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    #[test]
    fn no_port_is_reserved_twice() {
        let reserve = |_| {
            [
                Reservation::loopback(),
                Reservation::ephemeral(LOCALHOST, |_| false),
            ]
        };
        let held = Vec::from_iter((0..400).flat_map(reserve).map(Result::unwrap));
        assert_eq!(BTreeSet::from_iter(held.iter().map(Reservation::port)).len(), 800);
    }

    #[test]
    fn a_server_can_bind_a_reserved_port_and_the_reservation_outlasts_it() {
        let reservation = Reservation::loopback().unwrap();
        let address = reservation.address();
        drop((
            TcpListener::bind(address).unwrap(),
            UdpSocket::bind(address).unwrap(),
        ));
        assert!(Reservation::of(address).unwrap().is_none());
        drop(reservation);
        assert!(Reservation::of(address).unwrap().is_some());
    }

    #[test]
    fn excluded_ports_are_skipped() {
        let reservation = Reservation::ephemeral(LOCALHOST, |port| port % 10 != 1).unwrap();
        assert_eq!(reservation.port() % 10, 1);
    }
}
