//! Rotates the sealing key, and rolls the zone's signing key over.

use super::Random;
use crate::operator::text;
use crate::outside::ZONE;
use crate::site::Site;

pub async fn run(site: &Site<'_>, _: Random) -> anyhow::Result<()> {
    // Only a rotation that responds shows its recovery key.
    let rotated = site.insist("secret rotate-key -o json").await?;
    site.recovery_key.replace(text(&rotated.json()["recovery_key"]));
    // This begins a rollover, or completes the one from the last time.
    site.attempt(&format!("dns zone rollover {ZONE} --force"))
        .await
        .map(drop)
}
