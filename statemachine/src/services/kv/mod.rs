//! The key-value store: ordered keys, transactions, leases, locks and recent versions.
//!
//! The `kv` table has only the present. Once a site uses etcd's API, [`versions`] also records each change until it is
//! compacted. Leases, recent versions and keys with a short [`retention`] are not in the event log, so past states lack them.
//!
//! Limits: [`KEY_BYTES_MAX`], [`VALUE_BYTES_MAX`], [`TXN_OPS_MAX`], [`DELETE_KEYS_MAX`].

mod basic_txn;
mod check;
mod command;
mod event;
pub mod leases;
pub mod locks;
mod query;
pub mod ranges;
mod refusal;
pub mod retention;
#[cfg(test)]
mod tests;
pub mod transaction;
mod types;
pub mod versions;

pub(crate) use check::check;
pub use command::{Command, decide};
pub use event::{Event, Unlogged};
pub(crate) use event::{evolve, write_all};
pub use query::{get, page, range};
pub use refusal::{Refusal, TxnPart};
pub(crate) use types::TABLES;
pub use types::*;
