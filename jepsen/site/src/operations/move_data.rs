//! Moves an app's data to another node.

use super::{Random, pick};
use crate::checks::{Check, alarms, violation};
use crate::site::Site;
use anyhow::ensure;

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let app = *pick(&site.apps_with_data(), &mut random);
    let source = site.home_of(app).await?.number;
    let taken = Vec::from_iter(site.members(app, "").await?.iter().filter_map(|it| it.host));
    let mut targets = site.workers();
    targets.retain(|host| host.number != source && !taken.contains(&host.number));
    if targets.is_empty() {
        return super::replicate::set(site, false).await;
    }
    let target = *pick(&targets, &mut random);
    let line = format!("app move {} {}", app.holder(), site.id_of(target).await?);
    let outcome = site.attempt(&line).await?;
    if outcome.is_ok() {
        let failure = format!("`{line}` succeeded, but the data is elsewhere");
        ensure!(
            site.home_of(app).await?.number == target.number,
            violation(Check::Effects, failure)
        );
    } else if outcome.claims_no_change() && !app.fails_over() {
        alarms::repair(site).await?;
        let failure = format!("`{line}` reported that it changed nothing, but the data has moved");
        ensure!(
            site.home_of(app).await?.number == source,
            violation(Check::Effects, failure)
        );
    }
    Ok(())
}
