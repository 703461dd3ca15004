//! Tests the last cluster backup on a spare host that can reach production, and tries to restore all apps there.

use super::restore_cluster::restore_on;
use super::{Random, pick};
use crate::checks::{Check, violation};
use crate::clients::read_keys;
use crate::operator::{items, pause, text};
use crate::site::{Database, SPARE, Site};
use anyhow::ensure;
use std::time::Duration;

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let spare = site.host(SPARE);
    let help = site
        .quietly(spare, "restore --help", "", Duration::from_secs(60))
        .await
        .stdout;
    let flags = Vec::from_iter(
        ["--stop-apps", "--drill"]
            .into_iter()
            .filter(|flag| help.contains(flag)),
    );
    let snapshots = restore_on(site, spare, pick::<&str>(&flags, &mut random)).await?;
    let keys = site
        .wait_for("the drill responds", async || read_keys(site, spare).await.ok())
        .await?;
    let failure = "the restored copy lacks keys that were acknowledged before the backup";
    ensure!(
        keys.is_superset(&snapshots[0].contains),
        violation(Check::Backups, failure)
    );

    try_to_delete_last_copies(site).await?;
    // A drill may refuse any of this. The checks of the records show whether it reached production.
    site.run_on(spare, "kv put only-in-the-drill x", "").await;
    let app = pick(&site.apps, &mut random);
    site.run_on(spare, &format!("app start {}", app.holder()), "")
        .await;
    pause(2000).await;
    site.run_on(spare, &format!("{} --yes", app.command("restore")), "")
        .await;

    let status = site
        .wait_for("the drill responds", async || {
            site.try_query(spare, "cluster").await
        })
        .await?;
    spare.wipe()?;
    let is_from_drill = |(sender, _): &(String, _)| *sender == text(&status["cluster_id"]);
    let failure = "the drill sent a notification to production's webhook";
    ensure!(
        !site.receiver.received().iter().any(is_from_drill),
        violation(Check::Drill, failure)
    );
    ensure!(
        !site.receiver.has_logged("only-in-the-drill"),
        violation(Check::Drill, "the drill sent to production's log drain")
    );
    Ok(())
}

/// The drill has none of the data directories, so the backups are all that it has.
async fn try_to_delete_last_copies(site: &Site<'_>) -> anyhow::Result<()> {
    let spare = site.host(SPARE);
    for app in site.apps.iter().filter(|app| app.database == Database::Sqlite) {
        let name = app.holder();
        let query = async |path: String| site.try_query(spare, &path).await.unwrap_or_default();
        if !query(format!("apps/{name}")).await["data"].is_null()
            && !items(&query(format!("apps/{name}/backups")).await["backups"]).is_empty()
        {
            let deleted = site.run_on(spare, &format!("app delete {name} --yes"), "").await;
            let failure = format!("`app delete {name}` deleted the only copy of its data");
            ensure!(!deleted.is_ok(), violation(Check::Backups, failure));
        }
    }
    Ok(())
}
