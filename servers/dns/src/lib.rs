//! The DNS server. It answers from the local replica: for the zones of the log ([`records`]), for external names
//! ([`resolve`]), and for the zone of services and machines, which has these names:
//!
//! | name under the zone | answers |
//! |---|---|
//! | the zone itself | `SOA` (its serial is the revision), `NS` |
//! | `ns` | `A`, `AAAA` of this server: those configured, or else the one that was asked |
//! | `SERVICE.svc` | `A`, `AAAA`, `SRV` of the instances that serve, `TXT` of all |
//! | `_PORT._tcp.SERVICE.svc` | `SRV` of those that serve on the port, by its name or number |
//! | `INSTANCE.SERVICE.svc` | `A`, `AAAA` while it serves; `TXT` |
//! | `SERIAL.node` | `A`, `AAAA` of the machine |
//!
//! A name exists while something is registered under it, and has addresses while that serves: what is registered but
//! does not serve is answered "no data", not "no such name" (RFC 2308), and what lies between names and the zone is
//! always there (RFC 8020). `ANY` gets one `HINFO` (RFC 8482). A `TXT` record is an instance's tags and its
//! `key=value` metadata, as strings of RFC 6763 section 6; pairs over 255 bytes are left out.
//!
//! Answers are as fresh as this node's replica and are given without asking any other node: names resolve while there
//! is no leader. Several instances come in the order of a lottery by weight, within their priority.
//!
//! Limits: [`UDP_BYTES_MAX`], [`TCP_CONNECTIONS_MAX`], [`TCP_IDLE`], [`ANSWERS_MAX`], [`ZONE_BYTES_MAX`].

mod answer;
mod cache;
pub mod client;
mod config;
mod cookies;
mod datagrams;
mod limits;
mod notifications;
mod proofs;
mod records;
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
use onward_node::{BoxFuture, Metric, Names, NodeContext, QueryTrace, RecentQuery, is_default_taken};
use onward_statemachine::dns::zones::Name;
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
use tokio_util::sync::CancellationToken;
pub use updates::{data_of, name_of};
use zone::Zone;

/// The largest answer over UDP, in bytes: what fits into one IPv6 packet on any link, so that nothing is fragmented.
pub const UDP_BYTES_MAX: u16 = 1232;
/// The most TCP connections at a time. A further one replaces the oldest, so that idle clients cannot lock others out.
pub const TCP_CONNECTIONS_MAX: usize = 256;
/// How long a TCP connection may take for its next message.
pub const TCP_IDLE: Duration = Duration::from_secs(10);
/// The most records in one answer. Of more instances, the lottery draws as many.
pub const ANSWERS_MAX: usize = 200;
/// The longest zone name, in bytes on the wire: the longest name under such a zone is still valid.
pub const ZONE_BYTES_MAX: usize = 120;
/// How long resolvers may cache an answer, positive or negative, in seconds.
pub const TTL_SECONDS: u32 = 5;

/// Why DNS is not served.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The zone is not a valid domain name.
    #[error("DNS zone `{zone}` is not served: {reason}")]
    Zone {
        zone: String,
        /// Why the name is invalid.
        reason: String,
    },
    /// The address cannot be listened on.
    #[error("DNS cannot listen on {listen} over {transport}: {source}")]
    Bind {
        listen: SocketAddr,
        /// UDP or TCP.
        transport: &'static str,
        /// The operating system's error.
        source: io::Error,
    },
}

/// A server that has bound its port and does not answer yet.
#[derive(Debug)]
pub struct Bound {
    zone: Zone,
    address: SocketAddr,
    udp: Socket,
    tcp: TcpListener,
    /// `None` if the address is the default and is already in use.
    tls: Option<TcpListener>,
    config: Config,
}

