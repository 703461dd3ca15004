//! The record that a caller was given access to data. Other reads leave no event.

use crate::core::Millis;
use serde::{Deserialize, Serialize};

/// A way to read or change data without a command in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// A command or a shell in a replica.
    Exec,
    /// A command or a shell in a one-off instance.
    Run,
    /// A connection to an app's port.
    Connect,
    AppDownload,
    ClusterBackup,
    StorageExport,
}

impl Action {
    pub fn name(self) -> &'static str {
        match self {
            Action::Exec => "exec",
            Action::Run => "run",
            Action::Connect => "connect",
            Action::AppDownload => "app_download",
            Action::ClusterBackup => "cluster_backup",
            Action::StorageExport => "storage_export",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataAccess {
    pub action: Action,
    /// The name of the app or the storage; empty for the cluster.
    pub object: String,
    /// When access was granted, if that was before the log could record it.
    pub granted_at: Option<Millis>,
}

impl DataAccess {
    pub fn app(&self) -> Option<&str> {
        match self.action {
            Action::Exec | Action::Run | Action::Connect | Action::AppDownload => Some(&self.object),
            Action::ClusterBackup | Action::StorageExport => None,
        }
    }
}
