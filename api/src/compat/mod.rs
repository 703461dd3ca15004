//! Compatibility with the clients and servers of earlier releases.

mod apps;
mod machines;
pub(crate) mod uploads;
