//! Changes the number of an app's replicas.

use super::{Random, pick};
use crate::site::Site;
use rand::RngExt;

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let (app, count) = (pick(&site.apps, &mut random).name, random.random_range(1..=3));
    if !site.attempt(&format!("app scale {app} {count}")).await?.is_ok() {
        return Ok(());
    }
    let is_scaled = async || {
        let found = site.query(&format!("apps/{app}")).await;
        found.is_ok_and(|found| found["serving"]["live"] == count)
    };
    site.expect(&format!("{app} has {count} replicas"), is_scaled)
        .await
}
