//! The journal on the wire.

use super::{Event, Time, known, time};
use onward_statemachine::Revision;
use onward_statemachine::journal::Record;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// All events of one revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = JournalEntry)]
pub struct Entry {
    /// The revision: the `after` to go on with.
    pub revision: u64,
    /// When, by the clock of the cluster.
    pub at: Time,
    /// The author of the command: `cli:ops@desk`, `http:10.0.0.9`.
    pub actor: String,
    /// The id of the command: the `Idempotency-Key` of its request.
    pub command_id: Uuid,
    /// The events, in order.
    #[serde(deserialize_with = "known::items")]
    pub events: Vec<Event>,
}

impl From<(Revision, Record)> for Entry {
    fn from((revision, record): (Revision, Record)) -> Self {
        Entry {
            revision: revision.0,
            at: time(record.at),
            actor: record.actor.to_string(),
            command_id: record.command_id.0,
            events: record.events.into_iter().map(Event::from).collect(),
        }
    }
}

/// A page of the journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct JournalPage {
    /// The entries, in order of revision.
    pub items: Vec<Entry>,
    /// The `after` of the next page: everything up to here was looked at.
    pub next_after: u64,
    /// With `newest`: the `before` of the page before this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_before: Option<u64>,
    /// Whether the end of the journal was reached; with `newest`, its beginning.
    pub complete: bool,
}
