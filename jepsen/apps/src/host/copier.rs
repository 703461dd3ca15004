//! The runner's [`Copier`], between a simulated volume and the cluster's files.

use super::disk::path_of;
use super::volume::{Dump, Files};
use super::{Daemon, Trouble};
use crate::postgres::{Recovery, Segment, Spool};
use crate::site::State;
use onward_node::BoxFuture;
use onward_runner::decisions::{self, Copier, Copying, Disk, Failure, Restoration, StoredWal, Writers};
use onward_runner::{Link, Receipt, Report};
use onward_runner_drivers::InstanceId;
use onward_runner_host::data::{Content, Marker};
use onward_statemachine::Millis;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{
    self, DIRECTORIES_FEATURE_LEVEL, DatabaseCopy, Identity, Position, TaskFiles, WalBatch,
};
use onward_statemachine::files::{self, Digest};
use rand::RngExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

const SIZE: u64 = 100;
const BATCH_FILES_MAX: usize = 16;

/// The content of one of the cluster's files.
#[derive(Clone)]
pub enum Archive {
    Backup {
        files: Box<Files>,
        /// Whether the files changed while they were copied.
        is_torn: bool,
    },
    Wal(Vec<Arc<Segment>>),
}

impl State {
    fn store(&mut self, archive: Archive) -> Digest {
        let digest = Digest(self.random.random());
        self.files.insert(digest, archive);
        digest
    }

    fn check_is_held(&self, digest: Digest) -> Result<(), String> {
        let content = self.read(|view| files::content(view, &digest));
        content
            .map(drop)
            .ok_or_else(|| "a file was not found on any member".to_owned())
    }

    pub fn stored(&self, digest: Digest) -> Result<&Archive, String> {
        self.check_is_held(digest).map(|()| &self.files[&digest])
    }

    /// What a node gets if it unpacks a backup.
    pub fn unpacked(&self, digest: Digest, task: &TaskFiles) -> Result<Files, String> {
        let Archive::Backup { files, .. } = self.stored(digest)? else {
            unreachable!("a backup is not WAL")
        };
        let mut files = Files::clone(files);
        match task {
            TaskFiles::None | TaskFiles::Copy(_) => {}
            TaskFiles::Incremental { packs, .. } => {
                packs.iter().try_for_each(|(pack, _)| self.check_is_held(*pack))?;
            }
            TaskFiles::ExpiredWal => return Err("the archived log has expired meanwhile".to_owned()),
            TaskFiles::Wal { batches, target } => {
                let mut wal = Spool::new();
                for batch in batches {
                    let Archive::Wal(segments) = self.stored(*batch)? else {
                        unreachable!("a batch is WAL")
                    };
                    wal.extend(segments.iter().map(|it| (it.name, (Arc::clone(it), Millis(0)))));
                }
                files.recovery = Some(Recovery { target: *target, wal });
            }
        }
        Ok(files)
    }
}

pub(super) struct SimulatedCopier {
    pub(super) daemon: Daemon,
    pub(super) link: Arc<dyn Link>,
}

/// Resumes the writers when it is dropped.
struct Pause<'a>(&'a Daemon, Writers);

impl Pause<'_> {
    fn set(&self, is_paused: bool) {
        let Pause(daemon, Writers { replicas, commands }) = self;
        if let Some(host) = daemon.site.lock().hosts.get_mut(daemon.host) {
            let paused = host
                .processes
                .iter_mut()
                .filter(|(id, _)| replicas.iter().any(|it| it.id() == *id));
            paused.for_each(|(_, process)| process.is_paused = is_paused);
            host.paused_commands.retain(|app| !commands.contains(app));
            host.paused_commands
                .extend(commands.iter().filter(|_| is_paused).cloned());
        }
    }
}

impl Drop for Pause<'_> {
    fn drop(&mut self) {
        self.set(false);
    }
}

/// The next batch of a directory, as the runner packs it.
fn next_batch(files: &Files, end: Option<data::Segment>) -> Option<(Vec<Arc<Segment>>, Millis)> {
    let (first, _) = files.spool.values().next()?;
    if let Some((cluster, end)) = files.postgres.as_ref().zip(end) {
        let missed = cluster.missed(&end, first.described.position);
        if !missed.is_empty() {
            return Some((missed, Millis(0)));
        }
    }
    let (mut segments, mut until) = (Vec::<Arc<Segment>>::new(), Millis(0));
    for (segment, time) in files.spool.values().take(BATCH_FILES_MAX) {
        if segments
            .last()
            .is_some_and(|last| !segment.described.follows(&last.described))
        {
            break;
        }
        segments.push(Arc::clone(segment));
        until = until.max(*time);
    }
    Some((segments, until))
}

