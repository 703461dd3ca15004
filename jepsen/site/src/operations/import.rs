//! Exports a database, imports that dump a moment later, and sometimes undoes the import.

use super::{Random, pick, restore};
use crate::checks::backups;
use crate::operator::pause;
use crate::site::{Database, Site};
use rand::RngExt;

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let apps = Vec::from_iter(site.apps.iter().filter(|app| app.database != Database::Sqlite));
    let app = *pick(&apps, &mut random);
    let exported = app.required();
    site.insist(&format!("{} dump --force", app.command("export")))
        .await?;
    let contents = app.store.ledger.borrow().snapshot(exported);
    pause(1000).await;

    let before = app.required();
    let line = format!("{} dump --yes", app.command("import"));
    let outcome = backups::replace_data(site, app, &line, &contents).await;
    if site.unless_faultless(&line, outcome)?.is_ok() && random.random_bool(0.5) {
        restore::undo(site, app, before).await?;
    }
    Ok(())
}
