//! Removes a node, wipes its disk as an operator would who was not warned of any data, and adds a new node.

use super::{Random, pick};
use crate::host::Kind;
use crate::site::Site;

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let host = *pick(&site.dispensable(), &mut random);
    // The members of a database need three nodes.
    if site.managed().is_replicated.get() && site.workers().len() <= 3 {
        super::replicate::set(site, false).await?;
    }
    let noun = if host.kind == Kind::Server {
        "cluster"
    } else {
        "node"
    };
    let line = format!("{noun} remove {} --yes", site.id_of(host).await?);
    let is_removed = async || {
        site.run_or_add(&line, "--move-data").await.is_ok() || matches!(site.node_id(host).await, Ok(None))
    };
    site.expect(&format!("`{line}` succeeds"), is_removed).await?;
    host.wipe()?;
    site.join(host, None).await
}
