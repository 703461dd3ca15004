//! Changes the password of the managed database, which deploys its app again.

use super::Random;
use crate::site::Site;

pub async fn run(site: &Site<'_>, _: Random) -> anyhow::Result<()> {
    let line = format!("{} --yes", site.managed().command("rotate-password"));
    site.insist(&line).await.map(drop)
}
