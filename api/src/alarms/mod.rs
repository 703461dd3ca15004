//! Alarms, silences and notification channels.

pub(crate) mod channels;
mod convert;
mod routes;
mod silences;
pub(crate) mod survey;

use crate::server::app::App;
use crate::server::problem::codes;
use crate::subjects::{AffectedObjects, ChannelName, Subject};
use onward_node::{Metric, Reading};
use onward_statemachine::alarms::{self, Event};
pub(crate) use routes::routes;
use std::collections::BTreeSet;

codes!(alarms::Refusal {
    /// A field of the notification channel is invalid, or there are too many channels.
    InvalidChannel => 400 "channel_invalid",
    /// The notification channel does not exist.
    NoChannel => 404 "channel_not_found",
    /// The notification channel is not at the expected revision.
    RevisionMismatch => 412 "channel_revision_mismatch",
    /// The target or duration of the silence is invalid, or there are too many silences.
    InvalidSilence => 400 "silence_invalid",
    /// The silence does not exist.
    NoSilence => 404 "silence_not_found",
});

impl AffectedObjects for Event {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        if let Some(name) = channels::changed_by(self) {
            found.insert(Subject::Channel(ChannelName(name.to_owned())));
        }
    }
}

pub(crate) fn metric(app: &App) -> Metric {
    let channels = app.dependencies.reader.read(alarms::channels);
    Metric::new(
        "onward_notifications_queued",
        "Notifications that have not been delivered to their channels yet.",
        Reading::Gauge(channels.iter().map(channels::queued).sum()),
    )
}
