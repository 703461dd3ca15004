//! Service discovery: services and their instances, and key-value pairs.

pub(crate) mod addresses;
pub(crate) mod catalog;
pub(crate) mod kv;
