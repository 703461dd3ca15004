//! DNS: zones with their records, signatures and keys.

pub(crate) mod zones;
