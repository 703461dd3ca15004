//! The log: its entries, their retention, and the hashes and backups of the whole state.

pub mod backup_checksum;
mod cursor;
mod envelope;
pub mod history;
pub mod idempotency;
pub mod journal;
pub mod membership;
pub mod replica_hash;
pub mod retention;
pub mod standby;
pub mod system;

pub use cursor::Cursor;
pub use envelope::{Envelope, Outcome};
