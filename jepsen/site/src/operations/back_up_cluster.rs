//! Backs up the cluster, for later drills and restores.

use super::Random;
use crate::site::{ClusterBackup, Site};

pub async fn run(site: &Site<'_>, _: Random) -> anyhow::Result<()> {
    insist(site).await
}

pub async fn insist(site: &Site<'_>) -> anyhow::Result<()> {
    let file = site.home.join("site.backup");
    let before = site
        .replicated
        .each_ref()
        .map(|store| store.ledger.borrow().required());
    let members = site.members(site.managed(), "").await?;
    site.insist(&format!("cluster backup {} --force", file.display()))
        .await?;
    let stores = site.replicated.iter().zip(before);
    site.cluster_backup.replace(Some(ClusterBackup {
        file,
        members,
        recovery_key: site.recovery_key.borrow().clone(),
        snapshots: stores
            .map(|(store, before)| store.ledger.borrow().snapshot(before))
            .collect(),
    }));
    Ok(())
}
