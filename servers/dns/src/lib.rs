//! The DNS server. Using the local replica, it answers queries for the cluster's zones ([`records`]), for external
//! names ([`resolve`]), and for the built-in zone of services and machines, which contains these names:
//!
//! | Name in the zone | Records |
//! |---|---|
//! | zone apex | `SOA` (the serial follows the revision), `NS` |
//! | `ns` | `A`, `AAAA` for this server: the configured addresses, or else the address that received the query |
//! | `SERVICE.svc` | `A`, `AAAA`, `SRV` for serving instances; `TXT` for all instances |
//! | `_PORT._tcp.SERVICE.svc` | `SRV` for instances serving on that port, given by name or number |
//! | `INSTANCE.SERVICE.svc` | `A`, `AAAA` while the instance is serving; `TXT` |
//! | `SERIAL.node`, `NAME.node` | `A`, `AAAA` for the machine |
//! | `NAME.dhcp` | `A` for the DHCP client with this host name, if `dns.leases` is enabled |
//!
//! A name that is registered but not serving returns NODATA rather than NXDOMAIN (RFC 2308). Empty non-terminals
//! always exist (RFC 8020). An `ANY` query returns one `HINFO` record (RFC 8482). A `TXT` record holds an instance's
//! tags and `key=value` metadata in the format of RFC 6763 section 6; entries over 255 bytes are omitted.
//!
//! The server does not contact other nodes, so names resolve without a leader, and responses are as current as the
//! local replica. Instances with the same priority are returned in weighted random order.
//!
//! Limits: [`UDP_BYTES_MAX`], [`Config::connections_max`], [`TCP_IDLE`], [`ANSWERS_MAX`], [`ZONE_BYTES_MAX`].

mod answer;
mod authority;
mod cache;
pub mod client;
mod config;
mod cookies;
mod datagrams;
mod denials;
mod limits;
mod lookup;
mod notifications;
mod proofs;
mod records;
mod request;
mod resolve;
mod responder;
mod reverse;
mod signed_changes;
mod signer;
mod socket;
#[cfg(test)]
mod tests;
mod trace;
mod transfer;
mod transport;
pub mod tsig;
mod updates;
mod zone;
mod zone_index;

pub use answer::{domain, one, ttl_of_signature};
pub use config::{Config, Flags, Server};
pub use notifications::Notifications;
use onward_node::{BoxFuture, Listener, Live, Metric, Names, NodeContext, QueryTrace, RecentQuery};
use onward_statemachine::dns::zones::Name;
pub use records::target_of;
use responder::{Ends, Reply, Responder, Transport};
use rustls::ServerConfig;
pub use signer::apex;
use socket::Socket;
use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
pub use updates::{data_of, name_of};
use zone::Zone;

/// The largest answer over UDP, in bytes: what fits into one IPv6 packet on any link, so that nothing is fragmented.
pub const UDP_BYTES_MAX: u16 = 1232;
/// How long a TCP connection may take for its next message.
pub const TCP_IDLE: Duration = Duration::from_secs(10);
/// The most records in one answer. Of more instances, the lottery draws as many.
pub const ANSWERS_MAX: usize = 200;
/// The longest zone name, in bytes on the wire: the longest name under such a zone is still valid.
pub const ZONE_BYTES_MAX: usize = 120;
/// How long resolvers may cache an answer, positive or negative, in seconds.
pub const TTL_SECONDS: u32 = 5;

/// Why a zone cannot have the names of services and machines.
#[derive(Debug, thiserror::Error)]
#[error("invalid DNS zone name `{zone}`: {reason}")]
pub struct ZoneError {
    zone: String,
    reason: String,
}

/// One port, over UDP and TCP.
#[derive(Debug)]
pub struct Sockets {
    udp: Arc<Socket>,
    tcp: TcpListener,
}

impl Sockets {
    /// Takes over sockets that are bound to one port. The UDP socket must be blocking.
    pub fn new(udp: UdpSocket, tcp: TcpListener) -> io::Result<Self> {
        let udp = Arc::new(Socket::new(udp)?);
        Ok(Sockets { udp, tcp })
    }
}

/// Takes a port over UDP and TCP, and returns its address too. To be called within a tokio runtime.
pub fn bind(listen: SocketAddr) -> io::Result<(SocketAddr, Sockets)> {
    // A port that is free over UDP may be taken over TCP; where any port will do, another one is tried.
    const TRIES: usize = 16;
    let mut tries = if listen.port() == 0 { TRIES } else { 1 };
    loop {
        tries -= 1;
        let udp = UdpSocket::bind(listen)?;
        let address = udp.local_addr()?;
        match std::net::TcpListener::bind(address) {
            Ok(tcp) => {
                tcp.set_nonblocking(true)?;
                return Ok((address, Sockets::new(udp, TcpListener::from_std(tcp)?)?));
            }
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && tries > 0 => {}
            Err(error) => return Err(error),
        }
    }
}

/// Answers queries by the present settings, whoever received them.
#[derive(Clone)]
pub struct Queries(Live<Responder>);

impl Queries {
    pub fn new(config: &Config, context: NodeContext) -> Result<Self, ZoneError> {
        Ok(Queries(Live::new(Responder::new(
            Zone::new(config)?,
            config,
            context,
        ))))
    }

    /// Answers by these settings from the next query on. Caches begin empty, and counters go on.
    pub fn configure(&self, config: &Config) -> Result<(), ZoneError> {
        self.0.set(self.0.get().successor(Zone::new(config)?, config));
        Ok(())
    }

    /// Serves the ports for as long as it is polled. `certificate` is what clients over TLS are shown.
    pub fn serve(
        self,
        plain: Listener<Sockets>,
        tls: Listener<TcpListener>,
        certificate: Arc<ServerConfig>,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let tasks = Arc::clone(&self.0.get().context.tasks);
            let task = Arc::new(tasks.add_server("dns", vec![plain.address(), tls.address()]));
            transport::run(plain, (tls, TlsAcceptor::from(certificate)), self.0, task).await;
        })
    }

    /// The keys that sign requests.
    pub fn keys(&self) -> tsig::Keys {
        self.0.get().keys.clone()
    }

    /// The zones whose primaries have notified this server of a change.
    pub fn notifications(&self) -> Arc<Notifications> {
        Arc::clone(&self.0.get().notifications)
    }

    /// The answer to a query over HTTPS, and its TTL in seconds; `None` if the query gets no reply.
    pub async fn answer(&self, query: &[u8], client: Option<IpAddr>) -> Option<(Vec<u8>, u32)> {
        let ends = Ends { here: None, client };
        let answers = match self.0.get().respond(query, Transport::Https, ends) {
            Reply::None => return None,
            Reply::Now(answer) => vec![answer],
            Reply::Later(work) => work.await?,
        };
        // A zone transfer does not fit in one answer.
        let [answer] = <[Vec<u8>; 1]>::try_from(answers).ok()?;
        let ttl = trace::shortest_ttl(&answer);
        Some((answer, ttl))
    }
}

impl Names for Queries {
    fn explain(&self, name: Name, kind: u16, client: IpAddr) -> BoxFuture<'_, QueryTrace> {
        Box::pin(async move { self.0.get().lookup.explain(name, kind, client).await })
    }

    fn own_zone(&self) -> Name {
        self.0.get().lookup.authority.zone.name().clone()
    }

    fn seen(&self) -> Vec<RecentQuery> {
        self.0.get().tally.seen()
    }

    fn metrics(&self) -> Vec<Metric> {
        self.0.get().tally.metrics()
    }
}
