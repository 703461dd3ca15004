use crate::{BoxFuture, CallError, Freshness, ReadError};
use onward_statemachine::backup::Header;
use onward_statemachine::{Millis, Revision};

/// Why a backup does not begin.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    /// This node takes as many backups as it may at a time.
    #[error("too many backups in progress on this node (maximum {max}); try again when one has finished")]
    Busy { max: usize },
    /// The replica could not be copied.
    #[error("cannot copy this node's state for the backup: {0}")]
    Failed(String),
    /// The replica is not as fresh as asked, or no majority confirmed its state.
    #[error(transparent)]
    Read(#[from] ReadError),
}

/// A backup under way, in the format of [`onward_statemachine::backup`]. Dropping it ends it.
pub trait BackupPieces: Send + 'static {
    /// The next bytes; `None` after the last, or when the reader was too slow; an error where the backup broke off.
    fn next(&mut self) -> BoxFuture<'_, Option<Result<Vec<u8>, CallError>>>;
}

/// A backup that has begun.
pub struct Backup {
    pub header: Header,
    pub pieces: Box<dyn BackupPieces>,
}

/// Takes backups of this node's replica, while it serves.
pub trait Backups: Send + Sync + 'static {
    /// Begins a backup of this node's state, as fresh as asked; for a linearizable one, a majority confirms the state first.
    /// A reader that takes no piece for `patience_ms` is dropped: until then the backup occupies one of the few places, and
    /// keeps files on the disk that the state no longer needs.
    fn take(&self, freshness: Freshness, patience_ms: u64) -> BoxFuture<'_, Result<Backup, BackupError>>;
}

/// A backup that was stored on schedule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScheduledBackup {
    /// The backup's name at the destination.
    pub name: String,
    pub revision: Revision,
    /// The clock of the cluster when it was taken.
    pub taken_at: Millis,
    /// How long ago that was, in ms; at least as long as this node has known of it.
    pub age_ms: u64,
}

/// The state of scheduled backups, as this node knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScheduleStatus {
    /// The destination, without any secret.
    pub destination: String,
    /// The interval between backups, in ms.
    pub interval_ms: u64,
    pub keep: usize,
    /// The number of backups at the destination when this node last listed it.
    pub kept: usize,
    /// The newest backup.
    pub newest: Option<ScheduledBackup>,
    /// Whether the destination is on this host, so that the backups are lost with it.
    pub is_local: bool,
    /// Whether this node is taking a backup.
    pub running: bool,
    /// The number of backups that this node took since it started.
    pub taken: u64,
    /// The number of backups that failed.
    pub failures: u64,
    /// The last error, unless a backup succeeded since.
    pub error: Option<String>,
    /// The age of the newest backup, in ms; without any, how long this node has run the schedule.
    pub last_success_age_ms: u64,
}

/// Reports the state of scheduled backups.
pub trait Schedule: Send + Sync + 'static {
    /// `None` while no backups are scheduled.
    fn status(&self) -> Option<ScheduleStatus>;
}
