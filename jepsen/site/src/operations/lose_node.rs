//! Loses a node with its disk, and replaces it. The alarms then tell the operator to restore the apps that it had.

use super::{Random, pick};
use crate::site::Site;

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let host = *pick(&site.dispensable(), &mut random);
    let id = site.id_of(host).await?;
    for app in &site.apps {
        app.is_lost
            .set(!app.is_replicated.get() && site.home_of(app).await?.number == host.number);
    }
    host.wipe()?;
    site.join(host, Some(id)).await
}
