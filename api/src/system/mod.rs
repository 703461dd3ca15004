//! The system itself: the feature level, ids of nodes, and the retention of the journal.

mod convert;
mod routes;

use crate::convert::ConvertFrom;
use crate::server::access::Kind;
use crate::server::problem::{Problem, codes};
use crate::settings::values::{parsed, sections};
use crate::subjects::{AffectedObjects, HistoryObject, Life, Settings, Subject};
use crate::wire::system as wire;
use onward_statemachine::system::{self, Event as Happening};
use onward_statemachine::{Event as Logged, Fault, Revision, View, retention, settings};
pub(crate) use routes::routes;
use serde_json::{Value, json};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

codes!(system::Refusal {
    /// The new feature level must be higher than the current level.
    FeatureLevelNotHigher => 409 "system_feature_level_not_higher",
    /// The revision to compact the event log to is out of range.
    JournalFloor => 409 "system_journal_floor",
    /// The `Idempotency-Key` has expired, or the client's clock is behind.
    CommandIdStale => 400 "command_id_stale",
    /// The `Idempotency-Key` must be a version 7 UUID.
    CommandIdVersion => 400 "command_id_version",
    /// The batch is empty, has too many commands or contains another batch.
    BatchShape => 400 "batch_shape",
    /// The operation requires a higher feature level than the cluster has.
    FeatureLevelTooLow => 409 "system_feature_level_too_low",
    /// The event log's retention period is too short.
    JournalAge => 400 "system_journal_age",
    /// The event log's size limit is too small.
    JournalBytes => 400 "system_journal_bytes",
    /// The retention settings require the events that compaction would remove.
    JournalKept => 409 "system_journal_kept",
    /// The `Idempotency-Key` was already used for a different request.
    CommandIdReused => 422 "idempotency_key_reused",
});

/// A command's reply as JSON.
pub(crate) fn reply(system::Reply::NodeId(id): &system::Reply) -> Value {
    json!({"node": id.0})
}

fn is_setting(event: &Happening) -> bool {
    matches!(
        event,
        Happening::FeatureLevelRaised { .. } | Happening::RetentionSet { .. }
    )
}

impl AffectedObjects for Happening {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        if is_setting(self) {
            found.insert(Subject::Settings(Settings));
        }
    }
}

impl HistoryObject for Settings {
    const FORM: &'static str = "settings";

    fn parse(text: &[u8]) -> Result<Option<Self>, Problem> {
        Ok((text == b"settings").then_some(Settings))
    }
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("settings")
    }
    fn access_key(&self) -> (Kind, Cow<'_, [u8]>) {
        (Kind::Settings, Cow::Borrowed(b""))
    }
    fn is_affected_by(&self, event: &Logged) -> bool {
        match event {
            Logged::System(event) => is_setting(event),
            Logged::Settings(event) => !matches!(event, settings::Event::Reported { .. }),
            _ => false,
        }
    }
    fn lifetime(&self, _view: &dyn View) -> Result<Option<Life>, Fault> {
        Ok(Some((Revision(0), None)))
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        let mut all = sections(parsed(&settings::site(view)?.values));
        all.insert(
            "feature_level".to_owned(),
            system::gate(view)?.feature_level.into(),
        );
        all.insert(
            "journal_retention".to_owned(),
            json!(wire::Retention::convert_from(retention::settings(view)?)),
        );
        Ok(Some(all.into()))
    }
}
