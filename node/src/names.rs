//! Looking at what this node answers to questions of DNS.

use crate::{BoxFuture, Metric};
use onward_statemachine::dns::zones::{Name, Set};
use std::net::IpAddr;

/// What a question came to, and why.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QueryTrace {
    /// The code of the answer, as `NOERROR`.
    pub code: String,
    pub is_authoritative: bool,
    /// Name, type and records.
    pub answers: Vec<(Name, u16, Set)>,
    pub authorities: Vec<(Name, u16, Set)>,
    /// What led to it, for people, in order.
    pub steps: Vec<String>,
}

/// A question that somebody asked.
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

/// Answers questions of DNS.
pub trait Names: Send + Sync + 'static {
    /// What a client with this address would be told, and why.
    fn explain(&self, name: Name, kind: u16, client: IpAddr) -> BoxFuture<'_, QueryTrace>;

    /// The zone with the names of services and machines, which no other one can have.
    fn own_zone(&self) -> Name;

    /// Some of the last questions, the newest first.
    fn seen(&self) -> Vec<RecentQuery>;

    fn metrics(&self) -> Vec<Metric>;
}
