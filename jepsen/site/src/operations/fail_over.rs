//! Switches the replicated database over, or cuts the power of its primary until a standby has taken over.

use super::{Random, replicate};
use crate::site::Site;
use anyhow::Context;
use rand::RngExt;

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let app = site.managed();
    if !app.is_replicated.get() {
        replicate::set(site, true).await?;
    }
    let primary = async || site.members(app, "primary").await.ok()?.pop();
    let has_standbys = async || {
        site.members(app, "synchronous")
            .await
            .is_ok_and(|it| it.len() == 2)
    };
    site.expect("the database has its standbys", has_standbys).await?;
    let former = site.wait_for("the database has a primary", primary).await?;
    let host = former.host.context("the primary is on no host")?;
    let is_dispensable = site.dispensable().iter().any(|it| it.number == host);
    if !is_dispensable || random.random_bool(0.3) {
        return site.attempt(&app.command("switchover")).await.map(drop);
    }
    site.host(host).shut_down();
    let has_taken_over = async || primary().await.is_some_and(|it| it.name != former.name);
    let result = site.expect("a standby has taken over", has_taken_over).await;
    site.host(host).enable();
    result
}
