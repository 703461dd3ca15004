//! History as JSON: differences between revisions, and the events behind an object's state.

use super::event::Entry;
use super::manifest::{Difference, Plan};
pub use super::system::{Compact, JournalState, Retention};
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

/// Declares objects as they were at an earlier revision.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Revert {
    /// The earlier revision.
    pub to: u64,
    /// Only these objects, as `machine/S1001`; all that changed since if there is none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub objects: Vec<String>,
    /// Only objects that events of these areas changed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub areas: Vec<String>,
    /// Only if nothing that it changes was modified after this revision: that of the plan that was looked at.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// The way back to an earlier revision.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Reversal {
    /// The objects that are declared as they were.
    pub plan: Plan,
    /// The objects that came since, and are removed.
    pub remove: Vec<String>,
    /// What is not brought back, and why.
    pub stays: Vec<String>,
}
