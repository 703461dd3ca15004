//! `onward cluster status` and `hash`: the status of the cluster, as the leader sees it.

use super::wait;
use crate::shell::{Cell, Details, Failure, Result, Session, Table, Tone, count, exact, lasted, size};
use clap::Args;
use onward_api_client::client::{Client, Consistency, Error, Url};
use onward_api_client::wire::Stamped;
use onward_api_client::wire::cluster::{Disk, Member, Role, Status};
use onward_api_client::wire::members::UnderWay;
use std::fmt::Display;
use std::time::Duration;

/// Arguments of `cluster status`.
#[derive(Debug, Args)]
pub struct Look {
    /// Wait until every member is reachable, up to date and a voter, ignoring alarms. Waits up to 5m unless `--timeout`
    /// is set
    #[arg(long)]
    wait: bool,
}

/// How long to wait for the leader once another node has answered.
const LEADER_DEADLINE: Duration = Duration::from_millis(1500);

/// Whether to include the details that each member reports about itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MemberDetail {
    Yes,
    No,
}

/// Shows the hash of the state.
pub(super) async fn hash(session: &mut Session<'_>, (): ()) -> Result {
    let answer = session.client.cluster_hash().await?;
    let color = session.output.color();
    session.output.show(&answer, |answer| {
        let mut table = Table::new(&["NODE", "REVISION", "HASH"], &[]);
        table.push(vec![
            Cell::from(answer.value.node),
            Cell::from(answer.revision),
            Cell::from(&answer.value.hash),
        ]);
        table.render(false, color)
    })
}

/// Shows the status of the cluster, or waits until all members are ready.
pub(super) async fn status(session: &mut Session<'_>, Look { wait }: Look) -> Result {
    if wait {
        return wait::until_all_are_there(session).await;
    }
    let asked = session.client.cluster().await?;
    let (status, unreached) = as_leader_sees(&session.client, asked, MemberDetail::Yes).await;
    if let Some(why) = unreached {
        session.output.message(&why);
    }
    let color = session.output.color();
    let wide = session.output.wide();
    session.output.show(&status, |status| view(status, wide, color))?;
    match condition(&status.value) {
        Condition::Well => Ok(()),
        Condition::Alarmed(_) => Err(Failure::Alarmed),
        Condition::Down(why) => Err(Failure::Refused(format!("the cluster is not healthy: {why}"))),
    }
}

/// The overall health of the cluster.
enum Condition<'s> {
    Well,
    /// The cluster serves, with these alarms.
    Alarmed(Vec<&'s str>),
    /// The cluster does not serve, for this reason.
    Down(&'static str),
}

fn condition(status: &Status) -> Condition<'_> {
    match (status.healthy, status.leader) {
        (true, _) => {}
        (false, _)
            if status
                .members
                .iter()
                .any(|it| it.id == status.node && status.is_observer(it)) =>
        {
            return Condition::Down(
                "this observer cannot reach the active site; see `onward standby status`",
            );
        }
        (false, Some(_)) => return Condition::Down("quorum lost"),
        (false, None) => return Condition::Down("leader unknown"),
    }
    match alarms(status) {
        alarms if alarms.is_empty() => Condition::Well,
        alarms => Condition::Alarmed(alarms),
    }
}

/// The alarms, without the merely informational notes.
fn alarms(status: &Status) -> Vec<&str> {
    let alarms = status.alarms.iter().filter(|alarm| !status.notes.contains(alarm));
    alarms.map(String::as_str).collect()
}

