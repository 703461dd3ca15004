//! Restoring: makes the data directory of the first member of a new cluster from a backup file.
//!
//! The new cluster has an id of its own, and its member gets an id that no node of the old cluster ever had. So
//! nothing of one cluster can be taken for the other's: peers refuse each other, processes have another mark, and apps
//! that the backup assigns to the old nodes run on none of the new ones. Revisions skip ahead. The
//! other members join the first ([`crate::Join`]); none is restored beside it, since two members that start from one
//! file would each form a cluster.
//!
//! Before the first start, commands of the ordinary kind adapt the rows to the new cluster. They go through
//! [`apply`](onward_statemachine::apply), and the journal shows them with the actor `restore:NAME@REVISION`:
//! - unfinished destructive work is paused, and a drill is recorded ([`recovery`]);
//! - every number that clients may have seen is advanced;
//! - instances of apps have ended, since no node of this cluster runs them; its leader starts them anew;
//! - services with a TTL that was valid when the backup was taken have their whole TTL to renew;
//! - the new member's id is allocated.
//!
//! Until the last step a file `restoring` keeps a node from starting in the directory, and if anything fails, all of
//! it is deleted.

use super::restore_fixups::{Origin, Settling};
use super::{LoadError, applied_of, load};
use crate::counters::Counters;
use crate::log::disk::{LogDisk, Write};
use crate::log::watermark::Watermark;
use crate::node::StartError;
use crate::node::environment::Environment;
use crate::node::identity::{self, Identity, RESTORING};
use crate::state::database::StateDisk;
use crate::state::{State, point_at};
use crate::types::{LogId, PeerNode, Vote};
use onward_statemachine::backup::{Header, Summary};
use onward_statemachine::recovery::{self, Cause, Drill, Work};
use onward_statemachine::{
    Actor, Command, Fault, Millis, NodeId, Refusal, Revision, View, backup_checksum, check, system,
};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use uuid::Uuid;

/// Entries of a fresh file system, which do not count.
const LOST_FOUND: &str = "lost+found";

/// The source and target of a restore.
#[derive(Debug, Clone)]
pub struct Restore {
    /// The backup.
    pub file: PathBuf,
    /// The data directory: empty, or not created yet.
    pub data_dir: PathBuf,
    /// The name of the new cluster; by default that of the old one.
    pub cluster_name: Option<String>,
    /// Where peers will reach the member, `host:port`.
    pub peer_address: String,
    /// Where its API will be reached, `http://host:port`.
    pub http_url: String,
    /// Whether the new cluster is a drill, with its apps stopped.
    pub drill: bool,
    /// Whether a drill rejects the tokens in the backup.
    pub suspend_tokens: bool,
}

/// A data directory that was made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Restored {
    pub backup: Summary,
    /// The new cluster.
    pub cluster_id: Uuid,
    pub cluster_name: String,
    pub node: NodeId,
    /// Its revision, including the commands of the restore.
    pub revision: Revision,
    /// Instances of apps that were ended.
    pub instances_ended: usize,
    /// Instances of services whose TTL was renewed.
    pub services_renewed: usize,
    /// Apps that were stopped.
    pub apps_stopped: usize,
    pub paused: Vec<Work>,
}

#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The file is no complete backup.
    #[error("{file}: {reason}", file = .file.display())]
    File { file: PathBuf, reason: String },
    /// The backup needs a later release.
    #[error(
        "{file}: the backup requires feature level {found}, but this version of Onward supports up to \
         {known}; restore it with version {release} or later", file = .file.display()
    )]
    Newer {
        file: PathBuf,
        found: u32,
        /// The level of this release.
        known: u32,
        release: String,
    },
    /// The directory is not empty.
    #[error(
        "{path} is not empty (it contains `{found}`); restore into a new or empty directory", path = .path.display()
    )]
    NotEmpty { path: PathBuf, found: String },
    /// The rows break the rules of the state.
    #[error("{file}: the backup failed the consistency check (violations: {count}); first violation: {first}", file = .file.display())]
    Unsound {
        file: PathBuf,
        count: usize,
        /// One of them.
        first: String,
    },
    /// What the new cluster has of its own does not fit.
    #[error("{0}")]
    Unfit(String),
    /// A command of the restore itself was refused.
    #[error("cannot prepare the restored data for use in the new cluster: {0}")]
    Refused(Box<Refusal>),
    /// The state failed.
    #[error("the restored state is invalid: {0}")]
    Fault(#[from] Fault),
    /// The directory cannot be used.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The directory cannot be written.
    #[error("cannot write to {path}: {error}; nothing was restored", path = .path.display())]
    Io { path: PathBuf, error: io::Error },
}

