//! History as JSON: differences between revisions, and the events behind an object's state.

use super::{Entry, manifest::Difference};
pub use crate::system::wire::{Compact, JournalState, Retention};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// The kind of change of an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Became {
    /// The object was created.
    Added,
    /// The object was changed.
    Changed,
    /// The object was deleted.
    Removed,
}

/// One object that is not the same at two revisions.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = HistoryChange)]
pub struct Change {
    /// The object, as `kv/site/name` or `machine/S1001`.
    pub object: String,
    /// The kind of change.
    pub became: Became,
    /// The object at the earlier revision, as its own route returns it; null if it did not exist.
    #[schema(value_type = Object)]
    pub before: Option<Value>,
    /// The object at the later revision; null where it was gone.
    #[schema(value_type = Object)]
    pub after: Option<Value>,
    /// Where an object changed, field by field.
    pub fields: Vec<Difference>,
}

/// The differences between two revisions.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = HistoryDiff)]
pub struct Diff {
    /// The earlier revision.
    pub from: u64,
    /// The later revision.
    pub to: u64,
    /// The objects that differ, in the order of kind and name.
    pub items: Vec<Change>,
    /// The `cursor` of the next page, if there is more.
    pub next: Option<String>,
}

/// The events that made an object what it is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = HistoryWhy)]
pub struct Why {
    /// The object, as `kv/site/name` or `machine/S1001`.
    pub object: String,
    /// Whether the object is there now.
    pub exists: bool,
    /// The object's events, the oldest first, each revision with those of this object alone.
    pub items: Vec<Entry>,
    /// The `before` of the page before this one, where there may be one.
    pub next_before: Option<u64>,
    /// Where earlier events may have been compacted: the oldest revision after which they are kept.
    pub compacted: Option<u64>,
}
