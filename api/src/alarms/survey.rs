//! Collects the alarms of the state and of all servers into one list with distinct IDs.

use super::finding::{self, Finding};
use super::fixes::Action;
use crate::access::endings;
use crate::server::app::{App, Dependencies};
use crate::summary::{self, Reports};
use onward_node::{BoxFuture, FirstSeen, Member};
use onward_statemachine::alarms::{self, Alarm, Severity};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::{Fault, Millis, NodeId, View, teams};
use std::collections::{BTreeMap, BTreeSet};

const UNRESPONSIVE: &str = "unresponsive";

pub(super) struct Surveyed {
    pub alarm: Alarm,
    pub action: Option<Action>,
}

/// The alarms that only running servers know.
#[derive(Default)]
pub(super) struct Live {
    findings: Vec<(Option<NodeId>, Finding)>,
    members: Vec<Member>,
    unresponsive: Vec<NodeId>,
    first_seen: FirstSeen,
    is_past: bool,
}

impl Live {
    /// Of the past, only the recorded alarms are known.
    pub(super) fn past() -> Live {
        Live {
            is_past: true,
            ..Live::default()
        }
    }

    pub(super) async fn collect(app: &App) -> Live {
        let reports = Reports::collect(app).await;
        let mut findings = Vec::new();
        for (node, alarm) in reports.alarms() {
            let mut found = Finding::new(&alarm.topic, Severity::Warning, alarm.text);
            let mut node = Some(NodeId(node));
            if alarm.topic == "members" {
                found.severity = Severity::Critical;
                if found.text.starts_with("no quorum") {
                    // The notification comes from each server, so it names that server.
                    found.object = node.map(|node| format!("node/{node}"));
                    found.problem = Some("quorum".to_owned());
                } else if found.text.contains(" has not responded for ") {
                    found.problem = Some(UNRESPONSIVE.to_owned());
                }
                // Whichever server leads knows these.
                node = None;
            } else if alarm.topic == "backups" {
                found.severity = Severity::Critical;
                found.problem = Some("schedule".to_owned());
                found.action = Some(Action::EDIT_SCHEDULE);
            }
            findings.push((node, found));
        }
        let status = app.dependencies.cluster.status();
        // Normally the leader reports these servers.
        if !status.healthy && !app.dependencies.cluster.is_observer() {
            for node in &reports.unresponsive {
                let mut found = Finding::new(
                    "members",
                    Severity::Critical,
                    format!("node {node} is not responding"),
                );
                found.problem = Some(UNRESPONSIVE.to_owned());
                if findings.iter().all(|(_, other)| other.id() != found.id()) {
                    findings.push((None, found));
                }
            }
        }
        let tokens = endings::alarm_for_all_tokens(app);
        findings.extend(tokens.map(|text| (None, Finding::new("access", Severity::Warning, text))));
        Live {
            findings,
            members: status.members,
            unresponsive: reports.unresponsive.into_iter().map(NodeId).collect(),
            first_seen: app.dependencies.alarms_seen.clone(),
            is_past: false,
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
        let id = found.id();
        let alarm = Alarm {
            since: live.first_seen.get(&id).unwrap_or(now),
            id,
            object: found.object,
            team: team_of(view, &found.text)?,
            topic: found.topic,
            severity: found.severity,
            text: found.text,
            node,
        };
        add(&mut all, alarm, found.action);
    }
    for alarms::Active { alarm: recorded, .. } in alarms::active(view)? {
        // An app has one trouble at a time, so a worse one hides that its last deploy failed.
        let is_hidden = recorded
            .id
            .strip_suffix(alarms::DEPLOY_PROBLEM)
            .is_some_and(|app| all.contains_key(&format!("{app}health")));
        let is_unconfirmed = match recorded.node {
            Some(node) => {
                live.is_past || live.unresponsive.contains(&node) || overflowing.contains(&recorded.topic)
            }
            None => live.is_past && recorded.topic == "members",
        };
        if (is_hidden || is_unconfirmed) && !all.contains_key(&recorded.id) {
            add(&mut all, recorded.clone(), None);
        }
        if let Some(found) = all.get_mut(&recorded.id) {
            found.alarm.since = recorded.since;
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
    all.insert(alarm.id.clone(), Surveyed { alarm, action });
}

pub(crate) fn surveyor(app: App) -> impl Fn() -> BoxFuture<'static, Vec<Alarm>> {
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
