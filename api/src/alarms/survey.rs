//! Collects the alarms of the state and of all servers into one list with distinct IDs.

use crate::access::endings;
use crate::deployments::addon_names;
use crate::server::alarm_access::kind_of;
use crate::server::answer::ReadResult;
use crate::server::app::App;
use crate::server::problem::Problem;
use crate::server::request::Fresh;
use crate::summary::{self, Count, Reports};
use onward_access::AuthorizedView;
use onward_node::alarms::{ClusterAlarm, Description, ObjectKind};
use onward_node::{BoxFuture, FirstSeen};
use onward_statemachine::alarms::{self, Alarm};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::{Fault, Millis, NodeId, View, teams};
use std::collections::{BTreeMap, BTreeSet};

pub(super) struct Surveyed {
    pub alarm: Alarm,
    /// `None` if only the log has the alarm.
    pub description: Option<Description>,
}

/// The alarms that only running servers know.
struct Live {
    alarms: Vec<(Option<NodeId>, Description)>,
    unresponsive: Vec<NodeId>,
    first_seen: FirstSeen,
}

impl Live {
    fn of(app: &App, reports: &Reports) -> Live {
        // Whichever server leads knows the alarms about members.
        let held_by =
            |(node, alarm): (NodeId, Description)| ((alarm.topic != "members").then_some(node), alarm);
        let mut alarms = Vec::from_iter(reports.alarms().into_iter().map(held_by));
        let unresponsive = Vec::from_iter(reports.unresponsive.iter().copied().map(NodeId));
        let cluster = &app.dependencies.cluster;
        // Normally the leader reports these servers.
        if !cluster.status().healthy && !cluster.is_observer() {
            for &node in &unresponsive {
                let alarm = ClusterAlarm::Unresponsive { node, seconds: None }.describe();
                if alarms.iter().all(|(_, other)| other.id() != alarm.id()) {
                    alarms.push((None, alarm));
                }
            }
        }
        Live {
            alarms,
            unresponsive,
            first_seen: app.dependencies.alarms_seen.clone(),
        }
    }
}

/// Calls `read` with all alarms, whether the caller may see them or not, and the time at which they were found.
pub(super) async fn survey<T: Send + 'static>(
    app: &App,
    fresh: Fresh,
    read: impl FnOnce(&AuthorizedView<'_>, Millis, Vec<Surveyed>) -> Result<T, Fault> + Send + 'static,
) -> Result<ReadResult<T>, Problem> {
    let live = Reports::as_of(app, fresh)
        .await
        .map(|reports| Live::of(app, &reports));
    summary::count(app, fresh, move |view, count| {
        read(view, count.now, merge(view, count, live)?)
    })
    .await
}

/// The one team that an alarm concerns. An alarm about several teams concerns only the site.
fn team_of(view: &dyn View, alarm: &Description) -> Result<Option<String>, Fault> {
    let mut found = BTreeSet::from_iter(alarm.object_of(ObjectKind::Team).map(str::to_owned));
    for app in alarm
        .apps()
        .chain(alarm.affected.iter().map(|app| app.0.as_str()))
    {
        found.insert(teams::team_of(view, &Name(app.to_owned()))?);
    }
    Ok(found.pop_first().filter(|_| found.is_empty()))
}

/// `live` is `None` for the past.
fn merge(view: &dyn View, count: Count<'_>, mut live: Option<Live>) -> Result<Vec<Surveyed>, Fault> {
    let mut found = Vec::from_iter(count.alarms.into_iter().map(|alarm| (None, alarm)));
    if let Some(live) = &mut live {
        found.append(&mut live.alarms);
        let tokens = endings::alarm(&AuthorizedView::whole(view), count.now)?;
        found.extend(tokens.map(|alarm| (None, alarm.describe())));
    }
    let mut all = BTreeMap::new();
    for (node, mut description) in found {
        addon_names::reword_alarm(view, &mut description)?;
        let id = description.id();
        let alarm = Alarm {
            since: live
                .as_ref()
                .and_then(|live| live.first_seen.get(&id))
                .unwrap_or(count.now),
            id,
            object: description.object.as_ref().map(ToString::to_string),
            team: team_of(view, &description)?,
            topic: description.topic.clone(),
            severity: description.severity,
            text: description.text.clone(),
            node,
        };
        add(&mut all, alarm, description);
    }
    let recorded = Vec::from_iter(alarms::active(view)?.into_iter().map(|active| active.alarm));
    adopt_ids(&mut all, &recorded);
    for recorded in recorded {
        // An app has one trouble at a time, so a worse one hides that its last deploy failed.
        let is_hidden = recorded
            .id
            .strip_suffix(alarms::DEPLOY_PROBLEM)
            .is_some_and(|app| all.contains_key(&format!("{app}health")));
        let is_unconfirmed = match (recorded.node, &live) {
            (Some(node), Some(live)) => {
                live.unresponsive.contains(&node) || all.contains_key(&format!("{}:more", recorded.topic))
            }
            (Some(_), None) => true,
            (None, _) => live.is_none() && recorded.topic == "members",
        };
        if let Some(found) = all.get_mut(&recorded.id) {
            found.alarm.since = recorded.since;
        } else if is_hidden || is_unconfirmed {
            all.insert(
                recorded.id.clone(),
                Surveyed {
                    alarm: recorded,
                    description: None,
                },
            );
        }
    }
    Ok(all.into_values().collect())
}

