use onward_access::Networks;
use serde::{Deserialize, Serialize};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

/// The settings of the ZEO server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The address and port that the ZEO server listens on.
    pub listen: SocketAddr,
    /// Whether a storage is created when a client first asks for it. The storage `1` always exists.
    pub create: bool,
    /// Whether messages are encoded as MessagePack instead of pickles. Clients then need the package `msgpack`; all
    /// clients support pickles.
    pub msgpack: bool,
    /// Whether clients may only read.
    pub read_only: bool,
    /// The number of missed transactions at which a reconnecting client drops its whole cache; no limit if unset.
    pub invalidation_queue_size: Option<usize>,
    /// The longest time from a transaction's vote to its end, in seconds; if unset, as long as its client stays
    /// connected.
    pub transaction_timeout_s: Option<u64>,
    /// The PEM file of the server's certificate. With it and its `key`, clients must connect over TLS.
    pub certificate: Option<PathBuf>,
    /// The PEM file of its private key.
    pub key: Option<PathBuf>,
    /// A PEM file, or a folder of them, with the certificates of the clients that may connect or of their issuers.
    pub clients: Option<PathBuf>,
    /// The addresses or networks that clients may connect from; any if empty.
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