/// Commands by which the state is made fit for the new cluster, or why it cannot be.
pub type Fit<'a> = &'a mut dyn FnMut(&dyn View) -> Result<Vec<Command>, String>;

/// Makes a data directory out of a backup; `progress` hears how many rows are restored.
///
/// # Errors
/// See [`RestoreError`]. The directory is then as it was before.
pub fn restore(
    options: &Restore,
    fit: Fit<'_>,
    progress: &mut dyn FnMut(u64),
) -> Result<Restored, RestoreError> {
    restore_on(&Environment::machine(), options, fit, progress)
}

fn restore_on(
    environment: &Environment,
    options: &Restore,
    fit: Fit<'_>,
    progress: &mut dyn FnMut(u64),
) -> Result<Restored, RestoreError> {
    let dir = &options.data_dir;
    let was_there = environment.files.exists(dir);
    check_empty(environment, dir)?;
    let lock = identity::lock(&*environment.files, dir)?;
    let restored = Restoring { environment, options }.run(fit, progress);
    if restored.is_err() {
        let cleared = match was_there {
            false => environment.files.remove_dir(dir),
            true => clear(environment, dir),
        };
        cleared.map_err(unwritable(dir))?;
    }
    drop(lock);
    restored.map_err(|error| error.of(options))
}

fn check_empty(environment: &Environment, dir: &Path) -> Result<(), RestoreError> {
    if !environment.files.exists(dir) {
        return Ok(());
    }
    let listed = environment.files.list(dir).map_err(unwritable(dir))?;
    match listed.into_iter().find(|entry| entry.name != LOST_FOUND) {
        Some(entry) => Err(RestoreError::NotEmpty {
            path: dir.to_owned(),
            found: entry.name,
        }),
        None => Ok(()),
    }
}

fn clear(environment: &Environment, dir: &Path) -> io::Result<()> {
    for entry in environment.files.list(dir)? {
        let path = dir.join(&entry.name);
        match entry.is_dir {
            _ if entry.name == LOST_FOUND => {}
            true => environment.files.remove_dir(&path)?,
            false => environment.files.remove_file(&path)?,
        }
    }
    Ok(())
}

impl From<LoadError> for RestoreError {
    fn from(error: LoadError) -> Self {
        match error {
            LoadError::Write(error) => unwritable(Path::new(""))(error),
            LoadError::Read(_) | LoadError::Damage(_) => RestoreError::File {
                file: PathBuf::new(),
                reason: error.to_string(),
            },
        }
    }
}

impl RestoreError {
    /// Adds the paths that an error is about.
    fn of(mut self, options: &Restore) -> Self {
        match &mut self {
            RestoreError::File { file, .. } => file.clone_from(&options.file),
            RestoreError::Io { path, .. } if path.as_os_str().is_empty() => {
                path.clone_from(&options.data_dir);
            }
            _ => {}
        }
        self
    }
}

/// An error of writing to this path.
pub(super) fn unwritable(path: &Path) -> impl Fn(io::Error) -> RestoreError {
    let path = path.to_owned();
    move |error| RestoreError::Io {
        path: path.clone(),
        error,
    }
}

/// Creates an empty log that continues after the state's last entry, and a snapshot for the members that join.
pub(super) fn begin_log(environment: &Environment, dir: &Path, last: LogId, vote: Vote) -> io::Result<()> {
    let log = LogDisk::open(&environment.files, &dir.join("log"), environment.log)?;
    log.write(
        &[
            Write::Purge(last),
            Write::Committed(Some(last)),
            Write::Vote(vote),
        ],
        true,
    )?;
    drop(log);
    Watermark::open(&*environment.files, &dir.join("watermark"))?;
    let counters = Arc::new(Counters::default());
    State::open(
        dir,
        environment.files.clone(),
        environment.stores.clone(),
        counters,
    )?
    .cover(None)
}

/// A restore in progress.
struct Restoring<'a> {
    environment: &'a Environment,
    options: &'a Restore,
}

