//! Add-ons with real servers.

pub mod hooks;
mod postgres;
