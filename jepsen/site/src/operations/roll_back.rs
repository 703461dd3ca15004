//! Pushes a version of an app, replaces its code or its configuration, and returns to it.

use super::push::{deploy, expect_version};
use super::{Random, pick};
use crate::site::{App, Site};
use rand::RngExt;

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let app = pick(&site.apps, &mut random);
    let Some(good) = deploy(site, app, &mut random).await? else {
        return Ok(());
    };
    if random.random_bool(0.5) {
        return undo_configuration(site, app, random).await;
    }
    let is_replaced = deploy(site, app, &mut random).await?.is_some();
    if is_replaced && site.attempt(&format!("rollback {}", app.name)).await?.is_ok() {
        expect_version(site, app, &good).await?;
    }
    Ok(())
}

/// A rollback restores a variable, and leaves the backup settings alone.
async fn undo_configuration(site: &Site<'_>, app: &App, mut random: Random) -> anyhow::Result<()> {
    let value: u32 = random.random();
    let path = format!("apps/{}", app.name);
    let before = site.query(&path).await?;
    for line in [
        format!("app set {} MISTAKE={value}", app.name),
        format!("rollback {}", app.name),
    ] {
        if !site.attempt(&line).await?.is_ok() {
            // The alarm about a failed deploy lasts until the next one.
            return deploy(site, app, &mut random).await.map(drop);
        }
    }
    let is_restored = async || {
        site.query(&path)
            .await
            .is_ok_and(|now| now["spec"] == before["spec"])
    };
    site.expect("a rollback restores the configuration", is_restored)
        .await
}
