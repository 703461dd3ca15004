//! The server side of agents.
//!
//! The [`Acceptor`] takes the connections that agents open to the API port: it enrolls new agents, and serves their sessions.
//! The [`Gateway`] holds those sessions, and carries this server's requests to any agent.
//!
//! An agent is not trusted. `permissions` checks each of its requests against its current assignment.

mod accept;
mod calls;
mod gateway;
mod hosted;
mod metrics;
mod permissions;
mod session;
mod site;

pub use accept::{Acceptor, Dependencies};
pub use gateway::Gateway;
