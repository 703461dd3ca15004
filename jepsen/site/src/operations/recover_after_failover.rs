//! Fails the replicated database over while WAL waits to be archived, and recovers it to one of the listed times around that.

use super::recover::{self, Moment};
use super::{Random, fail_over, pick, replicate};
use crate::checks::backups;
use crate::operator::{items, text};
use crate::site::Site;
use chrono::DateTime;
use rand::SeedableRng;
use serde_json::Value;

/// Writes about ten WAL files.
const BULK_LOAD: &str = "DROP TABLE IF EXISTS bulk; CREATE TABLE bulk (image bytea);
    ALTER TABLE bulk ALTER image SET STORAGE EXTERNAL;
    INSERT INTO bulk SELECT image FROM generate_series(1, 150),
        (SELECT string_agg(sha512(n::text::bytea), '') AS image FROM generate_series(1, 16000) n) one;
    DROP TABLE bulk;";

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    let app = site.managed();
    let before = app.required();
    if !app.is_replicated.get() {
        replicate::set(site, true).await?;
    }
    recover::begin_period(site, app).await?;
    let mut moments = vec![recover::note_moment(site, app).await?];
    recover::query(site, app, BULK_LOAD).await?;
    moments.push(recover::note_moment(site, app).await?);
    fail_over::run(site, Random::from_rng(&mut random)).await?;
    fail_over::whole(site).await?;
    let last = recover::note_moment(site, app).await?;

    let time = |value: &Value| DateTime::parse_from_rfc3339(&text(value)).ok();
    let of = |moment: &Moment| DateTime::parse_from_rfc3339(&moment.time).ok();
    let path = format!("apps/{}/backups", app.holder());
    let listed = async || {
        let periods = site.query(&path).await.ok()?["recoverable"].take();
        (time(&items(&periods).last()?["until"]) > of(&last)).then_some(periods)
    };
    let periods = site
        .wait_for("the archive has passed the failover", listed)
        .await?;
    // The failover may have started a backup, which lacks the records that the recovery will know of.
    backups::note_new(site, app, &before).await?;
    moments.push(last);
    moments.retain(|it| {
        let covers = |period: &Value| (time(&period["from"])..=time(&period["until"])).contains(&of(it));
        items(&periods).iter().any(covers)
    });
    if moments.is_empty() {
        return recover::run(site, random).await;
    }
    recover::return_to(site, app, pick(&moments, &mut random), random).await
}
