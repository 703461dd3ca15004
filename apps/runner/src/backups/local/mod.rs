//! The [`Copier`] of this machine.

mod commands;
mod frozen;
mod pack;
mod unpack;

pub(crate) use frozen::Frozen;

use super::{Archive, Copier, Copying, Restoration, StoredWal, Writers};
use crate::commands::Commands;
use crate::data::{AppData, in_place};
use crate::environment::Environment;
use crate::failure::Failure;
use crate::scratch::{Scratch, TempFile};
use crate::{Link, Settings};
use onward_node::{BoxFuture, Files, Live};
use onward_runner_drivers::{InstanceId, Registry};
use onward_runner_host::data::{Content, Store, copy_replaced_files};
use onward_runner_host::wal::{self, Batch};
use onward_statemachine::Millis;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{DatabaseCopy, Position, Segment, WalBatch};
use onward_statemachine::files::Digest;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// The directory in `$DATA_DIR` that the commands of an app write its backup to, and read it from.
const DUMP: &str = "backup";

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, String> {
    let done = tokio::task::spawn_blocking(work).await;
    done.unwrap_or_else(|error| Err(io::Error::other(error)))
        .map_err(|error| error.to_string())
}

pub(crate) struct LocalCopier {
    pub(crate) link: Arc<dyn Link>,
    pub(crate) data: Arc<AppData>,
    pub(crate) store: Store,
    pub(crate) files: Arc<dyn Files>,
    pub(crate) drivers: Arc<Registry>,
    pub(crate) commands: Arc<Commands>,
    pub(crate) environment: Arc<Environment>,
    pub(crate) settings: Live<Settings>,
    pub(crate) scratch: Scratch,
    pub(crate) frozen: Frozen,
}

impl LocalCopier {
    async fn add(&self, file: &TempFile) -> Result<(Digest, u64), String> {
        self.files.add(&file.0).await.map_err(|error| error.to_string())
    }
}

impl Copier for LocalCopier {
    fn dump<'a>(&'a self, id: &'a InstanceId, command: &'a str) -> Copying<'a, ()> {
        Box::pin(self.run_dump(id, command))
    }

    fn load<'a>(
        &'a self,
        id: &'a InstanceId,
        command: &'a str,
    ) -> BoxFuture<'a, Result<Option<String>, Failure>> {
        Box::pin(self.run_beside(id, command, "+e"))
    }

    fn consistent_at(&self, app: &Name) -> Option<Millis> {
        wal::consistent_at(&self.store.of(app))
    }

    fn end_of_base<'a>(&'a self, app: &'a Name) -> Copying<'a, Option<Position>> {
        let directory = self.store.of(app);
        Box::pin(blocking(move || wal::end_of_base(&directory)))
    }

    fn newest_wal<'a>(&'a self, app: &'a Name) -> Copying<'a, Option<Segment>> {
        let directory = self.store.of(app);
        Box::pin(blocking(move || wal::newest(&directory)))
    }

    fn pack<'a>(&'a self, app: &'a Name, is_dump: bool, paused: Writers) -> Copying<'a, Archive> {
        Box::pin(async move {
            let (instances, name) = (self.commands.programs.instances.clone(), app.clone());
            blocking(move || copy_replaced_files(&instances, &name)).await?;
            let packed = self.pack_files(app, is_dump, paused).await?;
            let (digest, size) = self.add(&packed.file).await?;
            Ok(Archive {
                digest,
                size,
                incremental: packed.incremental,
            })
        })
    }

    fn pack_copy<'a>(
        &'a self,
        app: &'a Name,
        copy: &'a DatabaseCopy,
        paused: Writers,
    ) -> Copying<'a, Archive> {
        Box::pin(async move {
            let (digest, size) = self.add(&self.pack_database(app, copy, paused).await?).await?;
            Ok(Archive {
                digest,
                size,
                incremental: None,
            })
        })
    }

    fn unpack<'a>(&'a self, restoration: &'a Restoration) -> Copying<'a, PathBuf> {
        Box::pin(async move {
            let complete = self.store.unpacked_path(&restoration.app, restoration.since);
            if !complete.exists() {
                let content = if restoration.backup.is_dump {
                    Content::Dump
                } else {
                    Content::Data
                };
                let finish = |scratch: &Path| self.store.finish_unpacking(scratch, &complete, content);
                self.unpack_then(restoration, finish).await?;
            }
            Ok(complete)
        })
    }

    fn replace<'a>(&'a self, restoration: &'a Restoration) -> Copying<'a, ()> {
        Box::pin(async move {
            let Restoration {
                app, since, backup, ..
            } = restoration;
            if self.store.is_restored(app, *since) {
                return Ok(());
            }
            let finish = |scratch: &Path| self.store.replace(app, scratch, *since, backup.is_dump);
            self.unpack_then(restoration, finish).await
        })
    }

    fn has_spooled_wal<'a>(&'a self, app: &'a Name) -> Copying<'a, bool> {
        let directory = self.store.of(app);
        Box::pin(blocking(move || wal::has_spooled(&directory)))
    }

    fn store_wal<'a>(&'a self, app: &'a Name, end: Option<Segment>) -> Copying<'a, Option<StoredWal>> {
        Box::pin(async move {
            let (store, name, file) = (self.store.clone(), app.clone(), self.scratch.file());
            let packed = blocking(move || {
                // The identity comes first: if a restore switches directories meanwhile, the report is refused.
                let Some(identity) = in_place(&store.directories(&name)?).and_then(|it| it.identity()) else {
                    return Ok(None);
                };
                let batch = Batch::pack(&store.of(&name), end, &file.0)?;
                Ok(batch.map(|batch| (identity, batch, file)))
            });
            let Some((directory, packed, file)) = packed.await? else {
                return Ok(None);
            };
            let (digest, size) = self.add(&file).await?;
            Ok(Some(StoredWal {
                directory,
                batch: WalBatch {
                    digest,
                    until: packed.until,
                },
                segments: packed.segments.clone(),
                size,
                delete: Box::pin(blocking(move || packed.delete())),
            }))
        })
    }

    fn wal_backlog<'a>(&'a self, app: &'a Name) -> BoxFuture<'a, Duration> {
        let directory = self.store.of(app);
        Box::pin(async move {
            blocking(move || Ok(wal::backlog(&directory)))
                .await
                .unwrap_or_default()
        })
    }
}
