//! What each backup of app data must contain, and the check that it restores.

use super::{CONVERGENCE, Check, Violation, alarms, records, violation};
use crate::ledger::{Records, Snapshot};
use crate::operator::{Outcome, items, text};
use crate::site::{App, Site};
use crate::timeline::Topic;
use anyhow::ensure;
use serde_json::Value;

/// The records that each app had before a step, and that any backup from that step must have.
pub struct Before(Vec<Records>);

impl Before {
    pub fn now(site: &Site<'_>) -> Before {
        Before(site.apps.iter().map(App::required).collect())
    }

    /// Moves and restores take backups too, so this looks for new ones after every step.
    pub async fn note_new_backups(self, site: &Site<'_>) -> anyhow::Result<()> {
        for (app, before) in site.apps.iter().zip(self.0) {
            note_new(site, app, &before).await?;
        }
        Ok(())
    }
}

/// Records that the backups that are not known yet have what the present data shares with `before`.
pub async fn note_new(site: &Site<'_>, app: &App, before: &Records) -> anyhow::Result<()> {
    // The step may have replaced the data before it took the backup.
    let contains = before & &app.required();
    // An automatic backup must not be taken for one of the next step.
    site.expect("no backup is in progress", async || !is_busy(site, app).await)
        .await?;
    let snapshot = app.store.ledger.borrow().snapshot(contains);
    let listed = list(site, app).await?;
    let mut known = app.backups.borrow_mut();
    for backup in items(&listed["backups"]) {
        known.entry(key(backup)).or_insert(Some(snapshot.clone()));
    }
    Ok(())
}

fn key(backup: &Value) -> (u64, String) {
    (
        backup["backup"].as_u64().unwrap_or_default(),
        text(&backup["made_at"]),
    )
}

async fn list(site: &Site<'_>, app: &App) -> anyhow::Result<Value> {
    site.query(&format!("apps/{}/backups", app.holder())).await
}

/// Records the contents of the newest backup, and returns whether it is new. Older ones may lack some of these records.
pub async fn note_newest(site: &Site<'_>, app: &App, contents: Option<Snapshot>) -> anyhow::Result<bool> {
    let newest = key(&list(site, app).await?["backups"][0]);
    let mut known = app.backups.borrow_mut();
    let is_new = newest.0 > 0 && !known.contains_key(&newest);
    known.entry(newest).or_insert(contents);
    Ok(is_new)
}

/// Excludes the backups that are not known yet from restores.
pub async fn ignore_new(site: &Site<'_>, app: &App) -> anyhow::Result<()> {
    for backup in items(&list(site, app).await?["backups"]) {
        app.backups.borrow_mut().entry(key(backup)).or_insert(None);
    }
    Ok(())
}

/// The listed backups that must restore, by number, newest first.
pub async fn restorable(site: &Site<'_>, app: &App) -> anyhow::Result<Vec<(u64, Snapshot)>> {
    let listed = list(site, app).await?;
    let known = app.backups.borrow();
    let find = |backup| Some((key(backup).0, known.get(&key(backup))?.clone()?));
    Ok(items(&listed["backups"]).iter().filter_map(find).collect())
}

pub async fn is_busy(site: &Site<'_>, app: &App) -> bool {
    let listed = site
        .try_query(site.any_server(), &format!("apps/{}/backups", app.holder()))
        .await;
    listed.is_none_or(|listed| listed["backing_up"] == true || listed["restoring"].is_object())
}

/// Accepts the loss of all that a backup lacks. Without a number, this is the backup that a restore chooses by default.
pub async fn accept_loss_since(site: &Site<'_>, app: &App, number: Option<u64>) -> anyhow::Result<()> {
    let listed = list(site, app).await?;
    let number = number
        .or(listed["default_backup"].as_u64())
        .or(listed["backups"][0]["backup"].as_u64());
    let known = restorable(site, app).await?;
    // A backup from this step is not known yet, but has at least what the one before it and the present data share.
    let found = known.into_iter().find(|(known, _)| Some(*known) <= number);
    let kept = found.map(|(_, snapshot)| snapshot.contains).unwrap_or_default();
    app.store.ledger.borrow_mut().may_lose_all_but(&kept);
    Ok(())
}

/// Runs a command that replaces an app's data, and takes the operator at its word about the result.
pub async fn replace_data(site: &Site<'_>, app: &App, line: &str, contents: &Snapshot) -> Outcome {
    let replaced = app.required();
    let outcome = site.run(line).await;
    let is_refused = outcome.code == Some(1)
        && !["was interrupted", "may be incomplete"]
            .iter()
            .any(|words| outcome.stderr.contains(words));
    let mut ledger = app.store.ledger.borrow_mut();
    if outcome.is_ok() {
        ledger.return_to(contents, &replaced);
    } else if !(is_refused || outcome.claims_no_change()) {
        ledger.may_lose_all_but(&contents.contains);
    }
    outcome
}

pub async fn restore_all(site: &Site<'_>) -> anyhow::Result<()> {
    let results = futures::future::try_join_all(site.apps.iter().map(|app| restore_each(site, app))).await;
    results.map_err(|error| match error.downcast() {
        Ok(Violation(_, text)) => violation(Check::Backups, text).into(),
        Err(error) => error,
    })?;
    alarms::repair(site).await
}

async fn restore_each(site: &Site<'_>, app: &App) -> anyhow::Result<()> {
    let listed = restorable(site, app).await?;
    ensure!(
        !listed.is_empty(),
        violation(Check::Backups, format!("{} has no backup left", app.name))
    );
    for (number, contents) in listed {
        let line = format!("{} {number} --yes", app.command("restore"));
        let outcome = replace_data(site, app, &line, &contents).await;
        site.unless_faultless(&line, outcome)?;
        records(site, &app.store, CONVERGENCE).await?;
        site.timeline.note(
            Topic::Client,
            format!("backup {number} of {} has its records", app.name),
        );
    }
    Ok(())
}
