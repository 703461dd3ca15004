//! The operator does what the alarms say, until every store accepts writes and no alarm is left.

use super::{Check, backups, violation};
use crate::operator::{PATIENCE, items, pause, text};
use crate::site::{App, Member, Site};
use crate::timeline::Topic;
use anyhow::ensure;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// How long a store may reject writes while `status` shows no alarm.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// The operator gives an alarm this long to end by itself, and a fix this long to work.
const REACTION: Duration = Duration::from_secs(3);
const RETRY: Duration = Duration::from_secs(20);
/// Alarms about past events, which the manual says stay for a while after the repair.
const LINGERING: [&str; 3] = [
    "is serving again after",
    "is unresponsive: the server",
    "the cluster time is ahead",
];

pub async fn repair(site: &Site<'_>) -> anyhow::Result<()> {
    let started = Instant::now();
    let (mut quiet_since, mut working_since) = (started, started);
    let mut act_at = BTreeMap::new();
    loop {
        let listed = site.try_query(site.any_server(), "alarms").await;
        let all = listed.as_ref().map_or(&[][..], |listed| items(&listed["items"]));
        let mut problems = Vec::new();
        for alarm in all {
            let message = text(&alarm["text"]);
            let due = act_at
                .entry(text(&alarm["id"]) + &message.replace(char::is_numeric, ""))
                .or_insert_with(|| {
                    site.timeline.note(Topic::Alarm, &message);
                    Instant::now() + REACTION
                });
            if Instant::now() >= *due && fix(site, alarm, started.elapsed()).await? {
                working_since = Instant::now();
                *due = working_since + RETRY;
            }
            if !LINGERING.iter().any(|words| message.contains(words)) {
                problems.push(format!("alarm: {message}"));
            }
        }
        if listed.is_none() {
            problems.push("`alarm list` fails".to_owned());
        }
        if listed.is_none() || !all.is_empty() {
            quiet_since = Instant::now();
        }
        for store in site.stores() {
            if store.ledger.borrow().worked_at < Some(working_since) || store.error.borrow().is_some() {
                let error = store.error.borrow().clone().unwrap_or("no response".to_owned());
                problems.push(format!("{} accepts no writes: {error}", store.name));
            }
        }
        for app in &site.apps {
            if app.is_replicated.get() && site.members(app, "synchronous").await?.len() != 2 {
                problems.push(format!("the database of {} lacks a standby", app.name));
            }
            if backups::is_busy(site, app).await {
                problems.push(format!(
                    "a backup, restore or move of {} is in progress",
                    app.name
                ));
            }
        }
        if problems.is_empty() {
            return Ok(());
        }
        let problems = problems.join("\n");
        let failure = format!(
            "`status` has shown no alarm for {} s, but {problems}",
            SILENCE_MAX.as_secs()
        );
        ensure!(
            quiet_since.elapsed() < SILENCE_MAX,
            violation(Check::Alarms, failure)
        );
        let failure = format!(
            "the site is still broken {} s after the repair:\n{problems}",
            PATIENCE.as_secs()
        );
        ensure!(started.elapsed() < PATIENCE, violation(Check::Alarms, failure));
        pause(500).await;
    }
}

