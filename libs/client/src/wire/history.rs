//! History as JSON: differences between revisions, and the events behind an object's state.

use super::event::Entry;
use super::manifest::{Difference, Plan};
pub use super::system::{Compact, JournalState, Retention};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// How an object changed.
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

/// An object that differs between two revisions.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = HistoryChange)]
pub struct Change {
    /// The object's kind and name, such as `kv/site/name` or `machine/S1001`.
    pub object: String,
    /// The kind of change.
    pub became: Became,
    /// The object at the earlier revision, in the format of its own endpoint; null if it did not exist.
    #[schema(value_type = Object)]
    pub before: Option<Value>,
    /// The object at the later revision; null if it was deleted.
    #[schema(value_type = Object)]
    pub after: Option<Value>,
    /// The fields that changed.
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
    /// The objects that differ, sorted by kind and name.
    pub items: Vec<Change>,
    /// The `cursor` value for the next page, if there are more results.
    pub next: Option<String>,
}

/// The events that led to an object's current state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = HistoryWhy)]
pub struct Why {
    /// The object's kind and name, such as `kv/site/name` or `machine/S1001`.
    pub object: String,
    /// Whether the object currently exists.
    pub exists: bool,
    /// The object's events, grouped by revision, oldest first. Events for other objects are excluded.
    pub items: Vec<Entry>,
    /// The `before` value for the next page of older entries, if more may exist.
    pub next_before: Option<u64>,
    /// The revision after which events are retained. Present if earlier events may have been compacted.
    pub compacted: Option<u64>,
}

/// Reverts objects to an earlier revision.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Revert {
    /// The earlier revision.
    pub to: u64,
    /// The objects to revert, such as `machine/S1001`. Default: all objects that changed after revision `to`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub objects: Vec<String>,
    /// Limits the revert to objects changed by events in these areas.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub areas: Vec<String>,
    /// Precondition: none of the affected objects was modified after this revision. Use the revision of the plan that
    /// you reviewed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// The changes needed to revert to an earlier revision.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Reversal {
    /// The plan for restoring objects to their earlier state.
    pub plan: Plan,
    /// The objects to remove because they were created after the target revision.
    pub remove: Vec<String>,
    /// The changes that are not reverted, with reasons.
    pub stays: Vec<String>,
}
