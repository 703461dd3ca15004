//! Add-ons with real servers.

pub mod hooks;
pub mod postgres;
