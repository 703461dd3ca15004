//! Drains a node for maintenance, reboots it and resumes it.

use super::{Random, pick};
use crate::checks::{Check, violation};
use crate::site::Site;
use anyhow::ensure;

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let host = *pick(&site.workers(), &mut random);
    let id = site.id_of(host).await?;
    let drained = site
        .run_or_add(&format!("node drain {id} --wait 30"), "--move-data")
        .await;
    if drained.is_ok() {
        // A standby stays on a drained node.
        for app in site
            .apps_with_data()
            .into_iter()
            .filter(|app| !app.is_replicated.get())
        {
            let failure = format!("node {id} is drained, but still has the data of {}", app.name);
            ensure!(
                site.home_of(app).await?.number != host.number,
                violation(Check::Effects, failure)
            );
        }
        host.cut_power();
    }
    site.insist(&format!("node resume {id}")).await.map(drop)
}
