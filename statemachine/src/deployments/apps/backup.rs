//! How the data of an app are backed up.
//!
//! Texts that this file puts into refusals or events are frozen: see `compat::wording`.

use super::Refusal;
use super::container::refuse;
use super::validate::check_command;
use serde::{Deserialize, Serialize};

/// The default of [`Backup::keep`].
pub const BACKUPS_KEPT_DEFAULT: u32 = 3;
const KEPT_MAX: u32 = 100;

/// A change needs no deploy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backup {
    /// Whether the site's scheduled backups take the data along.
    pub scheduled: bool,
    /// The time between two backups of the app's own, in s.
    pub every_s: Option<u32>,
    /// Shell text that writes what is to be kept into `$DATA_DIR/backup`; without it, all of `$DATA_DIR` is copied.
    pub run: Option<String>,
    /// Shell text that reads `$DATA_DIR/backup` again.
    pub restore: Option<String>,
    /// How many backups are kept.
    pub keep: u32,
    /// Whether the app starts elsewhere from its last backup when its node is lost.
    pub failover: bool,
    /// For how many days the last backup is kept too. Stored by [`Spec`](super::Spec), as is the next field.
    #[serde(skip)]
    pub keep_daily: u32,
    #[serde(skip)]
    pub keep_weekly: u32,
}

impl Backup {
    /// Whether the app can start on a dump. Without `restore`, an app that writes dumps loads them itself.
    pub fn uses_dumps(&self) -> bool {
        self.run.is_some()
    }
}

impl Default for Backup {
    fn default() -> Self {
        Backup {
            scheduled: true,
            every_s: None,
            run: None,
            restore: None,
            keep: BACKUPS_KEPT_DEFAULT,
            failover: false,
            keep_daily: 0,
            keep_weekly: 0,
        }
    }
}

pub(super) fn check(backup: &Backup) -> Result<(), Refusal> {
    for (field, command) in [("backup.run", &backup.run), ("backup.restore", &backup.restore)] {
        command
            .as_ref()
            .map_or(Ok(()), |command| check_command(field, command))?;
    }
    for (field, count) in [
        ("backup.keep_daily", backup.keep_daily),
        ("backup.keep_weekly", backup.keep_weekly),
    ] {
        if count > KEPT_MAX {
            return refuse(field, "must be at most 100");
        }
    }
    match backup {
        Backup {
            run: None,
            restore: Some(_),
            ..
        } => refuse(
            "backup.restore",
            "it reads what `backup.run` writes: say that, too",
        ),
        Backup {
            every_s: Some(..10), ..
        } => refuse("backup.every_s", "it takes at least 10"),
        Backup {
            keep: 1..=KEPT_MAX, ..
        } => Ok(()),
        _ => refuse("backup.keep", "it takes 1 to 100"),
    }
}
