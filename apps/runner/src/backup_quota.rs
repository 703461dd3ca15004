//! How large the next backup of an app may be.

use serde::{Deserialize, Serialize};

/// The space for one backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupQuota {
    /// `files.quota_mib`, in bytes.
    pub files_quota: Option<u64>,
    /// The size of all files of the cluster.
    pub files_bytes: u64,
    /// The limit for all backups of the app.
    pub app_quota: Option<u64>,
    /// The size of the app's backups that are retained beside the new one.
    pub retained_bytes: u64,
}

impl BackupQuota {
    /// Checks the whole size of an incremental backup, which also keeps the packs that it shares with expiring backups.
    pub(crate) fn check_alone(&self, bytes: u64) -> Result<(), String> {
        BackupQuota {
            files_quota: None,
            retained_bytes: 0,
            ..*self
        }
        .check(bytes)
    }

    /// Checks a backup that has reached this size.
    pub(crate) fn check(&self, bytes: u64) -> Result<(), String> {
        let mib = |bytes: u64| format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20));
        if let Some(quota) = self.app_quota
            && self.retained_bytes.saturating_add(bytes) > quota
        {
            return Err(format!(
                "app backup quota of {} exceeded: existing backups use {} and the new backup needs at \
                 least {}; lower `backup.keep`, delete backups with `onward app delete-backup`, or raise `apps.backup_quota_mib`",
                mib(quota),
                mib(self.retained_bytes),
                mib(bytes)
            ));
        }
        if let Some(quota) = self.files_quota
            && self.files_bytes.saturating_add(bytes) > quota
        {
            return Err(format!(
                "file storage quota of {} exceeded: existing files use {} and the backup needs at least \
                 {}; remove files or raise `files.quota_mib`",
                mib(quota),
                mib(self.files_bytes),
                mib(bytes)
            ));
        }
        Ok(())
    }
}
