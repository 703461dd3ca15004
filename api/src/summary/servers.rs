//! The part of a summary that only running servers know: members, disks, certificates and backups.

use crate::access::exposure;
use crate::cluster::view::answer_of;
use crate::cluster::{backups, certificates};
use crate::convert::{ConvertFrom, time};
use crate::server::app::{App, blocking};
use crate::server::redaction::Redaction;
use crate::server::request::Fresh;
use crate::wire::cluster;
use crate::wire::summary::{self, Backups, Certificate, OfNode, ServerDiskUsage, Servers, Summary};
use futures::future::join_all;
use onward_api_client::endpoints::SUMMARY_OF_NODE;
use onward_node::alarms::{Alarm, Description, ObjectKind, ServerAlarm};
use onward_node::{ClusterStatus, Role};
use onward_statemachine::{Millis, NodeId};
use std::collections::BTreeSet;
use std::time::Duration;

/// How long another member may take. One that is well answers at once.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// Between servers, the topic of a `members` alarm that only its sender knows. Servers of 0.2 count other `members` alarms only
/// from the leader.
const OWN_MEMBER: &str = "member";

/// The alarms that this server knows, and the log does not have.
pub(crate) fn own_alarms(app: &App, status: &ClusterStatus) -> Vec<Alarm> {
    let dependencies = &app.dependencies;
    let of_server = dependencies
        .cluster
        .damage_alarm()
        .into_iter()
        .chain(backups::alarm(app, status.role == Role::Leader))
        .chain(certificates::alarms(app));
    let of_tasks = dependencies.tasks.iter().flat_map(|tasks| tasks.alarms());
    let of_cluster = status.alarms.iter().cloned().map(Alarm::from);
    of_cluster
        .chain(of_server.map(Alarm::from))
        .chain(of_tasks)
        .collect()
}

/// What this server knows.
pub(super) fn own(app: &App, redaction: &Redaction) -> OfNode {
    let dependencies = &app.dependencies;
    let mut cluster = dependencies.cluster.status();
    let node = cluster.node.0;
    let (mut alarms, mut details) = (Vec::new(), Vec::new());
    for alarm in own_alarms(app, &cluster) {
        let description = alarm.describe();
        if redaction.shows_alarm(&description) {
            let is_own = matches!(alarm, Alarm::Server(ServerAlarm::DatabaseDamaged { .. }));
            let topic = if is_own {
                OWN_MEMBER.to_owned()
            } else {
                description.topic
            };
            alarms.push(summary::Alarm {
                topic,
                text: description.text,
            });
            details.push(alarm.encode());
        }
    }
    let mut notes = std::mem::take(&mut cluster.notes);
    notes.extend(exposure::access_open(app, &cluster.members));
    let certificates = dependencies.certificates.iter().filter_map(|(setting, files)| {
        let ends = time(Millis(files.status().ends?.as_secs().saturating_mul(1000)));
        Some(Certificate {
            node,
            setting: (*setting).to_owned(),
            ends,
        })
    });
    let schedule = dependencies
        .schedule
        .as_ref()
        .and_then(|schedule| schedule.status());
    let cluster = cluster::Status::convert_from(cluster);
    let servers = Servers {
        leader: cluster.leader,
        healthy: cluster.healthy,
        members: cluster.members,
        issues_certificates: dependencies.keys.is_some(),
        certificates: certificates.collect(),
        backups: schedule.map(|schedule| Backups {
            interval_ms: schedule.interval_ms,
            kept: schedule.kept as u64,
            newest_age_ms: schedule.newest.map(|newest| newest.age_ms),
        }),
    };
    OfNode {
        node,
        servers,
        alarms,
        details,
        notes,
    }
}

pub(super) async fn disk_usage(app: &App) -> Option<ServerDiskUsage> {
    let cluster = app.dependencies.cluster.clone();
    let node = cluster.status().node.0;
    let store = blocking(move || cluster.store_usage()).await?;
    Some(ServerDiskUsage {
        node,
        state_bytes: store.state,
        event_bytes: store.events,
        raft_log_bytes: store.log,
        snapshot_bytes: store.newest_snapshot + store.older_snapshots,
        app_data_bytes: match &app.dependencies.apps {
            Some(apps) => apps.data_bytes().await,
            None => Some(0),
        },
    })
}

/// The alarms in a report, each with whether it describes the whole cluster.
fn decode(report: &OfNode) -> impl Iterator<Item = (Description, bool)> {
    report
        .alarms
        .iter()
        .enumerate()
        .map(|(index, summary::Alarm { topic, text })| {
            if let Some(alarm) = report
                .details
                .get(index)
                .and_then(|details| Alarm::decode(details))
            {
                return (alarm.describe(), matches!(alarm, Alarm::Cluster(_)));
            }
            let other = Alarm::Other {
                topic: if topic == OWN_MEMBER { "members" } else { topic }.to_owned(),
                text: text.clone(),
            };
            (other.describe(), topic == "members")
        })
}

