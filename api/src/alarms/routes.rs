//! `/v1/alarms`.

use super::survey::{Surveyed, survey};
use super::{channels, silences};
use crate::convert::{Convert, time};
use crate::server::alarm_access::{kind_of, shows_alarm, shows_recorded, shows_silence};
use crate::server::answer::Answer;
use crate::server::app::{App, LIST_LIMIT_DEFAULT, LIST_LIMIT_MAX};
use crate::server::cursor::List as Cursors;
use crate::server::endpoints::endpoints;
use crate::server::params::query;
use crate::server::request::{Fresh, Params};
use crate::server::routes::Routes;
use crate::wire::alarms::{Alarm, Alarms, Fix, Severity};
use crate::wire::summary::TOPICS;
use onward_node::alarms::{Action, OTHER, Page};
use onward_statemachine::alarms;

const ALARMS: Cursors = Cursors("alarms");

endpoints! {
    tag "alarms", and other_routes;

    /// List the current alarms that the caller may see, with their objects, severities and fixes
    ALARM_LIST => list,
        Any(Read), query<Which>, answer<Alarms>;
}

fn other_routes(routes: Routes) -> Routes {
    channels::routes(silences::routes(routes))
}

query! {
    Which {
        /// Only return alarms with this topic or object, such as `machines`, `app/shop` or `machine/S1*`.
        target: Option<String>,
        /// Maximum number of alarms, up to 5000. Defaults to 500.
        limit: Option<u64>,
        /// The `next` value of the previous page.
        cursor: Option<String>,
        fresh: Fresh,
    }
}

async fn list(
    app: App,
    Params(Which {
        target,
        limit,
        cursor,
        mut fresh,
    }): Params<Which>,
) -> Answer {
    let after = ALARMS.text(cursor.as_deref())?;
    let limit = limit.map_or(LIST_LIMIT_DEFAULT, |limit| LIST_LIMIT_MAX.min(limit as usize));
    // A site without a quorum is when this is needed most.
    fresh.local |= fresh.at.is_none() && !app.dependencies.cluster.status().healthy;
    let found = survey(&app, fresh, move |view, now, all| {
        let silences = alarms::silences(view, now)?;
        let mut items = Vec::new();
        for found in all {
            let is_visible = match &found.description {
                Some(description) => shows_alarm(view, description),
                None => shows_recorded(view, &found.alarm),
            };
            if is_visible && found.alarm.matches(target.as_deref().unwrap_or("*")) {
                let silence = alarms::silence_of(&silences, &found.alarm);
                let silence = silence.map(|(target, silence)| {
                    let mut silence = silence.clone();
                    if !shows_silence(view, target) {
                        silence.reason.clear();
                    }
                    (target.clone(), silence).convert()
                });
                items.push(Alarm {
                    silence,
                    ..describe(found)
                });
            }
        }
        Ok(page(items, after.as_deref(), limit))
    });
    found.await?.answer()
}

fn describe(Surveyed { alarm, description }: Surveyed) -> Alarm {
    let kind = description
        .as_ref()
        .map(|it| it.kind)
        .or_else(|| kind_of(&alarm))
        .unwrap_or(&OTHER);
    let (command, action) = description.map_or((None, None), |it| (it.command, it.action));
    Alarm {
        kind: kind.id.to_owned(),
        severity: alarm.severity.convert(),
        since: time(alarm.since),
        page: alarm
            .object
            .as_deref()
            .unwrap_or(console_page(&alarm.topic))
            .to_owned(),
        manual: format!("guides/{}", kind.manual),
        command,
        fix: fix(action, alarm.object.as_deref()),
        silence_target: alarm.object.clone().unwrap_or_else(|| alarm.topic.clone()),
        silence: None,
        id: alarm.id,
        topic: alarm.topic,
        text: alarm.text,
        object: alarm.object,
        team: alarm.team,
    }
}

/// The console page that shows an alarm without an object.
fn console_page(topic: &str) -> &str {
    match topic {
        "members" | "agents" => "nodes",
        "dhcp" => "networks",
        "zones" | "services" => "names",
        "storages" | "files" => "objects",
        topic if TOPICS.contains(&topic) => topic,
        _ => "alarms",
    }
}

fn fix(action: Option<Action>, object: Option<&str>) -> Fix {
    let (action, title, page) = match action {
        Some(Action {
            name,
            title,
            page: Page::Named(page),
        }) => (name, title, Some(page)),
        Some(Action {
            name,
            title,
            page: Page::OfObject,
        }) => (name, title, object),
        None => ("read_manual", "How to fix", None),
    };
    Fix {
        action: action.to_owned(),
        title: title.to_owned(),
        page: page.map(str::to_owned),
    }
}

/// Orders the list: critical alarms first and silenced ones last, then by topic and ID.
fn position(alarm: &Alarm) -> String {
    let topic = TOPICS
        .iter()
        .position(|topic| *topic == alarm.topic)
        .unwrap_or(TOPICS.len());
    let (silenced, minor) = (
        u8::from(alarm.silence.is_some()),
        u8::from(alarm.severity < Severity::Critical),
    );
    format!("{silenced}{minor}{topic:02}{}", alarm.id)
}

fn page(mut items: Vec<Alarm>, after: Option<&str>, limit: usize) -> Alarms {
    items.sort_by_cached_key(position);
    let total = items.len();
    let unsilenced = items.partition_point(|alarm| alarm.silence.is_none());
    let critical = items[..unsilenced].partition_point(|alarm| alarm.severity == Severity::Critical);
    let listed = items.partition_point(|alarm| Some(position(alarm).as_str()) <= after);
    let items = Vec::from_iter(items.into_iter().skip(listed).take(limit));
    let last = items.last().filter(|_| listed + items.len() < total);
    Alarms {
        next: last.map(|alarm| ALARMS.cursor(position(alarm).as_bytes())),
        items,
        total: total as u64,
        critical: critical as u64,
        silenced: (total - unsilenced) as u64,
    }
}
