//! The section `[backup]` of a server's configuration.

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// Scheduled backups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Backup {
    /// The interval between backups, in seconds; 0 turns scheduled backups off.
    pub interval_s: u64,
    /// The number of backups to keep; older backups of this cluster are deleted once a newer one is complete.
    pub keep: usize,
    /// The directory in which backups are stored, preferably one that all members see.
    pub directory: Option<PathBuf>,
    /// An S3-compatible store for the backups, instead of `directory`.
    pub s3: Option<onward_s3::Config>,
}

impl Default for Backup {
    fn default() -> Self {
        Backup {
            interval_s: 0,
            keep: 7,
            directory: None,
            s3: None,
        }
    }
}

impl Backup {
    /// Checks that the settings are consistent.
    pub fn check(&self) -> Result<()> {
        ensure!(self.keep >= 1, "backup.keep: must be at least 1");
        let destinations = usize::from(self.directory.is_some()) + usize::from(self.s3.is_some());
        ensure!(
            destinations == usize::from(self.interval_s > 0) || (destinations == 1 && self.interval_s == 0),
            "backup: scheduled backups require exactly one destination; set either `backup.directory` or \
             `backup.s3.endpoint`"
        );
        self.s3.as_ref().map_or(Ok(()), |s3| s3.check("backup.s3"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_destination_is_named() {
        let check = |text: &str| toml::from_str::<Backup>(text).expect("TOML").check();
        assert!(check("").is_ok());
        assert!(check("interval_s = 60\ndirectory = '/b'").is_ok());
        assert!(check("interval_s = 60").is_err());
        assert!(check("interval_s = 60\nkeep = 0\ndirectory = '/b'").is_err());
        let s3 = |endpoint: &str| {
            check(&format!(
                "interval_s = 60\n[s3]\nendpoint = '{endpoint}'\nbucket = 'b'"
            ))
        };
        assert!(s3("https://s3.example").is_ok());
        assert!(s3("s3.example").is_err());
        assert!(s3("https://me:secret@s3.example").is_err());
        assert!(
            check("interval_s = 60\ndirectory = '/b'\n[s3]\nendpoint = 'http://h'\nbucket = 'b'").is_err()
        );
    }
}
