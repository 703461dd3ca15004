//! Checks that keep a node from voting or answering with less than it acknowledged, or with a state that differs from
//! the majority's.

pub(crate) mod generation;
pub(crate) mod log_loss;
mod scrub;
mod sst_checksums;
pub(crate) mod state_hash;
mod state_hash_check;
pub(crate) mod state_quorum;
