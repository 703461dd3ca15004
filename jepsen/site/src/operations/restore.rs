//! Restores one of an app's backups, and sometimes undoes that.

use super::{Random, pick};
use crate::checks::{self, backups};
use crate::site::Site;
use rand::RngExt;

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let app = pick(&site.apps, &mut random);
    let (number, contents) = pick(&backups::restorable(site, app).await?, &mut random).clone();
    let before = app.required();
    let line = format!("{} {number} --yes", app.command("restore"));
    let outcome = backups::replace_data(site, app, &line, &contents).await;
    if !site.unless_faultless(&line, outcome)?.is_ok() || site.has_fault.get() || random.random_bool(0.5) {
        return Ok(());
    }
    let previous = app.store.ledger.borrow().snapshot(before);
    checks::after_step(site).await?;
    if site.query(&format!("apps/{}/backups", app.holder())).await?["can_undo"] == true {
        let line = format!("{} --undo --yes", app.command("restore"));
        site.unless_faultless(&line, backups::replace_data(site, app, &line, &previous).await)?;
    }
    Ok(())
}
