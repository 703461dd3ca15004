//! Upgrades of Onward itself, for clients.

use crate::endpoints::{
    UPGRADE_CHECK, UPGRADE_CONFIRM, UPGRADE_GET, UPGRADE_RESUME, UPGRADE_ROLLBACK, UPGRADE_START,
};
use crate::transport::{Answer, Client, Done};
use crate::wire::upgrades::{Checked, Start, Upgrade};

/// Upgrades of Onward itself.
impl Client {
    /// Reads the current or most recent upgrade.
    pub async fn upgrade_get(&self) -> Answer<Upgrade> {
        self.read(UPGRADE_GET.call()).await
    }

    /// Checks that an upgrade could start, and lists the files to upload.
    pub async fn upgrade_check(&self, start: &Start) -> Answer<Checked> {
        self.call(UPGRADE_CHECK.call().read_only().json(start)).await
    }

    /// Starts an upgrade, or resumes the upgrade to the same release.
    pub async fn upgrade_start(&self, start: &Start) -> Done {
        self.call(UPGRADE_START.call().json(start)).await
    }

    /// Retries whatever has failed.
    pub async fn upgrade_resume(&self) -> Done {
        self.call(UPGRADE_RESUME.call()).await
    }

    /// Makes the upgrade permanent.
    pub async fn upgrade_confirm(&self) -> Done {
        self.call(UPGRADE_CONFIRM.call()).await
    }

    /// Returns all nodes to their previous version.
    pub async fn upgrade_rollback(&self) -> Done {
        self.call(UPGRADE_ROLLBACK.call()).await
    }
}
