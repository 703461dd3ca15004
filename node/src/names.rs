//! Inspecting this node's answers to DNS queries.

use crate::{BoxFuture, Metric};
use onward_statemachine::dns::zones::{Name, Set};
use std::net::IpAddr;

/// The answer to a query, and how it was reached.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QueryTrace {
    /// The code of the answer, as `NOERROR`.
    pub code: String,
    pub is_authoritative: bool,
    /// Name, type and records.
    pub answers: Vec<(Name, u16, Set)>,
    pub authorities: Vec<(Name, u16, Set)>,
    /// The steps that led to the answer, as text, in order.
    pub steps: Vec<String>,
}

/// A query that a client sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecentQuery {
    /// When, in seconds since 1970.
    pub second: u64,
    pub client: Option<IpAddr>,
    /// `udp`, `tcp`, `tls` or `https`.
    pub transport: &'static str,
    pub name: Name,
    pub kind: u16,
    /// The code of the answer.
    pub code: &'static str,
}

/// Answers DNS queries.
pub trait Names: Send + Sync + 'static {
    /// The answer that a client with this address would get, and why.
    fn explain(&self, name: Name, kind: u16, client: IpAddr) -> BoxFuture<'_, QueryTrace>;

    /// The zone with the names of services and machines, which no other zone can have.
    fn own_zone(&self) -> Name;

    /// Some of the latest queries, the newest first.
    fn seen(&self) -> Vec<RecentQuery>;

    fn metrics(&self) -> Vec<Metric>;
}
