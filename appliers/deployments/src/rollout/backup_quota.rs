//! How large the next backup of an app may be.

use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::data;
use onward_statemachine::{Fault, View, files, settings};

/// The space for one backup.
pub(super) struct BackupQuota {
    /// `files.quota_mib`, in bytes.
    pub(super) files_quota: Option<u64>,
    /// The size of all files of the cluster.
    files_bytes: u64,
    /// The limit for all backups of the app.
    app_quota: Option<u64>,
    /// The size of the app's backups that are retained beside the new one.
    retained_bytes: u64,
}

impl BackupQuota {
    /// `app_quota` is `apps.backup_quota_mib` in bytes. Without it, an app may use half of the quota of all files.
    pub(super) fn read(view: &dyn View, app: &Name, app_quota: Option<u64>) -> Result<Self, Fault> {
        let quotas = settings::values_in_force(view, "files.quota_mib")?;
        let files_quota = quotas.iter().filter_map(|json| json.parse::<u64>().ok()).min();
        let files_quota = files_quota.map(|mib| mib.saturating_mul(1 << 20));
        let keep = apps::get(view, app)?.map_or(1, |row| row.spec.backup.keep);
        let backups = data::backups(view, app)?.kept;
        let retained = backups.iter().rev().take(keep.saturating_sub(1) as usize);
        Ok(BackupQuota {
            files_quota,
            files_bytes: files::total(view)?.bytes,
            app_quota: app_quota.or(files_quota.map(|quota| quota / 2)),
            retained_bytes: retained.map(|backup| backup.size).sum(),
        })
    }

    /// Checks a backup that has reached this size.
    pub(super) fn check(&self, bytes: u64) -> Result<(), String> {
        let mib = |bytes: u64| format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20));
        if let Some(quota) = self.app_quota
            && self.retained_bytes.saturating_add(bytes) > quota
        {
            return Err(format!(
                "the app's backups would exceed their quota of {}: the retained ones use {}, and the new one at least {}; \
                 lower `backup.keep`, or raise the setting `apps.backup_quota_mib`",
                mib(quota),
                mib(self.retained_bytes),
                mib(bytes)
            ));
        }
        if let Some(quota) = self.files_quota
            && self.files_bytes.saturating_add(bytes) > quota
        {
            return Err(format!(
                "the cluster's files would exceed their quota of {}: they use {}, and the backup at least {}; remove files, \
                 or raise the setting `files.quota_mib`",
                mib(quota),
                mib(self.files_bytes),
                mib(bytes)
            ));
        }
        Ok(())
    }
}
