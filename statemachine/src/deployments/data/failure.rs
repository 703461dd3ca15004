//! Why a backup, a restore or an import has failed. Only the output of programs is stored as text.

use super::{Backups, Directories};
use crate::core::{Millis, NodeId};
use crate::deployments::apps::Name;
use crate::deployments::instances::{REASON_BYTES_MAX, bounded};
use serde::{Deserialize, Serialize};
use std::fmt;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Failure {
    #[error("it was canceled; nothing was changed")]
    Canceled,
    #[error("the new data directory has disappeared; nothing was changed")]
    CopyGone,
    #[error("the app is back on its previous data, because {}", .0.cause())]
    Reverted(StartFailure),
    #[error("the app still has no usable data, because {}", .0.cause())]
    StillUnusable(StartFailure),
    #[error("backup failed: node {0} is unavailable")]
    NodeUnavailable(NodeId),
    #[error("backup failed: the add-on's service app is not running; retry after `onward app start {0}`")]
    ServiceNotRunning(Name),
    #[error("cannot back up the database's present data; nothing was changed")]
    NotSaved,
    #[error("the restore or move was canceled, because the cluster itself was restored")]
    ClusterRestored,
    #[error("{0}")]
    Load(LoadEnd),
    #[error("the server has restarted during the upgrade; nothing was changed")]
    ServerRestarted,
}

/// Why an app did not start on new data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum StartFailure {
    #[error("it was canceled")]
    Canceled,
    #[error("node {0} is unreachable")]
    Unreachable(NodeId),
    /// The reason of its rollout, or of its pending replica.
    #[error("{0}")]
    Rollout(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoadOutcome {
    Loaded,
    /// The hook did not start in time.
    Expired,
    /// The backup cannot be read.
    Unreadable,
    /// The hook has changed nothing.
    Rejected,
    Interrupted,
    Failed,
    /// The hook has failed, and has then loaded the previous data.
    Reverted,
}

/// How the load of a dump has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadEnd {
    pub outcome: LoadOutcome,
    pub is_import: bool,
    /// The backup of the data from before.
    pub saved: Option<u64>,
    /// The hook's notes or error.
    pub output: String,
}

impl StartFailure {
    /// Why a switch was reverted.
    fn cause(&self) -> String {
        match self {
            StartFailure::Canceled => "the operation was canceled".to_owned(),
            failure => format!("it did not start on the new data: {failure}"),
        }
    }

    pub(super) fn bounded(&self) -> Self {
        match self {
            StartFailure::Rollout(reason) => StartFailure::Rollout(bounded(reason, REASON_BYTES_MAX)),
            other => other.clone(),
        }
    }
}

impl LoadOutcome {
    pub fn is_unchanged(self) -> bool {
        matches!(
            self,
            LoadOutcome::Expired | LoadOutcome::Unreadable | LoadOutcome::Rejected
        )
    }
}

impl fmt::Display for LoadEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let output = &self.output;
        let noun = if self.is_import { "import" } else { "restore" };
        let check = "check the database, and if it is incomplete,";
        let advice = match (self.outcome, self.saved) {
            (LoadOutcome::Reverted, Some(saved)) => {
                format!("the database was returned to its previous data from backup {saved}")
            }
            (_, Some(saved)) => format!("{check} restore backup {saved}, which has its previous data"),
            (_, None) => format!("{check} import the dump again"),
        };
        match self.outcome {
            LoadOutcome::Loaded => f.write_str(output),
            LoadOutcome::Expired => f.write_str("the add-on's hook did not start; nothing was changed"),
            LoadOutcome::Unreadable => write!(f, "{output}; nothing was changed"),
            LoadOutcome::Rejected => write!(f, "the add-on rejected the dump: {output}"),
            LoadOutcome::Interrupted => write!(f, "the {noun} was interrupted and is not retried; {advice}"),
            LoadOutcome::Failed | LoadOutcome::Reverted => {
                write!(
                    f,
                    "the {noun} failed and is not retried; {advice}; the hook reported: {output}"
                )
            }
        }
    }
}

impl Directories {
    /// When the app last did not start on the data that was to replace its lost data, if nothing has failed since.
    pub fn unusable_at(&self, backups: &Backups) -> Option<Millis> {
        let (at, reported) = backups.failure.as_ref()?;
        let is_unusable = matches!(
            self.last_failure,
            Some(Failure::StillUnusable(StartFailure::Rollout(_)))
        );
        (is_unusable && reported.is_empty()).then_some(*at)
    }

    /// As [`describe_failure`](Directories::describe_failure), except for a cancellation that has left the app as it was.
    pub fn describe_fault(&self, backups: &Backups) -> Option<String> {
        let is_canceled = backups
            .failure
            .as_ref()
            .is_some_and(|(_, reported)| reported.is_empty())
            && matches!(
                self.last_failure,
                Some(Failure::Canceled | Failure::Reverted(StartFailure::Canceled))
            );
        self.describe_failure(backups).filter(|_| !is_canceled)
    }

    /// Why the last backup or restore failed. [`Backups`] has the text if a node has reported it, and is otherwise blank.
    pub fn describe_failure(&self, backups: &Backups) -> Option<String> {
        let (_, reported) = backups.failure.as_ref()?;
        match &self.last_failure {
            Some(failure) if reported.is_empty() => Some(failure.to_string()),
            _ => Some(reported.clone()),
        }
    }
}
