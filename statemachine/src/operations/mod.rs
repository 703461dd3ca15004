//! Operations: one record for each piece of work that outlasts its request, with its author and its outcome.
//!
//! This is not an area of its own. The area that does the work embeds an [`Event`] in its events, so that an operation begins
//! and ends in the same revision as its effects, and appears in the history of its subject. The records of an app are deleted
//! with it.
//!
//! Owns the `operations`, `subject operations` and `last operation` tables. Limits: [`RETAINED`].

mod kinds;
mod table;
mod types;

pub use kinds::{Kind, Step};
pub(crate) use table::{BY_SUBJECT, LAST, OPERATIONS, evolve, forget, next_id};
pub use table::{RETAINED, get, in_progress, newest_first};
pub use types::*;

/// The feature level from which operations are recorded. Work that began earlier ends without a record.
pub const FEATURE_LEVEL: u32 = 13;
