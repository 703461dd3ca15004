//! The journal in short, for people who look over it.

use super::common::Time;
use super::event::Entry;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// A summary of a revision, limited to its first five events. Key values and document bodies are omitted, and lists of
/// records or objects are truncated to five items.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BriefEntry {
    /// The revision and its summarized events.
    #[serde(flatten)]
    pub entry: Entry,
    /// The total number of events in the revision that match the request.
    pub events_total: u64,
}

/// A page of the timeline.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Timeline {
    /// The entries, newest first. A page can be empty even if more pages follow.
    pub items: Vec<BriefEntry>,
    /// The `before` value for the next page of older entries, if more may exist.
    pub next_before: Option<u64>,
}

/// Event log activity over time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = JournalCounts)]
pub struct Counts {
    /// Time intervals of equal length, oldest first. Empty if the event log is empty.
    pub spans: Vec<Span>,
}

/// An interval of cluster time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = JournalSpan)]
pub struct Span {
    /// The start of the interval.
    pub since: Time,
    /// The end of the interval (exclusive).
    pub until: Time,
    /// The last revision before the interval starts.
    pub after: u64,
    /// The last revision before the interval ends.
    pub last: u64,
    /// The number of revisions per area, if the request specified `by_area`. Estimated from the first 200 revisions if
    /// the interval has more.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub areas: BTreeMap<String, u64>,
}
