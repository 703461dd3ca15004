//! Backs up an app's data.

use super::{Random, pick};
use crate::checks::{Check, backups, violation};
use crate::ledger::Records;
use crate::site::{App, Site};
use anyhow::ensure;

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let app = pick(&site.apps, &mut random);
    let before = app.required();
    if site.attempt(&app.command("backup")).await?.is_ok() {
        expect_new(site, app, before).await?;
    }
    Ok(())
}

pub async fn insist(site: &Site<'_>, app: &App) -> anyhow::Result<()> {
    let before = app.required();
    site.insist(&app.command("backup")).await?;
    expect_new(site, app, before).await
}

async fn expect_new(site: &Site<'_>, app: &App, before: Records) -> anyhow::Result<()> {
    let snapshot = app.store.ledger.borrow().snapshot(before);
    let is_new = backups::note_newest(site, app, Some(snapshot)).await?;
    ensure!(
        is_new,
        violation(
            Check::Effects,
            format!("the new backup of {} is not listed", app.name)
        )
    );
    Ok(())
}
