//! App data: which directory on which node is an app's data. An app that has data runs only there.
//!
//! The first node that finds data of an app claims it, under the ID of the parent directory (the *store*), which stays the same
//! if the machine joins again as another node. Nodes also report every other directory of the app. Each has an [`Identity`],
//! and an app starts only on the recorded one. While the node is unreachable, the app waits.
//!
//! Backups are among the files of the cluster. A restore unpacks one into a new directory, and a move does so with a backup
//! of the stopped app. Both end with a switch that is reverted if the app does not start (see [`Operation`]).
//!
//! Rows outlive their app, as its directories do.
//!
//! Owns the `app data`, `app backups`, `app directories`, `backup packs`, `wal batches`, `wal segments`, `wal archives`,
//! `wal flushes` and `data versions` tables.
//! Limits: [`PACKS_MAX`], [`PATH_BYTES_MAX`], [`REPORTED_MAX`].

mod activity;
mod archive;
mod backups;
mod check;
mod command;
mod copies;
mod coverage;
mod directories;
mod directory_command;
mod directory_event;
mod draft;
mod event;
mod failure;
mod load;
mod members;
mod nodes;
mod restores;
mod retention;
mod running;
mod shelf;
mod stored;
mod switch;
mod types;
mod verification;
mod versions;
mod wal;

pub use activity::{Activity, Work};
pub(crate) use activity::{admits, is_reverting, may_serve_on};
pub use archive::{
    Archive, ArchiveCommand, ArchiveEnd, ArchiveEvent, ArchiveWriter, Gap, GapCause, Position, Recovery,
    SEGMENT_BYTES, Segment, archive, archive_end, archiving, default_time, expires_at, first_break,
    is_behind_archive, needs_base, pending_flush, segments,
};
pub use backups::{
    Backup, BackupCommand, BackupEvent, Backups, HOLDERS, Restoring, UPLOADED, all_backups, backups, holder,
};
pub use check::broken_rules;
pub(crate) use check::check;
pub use command::{Command, Refusal, Reply, decide};
pub use copies::{DatabaseCopy, copy_holders, is_sibling};
pub use coverage::Coverage;
pub use directories::*;
pub use directory_command::DirectoryCommand;
pub use directory_event::DirectoryEvent;
pub use event::Event;
pub(crate) use event::evolve;
pub use failure::{Failure, LoadEnd, LoadOutcome, StartFailure};
pub use load::{Imported, Load, LoadSource, LoadStep};
pub use members::{member_ahead, nodes_of_other_members};
pub use nodes::{
    NodeRecord, StrandedData, apps_on, deleted_apps_on, handover, interruptions, is_external, needed_nodes,
    node_record, stranded, unplaceable,
};
pub use retention::retained;
pub use running::{Progress, progress, replacement};
pub use shelf::Shelf;
pub(crate) use shelf::reinstatement;
pub use stored::{
    Layout, PACKS_MAX, TaskFiles, backup_files, packs, release_expired, task_files, with_sizes,
};
pub(crate) use types::TABLES;
pub use types::*;
pub use verification::{Verification, VerifyOutcome, Verifying};
pub use versions::{Server, UpgradeSource, VersionChange, Versions, versions};
pub use wal::{Base, Chain, Replay, WalBatch, batches, can_recover_into, plan_replay};
