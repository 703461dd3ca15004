//! What the HTTP listener needs from the configuration: its routes, host names and certificates.

mod doh;
pub mod names;
pub mod open;
pub mod tls;
