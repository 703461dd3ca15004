//! The journal in short, for people who look over it.

use super::common::Time;
use super::event::Entry;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// A revision in short: its first five events, without values of keys and bodies of documents, and with the first five items
/// of each list of records or objects.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BriefEntry {
    /// The revision with these events.
    #[serde(flatten)]
    pub entry: Entry,
    /// The number of its events that were asked for.
    pub events_total: u64,
}

/// A page of the timeline.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Timeline {
    /// The entries, the newest first. A page may be empty though more follow.
    pub items: Vec<BriefEntry>,
    /// The `before` of the next page, where there may be one.
    pub next_before: Option<u64>,
}

/// How much happened when.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = JournalCounts)]
pub struct Counts {
    /// Spans of equal length, the oldest first; none while the journal is empty.
    pub spans: Vec<Span>,
}

/// A span of log time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = JournalSpan)]
pub struct Span {
    /// Its beginning.
    pub since: Time,
    /// The beginning of the next one.
    pub until: Time,
    /// The last revision before it.
    pub after: u64,
    /// The last revision before the next one.
    pub last: u64,
    /// With `by_area`: the revisions of each area, estimated from the first 200 where the span has more.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub areas: BTreeMap<String, u64>,
}
