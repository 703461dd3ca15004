//! `/v1/summary`: the whole site at one look. [`census()`] reads what the log has, and each server adds what only it knows.

mod census;
mod collector;
pub(crate) mod metrics;
mod servers;

use crate::access::endings;
use crate::access::exposure::is_reachable;
use crate::alarms::finding::Finding;
use crate::machines::server_addresses;
use crate::server::answer::{Answer, ReadResult};
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::{Nothing, Read};
use crate::server::redaction::Redaction;
use crate::server::request::Params;
use crate::wire::summary::{Alarm, OfNode, Step, Summary, TOPICS};
use collector::Collector;
use onward_node::Member;
use onward_statemachine::alarms::Severity;
use onward_statemachine::{Fault, Millis, View, system};
pub(crate) use servers::Reports;

endpoints! {
    tag "cluster";

    /// Get a site status summary, including alarms
    SUMMARY => summary,
        Only(Read, Cluster), query<Read>, answer<Summary>;

    /// Get this server's part of the site status summary
    SUMMARY_OF_NODE => of_node,
        Only(Read, Cluster), answer<OfNode>;
}

/// The counts and alarms of the log at `now`, including machines that have the address of one of `members`. The summary
/// abridges the alarms, so all of them are returned too.
pub(crate) fn census(
    view: &dyn View,
    now: Millis,
    members: &[Member],
) -> Result<(Summary, Vec<Finding>), Fault> {
    let mut raised = Collector::default();
    let mut summary = census::census(view, now, &mut raised)?;
    raised.raise(
        "machines",
        Severity::Warning,
        server_addresses::alarms(view, members)?,
    );
    let ids = Vec::from_iter(members.iter().map(|member| member.id));
    raised.raise_few(
        "networks",
        Severity::Critical,
        crate::services::addresses::status::alarms(view, &ids)?,
        "onward network address list",
    );
    summary.alarms = raised.brief;
    rank(&mut summary);
    Ok((summary, raised.all))
}

/// Puts the gravest alarms first.
fn rank(summary: &mut Summary) {
    summary
        .alarms
        .sort_by_key(|alarm| TOPICS.iter().position(|topic| *topic == alarm.topic));
}

/// The alarms that the servers hold in memory, for themselves and their agents. They may name any team's apps.
pub(crate) async fn alarms_of_nodes(app: &App) -> Vec<String> {
    let alarms = Reports::collect(app).await.alarms();
    alarms.into_iter().map(|(_, alarm)| alarm.text).collect()
}

async fn summary(app: App, Params(Read { mut fresh }): Params<Read>) -> Answer {
    // A site without a majority is when this is needed most.
    let cluster = app.dependencies.cluster.status();
    let is_cut_off = fresh.at.is_none() && !cluster.healthy;
    fresh.local |= is_cut_off;
    let now = app.dependencies.proposer.now();
    let redaction = Redaction::of(&app)?;
    let count = app.read(fresh, |view| {
        let (summary, _) = if fresh.at.is_some() {
            census(view, system::clock(view)?.now, &[])?
        } else {
            census(view, now, &cluster.members)?
        };
        Ok(summary)
    });
    if fresh.at.is_some() {
        let mut past = count.await?;
        let left_out = "members, disks, certificates, backups and tokens (their status is not available for past \
             revisions)";
        past.value.left_out.push(left_out.to_owned());
        past.value
            .alarms
            .retain(|alarm| redaction.shows_alarm(&alarm.text));
        return past.answer();
    }
    let (found, reports) = tokio::join!(count, Reports::collect(&app));
    let mut found = found?;
    let summary = &mut found.value;
    if is_cut_off {
        summary
            .left_out
            .push("any recent changes that this server has missed (it cannot reach a quorum)".to_owned());
    }
    reports.add_to(summary);
    summary
        .notes
        .extend(crate::cluster::backups::local_destination(&app));
    summary
        .alarms
        .extend(endings::alarm(&app).map(|text| Alarm::new("access", text)));
    summary.alarms.retain(|alarm| redaction.shows_alarm(&alarm.text));
    rank(summary);
    summary.first_steps = first_steps(summary, app.dependencies.required.get());
    found.answer()
}

async fn of_node(app: App, Params(Nothing): Params<Nothing>) -> Answer {
    let stamp = app.dependencies.reader.stamp();
    let (mut value, redaction) = (servers::own(&app), Redaction::of(&app)?);
    value.alarms.retain(|alarm| redaction.shows_alarm(&alarm.text));
    ReadResult {
        value,
        revision: stamp.applied,
        age_ms: Some(stamp.age_ms),
    }
    .answer()
}

/// What to do on a site that has no machines, zones, services, apps or storages yet.
fn first_steps(summary: &Summary, has_access: bool) -> Vec<Step> {
    let Summary {
        machines,
        zones,
        services,
        apps,
        storages,
        ..
    } = summary;
    let objects =
        machines.values().sum::<u64>() + zones.count + services.count + apps.count + storages.len() as u64;
    let Some(servers) = summary.servers.as_ref().filter(|_| objects == 0) else {
        return Vec::new();
    };
    let add_server = if has_access {
        "onward cluster invite"
    } else {
        "onward cluster add 10.0.0.2:7401"
    };
    let is_networked = servers
        .members
        .iter()
        .any(|member| is_reachable(&member.http_url));
    let steps = [
        (
            is_networked && servers.members.len() < 3,
            "expand the cluster to three servers",
            add_server,
        ),
        (
            is_networked && summary.settings == 0,
            "enable DNS, DHCP and TFTP",
            "onward settings set dns.port=53 dhcp.port=67 tftp.port=69",
        ),
        (
            servers.backups.is_none(),
            "schedule backups",
            "onward settings set backup.directory=/srv/backups backup.interval_s=3600",
        ),
        (true, "register machines", "onward machine import rack-1.csv"),
        (
            true,
            "import a DNS zone",
            "onward dns zone import example.org example.org.zone",
        ),
        (
            true,
            "deploy an app",
            "onward app set web --image nginx --port 80 && onward deploy web",
        ),
    ];
    let due = steps.into_iter().filter(|(is_due, ..)| *is_due);
    due.map(|(_, about, command)| Step {
        about: about.to_owned(),
        command: command.to_owned(),
    })
    .collect()
}
