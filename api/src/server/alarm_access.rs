//! Which alarms, silences and their events a caller may see.

use super::access::Kind;
use onward_access::AuthorizedView;
use onward_node::alarms::{self, Description, ObjectKind};
use onward_statemachine::access::{Objects, Verb};
use onward_statemachine::alarms::{Alarm, Event};

/// A caller must be allowed to see every app and team in an alarm. Alarms about other objects require `read cluster`, or access to
/// an app that they affect.
pub(crate) fn shows_alarm(view: &AuthorizedView<'_>, alarm: &Description) -> bool {
    let sees_app = |app: &str| view.may_read(Kind::App, app.as_bytes());
    let team = alarm.object_of(ObjectKind::Team);
    let is_concerned =
        team.is_some() || alarm.apps().next().is_some() || alarm.affected.iter().any(|app| sees_app(&app.0));
    alarm.apps().all(sees_app)
        && team.is_none_or(|team| view.may_read(Kind::Team, team.as_bytes()))
        && (is_concerned || view.may_read(Kind::Cluster, b""))
        && (*alarm.kind != alarms::OTHER || sees_all_apps(view))
        && sees_topic(view, &alarm.topic)
}

/// The log has an alarm's object and team, but not the other apps that it names. If it has a team, they all belong to that team.
pub(crate) fn shows_recorded(view: &AuthorizedView<'_>, alarm: &Alarm) -> bool {
    let sees_team = |team: &str| view.may_read(Kind::Team, team.as_bytes());
    let is_of_own_team = alarm.team.as_deref().is_some_and(sees_team);
    let sees_object = match alarm.object.as_deref().and_then(|object| object.split_once('/')) {
        Some(("app", app)) => view.may_read(Kind::App, app.as_bytes()),
        Some(("team", team)) => sees_team(team),
        _ => is_of_own_team || view.may_read(Kind::Cluster, b""),
    };
    let names_apps = kind_of(alarm).is_none_or(|kind| kind.names_apps);
    sees_object && (!names_apps || is_of_own_team || sees_all_apps(view)) && sees_topic(view, &alarm.topic)
}

pub(crate) fn kind_of(alarm: &Alarm) -> Option<&'static alarms::Kind> {
    alarms::Kind::of_id(&alarm.id, alarm.object.as_ref().unwrap_or(&alarm.topic))
}

fn sees_all_apps(view: &AuthorizedView<'_>) -> bool {
    view.grants().allow(Verb::Read, Kind::App, Objects::Prefix(b""))
}

fn sees_topic(view: &AuthorizedView<'_>, topic: &str) -> bool {
    topic != "access" || view.may_read(Kind::Token, b"")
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
            shows_recorded(view, alarm)
        }
        Event::Silenced { target, .. } | Event::Unsilenced { target } => shows_silence(view, target),
        Event::ChannelSet { .. } | Event::ChannelDeleted { .. } | Event::Delivered { .. } => {
            view.may_read(Kind::Cluster, b"")
        }
    }
}
