//! The I/O that [`Backups`](super::Backups) needs.

use crate::failure::Failure;
use onward_node::BoxFuture;
use onward_runner_drivers::{Handle, InstanceId};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{
    Backup, DatabaseCopy, Identity, Position, Segment, TaskFiles, WalBatch,
};
use onward_statemachine::files::Digest;
use onward_statemachine::{Millis, Revision};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

/// Work whose error is shown to the app's owner.
pub type Copying<'a, T> = BoxFuture<'a, Result<T, String>>;

/// Copies data between the directories of one machine and the cluster's files.
pub trait Copier: Send + Sync + 'static {
    /// Runs `backup.run` beside a replica, and checks that it has written a dump.
    fn dump<'a>(&'a self, id: &'a InstanceId, command: &'a str) -> Copying<'a, ()>;

    /// Runs `backup.restore` beside a replica, and returns the end of its output.
    fn load<'a>(
        &'a self,
        id: &'a InstanceId,
        command: &'a str,
    ) -> BoxFuture<'a, Result<Option<String>, Failure>>;

    /// The earliest time to which WAL can advance the last dump in an app's directory.
    fn consistent_at(&self, app: &Name) -> Option<Millis>;

    /// The last WAL file in that dump.
    fn end_of_base<'a>(&'a self, app: &'a Name) -> Copying<'a, Option<Position>>;

    /// The newest WAL file that the database in an app's directory has written to.
    fn newest_wal<'a>(&'a self, app: &'a Name) -> Copying<'a, Option<Segment>>;

    /// Stores an app's directory, or only its dump, while its writers are paused.
    fn pack<'a>(&'a self, app: &'a Name, is_dump: bool, paused: Writers) -> Copying<'a, Archive>;

    /// Stores a copy of a database as a backup of `app`, while its writers are paused.
    fn pack_copy<'a>(
        &'a self,
        app: &'a Name,
        copy: &'a DatabaseCopy,
        paused: Writers,
    ) -> Copying<'a, Archive>;

    /// Unpacks a backup beside the app's directory, unless an earlier attempt has, and returns its path.
    fn unpack<'a>(&'a self, restoration: &'a Restoration) -> Copying<'a, PathBuf>;

    /// Replaces the app's directory with a backup in one step, as restores do below feature level 12.
    fn replace<'a>(&'a self, restoration: &'a Restoration) -> Copying<'a, ()>;

    fn has_spooled_wal<'a>(&'a self, app: &'a Name) -> Copying<'a, bool>;

    /// Stores the oldest consecutive files in a database's spool, or first those between `end` and them that the database has.
    fn store_wal<'a>(&'a self, app: &'a Name, end: Option<Segment>) -> Copying<'a, Option<StoredWal>>;

    /// How long the oldest complete WAL file has been waiting.
    fn wal_backlog<'a>(&'a self, app: &'a Name) -> BoxFuture<'a, Duration>;
}

/// What writes to a directory.
#[derive(Clone, Default)]
pub struct Writers {
    pub replicas: Vec<Handle>,
    /// The apps whose jobs and other commands do.
    pub commands: BTreeSet<Name>,
}

/// A backup among the cluster's files.
pub struct Archive {
    /// The archive, or the index of an incremental backup.
    pub digest: Digest,
    pub size: u64,
    /// The packs, which are already held, and the size of the archive.
    pub incremental: Option<(Vec<Digest>, u64)>,
}

/// A backup to unpack.
#[derive(Clone)]
pub struct Restoration {
    pub app: Name,
    /// The revision of the request.
    pub since: Revision,
    pub backup: Backup,
    pub files: TaskFiles,
    pub is_contained: bool,
}

/// WAL files that are among the cluster's files, and still in the spool.
pub struct StoredWal {
    pub directory: Identity,
    pub batch: WalBatch,
    pub segments: Vec<Segment>,
    pub size: u64,
    /// Deletes them from the spool when it is awaited.
    pub delete: Copying<'static, ()>,
}
