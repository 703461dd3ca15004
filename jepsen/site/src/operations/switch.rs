//! Makes a planned switch to the standby site. The next switch goes back.

use super::Random;
use crate::host::Host;
use crate::operator::items;
use crate::site::Site;

pub async fn run(site: &Site<'_>, _: Random) -> anyhow::Result<()> {
    activate(site, &site.observers(), "").await
}

/// Repeats the command until all of these servers are voters.
pub async fn activate(site: &Site<'_>, servers: &[&Host<'_>], flags: &str) -> anyhow::Result<()> {
    let line = format!("standby activate --yes{flags}");
    let is_active = async || {
        let status = site.try_query(servers[0], "cluster").await.unwrap_or_default();
        let is_voter = |host: &&Host<'_>| {
            let address = format!("{}:7401", host.ip);
            items(&status["members"])
                .iter()
                .any(|it| it["peer_address"] == address && it["voter"] == true)
        };
        servers.iter().all(is_voter)
    };
    let activates =
        async || is_active().await || (site.run_on(servers[0], &line, "").await.is_ok() && is_active().await);
    site.expect("the standby site is active", activates).await?;
    site.activate(servers);
    Ok(())
}
