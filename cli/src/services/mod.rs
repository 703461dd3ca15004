//! Names that lead to services, and key-value pairs.

pub(crate) mod catalog;
pub(crate) mod kv;
