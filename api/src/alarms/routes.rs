//! `/v1/alarms`.

use super::survey::{Live, Surveyed, survey};
use super::{channels, finding, fixes, silences};
use crate::convert::{Convert, time};
use crate::server::alarm_access::{shows_alarm, shows_silence};
use crate::server::answer::Answer;
use crate::server::app::{App, LIST_LIMIT_DEFAULT, LIST_LIMIT_MAX};
use crate::server::endpoints::endpoints;
use crate::server::params::query;
use crate::server::request::{Fresh, Params};
use crate::server::routes::Routes;
use crate::wire::alarms::{Alarm, Alarms, Severity};
use crate::wire::summary::TOPICS;
use onward_statemachine::{alarms, system};
use std::cmp::Reverse;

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
        fresh: Fresh,
    }
}

async fn list(
    app: App,
    Params(Which {
        target,
        limit,
        mut fresh,
    }): Params<Which>,
) -> Answer {
    let is_past = fresh.at.is_some();
    // A site without a quorum is when this is needed most.
    fresh.local |= !is_past && !app.dependencies.cluster.status().healthy;
    let live = if is_past {
        Live::past()
    } else {
        Live::collect(&app).await
    };
    let present = app.dependencies.proposer.now();
    let found = app.read(fresh, |view| {
        let now = if is_past {
            system::clock(view)?.now
        } else {
            present
        };
        let silences = alarms::silences(view, now)?;
        let mut items = Vec::new();
        for found in survey(view, now, live)? {
            if found.alarm.matches(target.as_deref().unwrap_or("*")) && shows_alarm(view, &found.alarm) {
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
        Ok(items)
    });
    let limit = limit.map_or(LIST_LIMIT_DEFAULT, |limit| LIST_LIMIT_MAX.min(limit as usize));
    found.await?.map(|items| rank(items, limit)).answer()
}

fn describe(Surveyed { alarm, action }: Surveyed) -> Alarm {
    Alarm {
        severity: alarm.severity.convert(),
        since: time(alarm.since),
        page: fixes::page(&alarm).to_owned(),
        manual: fixes::manual(&alarm),
        command: finding::command(&alarm.text).map(str::to_owned),
        fix: fixes::fix(&alarm, action),
        silence_target: alarm.object.clone().unwrap_or_else(|| alarm.topic.clone()),
        silence: None,
        id: alarm.id,
        topic: alarm.topic,
        text: alarm.text,
        object: alarm.object,
        team: alarm.team,
    }
}

fn rank(mut items: Vec<Alarm>, limit: usize) -> Alarms {
    items.sort_by_cached_key(|alarm| {
        let topic = TOPICS.iter().position(|topic| *topic == alarm.topic);
        (alarm.silence.is_some(), Reverse(alarm.severity), topic)
    });
    let total = items.len();
    let unsilenced = items.partition_point(|alarm| alarm.silence.is_none());
    let critical = items[..unsilenced].partition_point(|alarm| alarm.severity == Severity::Critical);
    items.truncate(limit);
    Alarms {
        items,
        total: total as u64,
        critical: critical as u64,
        silenced: (total - unsilenced) as u64,
    }
}
