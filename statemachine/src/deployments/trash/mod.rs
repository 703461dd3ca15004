//! The trash: what the deletion of an app, a preview or an add-on would destroy, kept for a period.
//!
//! An [`Entry`] begins in the revision of the deletion, and is filled as the appliers take its subject apart. Nothing moves:
//! the entry has the deleted rows, and keeps their files and directories from being released. A deletion without an entry
//! destroys everything immediately.
//!
//! A restore gives the rows back to their areas. Otherwise the entry is discarded, which is the order to destroy what it keeps.
//!
//! Owns the `trash`, `trash parts`, `trash of apps`, `trash holders` and `last trash entry` tables.

mod collect;
mod command;
mod event;
mod query;
mod restore;
mod types;

pub(crate) use collect::{consequences, follow_ups, team_follow_ups};
pub use command::{Command, Refusal, decide};
pub(crate) use event::evolve;
pub use event::{Change, Event};
pub(crate) use query::check;
pub use query::{
    all, directories, expires_at, filling, get, keeps, newest_first, of_app, parts, period_ms, stored_bytes,
    unkept_holders,
};
pub use restore::restoration;
pub(crate) use types::TABLES;
pub use types::*;
