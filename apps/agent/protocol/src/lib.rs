//! The protocol between agents and servers, and between agents.
//!
//! Every connection uses TLS with the ALPN protocol [`tls::ALPN`], and begins with a [`Hello`]. Servers accept it on their API
//! port. An agent keeps one connection open as its session, and multiplexes it: each [`Request`] of the agent and each
//! [`Instruction`] of a server has a stream of its own. App traffic and builds use separate connections between the nodes, so
//! that they do not depend on a server.
//!
//! Messages are encoded like the log's values. Servers are upgraded before their agents, so a type in a message may
//! only get new variants, which a server sends only in response to a new request. `tests/contract` pins their layout.

pub mod commands;
pub mod frame;
mod messages;
mod mux;
pub mod services;
mod state;
pub mod tls;
mod token;

pub use messages::{AgentStatus, Hello, Instruction, Joined, LoginKind, Rejection, Request};
pub use mux::{Incoming, Mux};
pub use state::{Peer, Site, State, Update, private_routes};
pub use token::{JoinToken, TokenError};

use std::time::Duration;

/// The heartbeat timers of a session.
#[derive(Debug, Clone, Copy)]
pub struct Timing {
    pub interval: Duration,
    /// How long either side waits for the other before it closes the session.
    pub timeout: Duration,
}

impl Timing {
    /// The timers for `apps.lost_after_s`. At its default, an agent fails over to another server before the leases of its
    /// single-instance apps expire.
    pub fn new(lost_after: Duration) -> Self {
        Timing {
            interval: (lost_after / 15).clamp(Duration::from_millis(200), Duration::from_secs(2)),
            timeout: (lost_after / 5).clamp(Duration::from_secs(2), Duration::from_secs(10)),
        }
    }
}

/// The `host:port` of a server's API, from its URL or its address. Without a scheme and a port, the port is 7400.
pub fn address_of(server: &str) -> Option<String> {
    let uri: http::Uri = server.trim().parse().ok()?;
    let default = match uri.scheme_str() {
        Some("https") => 443,
        Some("http") => 80,
        Some(_) => return None,
        None => 7400,
    };
    Some(format!("{}:{}", uri.host()?, uri.port_u16().unwrap_or(default)))
}
