//! Restores a dump that PostgreSQL cannot load.

use super::{Random, back_up, pick};
use crate::checks::{Check, backups, violation};
use crate::site::{App, Database, Site};
use anyhow::ensure;

/// A dump is loaded with a setting under which this constraint fails. A managed server is dumped if it seems to have a tablespace.
const SPOIL: &str = "DROP TABLE IF EXISTS spoiled; \
    CREATE TABLE spoiled (id int CHECK (current_setting('check_function_bodies')::bool)); INSERT INTO spoiled VALUES (1);\n\
    \\! cd $DATA_DIR/postgres/data/pg_tblspc && mkdir -p unused\n";
const REPAIR: &str = "DROP TABLE IF EXISTS spoiled;\n\\! rmdir $DATA_DIR/postgres/data/pg_tblspc/unused\n";

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let can_be_spoiled = |app: &&App| app.database != Database::Sqlite && !app.is_replicated.get();
    let apps = Vec::from_iter(site.apps.iter().filter(can_be_spoiled));
    let app = *pick(&apps, &mut random);
    sql(site, app, SPOIL).await?;
    let spoiled = site
        .insist(&format!("{} -o json", app.command("backup")))
        .await?
        .json();
    sql(site, app, REPAIR).await?;
    backups::ignore_new(site, app).await?;

    let line = format!(
        "{} {} --yes",
        app.command("restore"),
        spoiled["backups"][0]["backup"]
    );
    let failure = "the restore of a dump that cannot be loaded reported success";
    ensure!(!site.run(&line).await.is_ok(), violation(Check::Effects, failure));
    // The latest backup must be a good one again.
    back_up::insist(site, app).await?;
    super::verify::clear_alarm(site, app).await
}

async fn sql(site: &Site<'_>, app: &App, statements: &str) -> anyhow::Result<()> {
    let line = format!("addon shell {} postgres -- -Xq -1 -v ON_ERROR_STOP=1", app.name);
    let works = async || site.run_on(site.any_server(), &line, statements).await.is_ok();
    site.expect("`addon shell` works", works).await
}
