//! Switches off the host of one member of the replicated database, and then operates the database as usual.

use super::{Random, back_up, fail_over, recover, rotate_password};
use crate::checks::backups;
use crate::site::Site;
use anyhow::Context;
use rand::RngExt;

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let app = site.managed();
    fail_over::whole(site).await?;
    recover::begin_period(site, app).await?;
    let member = site
        .members(app, "")
        .await?
        .swap_remove(random.random_range(0..3));
    let host = member.host.context("the member is on no host")?;
    if site.dispensable().iter().all(|it| it.number != host) {
        return Ok(());
    }
    site.host(host).shut_down();
    let result = async {
        fail_over::continue_without(site, &member).await?;
        operate(site, random).await
    };
    let result = result.await;
    site.host(host).enable();
    result
}

async fn operate(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let app = site.managed();
    let connections = random.random_range(50..150);
    site.insist(&format!(
        "{} --setting max_connections={connections}",
        app.command("set")
    ))
    .await?;
    if random.random_bool(0.5) {
        rotate_password::insist(site).await?;
    }
    back_up::insist(site, app).await?;
    site.insist(&app.command("verify")).await?;
    let moment = recover::note_moment(site, app).await?;
    let line = format!("{} --to {} --yes", app.command("restore"), moment.time);
    let outcome = backups::replace_data(site, app, &line, &moment.contents).await;
    site.unless_faultless(&line, outcome).map(drop)
}
