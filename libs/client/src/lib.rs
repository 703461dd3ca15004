//! The client library for the Onward HTTP API, with its endpoint definitions and request and response types.
//!
//! This crate does not depend on any server crate, so changing the server does not rebuild the client or the CLI. The few
//! rules that the client and the server share are implemented in both, and tests in `onward-api` check that they match.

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
#[doc(hidden)]
pub mod yaml;