/// Alarms with the same ID become one, with a line for each.
fn add(all: &mut BTreeMap<String, Surveyed>, alarm: Alarm, description: Description) {
    let Some(first) = all.get_mut(&alarm.id) else {
        all.insert(
            alarm.id.clone(),
            Surveyed {
                alarm,
                description: Some(description),
            },
        );
        return;
    };
    first.alarm.severity = first.alarm.severity.max(alarm.severity);
    if first.alarm.text.len() < alarms::TEXT_BYTES_MAX && first.alarm.team == alarm.team {
        first.alarm.text = format!("{}\n{}", first.alarm.text, alarm.text);
        if let Some(first) = &mut first.description {
            first.named.extend(description.named);
        }
    }
}

/// An alarm that 0.2 recorded keeps its ID while its object has an alarm of that topic. Otherwise, an upgrade would report every
/// alarm as resolved and started again.
fn adopt_ids(all: &mut BTreeMap<String, Surveyed>, recorded: &[Alarm]) {
    let old = Vec::from_iter(recorded.iter().filter(|alarm| kind_of(alarm).is_none()));
    if old.is_empty() {
        return;
    }
    let ids = BTreeSet::from_iter(recorded.iter().map(|alarm| &alarm.id));
    let mut unrecorded: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for Surveyed { alarm, .. } in all.values().filter(|found| !ids.contains(&found.alarm.id)) {
        unrecorded
            .entry((alarm.topic.clone(), alarm.object.clone()))
            .or_default()
            .push(alarm.id.clone());
    }
    for old in old {
        let successor = unrecorded
            .get_mut(&(old.topic.clone(), old.object.clone()))
            .and_then(Vec::pop);
        if let Some(mut found) = successor.and_then(|id| all.remove(&id)) {
            found.alarm.id.clone_from(&old.id);
            all.insert(old.id.clone(), found);
        }
    }
}

pub(crate) fn surveyor(app: App) -> impl Fn() -> BoxFuture<'static, Vec<Alarm>> {
    move || {
        let app = app.clone();
        Box::pin(async move {
            let local = Fresh {
                local: true,
                ..Fresh::default()
            };
            let alarms = survey(&app, local, |_, _, all| {
                Ok(all.into_iter().map(|found| found.alarm).collect())
            });
            // This fails only while the server shuts down. An empty list would end every alarm.
            match alarms.await {
                Ok(found) => found.value,
                Err(_) => std::future::pending().await,
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn alarm(object: &str, kind: &str) -> Alarm {
        Alarm {
            id: format!("{object}:{kind}"),
            topic: "apps".to_owned(),
            severity: alarms::Severity::Warning,
            object: Some(object.to_owned()),
            team: None,
            text: String::new(),
            node: None,
            since: Millis(0),
        }
    }

    #[test]
    fn an_alarm_from_before_the_upgrade_keeps_its_id() {
        let found = [
            alarm("app/blog", "backup"),
            alarm("app/shop", "backup"),
            alarm("app/shop", "health"),
        ];
        let mut all = BTreeMap::from(found.map(|alarm| {
            (
                alarm.id.clone(),
                Surveyed {
                    alarm,
                    description: None,
                },
            )
        }));
        let recorded = [
            alarm("app/shop", "0a1b2c3d"),
            alarm("app/shop", "health"),
            alarm("app/wiki", "4e5f6a7b"),
        ];
        adopt_ids(&mut all, &recorded);
        assert_eq!(
            Vec::from_iter(all.values().map(|it| &it.alarm.id)),
            ["app/blog:backup", "app/shop:0a1b2c3d", "app/shop:health"]
        );
    }
}
