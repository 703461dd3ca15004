//! Switches the replicated database over, or cuts the power of its primary until a standby has taken over.

use super::{Random, replicate};
use crate::checks;
use crate::site::{Member, Site};
use anyhow::Context;
use rand::RngExt;

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let app = site.managed();
    let members = whole(site).await?;
    let host = members[0].host.context("the primary is on no host")?;
    let is_dispensable = site.dispensable().iter().any(|it| it.number == host);
    if !is_dispensable || random.random_bool(0.3) {
        let line = app.command("switchover");
        return checks::reading(site, &app.store, site.attempt(&line))
            .await
            .map(drop);
    }
    site.host(host).shut_down();
    let result = continue_without(site, &members[0]).await;
    site.host(host).enable();
    result
}

/// Waits until the database has two synchronous standbys, and returns the members with the primary first.
pub async fn whole(site: &Site<'_>) -> anyhow::Result<Vec<Member>> {
    let app = site.managed();
    if !app.is_replicated.get() {
        replicate::set(site, true).await?;
    }
    let listed = async || {
        let mut members = site.members(app, "primary").await.ok()?;
        members.extend(site.members(app, "synchronous").await.ok()?);
        (members.len() == 3).then_some(members)
    };
    site.wait_for("the database has its standbys", listed).await
}

pub async fn continue_without(site: &Site<'_>, lost: &Member) -> anyhow::Result<()> {
    let app = site.managed();
    let has_primary = async || {
        let primaries = site.members(app, "primary").await.unwrap_or_default();
        primaries.iter().any(|it| it.name != lost.name)
    };
    checks::reading(
        site,
        &app.store,
        site.expect("another member is the primary", has_primary),
    )
    .await
}
