//! Restores the whole cluster from its last backup. The hosts keep the data of their apps.

use super::{Random, pick};
use crate::host::{Host, Kind};
use crate::ledger::{Records, Snapshot};
use crate::operator::items;
use crate::site::Site;
use anyhow::Context;

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let first = *pick(&site.voters(), &mut random);
    replace_cluster(site, first, "").await?;
    site.join_others(first, true).await
}

/// Shuts down all nodes, and restores the cluster on one of them.
pub async fn replace_cluster(site: &Site<'_>, first: &Host<'_>, flag: &str) -> anyhow::Result<()> {
    // The manual asks for a new backup when the members of a database change. Failovers need none.
    let members = site.members(site.managed(), "").await?;
    let is_outdated = site
        .cluster_backup
        .borrow()
        .as_ref()
        .is_some_and(|it| it.members != members);
    if is_outdated {
        super::back_up_cluster::insist(site).await?;
    }
    for host in site.nodes() {
        match host.kind {
            Kind::Server => host.clear_data_dir()?,
            Kind::Agent => host.shut_down(),
        }
    }
    let replaced: Vec<Records> = site
        .replicated
        .iter()
        .map(|store| store.ledger.borrow().required())
        .collect();
    let snapshots = restore_on(site, first, flag).await?;
    for ((store, snapshot), replaced) in site.replicated.iter().zip(snapshots).zip(replaced) {
        store.ledger.borrow_mut().return_to(&snapshot, &replaced);
        // The manual asks for this, because a ZEO client rejects a server whose transaction IDs are behind its own.
        if site.was_clock_ahead.get() {
            store.restart().await?;
        }
    }
    let key = site
        .cluster_backup
        .borrow()
        .as_ref()
        .map(|backup| backup.recovery_key.clone());
    site.recovery_key.replace(key.unwrap_or_default());
    accept_tokens(site, first).await
}

/// After a recovery, the members of teams can push again only once an administrator has accepted their tokens.
pub async fn accept_tokens(site: &Site<'_>, server: &Host<'_>) -> anyhow::Result<()> {
    let are_accepted = async || {
        site.run_on(server, "recovery resume tokens --yes", "").await;
        let status = site.try_query(server, "recovery").await;
        status.is_some_and(|status| items(&status["paused"]).iter().all(|work| work["id"] != "tokens"))
    };
    site.expect("the tokens are accepted", are_accepted).await
}

/// Restores the last backup on a host and starts it. Returns what the backup contains.
pub async fn restore_on(site: &Site<'_>, host: &Host<'_>, flag: &str) -> anyhow::Result<Vec<Snapshot>> {
    let (file, key, snapshots) = {
        let backup = site.cluster_backup.borrow();
        let backup = backup.as_ref().context("there is no cluster backup")?;
        (
            backup.file.clone(),
            backup.recovery_key.clone(),
            backup.snapshots.clone(),
        )
    };
    let line = format!(
        "restore {} --address {} --config {} --dir {} {flag}",
        file.display(),
        host.ip,
        host.config().display(),
        host.data_dir().display()
    );
    let restores = async || {
        let is_restored = site.run_on(host, line.trim_end(), &key).await.is_ok();
        if !is_restored {
            // After an interrupted restore, the command asks for this. If it fails, the next attempt shows that.
            let _ = host.clear_data_dir();
        }
        is_restored
    };
    site.expect("`onward restore` succeeds", restores).await?;
    host.enable();
    Ok(snapshots)
}
