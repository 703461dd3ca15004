//! Recovers the managed database to a moment ago, and sometimes undoes that.

use super::{Random, back_up, restore};
use crate::checks::backups;
use crate::operator::{Outcome, pause};
use crate::site::Site;
use rand::RngExt;

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let app = site.managed();
    if site.query(&format!("apps/{}/backups", app.holder())).await?["recoverable"].is_null() {
        // The add-on is from an earlier release.
        site.insist(&format!("{} --recovery-days 7", app.command("set")))
            .await?;
    }
    back_up::insist(site, app).await?;
    pause(1000).await;

    let required = app.required();
    let now = format!("{} -- -XAt", app.command("shell"));
    let ask = async || {
        Some(
            site.run_on(site.any_server(), &now, "SELECT to_json(now()) #>> '{}'")
                .await,
        )
        .filter(Outcome::is_ok)
    };
    let time = site.wait_for("`addon shell` works", ask).await?.stdout;
    let contents = app.store.ledger.borrow().snapshot(required);
    pause(1000).await;

    let before = app.required();
    let line = format!("{} --to {} --yes", app.command("restore"), time.trim());
    let outcome = backups::replace_data(site, app, &line, &contents).await;
    if site.unless_faultless(&line, outcome)?.is_ok() && random.random_bool(0.5) {
        restore::undo(site, app, before).await?;
    }
    Ok(())
}