impl SimulatedCopier {
    fn read<T>(&self, app: &Name, read: impl FnOnce(&Files) -> Option<T>) -> Option<T> {
        read(
            &self.daemon.site.lock().hosts[self.daemon.host]
                .volume
                .in_place(app)?
                .files,
        )
    }

    /// A copy of the directory in place, or of its dump.
    fn copy(&self, app: &Name, is_dump: bool) -> Result<Files, String> {
        let mut state = self.daemon.change(true).map_err(|error| error.to_string())?;
        let files = &state.hosts[self.daemon.host]
            .volume
            .in_place(app)
            .ok_or("the directory does not exist")?
            .files;
        if !is_dump {
            return Ok(files.clone());
        }
        let dump = files.dump.clone().ok_or("the directory has no dump")?;
        Ok(Files {
            dump: Some(dump),
            recovery: files.recovery.clone(),
            ..Files::default()
        })
    }

    /// Files travel through a server.
    async fn transfer(&self) -> Result<(), String> {
        self.daemon.work(5..=400).await?;
        if !self.daemon.site.lock().is_connected(self.daemon.host) {
            return Err("no server is reachable".to_owned());
        }
        Ok(())
    }

    async fn fetch(&self, restoration: &Restoration) -> Result<Files, String> {
        self.transfer().await?;
        let state = self.daemon.change(true).map_err(|error| error.to_string())?;
        state.unpacked(restoration.backup.digest, &restoration.files)
    }

    async fn hold_pack(&self, app: &Name) -> Result<Digest, String> {
        let digest = Digest(self.daemon.site.lock().random.random());
        let report = Report::PackStored {
            app: app.clone(),
            digest,
            size: SIZE,
        };
        match self
            .link
            .report(report)
            .await
            .map_err(|error| error.to_string())?
        {
            Receipt::Refused(why) | Receipt::OverQuota(why) => Err(why),
            _ => Ok(digest),
        }
    }
}