/// The leader's view of the cluster in `asked`: only the leader knows each member's progress. If it is unreachable, the
/// server that was asked relays the request; if that fails too, returns `asked` and a warning.
pub(super) async fn as_leader_sees(
    client: &Client,
    asked: Stamped<Status>,
    told: MemberDetail,
) -> (Stamped<Status>, Option<String>) {
    // With local consistency, the user wants the view of the node that was asked.
    let elsewhere = asked.value.role != Role::Leader && client.consistency() != Consistency::Local;
    let mut members = asked.value.members.iter();
    let leader = members.find(|member| elsewhere && Some(member.id) == asked.value.leader);
    let Some(leader) = leader else {
        let seen = match told {
            MemberDetail::Yes => look(client, told).await.ok(),
            MemberDetail::No => None,
        };
        return (seen.unwrap_or(asked), None);
    };
    match ask_leader(client, leader, &asked.value, told).await {
        Ok(seen) => (seen, None),
        Err(why) => {
            let seen = match told {
                MemberDetail::Yes => client.cluster_as_leader_sees_with_tasks().await,
                MemberDetail::No => client.cluster_as_leader_sees().await,
            };
            if let Ok(seen) = seen
                && (seen.value.role, seen.value.cluster_id) == (Role::Leader, asked.value.cluster_id)
            {
                return (seen, None);
            }
            let node = asked.value.node;
            let why =
                format!("{why}; showing the status from node {node}, which does not include replication lag");
            (asked, Some(why))
        }
    }
}

/// One server's view of the cluster. A server that does not support member details answers without them.
async fn look(client: &Client, told: MemberDetail) -> std::result::Result<Stamped<Status>, Error> {
    if told == MemberDetail::Yes
        && let Ok(seen) = client.cluster_with_tasks().await
    {
        return Ok(seen);
    }
    client.cluster().await
}

/// The status from the leader of the cluster in `asked`, or why the leader cannot be asked.
async fn ask_leader(
    client: &Client,
    leader: &Member,
    asked: &Status,
    told: MemberDetail,
) -> std::result::Result<Stamped<Status>, String> {
    let (id, address) = (leader.id, &leader.http_url);
    let unreached =
        |error: &dyn Display| format!("cannot reach the leader, node {id}, at `{address}` ({error})");
    let server: Url = address.parse().map_err(|error| unreached(&error))?;
    let client = client.of(server).map_err(|error| unreached(&error))?;
    let client = client.with_deadline(LEADER_DEADLINE).with_grace(Duration::ZERO);
    let seen = look(&client, told).await.map_err(|error| unreached(&error))?;
    if seen.value.cluster_id != asked.cluster_id {
        return Err(unreached(
            &"the server at that address belongs to another cluster",
        ));
    }
    Ok(seen)
}

/// The membership change in progress: its current step, and the progress within it.
pub(super) fn step(under_way: &UnderWay) -> (String, String) {
    match under_way {
        UnderWay::Awaited { node } => (format!("waiting for node {node} to connect"), String::new()),
        UnderWay::Snapshot {
            node,
            sent_bytes,
            total_bytes,
        } => {
            let (sent, total) = (sent_bytes / 1_000_000, total_bytes / 1_000_000);
            (
                format!("node {node} is receiving a snapshot"),
                format!("{sent} of {total} MB"),
            )
        }
        UnderWay::CatchingUp { node, lag } => {
            let far = lag.map(|lag| match lag {
                1 => "1 entry behind".to_owned(),
                _ => format!("{lag} entries behind"),
            });
            (format!("node {node} is catching up"), far.unwrap_or_default())
        }
        UnderWay::Voting { from, to } => (
            format!("changing voters from {} to {}", listed(from), listed(to)),
            String::new(),
        ),
    }
}

fn listed(ids: &[u64]) -> String {
    let ids: Vec<String> = ids.iter().map(u64::to_string).collect();
    ids.join(", ")
}