impl Restoring<'_> {
    fn run(&self, fit: Fit<'_>, progress: &mut dyn FnMut(u64)) -> Result<Restored, RestoreError> {
        let (files, dir) = (&*self.environment.files, &self.options.data_dir);
        let at_dir = unwritable(dir);
        let note = dir.join(RESTORING);
        files.create(&note, b"").map_err(&at_dir)?;
        files.sync_dir(dir).map_err(&at_dir)?;

        let states = dir.join("state");
        files.create_dir(&states).map_err(&at_dir)?;
        point_at(files, &states, 1).map_err(&at_dir)?;
        let disk = self
            .environment
            .stores
            .open_state(&states.join("1"))
            .map_err(&at_dir)?;
        let summary = load(
            &self.options.file,
            &*disk,
            &mut |header| self.check_header(header),
            progress,
        )?;
        self.check(&*disk, &summary)?;
        let (restored, last, vote) = self.settle(&*disk, fit, summary)?;
        disk.flush().map_err(&at_dir)?;
        drop(disk);
        begin_log(self.environment, dir, last, vote).map_err(&at_dir)?;
        let identity = Identity {
            cluster_id: restored.cluster_id,
            cluster_name: restored.cluster_name.clone(),
            node: restored.node,
        };
        identity::write(files, dir, &identity)?;
        files.remove_file(&note).map_err(&at_dir)?;
        files.sync_dir(dir).map_err(&at_dir)?;
        Ok(restored)
    }

    /// Adapts the state to the new cluster. Also returns its last entry and its vote.
    fn settle(
        &self,
        disk: &dyn StateDisk,
        fit: Fit<'_>,
        backup: Summary,
    ) -> Result<(Restored, LogId, Vote), RestoreError> {
        let (options, header) = (self.options, &backup.header);
        let origin = Origin {
            actor: Actor::new(&format!("restore:{}@{}", header.cluster_name, header.revision)),
            reason: "the cluster was restored from a backup",
            last: applied_of(header),
            copied_at: Some(Millis(header.taken_at_ms)),
        };
        let now = self.environment.clock.now();
        let mut settling = Settling::new(&options.data_dir, disk, now, origin, NodeId(header.node_max))?;
        let drill = options.drill.then_some(Drill {
            suspends_tokens: options.suspend_tokens.then_some(Revision(header.revision)),
            copied_at: settling.copied_at,
        });
        settling.skip_revisions(Cause::Restore, drill, disk.read(recovery::interruptions)?)?;
        settling.allocate_node()?;
        for command in disk.read(|view| Ok(fit(view)))?.map_err(RestoreError::Unfit)? {
            settling.land(command)?;
        }
        let adapted = settling.adapt()?;
        settling.end_invitations()?;
        let apps_stopped = if options.drill { settling.stop_apps()? } else { 0 };
        let node = PeerNode {
            peer: options.peer_address.clone(),
            http: options.http_url.clone(),
        };
        settling.become_member([(settling.node.0, node)].into())?;
        let restored = Restored {
            cluster_id: Uuid::new_v4(),
            cluster_name: options
                .cluster_name
                .clone()
                .unwrap_or_else(|| header.cluster_name.clone()),
            backup,
            node: settling.node,
            revision: Revision(settling.last.index),
            instances_ended: adapted.instances_ended,
            services_renewed: adapted.services_renewed,
            apps_stopped,
            paused: disk.read(recovery::paused)?,
        };
        Ok((restored, settling.last, settling.vote()))
    }

    fn check_header(&self, header: &Header) -> Result<(), RestoreError> {
        if header.feature_level > system::supported_level() {
            return Err(RestoreError::Newer {
                file: self.options.file.clone(),
                found: header.feature_level,
                known: system::supported_level(),
                release: header.release.clone(),
            });
        }
        Ok(())
    }

    /// Checks that the rows were written as they were read, and follow the rules.
    fn check(&self, disk: &dyn StateDisk, summary: &Summary) -> Result<(), RestoreError> {
        let file = || self.options.file.clone();
        let (found, violations) =
            disk.read(|view| Ok((backup_checksum::state_hash(view)?, check::check(view)?)))?;
        let said = &summary.trailer.state_hash;
        if format!("{found:016x}") != *said {
            return Err(RestoreError::File {
                file: file(),
                reason: format!(
                    "state hash mismatch: the restored data has {found:016x}, but the backup records {said}"
                ),
            });
        }
        match violations.first() {
            Some(first) => Err(RestoreError::Unsound {
                file: file(),
                count: violations.len(),
                first: format!("{}: {}", first.area, first.what),
            }),
            None => Ok(()),
        }
    }
}
