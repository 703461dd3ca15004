//! Finds the addresses that were leased after a backup was taken, which the restored cluster believes to be free.
//!
//! Their holders either renew them, which records them again, or lose them within one lease time. Until then, the server
//! pings an address before it offers it (RFC 2131, 2.2).

use socket2::{Domain, Protocol, Socket, Type};
use std::collections::HashMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::net::UdpSocket;

/// Clients repeat a request after about four seconds, and boot firmware after two.
const TIMEOUT: Duration = Duration::from_millis(500);
/// How long an address that responded is not offered.
const WITHHELD: Duration = Duration::from_secs(10 * 60);
/// An ICMP echo request with its checksum, and zero for the identifier and the sequence number (RFC 792).
const ECHO_REQUEST: [u8; 8] = [8, 0, 0xf7, 0xff, 0, 0, 0, 0];
const ECHO_REPLY: u8 = 0;

/// The addresses that responded, and when.
#[derive(Debug, Default)]
pub(crate) struct Probes(Mutex<HashMap<Ipv4Addr, Instant>>);

impl Probes {
    fn in_use(&self) -> MutexGuard<'_, HashMap<Ipv4Addr, Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn has(&self, address: Ipv4Addr) -> bool {
        self.in_use()
            .get(&address)
            .is_some_and(|at| at.elapsed() < WITHHELD)
    }

    /// Whether a host responds at an address.
    pub(crate) async fn probe(&self, address: Ipv4Addr) -> io::Result<bool> {
        let Ok(result) = tokio::time::timeout(TIMEOUT, ping(address)).await else {
            return Ok(false);
        };
        match result {
            Err(error) if is_unreachable(&error) => return Ok(false),
            result => result?,
        }
        let mut in_use = self.in_use();
        in_use.retain(|_, at| at.elapsed() < WITHHELD);
        in_use.insert(address, Instant::now());
        Ok(true)
    }
}

fn is_unreachable(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::HostUnreachable | io::ErrorKind::NetworkUnreachable
    )
}

/// Returns when the address has responded.
async fn ping(address: Ipv4Addr) -> io::Result<()> {
    let socket = Socket::new(Domain::IPV4, Type::RAW, Some(Protocol::ICMPV4))?;
    socket.set_nonblocking(true)?;
    socket.connect(&SocketAddr::from((address, 0)).into())?;
    let socket = UdpSocket::from_std(socket.into())?;
    socket.send(&ECHO_REQUEST).await?;
    let mut packet = [0; 128];
    loop {
        // A raw socket receives the IP header too, and packets from any source until it is connected.
        let length = socket.recv(&mut packet).await?;
        let header = usize::from(packet[0] & 0x0f) * 4;
        if packet[12..16] == address.octets() && packet[..length].get(header) == Some(&ECHO_REPLY) {
            return Ok(());
        }
    }
}
