//! DNS: zones with their records, signatures and keys.

pub mod zones;
