//! Collects the alarms of the state and of all servers into one list with distinct IDs.

use super::finding::{self, Action, Finding};
use crate::access::endings;
use crate::router::rules;
use crate::server::app::{App, Dependencies};
use crate::server::metrics::Metrics;
use crate::summary::{self, Reports};
use onward_node::{BoxFuture, Member};
use onward_statemachine::alarms::{self, Alarm, Severity};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::{Fault, Millis, NodeId, View, teams};
use std::collections::{BTreeMap, BTreeSet};

pub(super) struct Surveyed {
    pub alarm: Alarm,
    pub action: Option<Action>,
    /// Whether the alarm has lasted long enough to be in the log, which has its start.
    pub is_recorded: bool,
}

/// The alarms that only running servers know.
#[derive(Default)]
pub(super) struct Live {
    findings: Vec<(Option<NodeId>, Finding)>,
    members: Vec<Member>,
    unresponsive: Vec<NodeId>,
}

impl Live {
    pub(super) async fn collect(app: &App) -> Live {
        let reports = Reports::collect(app).await;
        let mut findings = Vec::new();
        for (node, alarm) in reports.alarms() {
            let is_grave = matches!(alarm.topic.as_str(), "members" | "backups");
            let severity = if is_grave {
                Severity::Critical
            } else {
                Severity::Warning
            };
            // Whichever server leads knows these.
            let node = (alarm.topic != "members").then_some(NodeId(node));
            let action = (alarm.topic == "backups").then_some(Action::EditSchedule);
            findings.push((
                node,
                Finding {
                    action,
                    ..Finding::new(&alarm.topic, severity, alarm.text)
                },
            ));
        }
        let tokens = endings::alarm_for_all_tokens(app);
        findings.extend(tokens.map(|text| (None, Finding::new("access", Severity::Warning, text))));
        Live {
            findings,
            members: app.dependencies.cluster.status().members,
            unresponsive: reports.unresponsive.into_iter().map(NodeId).collect(),
        }
    }
}

/// The one team whose apps a text names. An alarm about several teams concerns only the site.
fn team_of(view: &dyn View, text: &str) -> Result<Option<String>, Fault> {
    let mut found = BTreeSet::new();
    for (kind, name) in finding::quoted_objects(text) {
        match kind {
            "app" => found.insert(teams::team_of(view, &Name(name.to_owned()))?),
            "team" => found.insert(name.to_owned()),
            _ => continue,
        };
    }
    Ok(found.pop_first().filter(|_| found.is_empty()))
}

pub(super) fn survey(view: &dyn View, now: Millis, live: Live) -> Result<Vec<Surveyed>, Fault> {
    let (_, of_state) = summary::census(view, now, &live.members)?;
    let mut all = BTreeMap::new();
    let mut overflowing = BTreeSet::new();
    for (node, found) in of_state
        .into_iter()
        .map(|found| (None, found))
        .chain(live.findings)
    {
        if found.is_overflow() {
            overflowing.insert(found.topic.clone());
        }
        let alarm = Alarm {
            id: found.id(),
            object: finding::object(&found.text),
            team: team_of(view, &found.text)?,
            topic: found.topic,
            severity: found.severity,
            text: found.text,
            node,
            since: now,
            is_quiet: found.is_quiet,
        };
        add(&mut all, alarm, found.action);
    }
    for alarms::Active { alarm: recorded, .. } in alarms::active(view)? {
        // Its server has not said that it is over.
        let is_unknown = recorded
            .node
            .is_some_and(|node| live.unresponsive.contains(&node) || overflowing.contains(&recorded.topic));
        if is_unknown && !all.contains_key(&recorded.id) {
            add(&mut all, recorded.clone(), None);
        }
        if let Some(found) = all.get_mut(&recorded.id) {
            found.alarm.since = recorded.since;
            found.is_recorded = true;
        }
    }
    Ok(all.into_values().collect())
}

/// Alarms with the same ID become one, with a line for each.
fn add(all: &mut BTreeMap<String, Surveyed>, alarm: Alarm, action: Option<Action>) {
    if let Some(Surveyed { alarm: first, .. }) = all.get_mut(&alarm.id) {
        if first.text.len() < alarms::TEXT_BYTES_MAX && first.team == alarm.team {
            first.text = format!("{}\n{}", first.text, alarm.text);
        }
        return;
    }
    let action = action.or_else(|| finding::suggested_action(alarm.object.as_ref()?, &alarm.text));
    all.insert(
        alarm.id.clone(),
        Surveyed {
            alarm,
            action,
            is_recorded: false,
        },
    );
}

/// A function that finds the site's current alarms, for the applier that records them.
pub fn alarm_survey(dependencies: Dependencies) -> impl Fn() -> BoxFuture<'static, Vec<Alarm>> {
    let app = App::new(dependencies, Metrics::default(), rules);
    move || {
        let app = app.clone();
        Box::pin(async move {
            let live = Live::collect(&app).await;
            let Dependencies { reader, proposer, .. } = &app.dependencies;
            let (reader, now) = (reader.clone(), proposer.now());
            let read = tokio::task::spawn_blocking(move || reader.read(|view| survey(view, now, live)));
            // The task fails only while the server shuts down. An empty list would end every alarm.
            let Ok(found) = read.await else {
                return std::future::pending().await;
            };
            found.into_iter().map(|found| found.alarm).collect()
        })
    }
}