fn view(answer: &Stamped<Status>, wide: bool, color: bool) -> String {
    let status = &answer.value;
    // Problems come first.
    let (health, alarms) = match condition(status) {
        Condition::Well => (Cell::toned("yes", Tone::Good), Vec::new()),
        Condition::Alarmed(mut alarms) => {
            let number = count(alarms.len() as u64, "alarm");
            let worst = alarms.remove(0);
            (Cell::toned(format!("no, {number}: {worst}"), Tone::Bad), alarms)
        }
        Condition::Down(why) => (Cell::toned(format!("no: {why}"), Tone::Bad), alarms(status)),
    };
    let mut details = Details::default().field("healthy", health);
    for alarm in alarms {
        details = details.field("alarm", Cell::toned(alarm, Tone::Bad));
    }
    for note in &status.notes {
        details = details.field("note", Cell::toned(note, Tone::Fair));
    }
    details = details
        .field("cluster", status.cluster_id)
        .field("leader", Cell::maybe(status.leader))
        .field("term", status.term)
        .field("revision", status.applied);
    if let Some(bytes) = status.journal_bytes {
        let journal = format!("{}, oldest revision {}", size(bytes), status.oldest);
        details = details.field("event log", journal);
    }
    if let Some(under_way) = &status.under_way {
        let (step, far) = step(under_way);
        let far = if far.is_empty() { far } else { format!(", {far}") };
        details = details.field(
            "membership change",
            Cell::toned(format!("{step}{far}"), Tone::Fair),
        );
    }
    if wide {
        details = details
            .field(
                "reported by",
                format!("node {}, {}", status.node, role(status.role)),
            )
            .field(
                "log",
                format!(
                    "{} to {}, committed {}",
                    status.first_log, status.last_log, status.committed
                ),
            )
            .field("snapshot", status.snapshot)
            .field("state verified", format!("at revision {}", status.agreed))
            .field("feature level", feature_level(status))
            .field("log time", exact(status.log_time))
            .field(
                "leader contact",
                Cell::maybe(answer.age_ms.map(|age_ms| format!("{age_ms} ms ago"))),
            );
    }
    let members = members(status).render(wide, color);
    let mut text = format!("{}\n{members}", details.render(color));
    if wide && status.members.iter().any(|member| !member.tasks.is_empty()) {
        text.push_str(&format!("\n{}", tasks(status).render(wide, color)));
    }
    text
}

/// The level in force, and the highest that the answering node supports; earlier releases report neither.
fn feature_level(status: &Status) -> Cell {
    let (level, max) = (status.feature_level, status.feature_level_max);
    let node = status.node;
    Cell::maybe((level > 0).then(|| format!("{level} (node {node} supports up to {max})")))
}

fn role(role: Role) -> &'static str {
    match role {
        Role::Leader => "leader",
        Role::Follower => "follower",
        Role::Candidate => "candidate",
        Role::Learner => "learner",
    }
}

/// Free disk space, in bytes and as a share of the total.
fn disk_free(disk: Option<&Disk>) -> Cell {
    let Some(disk) = disk else {
        return Cell::maybe(None::<u64>);
    };
    let gib_tenths = disk.free_bytes * 10 / (1 << 30);
    let percent = disk.free_bytes * 100 / disk.total_bytes.max(1);
    let text = format!("{}.{} GiB, {percent} %", gib_tenths / 10, gib_tenths % 10);
    Cell::toned(text, if disk.nearly_full { Tone::Bad } else { Tone::Plain })
}

fn members(status: &Status) -> Table {
    let mut table = Table::new(
        &["NODE", "ROLE", "API", "LAG", "LAST CONTACT", "DISK FREE"],
        &["PEERS", "MATCHED", "MAX LEVEL"],
    );
    for member in &status.members {
        let role = match (status.leader == Some(member.id), member.voter) {
            (true, _) => Cell::toned("leader", Tone::Good),
            (false, true) => Cell::from("voter"),
            (false, false) if status.is_observer(member) => Cell::from("observer"),
            (false, false) => Cell::toned("learner", Tone::Dim),
        };
        table.push(vec![
            Cell::from(member.id),
            role,
            Cell::from(&member.http_url),
            Cell::maybe(member.lag),
            Cell::maybe(member.last_contact_ms.map(|ms| format!("{ms} ms"))),
            disk_free(member.disk.as_ref()),
            Cell::from(&member.peer_address),
            Cell::maybe(member.matched),
            Cell::maybe(member.feature_level_max),
        ]);
    }
    table
}

/// The servers and loops of each member.
fn tasks(status: &Status) -> Table {
    let mut table = Table::new(&["NODE", "TASK", "LISTENS", "STATE", "FOR", "LAST ERROR"], &[]);
    for member in &status.members {
        for task in &member.tasks {
            let error = task.error.as_ref().zip(task.error_age_ms);
            let error = error.map(|(error, age_ms)| format!("{error} ({} ago)", lasted(age_ms)));
            table.push(vec![
                Cell::from(member.id),
                Cell::from(&task.name),
                Cell::maybe((!task.listens.is_empty()).then(|| task.listens.join(", "))),
                Cell::from(&task.state),
                Cell::from(lasted(task.state_ms)),
                Cell::maybe(error),
            ]);
        }
    }
    table
}
