//! Scheduled backups. The leader takes a backup when the newest one at the destination is older than the configured
//! interval, then deletes this cluster's backups beyond the retention count.
//!
//! The destination is the only record of which backups exist, so a new leader resumes the schedule from there.
//! Every node lists the destination periodically for its metrics, but only the leader writes to it. Failures are
//! retried, counted and reported, and never block the node.
//!
//! Between two of them, it takes an interim backup whenever a database has archived WAL, unless the destination is on its own
//! disk. Files that are already there are not sent again.
//!
//! Because clocks can be wrong, backups are ordered by revision, both to find the newest and to choose which to
//! delete. Timestamps come from the cluster clock. A node also waits at least one interval after its own last
//! backup, and never deletes the backup that it has just taken.

mod apps;
pub mod config;
mod destination;
mod directory;
mod files;
mod schedule_state;
mod scheduler;
mod service;

use anyhow::Result;
pub use destination::{Destination, Name};
use destination::{of_cluster, surplus};
use onward_node::applier::Pass;
use onward_node::{Backups, FileStore, Freshness, NodeContext, ScheduleStatus, ScheduledBackup};
use onward_statemachine::backup::{Part, Reader, Summary};
use onward_statemachine::{Millis, Revision};
use schedule_state::{ScheduleState, horizon_ms};
pub use service::Service;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// The longest pause before a retry; never longer than the interval.
const RETRY_MAX: Duration = Duration::from_secs(60);
/// How long the destination may take for one piece.
const PIECE_TIMEOUT: Duration = Duration::from_secs(300);

// Retrying an S3 request is pointless once the backup's sender has given up.
const _: () = assert!(onward_s3::RETRY_SECONDS_MAX < PIECE_TIMEOUT.as_secs());

/// The schedule of one node.
struct Scheduled {
    context: NodeContext,
    /// Takes the backups.
    backups: Arc<dyn Backups>,
    /// The content of the files in the backups.
    files: Arc<dyn FileStore>,
    destination: Destination,
    interval: Duration,
    keep: usize,
    state: Mutex<ScheduleState>,
}

impl Scheduled {
    fn new(
        config: &config::Backup,
        destination: Destination,
        context: NodeContext,
        (backups, files): (Arc<dyn Backups>, Arc<dyn FileStore>),
    ) -> Arc<Scheduled> {
        Arc::new(Scheduled {
            backups,
            files,
            context,
            destination,
            interval: Duration::from_secs(config.interval_s),
            keep: config.keep,
            state: Mutex::new(ScheduleState::new(Instant::now())),
        })
    }

    fn state(&self) -> MutexGuard<'_, ScheduleState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Closes the backups that earlier releases let others read.
    async fn close(&self, cluster: uuid::Uuid) {
        if let Err(error) = self.asked(self.destination.close(cluster)).await {
            tracing::warn!(
                error = format!("{error:#}"),
                "backups may be readable by other users; make sure they are owned by the user that the \
                 server runs as"
            );
        }
    }

    fn retry(&self) -> Duration {
        self.interval.min(RETRY_MAX)
    }

    /// Logs and counts a failure, and returns its message.
    fn failed(&self, pass: &Pass, error: &anyhow::Error, counts: bool) -> String {
        let text = format!("{error:#}");
        pass.failed(&text);
        self.state().failures += u64::from(counts);
        text
    }

    /// Waits for the destination, and has the status say so if that takes long. There is no time limit: a network directory
    /// whose server is away answers once the server is back, and more requests would only wait as well.
    async fn asked<T>(&self, answer: impl Future<Output = T>) -> T {
        self.state().asked = Some(Instant::now());
        let answered = answer.await;
        self.state().asked = None;
        answered
    }

    /// The backups of this cluster at the destination, the newest last; `needed` by a backup under way.
    async fn look(&self, cluster: uuid::Uuid, needed: bool) -> Result<Vec<Name>> {
        let found = self.asked(self.destination.list(cluster, needed)).await?;
        let names = of_cluster(found, cluster, horizon_ms(self.now(), self.interval));
        if let Destination::Directory(directory) = &self.destination {
            let is_local = self.asked(directory.is_local()).await;
            self.state().is_local = is_local;
        }
        self.state().see(&names, Instant::now());
        Ok(names)
    }

    fn now(&self) -> Millis {
        self.context.proposer.now()
    }

    /// Whether a backup is due now.
    fn due(&self) -> bool {
        self.state().due(self.interval, self.now(), Instant::now())
    }

    /// Takes a backup, stores it, and deletes those beyond the number to keep.
    async fn take(&self, is_interim: bool) -> Result<Summary> {
        let begun = Instant::now();

        self.state().running = true;
        let stored = self.store(is_interim).await;
        self.state().running = false;
        let (name, summary) = stored?;
        if !is_interim {
            self.state().took(name.clone(), begun);
        }
        let names = self.look(name.cluster, true).await?;
        let old: Vec<_> = surplus(&names, self.keep, &name).cloned().collect();
        for old in &old {
            self.asked(self.destination.delete(&old.to_string())).await?;
            self.state().kept -= usize::from(!old.is_interim);
        }
        let kept: Vec<_> = names.into_iter().filter(|name| !old.contains(name)).collect();
        self.sweep_files(name.cluster, &kept, &old).await?;
        self.state().untaken = None;
        Ok(summary)
    }

    async fn store(&self, is_interim: bool) -> Result<(Name, Summary)> {
        let timeout_ms = PIECE_TIMEOUT.as_millis() as u64;
        let mut backup = self.backups.take(Freshness::Linearizable, timeout_ms).await?;
        let name = Name {
            taken_at_ms: backup.header.taken_at_ms,
            revision: backup.header.revision,
            cluster: backup.header.cluster_id,
            is_interim,
        };
        let begun = self.destination.begin(&name, backup.header.node);
        let mut upload = self.asked(begun).await?;
        let mut reader = Reader::new();
        let mut contents = BTreeMap::new();
        let sent = async {
            while let Some(piece) = backup.pieces.next().await {
                let piece = piece?;
                reader.feed(&piece);
                while let Some(part) = reader.next_part()? {
                    if let Part::Rows(rows) = part {
                        contents.extend(rows.iter().filter_map(onward_statemachine::files::content_in));
                    }
                }
                self.asked(upload.write(piece)).await?;
            }
            // Store the files first, so that a named backup always has them.
            self.store_files(&name, backup.header.node, &contents).await
        };
        let sent = sent.await;
        let whole = sent.and_then(|()| Ok(reader.finish()?));
        match whole {
            Ok(summary) => {
                self.asked(upload.finish()).await?;
                Ok((name, summary))
            }
            Err(error) => {
                self.asked(upload.abort()).await;
                Err(error)
            }
        }
    }

    fn status(&self) -> ScheduleStatus {
        let now = self.now();
        let state = self.state();
        let age_ms = state.age(now, Instant::now()).as_millis() as u64;
        ScheduleStatus {
            destination: self.destination.to_string(),
            interval_ms: self.interval.as_millis() as u64,
            keep: self.keep,
            kept: state.kept,
            newest: state.newest().map(|name| ScheduledBackup {
                name: name.to_string(),
                revision: Revision(name.revision),
                taken_at: Millis(name.taken_at_ms),
                age_ms,
            }),
            is_local: state.is_local,
            running: state.running,
            taken: state.taken,
            failures: state.failures,
            error: state.error(Instant::now()),
            last_success_age_ms: age_ms,
        }
    }
}
