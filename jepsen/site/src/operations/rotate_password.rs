//! Changes the password of the managed database, which restarts its app.

use super::Random;
use crate::site::Site;

pub async fn run(site: &Site<'_>, _: Random) -> anyhow::Result<()> {
    insist(site).await
}

pub async fn insist(site: &Site<'_>) -> anyhow::Result<()> {
    let line = format!("{} --yes", site.managed().command("rotate-password"));
    site.insist(&line).await.map(drop)
}