/// What the members report.
pub(crate) struct Reports {
    /// The leader's report, or else this server's.
    main: OfNode,
    others: Vec<OfNode>,
    pub unresponsive: Vec<u64>,
}

impl Reports {
    /// `None` for a past revision, which the servers do not remember.
    pub(crate) async fn as_of(app: &App, fresh: Fresh) -> Option<Reports> {
        match fresh.at {
            Some(_) => None,
            None => Some(Reports::collect(app).await),
        }
    }

    async fn collect(app: &App) -> Reports {
        let own = own(app, &Redaction::default());
        let others = own
            .servers
            .members
            .iter()
            .map(|member| member.id)
            .filter(|id| *id != own.node);
        let answers = join_all(others.map(|id| async move {
            let asked = answer_of::<OfNode>(app, NodeId(id), SUMMARY_OF_NODE.path, &[]);
            let answer = tokio::time::timeout(ANSWER_TIMEOUT, asked).await;
            answer.ok().flatten().map(|answer| answer.value).ok_or(id)
        }));
        let answers = answers.await;
        Reports::new(own, answers)
    }

    fn new(own: OfNode, answers: Vec<Result<OfNode, u64>>) -> Reports {
        let mut reports = Reports {
            main: own,
            others: Vec::new(),
            unresponsive: Vec::new(),
        };
        for answer in answers {
            match answer {
                Ok(other) if reports.main.servers.leader == Some(other.node) => {
                    reports.others.push(std::mem::replace(&mut reports.main, other));
                }
                Ok(other) => reports.others.push(other),
                Err(node) => reports.unresponsive.push(node),
            }
        }
        reports
    }

    /// The main report's alarms, and what is wrong with each of the other servers alone; each with its server.
    pub(crate) fn alarms(&self) -> Vec<(NodeId, Description)> {
        let mut all = Vec::from_iter(decode(&self.main).map(|(alarm, _)| (NodeId(self.main.node), alarm)));
        let known = BTreeSet::from_iter(self.main.alarms.iter().map(|alarm| &alarm.text));
        for report in &self.others {
            let node = report.node;
            for (mut alarm, _) in
                decode(report).filter(|(alarm, is_shared)| !is_shared && !known.contains(&alarm.text))
            {
                if alarm.object_of(ObjectKind::Node) != Some(&node.to_string()) {
                    alarm.text = format!("node {node}: {}", alarm.text);
                }
                all.push((NodeId(node), alarm));
            }
        }
        all
    }

    pub(super) fn add_to(self, summary: &mut Summary) {
        let missing = |node| format!("the certificates of node {node} (the node did not report its status)");
        summary
            .left_out
            .extend(self.unresponsive.into_iter().map(missing));
        summary.notes.extend(self.main.notes);
        let mut servers = self.main.servers;
        servers.certificates.extend(
            self.others
                .into_iter()
                .flat_map(|other| other.servers.certificates),
        );
        servers.certificates.sort_by_key(|certificate| certificate.ends);
        summary.servers = Some(servers);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(node: u64, alarms: &[(&str, &str)]) -> OfNode {
        let servers = Servers {
            leader: Some(2),
            healthy: true,
            members: Vec::new(),
            issues_certificates: false,
            certificates: Vec::new(),
            backups: None,
        };
        let alarms = alarms
            .iter()
            .map(|(topic, text)| summary::Alarm::new(topic, (*text).to_owned()));
        OfNode {
            node,
            servers,
            alarms: alarms.collect(),
            details: Vec::new(),
            notes: Vec::new(),
        }
    }

    #[test]
    fn an_alarm_of_another_version_keeps_its_text() {
        let mut report = of(2, &[("apps", "of the future"), ("apps", "ignored")]);
        let known = Alarm::from(ServerAlarm::Drill {});
        report.details = vec![r#"{"Future":{}}"#.to_owned(), known.encode()];
        let alarms = Reports::new(report, Vec::new()).alarms();
        assert_eq!(
            (alarms[0].1.id().as_str(), alarms[0].1.text.as_str()),
            ("apps:other", "of the future")
        );
        assert_eq!(alarms[1].1, known.describe());
    }

    #[test]
    fn what_all_servers_say_stands_once_and_what_one_says_has_its_id() {
        let all = ("backups", "they fail");
        let asked = of(
            1,
            &[all, ("certificates", "it ends"), ("members", "a follower's view")],
        );
        let mut summary = Summary::default();
        let reports = Reports::new(asked, vec![Ok(of(2, &[all])), Err(3)]);
        let texts = Vec::from_iter(reports.alarms().into_iter().map(|(_, alarm)| alarm.text));
        reports.add_to(&mut summary);
        assert_eq!(texts, ["they fail", "node 1: it ends"]);
        assert_eq!(
            summary.left_out,
            ["the certificates of node 3 (the node did not report its status)"]
        );
    }
}
