use onward_access::Networks;
use serde::{Deserialize, Serialize};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

/// The server of ZEO's protocol.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Where programs connect.
    pub listen: SocketAddr,
    /// Whether a storage is made when a program first asks for it. The storage `1` is always there.
    pub create: bool,
    /// Whether messages are written as MessagePack, which is for clients that have the package `msgpack`. All have pickles.
    pub msgpack: bool,
    /// Whether clients may only read.
    pub read_only: bool,
    /// How many transactions back the cache of a client that returns is checked; without it, any number.
    pub invalidation_queue_size: Option<usize>,
    /// How long a transaction may take from its vote to its end, in seconds; without it, as long as its client lives.
    pub transaction_timeout_s: Option<u64>,
    /// With a certificate and its key, in PEM, clients speak TLS.
    pub certificate: Option<PathBuf>,
    pub key: Option<PathBuf>,
    /// The certificates of the clients that may connect, or of who issues them: a file in PEM, or a folder of these.
    pub clients: Option<PathBuf>,
    /// From where programs may connect; from anywhere if it is empty.
    #[serde(skip_serializing_if = "Networks::is_empty")]
    pub networks: Networks,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            listen: (Ipv4Addr::LOCALHOST, 7490).into(),
            create: false,
            msgpack: false,
            read_only: false,
            invalidation_queue_size: None,
            transaction_timeout_s: None,
            certificate: None,
            key: None,
            clients: None,
            networks: Networks::default(),
        }
    }
}