impl Copier for SimulatedCopier {
    fn dump<'a>(&'a self, id: &'a InstanceId, _: &'a str) -> Copying<'a, ()> {
        Box::pin(async move {
            self.daemon.work(10..=800).await?;
            self.daemon
                .change(true)
                .map_err(|error| error.to_string())?
                .dump(self.daemon.host, id)
        })
    }

    fn load<'a>(&'a self, id: &'a InstanceId, _: &'a str) -> BoxFuture<'a, Result<Option<String>, Failure>> {
        Box::pin(async move {
            self.daemon.work(10..=800).await.map_err(Failure::transient)?;
            let mut state = self.daemon.change(true).map_err(Failure::transient)?;
            let files = state.files_of(self.daemon.host, id).map_err(Failure::transient)?;
            // A server has unpacked a physical backup when it started.
            if let Some(Dump::Logical(writes)) = files.dump.clone() {
                *files
                    .postgres
                    .as_mut()
                    .map_or(&mut files.records, |it| &mut it.writes) = writes;
            }
            files.recovery = None;
            Ok(None)
        })
    }

    fn consistent_at(&self, app: &Name) -> Option<Millis> {
        self.daemon.site.lock().hosts[self.daemon.host]
            .volume
            .in_place(app)?
            .files
            .consistent_at
    }

    fn end_of_base<'a>(&'a self, app: &'a Name) -> Copying<'a, Option<Position>> {
        Box::pin(async move {
            Ok(self.read(app, |files| match files.dump.as_ref()? {
                Dump::Physical(cluster) => cluster.end(),
                Dump::Logical(_) | Dump::Server(_) => None,
            }))
        })
    }

    fn newest_wal<'a>(&'a self, app: &'a Name) -> Copying<'a, Option<data::Segment>> {
        Box::pin(async move { Ok(self.read(app, |files| files.postgres.as_ref()?.newest())) })
    }

    fn pack<'a>(&'a self, app: &'a Name, is_dump: bool, paused: Writers) -> Copying<'a, decisions::Archive> {
        Box::pin(async move {
            let pause = Pause(&self.daemon, paused);
            pause.set(true);
            let first = self.copy(app, is_dump)?;
            self.daemon.work(10..=1500).await?;
            let files = self.copy(app, is_dump)?;
            drop(pause);
            self.transfer().await?;
            let mut incremental = None;
            if !is_dump && self.link.assignment().feature_level >= DIRECTORIES_FEATURE_LEVEL {
                incremental = Some((vec![self.hold_pack(app).await?], SIZE));
            }
            let is_torn = !first.content().includes(files.content());
            let digest = self.daemon.site.lock().store(Archive::Backup {
                files: Box::new(files),
                is_torn,
            });
            Ok(decisions::Archive {
                digest,
                size: SIZE,
                incremental,
            })
        })
    }

    fn pack_copy<'a>(
        &'a self,
        _: &'a Name,
        copy: &'a DatabaseCopy,
        paused: Writers,
    ) -> Copying<'a, decisions::Archive> {
        Box::pin(async move {
            let pause = Pause(&self.daemon, paused);
            pause.set(true);
            self.daemon.work(10..=1500).await?;
            let cluster = {
                let state = self.daemon.change(true).map_err(|error| error.to_string())?;
                let mut directories = state.hosts[self.daemon.host].volume.of(&copy.holder);
                let found = directories.find(|(_, it)| it.marker.is_some_and(|it| it.identity.id == copy.id));
                found.and_then(|(_, it)| Some(it.files.postgres.as_ref()?.recovered()))
            };
            let files = Files {
                dump: Some(Dump::Physical(cluster.ok_or("the copy has no database")?)),
                ..Files::default()
            };
            drop(pause);
            self.transfer().await?;
            let digest = self.daemon.site.lock().store(Archive::Backup {
                files: Box::new(files),
                is_torn: false,
            });
            Ok(decisions::Archive {
                digest,
                size: SIZE,
                incremental: None,
            })
        })
    }

    fn unpack<'a>(&'a self, restoration: &'a Restoration) -> Copying<'a, PathBuf> {
        Box::pin(async move {
            let (host, name) = (
                self.daemon.host,
                format!("{}.restored-{}", restoration.app, restoration.since),
            );
            if !self.daemon.site.lock().hosts[host]
                .volume
                .directories
                .contains_key(&name)
            {
                let files = self.fetch(restoration).await?;
                let mut state = self.daemon.site.lock();
                let identity = Identity {
                    id: state.new_id(),
                    generation: 0,
                };
                state.make_directory(host, &name).files = files;
                let store = state.hosts[host].volume.id.expect("the volume has a directory");
                let content = if restoration.backup.is_dump {
                    Content::Dump
                } else {
                    Content::Data
                };
                state.make_directory(host, &name).marker = Some(Marker {
                    identity,
                    store,
                    content,
                    is_superseded: false,
                    claim: None,
                });
            }
            Ok(path_of(&name))
        })
    }

    fn replace<'a>(&'a self, restoration: &'a Restoration) -> Copying<'a, ()> {
        Box::pin(async move {
            let (Restoration { app, since, .. }, host) = (restoration, self.daemon.host);
            if self.daemon.site.lock().hosts[host].volume.restored.get(app) == Some(since) {
                return Ok(());
            }
            let files = self.fetch(restoration).await?;
            if self.daemon.holds(app).map_err(|error| error.to_string())? {
                self.daemon
                    .rename(&app.0, format!("{app}.before-{since}"))
                    .map_err(|error| error.to_string())?;
            }
            let mut state = self.daemon.site.lock();
            state.hosts[host].volume.directories.remove(&app.0);
            state.hosts[host].volume.restored.insert(app.clone(), *since);
            let directory = state.make_directory(host, &app.0);
            directory.files = files;
            directory.has_dump_note = restoration.backup.is_dump;
            Ok(())
        })
    }

    fn has_spooled_wal<'a>(&'a self, app: &'a Name) -> Copying<'a, bool> {
        Box::pin(async move {
            Ok(self
                .read(app, |files| files.spool.keys().next().copied())
                .is_some())
        })
    }

    fn store_wal<'a>(&'a self, app: &'a Name, end: Option<data::Segment>) -> Copying<'a, Option<StoredWal>> {
        Box::pin(async move {
            let (site, host) = (self.daemon.site.clone(), self.daemon.host);
            let found = site.lock().hosts[host].volume.in_place(app).and_then(|it| {
                let (segments, until) = next_batch(&it.files, end)?;
                Some((it.marker?.identity, it.inode, segments, until))
            });
            let Some((directory, inode, segments, until)) = found else {
                return Ok(None);
            };
            self.transfer().await?;
            if site.lock().hosts[host].has(Trouble::DiskFull) {
                return Err("no space left on device".to_owned());
            }
            let described = segments.iter().map(|it| it.described).collect();
            let digest = site.lock().store(Archive::Wal(segments.clone()));
            let delete = async move {
                if let Some(files) = site.lock().hosts[host].volume.opened(inode) {
                    for segment in &segments {
                        files.spool.remove(&segment.name);
                    }
                }
                Ok(())
            };
            Ok(Some(StoredWal {
                directory,
                batch: WalBatch { digest, until },
                segments: described,
                size: SIZE,
                delete: Box::pin(delete),
            }))
        })
    }

    fn wal_backlog<'a>(&'a self, _: &'a Name) -> BoxFuture<'a, Duration> {
        Box::pin(async { Duration::ZERO })
    }
}
