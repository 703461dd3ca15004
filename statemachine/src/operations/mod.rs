//! Operations: one record for each piece of work that outlasts its request, with its author and its outcome.
//!
//! The area of app data embeds an [`Event`] in its own events, so that an operation begins and ends in the same revision as its
//! effects, and appears in the history of its app. The records of an app are deleted with it. Operations on nodes and teams are
//! in [`site`].
//!
//! Owns the `operations`, `subject operations` and `last operation` tables. Limits: [`RETAINED`], [`RETAINED_FOR_SITE`].

mod kinds;
pub mod site;
mod table;
mod types;

pub use kinds::{Kind, Step};
pub use table::{
    RETAINED, RETAINED_FOR_SITE, get, in_progress, in_progress_on_site, latest, latest_of_kind, newest_first,
};
pub(crate) use table::{evolve, forget, next_id};
pub use types::*;

/// The feature level from which operations are recorded. Work that began earlier ends without a record.
pub const FEATURE_LEVEL: u32 = 13;
