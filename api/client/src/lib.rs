//! The wire types of the HTTP API, its endpoints, and the client library.
//!
//! This crate depends on none of the server's crates, so a change to the server does not rebuild it or the CLI. The few
//! rules that both sides need are implemented on both, and the tests of `onward-api` check that they agree.

pub mod backup;
pub mod client;
pub mod decode;
mod digest;
pub mod endpoints;
mod methods;
mod secret;
pub mod spelling;
mod transport;
pub mod wire;
