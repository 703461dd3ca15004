//! Gives the managed database replicas, or sometimes returns it to one server.

use super::Random;
use crate::site::Site;
use rand::RngExt;

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let is_replicated = site.managed().is_replicated.get();
    set(site, !is_replicated || random.random_bool(0.5)).await
}

pub async fn set(site: &Site<'_>, is_replicated: bool) -> anyhow::Result<()> {
    let app = site.managed();
    let count = if is_replicated { 3 } else { 1 };
    site.insist(&format!("{} --replicas {count}", app.command("set")))
        .await?;
    app.is_replicated.set(is_replicated);
    Ok(())
}