/// Binds the port, so that an invalid zone or address is reported before anything else starts. To be called within a
/// tokio runtime.
pub fn bind(config: &Config) -> Result<Bound, ServeError> {
    let zone = Zone::new(config)?;
    let (udp, tcp, address) = bind_both(config.listen)?;
    let udp = Socket::new(udp).map_err(|source| ServeError::Bind {
        listen: address,
        transport: "UDP",
        source,
    })?;
    let tls = match bind_tcp(config.listen_tls) {
        Ok(tls) => Some(tls),
        Err(error) if is_default_taken(&error, config.listen_tls, Config::default().listen_tls) => None,
        Err(source) => {
            return Err(ServeError::Bind {
                listen: config.listen_tls,
                transport: "TLS",
                source,
            });
        }
    };
    Ok(Bound {
        zone,
        tls,
        address,
        udp,
        tcp,
        config: config.clone(),
    })
}

impl Bound {
    /// The address that the server listens on, for UDP and TCP.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves until `stop`. Returns the future to run, and a handle for queries that arrive another way. `tls` has the
    /// certificate shown to clients.
    pub fn start(
        self,
        context: NodeContext,
        tls: Arc<ServerConfig>,
        stop: CancellationToken,
    ) -> (impl Future<Output = ()> + use<>, Queries) {
        let over_tls = self.tls.as_ref().and_then(|tls| tls.local_addr().ok());
        let addresses = [Some(self.address), over_tls].into_iter().flatten();
        let task = Arc::new(context.tasks.add("dns", addresses.collect()));
        let responder = Arc::new(Responder::new(self.zone, &self.config, context));
        let queries = Queries(Arc::clone(&responder));
        let tls = self.tls.map(|listener| (listener, TlsAcceptor::from(tls)));
        let answers = transport::run(self.udp, self.tcp, tls, responder, task, stop);
        (answers, queries)
    }
}

/// Answers queries that another server of this node received.
#[derive(Clone)]
pub struct Queries(Arc<Responder>);

impl Queries {
    /// The keys that sign requests.
    pub fn keys(&self) -> tsig::Keys {
        self.0.keys.clone()
    }

    /// The zones whose primaries have notified this server of a change.
    pub fn notifications(&self) -> Arc<Notifications> {
        Arc::clone(&self.0.notifications)
    }

    /// The answer to a query over HTTPS, and its TTL in seconds; `None` if the query gets no reply.
    pub async fn answer(&self, query: &[u8], client: Option<IpAddr>) -> Option<(Vec<u8>, u32)> {
        let ends = Ends { here: None, client };
        let answers = match self.0.respond(query, Transport::Https, ends) {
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
        Box::pin(self.0.explain(name, kind, client))
    }

    fn own_zone(&self) -> Name {
        self.0.own_zone()
    }

    fn seen(&self) -> Vec<RecentQuery> {
        self.0.tally.seen()
    }

    fn metrics(&self) -> Vec<Metric> {
        self.0.tally.metrics()
    }
}

/// Binds both sockets to one port.
fn bind_both(listen: SocketAddr) -> Result<(UdpSocket, TcpListener, SocketAddr), ServeError> {
    // A port that is free over UDP may be taken over TCP; where any port will do, another one is tried.
    const TRIES: usize = 16;
    let error = |transport| {
        move |source| ServeError::Bind {
            listen,
            transport,
            source,
        }
    };
    let mut tries = if listen.port() == 0 { TRIES } else { 1 };
    loop {
        tries -= 1;
        let udp = UdpSocket::bind(listen).map_err(error("UDP"))?;
        let address = udp.local_addr().map_err(error("UDP"))?;
        match bind_tcp(address) {
            Ok(tcp) => return Ok((udp, tcp, address)),
            Err(source) if source.kind() == io::ErrorKind::AddrInUse && tries > 0 => {}
            Err(source) => return Err(error("TCP")(source)),
        }
    }
}

fn bind_tcp(address: SocketAddr) -> io::Result<TcpListener> {
    let listener = std::net::TcpListener::bind(address)?;
    listener.set_nonblocking(true)?;
    TcpListener::from_std(listener)
}
