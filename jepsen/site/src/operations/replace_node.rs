//! Reinstalls a node, which keeps the disk with its apps' data.

use super::{Random, pick};
use crate::site::Site;

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let host = *pick(&site.dispensable(), &mut random);
    let id = site.id_of(host).await?;
    host.clear_data_dir()?;
    site.join(host, Some(id)).await
}
