//! Restores one of an app's backups, and sometimes undoes that.

use super::{Random, pick};
use crate::checks::{self, backups};
use crate::ledger::Records;
use crate::site::{App, Site};
use rand::RngExt;

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let app = pick(&site.apps, &mut random);
    let (number, contents) = pick(&backups::restorable(site, app).await?, &mut random).clone();
    let before = app.required();
    let line = format!("{} {number} --yes", app.command("restore"));
    let outcome = backups::replace_data(site, app, &line, &contents).await;
    if site.unless_faultless(&line, outcome)?.is_ok() && !random.random_bool(0.5) {
        undo(site, app, before).await?;
    }
    Ok(())
}

/// Returns to the data that a command has replaced, which had the records `before`.
pub async fn undo(site: &Site<'_>, app: &App, before: Records) -> anyhow::Result<()> {
    if site.has_fault.get() {
        return Ok(());
    }
    let previous = app.store.ledger.borrow().snapshot(before);
    checks::after_step(site).await?;
    if site.query(&format!("apps/{}/backups", app.holder())).await?["can_undo"] == true {
        let line = format!("{} --undo --yes", app.command("restore"));
        let undone = app.required();
        site.unless_faultless(&line, backups::replace_data(site, app, &line, &previous).await)?;
        // An undo may back up the data that it replaces, which lacks records from both before and after this step.
        backups::note_new(site, app, &undone).await?;
    }
    Ok(())
}
