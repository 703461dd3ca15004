//! Moves the write-ahead log of this node's databases into the cluster's files.

use super::{Backups, StoredWal, report};
use crate::{Assignment, DataLocation, Report};
use onward_node::Tasks;
use onward_node::alarms::HostAlarm;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{ArchiveEnd, ArchiveWriter, SAFEGUARDS_FEATURE_LEVEL};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::time::Instant;

const INTERVAL: Duration = Duration::from_secs(1);
const BACKOFF: Duration = Duration::from_secs(5);
/// How long a complete WAL file may wait before the alarm.
const STALLED: Duration = Duration::from_secs(60);

/// A lock for each app's spool.
#[derive(Default)]
pub(crate) struct Spools(Mutex<BTreeMap<Name, Arc<Mutex<()>>>>);

impl Spools {
    async fn of(&self, app: &Name) -> Arc<Mutex<()>> {
        let mut all = self.0.lock().await;
        all.retain(|_, lock| Arc::strong_count(lock) > 1);
        Arc::clone(all.entry(app.clone()).or_default())
    }

    pub(super) async fn lock(&self, app: &Name) -> OwnedMutexGuard<()> {
        self.of(app).await.lock_owned().await
    }
}

impl Backups {
    pub(super) fn archives_wal(&self, assignment: &Assignment, app: &Name) -> bool {
        self.data.has_identities(assignment)
            && assignment.serves_addon(app)
            && matches!(assignment.data(app), DataLocation::Here(_))
    }

    /// Works for as long as it is polled. Databases take turns, so a busy one does not hold up the others.
    pub async fn run_archiver(&self, tasks: &Tasks) {
        let task = tasks.add("log archive", Vec::new());
        task.set("archiving the write-ahead logs of databases");
        let mut failures = BTreeMap::<Name, (Instant, String)>::new();
        loop {
            let assignment = self.link.assignment();
            let mut alarms = Vec::new();
            let mut is_idle = true;
            for app in assignment
                .own_data
                .keys()
                .filter(|app| self.archives_wal(&assignment, app))
            {
                let Ok(_spool) = self.spools.of(app).await.try_lock_owned() else {
                    continue;
                };
                if failures.get(app).is_none_or(|(at, _)| at.elapsed() > BACKOFF) {
                    failures.remove(app);
                    match self.archive_batch(app).await {
                        Ok(has_archived) => is_idle &= !has_archived,
                        Err(error) => drop(failures.insert(app.clone(), (Instant::now(), error))),
                    }
                }
                if self.copier.wal_backlog(app).await > STALLED {
                    let error = failures.get(app).map(|(_, error)| error.clone());
                    alarms.push(HostAlarm::ArchiveStalled {
                        app: app.clone(),
                        error,
                    });
                }
            }
            failures.retain(|app, _| assignment.own_data.contains_key(app));
            task.set_alarms(alarms);
            if is_idle {
                tokio::time::sleep(INTERVAL).await;
            }
        }
    }

    /// Empties the spool of a stopped database.
    pub(super) async fn archive_wal(&self, app: &Name) -> Result<(), String> {
        let _spool = self.spools.lock(app).await;
        while self.archive_batch(app).await? {}
        Ok(())
    }

    /// Whether the cluster records the positions of WAL.
    pub(super) fn has_positions(&self) -> bool {
        self.link.assignment().feature_level >= SAFEGUARDS_FEATURE_LEVEL
    }

    async fn archive_end(&self, app: &Name) -> Result<Option<ArchiveEnd>, String> {
        if !self.has_positions() {
            return Ok(None);
        }
        let end = self.link.archive_end(app.clone()).await;
        end.map_err(|error| error.to_string())
    }

    /// A database that started without writes that it has archived would serve old data, and write other WAL in their place.
    /// A member of a replicated database starts nevertheless, because it may catch up. Until then, it is not elected.
    pub async fn check_is_not_behind(&self, app: &Name) -> Result<(), String> {
        if !self.archives_wal(&self.link.assignment(), app) {
            return Ok(());
        }
        let end = self.archive_end(app).await?;
        let Some(end) = end.filter(|it| it.writer != ArchiveWriter::Other) else {
            return Ok(());
        };
        let newest = self.copier.newest_wal(app).await?;
        if newest.is_none_or(|it| !it.is_behind(&end.segment)) {
            return Ok(());
        }
        report(&*self.link, Report::BehindArchive { app: app.clone() }).await?;
        if end.writer == ArchiveWriter::Group {
            return Ok(());
        }
        Err(format!(
            "the database lacks writes that it has archived, up to WAL file {}; see `onward alarm list`",
            end.segment.position
        ))
    }

    /// Returns whether there was anything to archive.
    async fn archive_batch(&self, app: &Name) -> Result<bool, String> {
        if !self.copier.has_spooled_wal(app).await? {
            return Ok(false);
        }
        let end = self.archive_end(app).await?.map(|it| it.segment);
        let Some(StoredWal {
            directory,
            batch,
            segments,
            size,
            delete,
        }) = self.copier.store_wal(app, end).await?
        else {
            return Ok(false);
        };
        let app = app.clone();
        let archived = if self.has_positions() {
            Report::SegmentsArchived {
                app,
                directory,
                batch,
                segments,
                size,
            }
        } else {
            Report::WalArchived {
                app,
                directory,
                batch,
                size,
            }
        };
        report(&*self.link, archived).await?;
        delete.await.map(|()| true)
    }
}
