//! `onward addon schedule`.

use super::Target;
use crate::shell::units::seconds;
use crate::shell::{Details, Failure, Result, Session};
use clap::Args;
use serde::Serialize;

/// The default of `backup.keep`.
const KEEP: u32 = 3;

/// Arguments of `addon schedule`.
#[derive(Debug, Args)]
pub struct Schedule {
    #[command(flatten)]
    target: Target,
    /// The time between backups, such as 6h [default for a new add-on: 24h]
    #[arg(long, value_name = "TIME", value_parser = seconds::<u32>)]
    every: Option<u32>,
    /// Retain this many of the latest backups
    #[arg(long, value_name = "COUNT")]
    keep: Option<u32>,
    /// Also retain the last backup of this many days
    #[arg(long, value_name = "COUNT")]
    keep_daily: Option<u32>,
    /// Also retain the last backup of this many weeks
    #[arg(long, value_name = "COUNT")]
    keep_weekly: Option<u32>,
    /// Restore the database on another node automatically if its node is lost
    #[arg(long, value_name = "true|false")]
    failover: Option<bool>,
}

#[derive(Serialize)]
struct Settings {
    every_s: Option<u32>,
    keep: u32,
    keep_daily: u32,
    keep_weekly: u32,
    failover: bool,
}

pub(super) async fn schedule(session: &mut Session<'_>, wanted: Schedule) -> Result {
    let service = wanted.target.service_app(&session.client).await?;
    let app = session.client.app_get(&service).await?.value;
    if app.spec.backup.run.is_none() {
        return Err(Failure::Refused(format!(
            "{} has no data to back up",
            wanted.target
        )));
    }
    let mut spec = app.spec.clone();
    let backup = &mut spec.backup;
    backup.every_s = wanted.every.or(backup.every_s);
    backup.keep = wanted.keep.or(backup.keep);
    backup.keep_daily = wanted.keep_daily.or(backup.keep_daily);
    backup.keep_weekly = wanted.keep_weekly.or(backup.keep_weekly);
    backup.failover = wanted.failover.unwrap_or(backup.failover);
    if spec != app.spec {
        // `source` names the same archive, and also pins the hook's content.
        spec.archive = None;
        session
            .client
            .app_set(&service, &spec, Some(app.modified))
            .await?;
    }
    let shown = Settings {
        every_s: spec.backup.every_s,
        keep: spec.backup.keep.unwrap_or(KEEP),
        keep_daily: spec.backup.keep_daily.unwrap_or_default(),
        keep_weekly: spec.backup.keep_weekly.unwrap_or_default(),
        failover: spec.backup.failover,
    };
    session.output.show(&shown, |it| {
        Details::default()
            .field("every", it.every_s.map_or("no schedule".to_owned(), interval))
            .field("keep", it.keep)
            .field("keep daily", it.keep_daily)
            .field("keep weekly", it.keep_weekly)
            .field("failover", it.failover)
    })
}

/// As `--every` accepts it.
fn interval(seconds: u32) -> String {
    match seconds {
        _ if seconds.is_multiple_of(3600) => format!("{}h", seconds / 3600),
        _ if seconds.is_multiple_of(60) => format!("{}m", seconds / 60),
        _ => format!("{seconds}s"),
    }
}
