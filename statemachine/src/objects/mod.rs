//! Object transactions: opaque bytes by oid, changed only by transactions, every revision kept.
//!
//! The semantics are those of a ZODB storage. A transaction names for each object that it writes the serial that it
//! had read, and is refused as a whole where one of them is not current any more. It gets a tid, which becomes the
//! serial of all that it wrote; a reader who stays with one tid sees one consistent state for ever.
//!
//! There are two ways to commit: in one command, in the first storage; and as ZODB's programs do it, in any storage, with data that
//! come in parts, a vote that is kept, and a finish that cannot fail then ([`vote`]).
//!
//! Owns the storages, the revisions, their bytes (or the [`segments`] that hold them), the transactions, those that are not committed, and for each storage the last tid
//! and oid. Never looks into the bytes, and never merges: resolving a conflict is the caller's.
//!
//! # Invariants
//! - The tids of a storage grow strictly, with log time where it runs ahead, and are valid ZODB time stamps.
//! - No revision is changed or dropped once written; a deletion is a revision without bytes.
//! - No oid is given out that was written or given out before.
//! - An object that a transaction has voted on is written by nobody else until that one is committed or given up.
//!
//! Limits of one command: [`OBJECT_BYTES_MAX`], [`TRANSACTION_OBJECTS_MAX`], [`METADATA_BYTES_MAX`], [`OIDS_MAX`]; its sum is
//! bounded by [`ENVELOPE_BYTES_MAX`](crate::apply::ENVELOPE_BYTES_MAX). Limits of a transaction that votes:
//! [`RECORD_BYTES_MAX`], [`TRANSACTION_BYTES_MAX`], [`OPS_MAX`].

mod blobs;
mod check;
mod command;
mod event;
mod import;
mod pack;
mod pending;
mod query;
pub mod segments;
mod settle;
mod storage;
#[cfg(test)]
mod tests;
mod tid;
mod types;
mod unfinished;
mod vote;

pub use blobs::{BLOB_HOLDERS, Blob, RevisionOf, blob, blob_holder, blobs, held_blob, is_blob_used};
pub(crate) use check::check;
pub use command::{CONFLICTS_MAX, Command, Conflict, Part, Refusal, Reply, decide};
pub use event::Event;
pub(crate) use event::{drop_unlogged, evolve};
pub use import::{IMPORT_PATIENCE_MS, IMPORTER, Imported, Original, is_importing};
pub use pack::{Removal, SWEEP_MAX, Swept};
pub use pending::{
    Change, CountChange, Failure, Op, Pending, Phase, Piece, Prepared, Restored, Stored, VoteRequest,
    VoteResult,
};
pub use query::*;
pub use storage::{About, FIRST_NAME, Pack, Settings, Storage};
pub use tid::{Oid, ParseIdError, Tid};
pub(crate) use types::TABLES;
pub use types::*;
pub use unfinished::{all_pending, owned, owners, pending};
