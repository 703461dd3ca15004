//! A member's own report: its servers and loops, its progress, and its own alarms.

use crate::cluster::view::answer_of;
use crate::convert::ConvertFrom;
use crate::server::app::App;
use crate::server::problem::{Problem, QUERY_INVALID};
use crate::wire::cluster::{Member, Status, Task};
use futures::future::join_all;
use onward_statemachine::NodeId;
use std::time::Duration;

/// How long another member may take. A healthy member answers at once, and the caller wants to learn of an unhealthy
/// one.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The name of the loop that takes scheduled backups.
const BACKUPS: &str = "backups";

/// Adds the members' own reports: that of this node, which has these `alarms`, or those of `all`. A member that does
/// not answer has no report, and one of an earlier release a shorter one.
pub(super) async fn show(
    app: &App,
    status: &mut Status,
    alarms: Vec<String>,
    whose: &str,
) -> Result<(), Problem> {
    if !matches!(whose, "own" | "all") {
        return Err(QUERY_INVALID.because(format!(
            "invalid value `{whose}` for query parameter `tasks`: expected `own` or `all`"
        )));
    }
    let this = status.node;
    if let Some(member) = status.members.iter_mut().find(|member| member.id == this) {
        let tasks = app.dependencies.tasks.iter().flat_map(|tasks| tasks.status());
        member.tasks = tasks.map(Task::convert_from).collect();
        member.alarms = alarms;
        member.healthy = Some(status.healthy);
        member.applied = Some(status.applied);
    }
    if whose == "all" {
        let others = status.members.iter_mut().filter(|member| member.id != this);
        join_all(others.map(|member| ask(app, member))).await;
        let told = of_others(status);
        // The notes stay last.
        let end = status.alarms.len().saturating_sub(status.notes.len());
        status.alarms.splice(end..end, told);
    }
    Ok(())
}

/// The alarms that follow from the other members' reports.
fn of_others(status: &Status) -> Vec<String> {
    let others = status.members.iter().filter(|member| member.id != status.node);
    let told = others.flat_map(|member| {
        let its = member.alarms.iter();
        its.map(|alarm| format!("node {}: {alarm}", member.id))
    });
    told.chain(untaken(status)).collect()
}

/// The alarm that no backups are taken despite a schedule: the leader takes them, and each node has its own settings.
fn untaken(status: &Status) -> Option<String> {
    let leader = status
        .members
        .iter()
        .find(|member| Some(member.id) == status.leader)?;
    let has_schedule = |member: &&Member| member.tasks.iter().any(|task| task.name == BACKUPS);
    let has = status.members.iter().find(has_schedule)?;
    (!leader.tasks.is_empty() && !has_schedule(&leader)).then(|| {
        format!(
            "scheduled backups are not running: the leader, node {}, has no `[backup]` settings; configure \
             it like node {}",
            leader.id, has.id
        )
    })
}

async fn ask(app: &App, member: &mut Member) {
    let query = [("tasks", "own".to_owned())];
    let asked = answer_of::<Status>(app, NodeId(member.id), "/v1/cluster", &query);
    let Ok(Some(said)) = tokio::time::timeout(ANSWER_TIMEOUT, asked).await else {
        return;
    };
    let said = said.value;
    member.healthy = Some(said.healthy);
    member.applied = Some(said.applied);
    if let Some(own) = said.members.into_iter().find(|own| own.id == member.id) {
        member.tasks = own.tasks;
        member.alarms = own.alarms;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// A cluster that node 1 leads, as it sees it: each member has these tasks and these alarms of its own.
    fn status(members: [(&[&str], &[&str]); 3]) -> Status {
        let task = |name: &&str| json!({"name": name, "listens": [], "state": "", "state_ms": 0});
        let member = |(id, (tasks, alarms)): (usize, (&[&str], &[&str]))| {
            json!({"id": id + 1, "peer_address": "", "http_url": "", "voter": true, "alarms": alarms,
                   "tasks": tasks.iter().map(task).collect::<Vec<_>>()})
        };
        let members: Vec<_> = members.into_iter().enumerate().map(member).collect();
        let status = json!({
            "cluster_id": "00000000-0000-0000-0000-000000000001", "node": 1, "role": "leader", "leader": 1, "term": 3,
            "healthy": true, "last_log": 9, "committed": 9, "applied": 9, "snapshot": 0, "first_log": 1,
            "log_time": "2026-01-01T00:00:00Z", "members": members,
        });
        serde_json::from_value(status).expect("a status")
    }

    #[test]
    fn what_is_wrong_with_another_member_alone_is_said_with_its_name() {
        let status = status([
            (&[], &["known already"]),
            (&[], &["its disk is slow"]),
            (&[], &[]),
        ]);
        assert_eq!(of_others(&status), ["node 2: its disk is slow"]);
    }

    #[test]
    fn a_leader_without_the_schedule_that_others_have_is_an_alarm() {
        let said = of_others(&status([
            (&["http"], &[]),
            (&["http", "backups"], &[]),
            (&[], &[]),
        ]));
        let [alarm] = said.as_slice() else {
            panic!("{said:?}")
        };
        assert!(alarm.contains("the leader, node 1, has no `[backup]`"), "{alarm}");
        for well in [
            [(&["backups"][..], &[][..]), (&["http"], &[]), (&[], &[])],
            [(&["http"], &[]), (&["http"], &[]), (&[], &[])],
            // The member sends no report.
            [(&[], &[]), (&["backups"], &[]), (&[], &[])],
        ] {
            assert_eq!(of_others(&status(well)), [""; 0]);
        }
    }
}
