//! Inspecting the ZODB clients that this node serves.

use crate::Metric;
use onward_statemachine::Millis;
use std::net::IpAddr;

/// A client of ZEO's protocol.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Program {
    pub address: IpAddr,
    pub port: u16,
    /// The client's own label; empty if it gave none.
    pub label: String,
    /// The storage that it uses.
    pub storage: String,
    pub read_only: bool,
    /// When it connected.
    pub since: Millis,
}

/// Serves programs of ZODB.
pub trait Programs: Send + Sync + 'static {
    /// The connected clients, the oldest first.
    fn list(&self) -> Vec<Program>;

    fn metrics(&self) -> Vec<Metric>;
}
