//! Looking at the programs of ZODB that this node serves.

use crate::Metric;
use onward_statemachine::Millis;
use std::net::IpAddr;

/// A client of ZEO's protocol.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Program {
    pub address: IpAddr,
    pub port: u16,
    /// What it calls itself; empty if it does not.
    pub label: String,
    /// The storage that it uses.
    pub storage: String,
    pub read_only: bool,
    /// When it connected.
    pub since: Millis,
}

/// Serves programs of ZODB.
pub trait Programs: Send + Sync + 'static {
    /// Those that are connected, the first one first.
    fn list(&self) -> Vec<Program>;

    fn metrics(&self) -> Vec<Metric>;
}
