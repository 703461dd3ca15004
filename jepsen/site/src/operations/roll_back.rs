//! Pushes two versions of an app, and returns to the first.

use super::push::{deploy, expect_version};
use super::{Random, pick};
use crate::site::Site;

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let app = pick(&site.apps, &mut random);
    let Some(good) = deploy(site, app, &mut random).await? else {
        return Ok(());
    };
    let is_replaced = deploy(site, app, &mut random).await?.is_some();
    if is_replaced && site.attempt(&format!("rollback {}", app.name)).await?.is_ok() {
        expect_version(site, app, &good).await?;
    }
    Ok(())
}
