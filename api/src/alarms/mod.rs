//! Alarms, silences and notification channels.

mod channels;
mod convert;
pub(crate) mod finding;
mod routes;
mod silences;
pub(crate) mod survey;

use crate::server::access::Kind;
use crate::server::app::App;
use crate::server::problem::codes;
use crate::server::redaction::mentions;
use crate::subjects::{AffectedObjects, ChannelName, Subject};
use onward_access::AuthorizedView;
use onward_node::{Metric, Reading};
use onward_statemachine::alarms::{self, Alarm, Event};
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

/// A caller must be allowed to see every app and team that an alarm names. Alarms that name none require `read cluster`.
fn shows_alarm(view: &AuthorizedView<'_>, alarm: &Alarm) -> bool {
    let hides = |kind| move |name: &str| !view.may_read(kind, name.as_bytes());
    !mentions(&alarm.text, hides(Kind::App), hides(Kind::Team))
        && (alarm.team.is_some() || view.may_read(Kind::Cluster, b""))
        && (alarm.topic != "access" || view.may_read(Kind::Token, b""))
}

fn shows_silence(view: &AuthorizedView<'_>, target: &str) -> bool {
    match target.strip_prefix("app/").filter(|app| !app.ends_with('*')) {
        Some(app) => view.may_read(Kind::App, app.as_bytes()),
        None => view.may_read(Kind::Cluster, b""),
    }
}

pub(crate) fn shows_event(view: &AuthorizedView<'_>, event: &Event) -> bool {
    match event {
        Event::Raised { alarm, .. } | Event::Cleared { alarm } | Event::DeployFailed { alarm, .. } => {
            shows_alarm(view, alarm)
        }
        Event::Silenced { target, .. } | Event::Unsilenced { target } => shows_silence(view, target),
        Event::ChannelSet { .. } | Event::ChannelDeleted { .. } | Event::Delivered { .. } => {
            view.may_read(Kind::Cluster, b"")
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
