//! Add-ons with real servers.

mod hooks;
mod postgres;
