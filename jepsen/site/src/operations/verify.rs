//! Changes an option of a database, and verifies a new backup while the app keeps writing.

use super::{Random, back_up, pick};
use crate::site::{App, Database, Site};
use rand::RngExt;

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let apps = Vec::from_iter(site.apps.iter().filter(|app| app.database != Database::Sqlite));
    let app = *pick(&apps, &mut random);
    let option = match app.database {
        Database::Managed => format!("--setting max_connections={}", random.random_range(50..150)),
        _ => "--extension citext".to_owned(),
    };
    site.insist(&format!("{} {option}", app.command("set"))).await?;
    back_up::insist(site, app).await?;
    site.insist(&app.command("verify")).await.map(drop)
}

/// An automatic verification may have found a backup that was spoiled on purpose.
pub async fn clear_alarm(site: &Site<'_>, app: &App) -> anyhow::Result<()> {
    let is_clear = async || {
        let verified = site.run(&app.command("verify")).await;
        // A backup from a moment in which the database was failing to start is a copy of its files, which cannot be verified.
        if verified.stderr.contains("file copies") {
            back_up::insist(site, app).await.ok();
        }
        let listed = site.query(&format!("addons?app={}", app.name)).await;
        listed.is_ok_and(|listed| {
            let addon = &listed["addons"][0];
            // The crashes that faults have caused are reported for ten minutes.
            let reason = addon["health_reason"].as_str().unwrap_or_default();
            addon["health"] != "degraded" || (verified.is_ok() && reason.contains("has crashed repeatedly"))
        })
    };
    site.expect("the add-on is healthy again", is_clear).await
}
