//! Which alarms, silences and their events a caller may see.

use super::access::Kind;
use super::redaction::mentions;
use onward_access::AuthorizedView;
use onward_statemachine::alarms::{Alarm, Event};

/// A caller must be allowed to see every app and team that an alarm names. Alarms that name none require `read cluster`.
pub(crate) fn shows_alarm(view: &AuthorizedView<'_>, alarm: &Alarm) -> bool {
    let hides = |kind| move |name: &str| !view.may_read(kind, name.as_bytes());
    !mentions(&alarm.text, hides(Kind::App), hides(Kind::Team))
        && (alarm.team.is_some() || view.may_read(Kind::Cluster, b""))
        && (alarm.topic != "access" || view.may_read(Kind::Token, b""))
}

pub(crate) fn shows_silence(view: &AuthorizedView<'_>, target: &str) -> bool {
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
