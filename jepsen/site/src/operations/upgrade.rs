//! Installs the binary under test on one host at a time, as with packages.

use super::Random;
use crate::operator::pause;
use crate::site::Site;

pub async fn run(site: &Site<'_>, _: Random) -> anyhow::Result<()> {
    for host in &site.hosts {
        host.binary.replace(site.binary.clone());
        if host.is_enabled() {
            host.restart().await?;
            pause(500).await;
            site.insist("cluster status --wait --timeout 20s --quiet -o json")
                .await?;
        }
    }
    Ok(())
}
