//! `/v1/summary`: the whole site at one look. [`count`] reads what the log has, and each server adds what only it knows.

mod apps;
mod census;
mod machines;
pub(crate) mod metrics;
mod servers;

use crate::access::endings;
use crate::access::exposure::is_reachable;
use crate::deployments::addon_names;
use crate::server::access::Kind;
use crate::server::answer::{Answer, ReadResult};
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::{Nothing, Read};
use crate::server::problem::Problem;
use crate::server::redaction::Redaction;
use crate::server::request::{Fresh, Params};
use crate::wire::summary::{Alarm, OfNode, Step, Summary, TOPICS};
pub use apps::app_alarms;
pub(crate) use census::{Count, count};
use onward_node::alarms::{self, Description};
use onward_statemachine::deployments::apps::Name;
pub(crate) use servers::{Reports, own_alarms};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// How many alarms of one kind a summary lists.
const SIMILAR_MAX: usize = 3;

endpoints! {
    tag "cluster";

    /// Get a site status summary, including alarms
    SUMMARY => summary,
        Only(Read, Cluster), query<Read>, answer<Summary>;

    /// Get this server's part of the site status summary
    SUMMARY_OF_NODE => of_node,
        Only(Read, Cluster), answer<OfNode>;
}

/// The gravest alarms first. Of many alarms of one kind, the first few are followed by one that counts the others.
pub(crate) fn abridged(mut all: Vec<Description>) -> Vec<Alarm> {
    all.sort_by_key(|alarm| {
        (
            TOPICS.iter().position(|topic| *topic == alarm.topic),
            Reverse(alarm.severity),
        )
    });
    let mut counts = BTreeMap::new();
    for alarm in &all {
        counts.entry((&alarm.topic, alarm.kind.id)).or_insert((0, 0)).1 += 1;
    }
    let mut listed = Vec::new();
    for alarm in &all {
        let (before, total) = counts.entry((&alarm.topic, alarm.kind.id)).or_default();
        let topic = alarm.topic.clone();
        // A single alarm that is left over is shown instead of a count.
        if *before < SIMILAR_MAX || *total == SIMILAR_MAX + 1 {
            listed.push(Alarm {
                topic,
                text: alarm.text.clone(),
            });
        } else if *before == SIMILAR_MAX {
            let more = alarms::Alarm::More {
                topic: topic.clone(),
                count: *total - SIMILAR_MAX,
            };
            listed.push(Alarm {
                topic,
                text: more.to_string(),
            });
        }
        *before += 1;
    }
    listed
}

/// The counts and alarms of the state, with the alarm about the tokens that the caller may see.
pub(crate) async fn of_state(
    app: &App,
    fresh: Fresh,
) -> Result<ReadResult<(Summary, Vec<Description>)>, Problem> {
    let counted = count(app, fresh, move |view, mut count| {
        if fresh.at.is_none() {
            count
                .alarms
                .extend(endings::alarm(view, count.now)?.map(|alarm| alarm.describe()));
        }
        let is_visible = |app: &&Name| view.may_read(Kind::App, app.0.as_bytes());
        let unprotected = count.backups().filter(|(_, times)| times.stored.is_none());
        if let Some((first, all)) = list_apps(unprotected.map(|(app, _)| app).filter(is_visible)) {
            count.summary.notes.push(format!(
                "data without a backup: {all}; run `onward app backup {first}`, or set `backup.every_s`"
            ));
        }
        if let Some((first, all)) = list_apps(count.paused().filter(is_visible)) {
            count.summary.notes.push(format!(
                "paused canary deploys: {all}; run `onward deploy {first} --resume` or `--cancel`"
            ));
        }
        Ok((count.summary, count.alarms))
    });
    counted.await
}

/// The first app, and a list of limited length.
fn list_apps<'a>(apps: impl Iterator<Item = &'a Name>) -> Option<(&'a str, String)> {
    const NAMED_MAX: usize = 10;
    let apps = Vec::from_iter(apps.map(|app| app.0.as_str()));
    let mut names = apps[..apps.len().min(NAMED_MAX)].join(", ");
    if apps.len() > NAMED_MAX {
        names += &format!(" and {} more", apps.len() - NAMED_MAX);
    }
    Some((apps.first()?, names))
}

async fn summary(app: App, Params(Read { fresh }): Params<Read>) -> Answer {
    let mut summary = read(&app, fresh).await?;
    if fresh.at.is_none() {
        summary.value.disk_usage = servers::disk_usage(&app).await;
    }
    summary.answer()
}

pub(crate) async fn read(app: &App, mut fresh: Fresh) -> Result<ReadResult<Summary>, Problem> {
    // A site without a majority is when this is needed most.
    let is_cut_off = fresh.at.is_none() && !app.dependencies.cluster.status().healthy;
    fresh.local |= is_cut_off;
    let redaction = Redaction::of(app)?;
    let (found, reports) = tokio::join!(of_state(app, fresh), Reports::as_of(app, fresh));
    Ok(found?.map(|(mut summary, mut alarms)| {
        if is_cut_off {
            let left_out = "any recent changes that this server has missed (it cannot reach a quorum)";
            summary.left_out.push(left_out.to_owned());
        }
        if let Some(reports) = reports {
            alarms.extend(reports.alarms().into_iter().map(|(_, alarm)| alarm));
            reports.add_to(&mut summary);
            summary.notes.extend(crate::cluster::backups::local_destination(app));
            summary.first_steps = first_steps(&summary, app.dependencies.required.get());
        } else {
            let left_out =
                "members, disks, certificates, backups and tokens (their status is not available for past revisions)";
            summary.left_out.push(left_out.to_owned());
        }
        alarms.retain(|alarm| redaction.shows_alarm(alarm));
        app.dependencies.reader.read(|view| {
            alarms.iter_mut().try_for_each(|it| addon_names::reword_alarm(view, it))
        });
        summary.alarms = abridged(alarms);
        summary
    }))
}

async fn of_node(app: App, Params(Nothing): Params<Nothing>) -> Answer {
    let stamp = app.dependencies.reader.stamp();
    let value = servers::own(&app, &Redaction::of(&app)?);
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
