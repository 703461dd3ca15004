//! What a cluster remembers of the restores and forced activations that it descends from.
//!
//! A backup does not know what happened after it was taken. Three things follow (docs/design/recovery.md):
//! - Each recovery skips the numbers that clients may have seen since ([`numbers`]), and is recorded as a [`Recovery`].
//! - Unfinished destructive [`Work`] may have been completed or cancelled since, so it is paused until a user decides.
//!   So are the tokens, which may have been revoked since.
//! - The original cluster may still be running. During a [`Drill`], nothing acts outside this one.
//!
//! Owns the tables `recoveries`, `last recovery` and `paused work`.

pub mod advances;
mod command;
mod drill;
mod event;
pub mod fixups;
pub mod numbers;
mod query;
mod types;
mod work;

pub use command::{Command, Refusal, decide};
pub(crate) use drill::{check_command, suspends_token};
pub use drill::{drill, is_drill, withheld_addon, withholds_secret};
pub use event::Event;
pub(crate) use event::evolve;
pub(crate) use query::last_skip;
pub use query::{
    Lost, builtin_serial, check_revision, is_paused, last, level_of_restore, paused, skipped_before, skips,
};
pub(crate) use query::{check, count};
pub(crate) use types::TABLES;
pub use types::*;
pub(crate) use work::token_revocations;
pub use work::{TOKENS, Work, interruptions, pauses_machine, pauses_removal};
