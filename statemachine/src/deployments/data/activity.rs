//! What is in progress on an app's data, and which other work that excludes.

use super::{Backups, Directories, Operation, SAFEGUARDS_FEATURE_LEVEL, backups, directories};
use crate::core::{Fault, NodeId, View};
use crate::deployments::apps::{self, Name};
use crate::log::system;

/// A verification excludes nothing, because it works on a copy. Any replacement supersedes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Activity {
    Idle,
    Backup,
    /// A restored dump waits until someone starts the app.
    AwaitingStart,
    /// A restore, undo, move, failover, switch, rebuild, import or upgrade.
    Replacement,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Work {
    /// A backup, a verification, a replacement, or the deletion of a backup or a copy. A second backup is queued.
    Request,
    /// A database's switchover, automatic rebuild or upgrade, or the removal of its standbys.
    DatabaseChange,
    /// A scheduled verification, the rebalancing of replicas, or the creation of a database's standbys.
    Maintenance,
}

impl Activity {
    pub fn of(row: &Directories, backups: &Backups) -> Activity {
        if backups.restoring.is_some() || row.load().is_some() {
            Activity::Replacement
        } else if row.operation.is_some() {
            Activity::AwaitingStart
        } else if backups.asked.is_some() {
            Activity::Backup
        } else {
            Activity::Idle
        }
    }

    /// Whether the work may begin now.
    pub fn admits(self, work: Work) -> bool {
        match self {
            Activity::Idle => true,
            Activity::Backup => matches!(work, Work::Request | Work::DatabaseChange),
            Activity::AwaitingStart => work == Work::Request,
            Activity::Replacement => false,
        }
    }
}

/// As [`Activity::admits`], for the commands of add-ons.
pub(crate) fn admits(view: &dyn View, app: &Name, work: Work) -> Result<bool, Fault> {
    let (row, mut backups) = (directories(view, app)?, backups(view, app)?);
    // These commands used to ignore a restore that began below feature level 12.
    if system::gate(view)?.feature_level < SAFEGUARDS_FEATURE_LEVEL {
        backups.restoring = None;
    }
    Ok(Activity::of(&row, &backups).admits(work))
}

/// Whether an app is about to return to its previous data. No replica may begin to serve then, because its directory is
/// going to be deleted.
pub(crate) fn is_reverting(view: &dyn View, app: &Name) -> Result<bool, Fault> {
    Ok(system::gate(view)?.feature_level >= SAFEGUARDS_FEATURE_LEVEL
        && matches!(directories(view, app)?.operation, Some(Operation::Revert { .. })))
}

/// Whether a replica may begin to serve on a node. Its writes would be lost if the app's data was found elsewhere meanwhile.
pub(crate) fn may_serve_on(view: &dyn View, app: &Name, node: NodeId) -> Result<bool, Fault> {
    if system::gate(view)?.feature_level < SAFEGUARDS_FEATURE_LEVEL {
        return Ok(true);
    }
    let home = super::get(view, &apps::data_owner(view, app)?)?;
    Ok(!is_reverting(view, app)? && home.is_none_or(|data| data.node == node))
}
