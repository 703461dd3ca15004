//! Loses the cluster, restores it as a drill, and then lets the drill take over the site.

use super::restore_cluster::replace_cluster;
use super::{Random, pick};
use crate::site::Site;

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let first = *pick(&site.voters(), &mut random);
    replace_cluster(site, first, "--drill").await?;
    // A request that a fault has cut off may have had its effect.
    let has_ended = async || {
        site.run_on(first, "recovery end-drill --yes", "").await;
        let status = site.try_query(first, "recovery").await;
        status.is_some_and(|status| status["drill"] == false)
    };
    site.expect("the drill has ended", has_ended).await?;
    site.join_others(first, true).await?;
    for app in &site.apps {
        // A retired member stays listed for its data, after its app is deleted.
        let retired = site.members(app, "retired").await?;
        let mut members = site.members(app, "").await?;
        members.retain(|member| retired.iter().all(|it| it.name != member.name));
        for member in members {
            site.insist(&format!("app start {}", member.name)).await?;
        }
        site.insist(&format!("app start {}", app.holder())).await?;
        site.insist(&format!("app start {}", app.name)).await?;
    }
    Ok(())
}
