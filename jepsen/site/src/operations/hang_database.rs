//! Suspends the main process of the managed database, which Onward must then restart or replace.

use super::{Random, recover};
use crate::site::Site;

const SUSPEND: &str = r#"kill -STOP "$(head -n 1 "$DATA_DIR/postgres/data/postmaster.pid")""#;

pub async fn run(site: &Site<'_>, _: Random) -> anyhow::Result<()> {
    let app = site.managed();
    // An add-on from an earlier release needs the current hook.
    site.insist(&format!("{} --no-deploy", app.command("add")))
        .await?;
    let primary = site.members(app, "primary").await?.pop();
    let line = format!("exec {} -- sh", primary.map_or(app.holder(), |it| it.name));
    let outcome = site.run_on(site.any_server(), &line, SUSPEND).await;
    site.unless_faultless(&line, outcome)?;
    recover::query(site, app, "SELECT").await.map(drop)
}