/// Returns whether the operator did anything.
async fn fix(site: &Site<'_>, alarm: &Value, waited: Duration) -> anyhow::Result<bool> {
    let message = text(&alarm["text"]);
    let suggests = |command: &str| message.contains(&format!("`onward {command}"));
    if suggests("recovery status") {
        return Ok(site.run("recovery cancel --all --yes").await.is_ok());
    }
    if let Some((_, rest)) = message.split_once("`onward addon promote ") {
        let app = site.managed();
        // The operator waits for members whose nodes will return with data.
        let arguments = rest.split('`').next().unwrap_or_default();
        return Ok(members_with_data(site, app).await?.len() == 1
            && site
                .run(&format!("addon promote {arguments} --yes"))
                .await
                .is_ok());
    }
    // The restore that has retired a member was meant to discard its latest commits.
    if message.contains("the retired member") {
        let copies = site.managed().command("copies");
        let listed = site.run(&format!("{copies} -o json")).await.json();
        for copy in items(&listed["copies"])
            .iter()
            .filter(|it| it["role"] == "retired")
        {
            site.run(&format!("{copies} --delete {} --yes", text(&copy["copy"])))
                .await;
        }
        return Ok(true);
    }
    // A replaced member's machine has returned. The ledger finds any record that only its copy has.
    for member in site.members(site.managed(), "").await?.iter().skip(1) {
        let line = format!("app data acknowledge {}", member.name);
        if suggests(&line) {
            return Ok(site.run(&line).await.is_ok());
        }
    }
    if let Some((_, rest)) = message.split_once("`onward app move ") {
        let name = rest.split(' ').next().unwrap_or_default();
        // A node that has another member of the same database refuses.
        for host in site.workers() {
            let target = site.id_of(host).await?;
            if site.run(&format!("app move {name} {target}")).await.is_ok() {
                break;
            }
        }
        return Ok(true);
    }
    let is_about = |app: &&App| {
        alarm["object"] == format!("app/{}", app.holder()) || message.contains(&format!("`{}`", app.holder()))
    };
    let Some(app) = site.apps.iter().find(is_about) else {
        return Ok(false);
    };
    let name = Some(format!("{}/postgres", app.name)).filter(|it| message.contains(it));
    let name = name.unwrap_or_else(|| app.holder());
    if let Some((_, rest)) = message.split_once("the app continues from backup ") {
        let number = rest.split(',').next().and_then(|number| number.parse().ok());
        backups::accept_loss_since(site, app, number).await?;
        app.is_lost.set(false);
        site.run(&format!("app data acknowledge {name}")).await;
    } else if app.is_lost.get() && suggests(&format!("app restore {name}")) {
        backups::accept_loss_since(site, app, None).await?;
        app.is_lost
            .set(!site.run(&format!("app restore {name} --yes")).await.is_ok());
    } else if suggests("addon members") && has_surviving_standby(site, app).await? {
        // It has later commits than any former copy, and will be elected or promoted.
        return Ok(false);
    } else if suggests("app data list") || message.contains("is waiting for node") {
        return use_latest_copy(site, &name, suggests("app data acknowledge"), waited < RETRY).await;
    } else if suggests("app backup") || suggests("app data acknowledge") {
        let verb = if suggests("app data acknowledge") {
            "data acknowledge"
        } else {
            "backup"
        };
        site.run(&format!("app {verb} {name}")).await;
    } else {
        return Ok(false);
    }
    Ok(true)
}

async fn members_with_data(site: &Site<'_>, app: &App) -> anyhow::Result<Vec<Member>> {
    let empty = site.members(app, "empty").await?;
    let mut members = site.members(app, "").await?;
    members.retain(|member| {
        member.host.is_some_and(|host| site.host(host).is_enabled())
            && empty.iter().all(|it| it.name != member.name)
    });
    Ok(members)
}

async fn has_surviving_standby(site: &Site<'_>, app: &App) -> anyhow::Result<bool> {
    let members = members_with_data(site, app).await?;
    Ok(members.iter().any(|it| it.name != app.holder()))
}

async fn use_latest_copy(
    site: &Site<'_>,
    app: &str,
    may_acknowledge: bool,
    is_hasty: bool,
) -> anyhow::Result<bool> {
    let line = format!("app data list {app}");
    let path = format!("apps/{}/data/copies", app.replace('/', "%2F"));
    let Some(listed) = site.try_query(site.any_server(), &path).await else {
        return Ok(false);
    };
    let mut nodes = Vec::new();
    for host in site.nodes().into_iter().filter(|host| host.is_enabled()) {
        nodes.extend(site.node_id(host).await?);
    }
    // A copy that a node of the site has yet to describe may be the latest.
    let is_pending =
        |copy: &Value| copy["written_at"].is_null() && nodes.iter().any(|node| copy["node"] == *node);
    if is_hasty && items(&listed["copies"]).iter().any(is_pending) {
        return Ok(false);
    }
    site.run(&line).await;
    let written = |copy: &&Value| text(&copy["written_at"]);
    match items(&listed["copies"]).iter().max_by_key(written) {
        Some(latest) if latest["state"] != "current" && latest["written_at"].is_string() => {
            site.run(&format!("app data use {app} {} --yes", text(&latest["copy"])))
                .await;
        }
        _ if may_acknowledge => drop(site.run(&format!("app data acknowledge {app}")).await),
        _ => return Ok(false),
    }
    Ok(true)
}
