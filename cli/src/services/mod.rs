//! The service catalog, and key-value pairs.

pub(crate) mod catalog;
pub(crate) mod kv;
pub(crate) mod wait;
