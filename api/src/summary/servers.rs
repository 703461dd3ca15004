//! The part of a summary that only running servers know: members, disks, certificates and backups.

use crate::access::exposure;
use crate::cluster::view::answer_of;
use crate::cluster::{backups, certificates};
use crate::convert::{ConvertFrom, time};
use crate::server::app::App;
use crate::wire::cluster;
use crate::wire::summary::{Alarm, Backups, Certificate, OfNode, Servers, Summary};
use futures::future::join_all;
use onward_api_client::endpoints::SUMMARY_OF_NODE;
use onward_node::Role;
use onward_statemachine::{Millis, NodeId};
use std::collections::BTreeSet;
use std::time::Duration;

/// How long another member may take. One that is well answers at once.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of the servers' alarms that a summary lists for one topic.
const TOPIC_ALARMS_MAX: usize = 8;
/// Between servers, the topic of a `members` alarm that only its sender knows. Other `members` alarms describe the whole
/// cluster, and count only from the leader.
const OWN_MEMBER: &str = "member";

/// An alarm of [`own`] with the topic that users see.
pub(super) fn published(alarm: Alarm) -> Alarm {
    if alarm.topic == OWN_MEMBER {
        return Alarm::new("members", alarm.text);
    }
    alarm
}

/// What this server knows.
pub(super) fn own(app: &App) -> OfNode {
    let dependencies = &app.dependencies;
    let mut cluster = dependencies.cluster.status();
    let (node, leads) = (cluster.node.0, cluster.role == Role::Leader);
    let of_tasks = dependencies.tasks.iter().flat_map(|tasks| tasks.all_alarms());
    let alarms = std::mem::take(&mut cluster.alarms)
        .into_iter()
        .map(|text| Alarm::new("members", text))
        .chain(dependencies.cluster.damage_alarm().map(|text| Alarm {
            topic: OWN_MEMBER.to_owned(),
            text,
        }))
        .chain(backups::alarm(app, leads).map(|text| Alarm::new("backups", text)))
        .chain(certificates::alarms(app).map(|text| Alarm::new("certificates", text)))
        .chain(of_tasks.map(|(topic, text)| Alarm::new(topic, text)));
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
        alarms: alarms.collect(),
        notes,
    }
}

/// What the members report.
pub(crate) struct Reports {
    /// The leader's report, or else this server's.
    main: OfNode,
    others: Vec<OfNode>,
    pub unresponsive: Vec<u64>,
}

impl Reports {
    pub(crate) async fn collect(app: &App) -> Reports {
        let own = own(app);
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
    pub(crate) fn alarms(&self) -> Vec<(u64, Alarm)> {
        let main = &self.main;
        let mut all = Vec::from_iter(
            main.alarms
                .iter()
                .map(|alarm| (main.node, published(alarm.clone()))),
        );
        for OfNode { node, alarms, .. } in &self.others {
            for alarm in alarms
                .iter()
                .filter(|alarm| alarm.topic != "members" && !main.alarms.contains(alarm))
            {
                if alarm.topic == OWN_MEMBER {
                    all.push((*node, published(alarm.clone())));
                    continue;
                }
                let text = format!("node {node}: {}", alarm.text);
                all.push((
                    *node,
                    Alarm {
                        text,
                        ..alarm.clone()
                    },
                ));
            }
        }
        all
    }

    pub(super) fn add_to(self, summary: &mut Summary) {
        let all = self.alarms();
        for topic in BTreeSet::from_iter(all.iter().map(|(_, alarm)| &alarm.topic)) {
            let mut alarms = all
                .iter()
                .map(|(_, alarm)| alarm)
                .filter(|alarm| alarm.topic == *topic);
            summary
                .alarms
                .extend(alarms.by_ref().take(TOPIC_ALARMS_MAX).cloned());
            let more = alarms.count();
            if more > 0 {
                let text = format!("{more} more alarms: see `onward alarm list {topic}`");
                summary.alarms.push(Alarm::new(topic, text));
            }
        }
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
            .map(|(topic, text)| Alarm::new(topic, (*text).to_owned()));
        OfNode {
            node,
            servers,
            alarms: alarms.collect(),
            notes: Vec::new(),
        }
    }

    #[test]
    fn a_summary_abridges_many_alarms() {
        let reports = Reports::new(of(2, &[("apps", "pending"); 20]), Vec::new());
        assert_eq!(reports.alarms().len(), 20);
        let mut summary = Summary::default();
        reports.add_to(&mut summary);
        assert_eq!(summary.alarms.len(), 9);
        assert_eq!(
            summary.alarms[8].text,
            "12 more alarms: see `onward alarm list apps`"
        );
    }

    #[test]
    fn what_all_servers_say_stands_once_and_what_one_says_has_its_id() {
        let all = ("backups", "they fail");
        let asked = of(
            1,
            &[all, ("certificates", "it ends"), ("members", "a follower's view")],
        );
        let mut summary = Summary::default();
        Reports::new(asked, vec![Ok(of(2, &[all])), Err(3)]).add_to(&mut summary);
        let texts: Vec<_> = summary.alarms.iter().map(|alarm| &alarm.text).collect();
        assert_eq!(texts, ["they fail", "node 1: it ends"]);
        assert_eq!(
            summary.left_out,
            ["the certificates of node 3 (the node did not report its status)"]
        );
    }
}
