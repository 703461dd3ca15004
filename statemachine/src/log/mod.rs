//! The log: its entries, what is kept of them, and what the whole state is compared and copied by.

pub mod backup;
pub mod backup_checksum;
mod envelope;
pub mod history;
pub mod idempotency;
pub mod journal;
pub mod membership;
pub mod replica_hash;
pub mod retention;
pub mod system;

pub use envelope::{Envelope, Outcome};
