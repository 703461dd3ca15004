//! `onward cluster status --wait`: for scripts that continue once every member is ready, as between two steps of an
//! upgrade.

use crate::shell::{Failure, Result, Session, count};
use onward_api_client::client::Error;
use onward_api_client::wire::Stamped;
use onward_api_client::wire::cluster::{Member, Role, Status};
use onward_api_client::wire::members::UnderWay;
use std::time::{Duration, Instant};

/// How long to wait by default.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(5 * 60);
/// The interval between polls.
const LOOK_EVERY: Duration = Duration::from_millis(300);
/// The deadline of each poll, even the last: the first server may not answer, and the leader waits for silent members.
const LOOK_DEADLINE: Duration = Duration::from_secs(5);

/// The result of the last poll.
enum Observation {
    /// The cluster's status, and what its members still lack.
    Cluster(Box<Stamped<Status>>, Vec<String>),
    /// No server answered.
    Nobody(String),
}

/// Waits until every member answers, has caught up and votes. Each poll asks the current leader through any server:
/// both may change meanwhile.
pub(super) async fn until_all_are_there(session: &mut Session<'_>) -> Result {
    let began = Instant::now();
    let timeout = session.timeout.unwrap_or(TIMEOUT_DEFAULT);
    // Each member must reach the cluster's position at the previous poll.
    let mut target = None;
    loop {
        // The wait is displayed below, so silence the client's own messages.
        let client = session.client.clone().with_teller(|_| {});
        let client = client.with_deadline(LOOK_DEADLINE).with_grace(Duration::ZERO);
        let seen = match client.cluster_as_leader_sees_with_tasks().await {
            Ok(status) => {
                let lacking = lacking(&status.value, target.unwrap_or(status.value.committed));
                target = target.max(Some(status.value.committed));
                Observation::Cluster(Box::new(status), lacking)
            }
            Err(error @ Error::Unreachable(_)) => Observation::Nobody(error.to_string()),
            Err(error) => return Err(error.into()),
        };
        if let Observation::Cluster(status, lacking) = &seen
            && lacking.is_empty()
        {
            clear(session);
            return session.output.done(status, |status| {
                let members = count(status.value.members.len() as u64, "member");
                format!("{members} reachable and up to date")
            });
        }
        if began.elapsed() + LOOK_EVERY >= timeout {
            clear(session);
            return given_up(session, seen, timeout);
        }
        draw(session, &seen, began.elapsed());
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

fn given_up(session: &mut Session<'_>, seen: Observation, timeout: Duration) -> Result {
    let waited = format!("; timed out after {timeout:?}");
    match seen {
        Observation::Nobody(why) => Err(Failure::Unreachable(why + &waited)),
        Observation::Cluster(status, lacking) => {
            if session.output.structured() {
                session.output.show(&status, |_| String::new())?;
            }
            Err(Failure::Refused(lacking.join("; ") + &waited))
        }
    }
}

/// The reason why each unready member is not ready, given that the cluster was at `target` a moment ago.
fn lacking(status: &Status, target: u64) -> Vec<String> {
    if status.role != Role::Leader || !status.healthy {
        let why = match status.leader {
            Some(leader) => format!(
                "the leader, node {leader}, is not responding to node {}",
                status.node
            ),
            None => format!("node {} reports that the cluster has no leader", status.node),
        };
        return vec![why];
    }
    let mut lacking: Vec<String> = status
        .members
        .iter()
        .filter_map(|member| lacks(status, member, target))
        .collect();
    if let Some(UnderWay::Voting { .. }) = status.under_way {
        lacking.push("a membership change is in progress".to_owned());
    }
    lacking
}

fn lacks(status: &Status, member: &Member, target: u64) -> Option<String> {
    let id = member.id;
    if member.http_url.is_empty() {
        return Some(format!(
            "node {id} was added but has not joined yet (start it, or remove it with `onward cluster \
             remove {id}`)"
        ));
    }
    // A leader of an earlier release relays only a member's tasks.
    if member.healthy.is_none() && member.tasks.is_empty() {
        return Some(format!("node {id} is not responding"));
    }
    if member.healthy == Some(false) {
        return Some(format!("node {id} has lost contact with the leader"));
    }
    let behind = target.saturating_sub(member.applied.or(member.matched).unwrap_or(0));
    if behind > 0 {
        return Some(format!("node {id} is {} behind", count(behind, "revision")));
    }
    (!member.voter && !status.is_observer(member)).then(|| format!("node {id} is not a voter yet"))
}

fn draw(session: &mut Session<'_>, seen: &Observation, elapsed: Duration) {
    if session.output.animated() {
        let what = match seen {
            Observation::Nobody(why) => why.clone(),
            Observation::Cluster(_, lacking) => lacking.join("; "),
        };
        // Fit into one terminal line, since a redraw overwrites only one.
        let what: String = what.chars().take(60).collect();
        let elapsed = elapsed.as_secs();
        session.output.redraw(&format!("  {elapsed} s: {what}"));
    }
}

fn clear(session: &mut Session<'_>) {
    if session.output.animated() {
        session.output.redraw("");
    }
}
