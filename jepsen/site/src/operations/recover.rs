//! Recovers the managed database to a moment ago, and sometimes undoes that.

use super::{Random, back_up, restore};
use crate::checks::backups;
use crate::ledger::Snapshot;
use crate::operator::{Outcome, pause};
use crate::site::{App, Site};
use rand::RngExt;

/// A time by the database's clock, and what a recovery to it must contain.
pub struct Moment {
    pub time: String,
    pub contents: Snapshot,
}

pub async fn run(site: &Site<'_>, random: Random) -> anyhow::Result<()> {
    let app = site.managed();
    begin_period(site, app).await?;
    let moment = note_moment(site, app).await?;
    return_to(site, app, &moment, random).await
}

pub async fn begin_period(site: &Site<'_>, app: &App) -> anyhow::Result<()> {
    if site.query(&format!("apps/{}/backups", app.holder())).await?["recoverable"].is_null() {
        // The add-on is from an earlier release.
        site.insist(&format!("{} --recovery-days 7", app.command("set")))
            .await?;
    }
    back_up::insist(site, app).await?;
    pause(1000).await;
    Ok(())
}

/// Runs SQL as the app, until it succeeds.
pub async fn query(site: &Site<'_>, app: &App, sql: &str) -> anyhow::Result<String> {
    let shell = format!("{} -- -qXAt -v ON_ERROR_STOP=1", app.command("shell"));
    let ask = async || Some(site.run_on(site.any_server(), &shell, sql).await).filter(Outcome::is_ok);
    Ok(site
        .wait_for("`addon shell` works", ask)
        .await?
        .stdout
        .trim()
        .to_owned())
}

pub async fn note_moment(site: &Site<'_>, app: &App) -> anyhow::Result<Moment> {
    let required = app.required();
    let time = query(site, app, "SELECT to_json(now()) #>> '{}'").await?;
    let contents = app.store.ledger.borrow().snapshot(required);
    pause(1000).await;
    Ok(Moment { time, contents })
}

pub async fn return_to(
    site: &Site<'_>,
    app: &App,
    moment: &Moment,
    mut random: Random,
) -> anyhow::Result<()> {
    let before = app.required();
    let line = format!("{} --to {} --yes", app.command("restore"), moment.time);
    let outcome = backups::replace_data(site, app, &line, &moment.contents).await;
    if site.unless_faultless(&line, outcome)?.is_ok() && random.random_bool(0.5) {
        restore::undo(site, app, before).await?;
    }
    Ok(())
}
