//! `onward object import --follow` and `--finish`: moves a database while its old server still writes.
//!
//! The storage's last transaction is the only state, so a run can be killed at any time. Each increment's blobs are uploaded
//! before the next increment, so the next run has to check only the most recent ones.

mod source;

use super::blobs;
use super::data_fs::{check_imported_blobs, end_import, failed};
use crate::shell::{Failure, Result, Session, count, exact, size};
use onward_api_client::wire::storages::Storage;
use onward_zodb::filestorage::ReadError;
use serde::Serialize;
use source::Source;
use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Below feature level 11, a storage accepts writes again a minute after its last increment.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(20);
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_secs(2);

pub(super) struct Options {
    pub(super) file: PathBuf,
    pub(super) storage: String,
    pub(super) blobs: Option<PathBuf>,
    pub(super) without_blobs: bool,
}

/// What this run has imported.
#[derive(Default, Serialize)]
struct Totals {
    transactions: u64,
    blobs: u64,
    /// The storage's last transaction.
    tid: String,
}

struct Importer<'a> {
    options: &'a Options,
    source: Source<'a>,
    /// The storage's last transaction, which a packed file may no longer have.
    tid: u64,
    totals: Totals,
    sent_at: Option<Instant>,
}

async fn stored(session: &Session<'_>, storage: &str) -> Result<Option<Storage>> {
    match session.client.storage_get(storage).await {
        Ok(found) => Ok(Some(found.value)),
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) => Err(error.into()),
    }
}

fn last_tid(storage: &Storage) -> u64 {
    u64::from_str_radix(&storage.tid, 16).unwrap_or(u64::MAX)
}

fn last_commit(storage: &Storage) -> String {
    let time = storage
        .last_commit
        .map(|time| format!(", committed at {}", exact(time)));
    format!("{}{}", storage.tid, time.unwrap_or_default())
}

impl<'a> Importer<'a> {
    /// Continues where the storage ends.
    async fn start(session: &mut Session<'_>, options: &'a Options, stored: Option<Storage>) -> Result<Self> {
        let Options { storage, file, .. } = options;
        if let Some(directory) = &options.blobs {
            std::fs::read_dir(directory).map_err(|error| failed(directory, error))?;
        }
        let tid = stored.as_ref().map_or(0, last_tid);
        let source = Source::open(options, tid)?;
        if let Some(stored) = stored.filter(|_| source.last.tid != tid) {
            let cause = if stored.importing {
                "Check the file and --storage. If you have packed the file past that transaction, import into a new storage"
            } else {
                "No import is in progress, so clients may have written to the storage; if the move is done, there is nothing more to import"
            };
            return Err(failed(
                file,
                format!(
                    "the last transaction of storage `{storage}` ({}) is not in this file. {cause}",
                    last_commit(&stored)
                ),
            ));
        }
        let mut missing = Vec::new();
        for (path, revision) in source.recent_blobs()? {
            match session.client.storage_blob_get(storage, revision).await {
                Ok(_) => {}
                Err(error) if error.is_not_found() => missing.push((path, revision)),
                Err(error) => return Err(error.into()),
            }
        }
        let (blobs, _) = blobs::upload(session, storage, missing).await?;
        let totals = Totals {
            blobs,
            ..Totals::default()
        };
        Ok(Importer {
            options,
            source,
            tid,
            totals,
            sent_at: None,
        })
    }

    /// Imports one increment. Returns whether it had transactions, and why the next transaction cannot be read.
    async fn step(&mut self, session: &mut Session<'_>) -> Result<(bool, Option<ReadError>)> {
        let increment = self.source.increment();
        // The old file has revisions whose blobs the pack has removed.
        if self.source.is_replaced() {
            self.source = Source::after_pack(self.options, self.tid)?;
            session
                .output
                .message("the file was packed; continuing with the new file");
            return Ok((true, None));
        }
        let increment = increment?;
        let has_transactions = increment.transactions > 0;
        if has_transactions || self.sent_at.is_none_or(|at| at.elapsed() >= KEEPALIVE_INTERVAL) {
            let storage = &self.options.storage;
            let imported = session
                .client
                .storage_increment(storage, self.tid, increment.file.path())
                .await?
                .value;
            if let Some(damage) = imported.damage {
                return Err(Failure::Unknown(format!(
                    "the server received a corrupt increment: {damage}"
                )));
            }
            self.sent_at = Some(Instant::now());
            self.totals.transactions += imported.transactions;
            let (sent, gone) = blobs::upload(session, storage, increment.blobs).await?;
            if gone > 0 {
                session.output.message(&format!(
                    "a pack of the original removed {} of past revisions before they were imported; pack storage `{storage}` after the move to drop these revisions too",
                    count(gone, "blob")
                ));
            }
            self.totals.blobs += sent;
            self.totals.tid = imported.tid;
            self.tid = self.tid.max(increment.last.tid);
            self.source.last = increment.last;
        }
        Ok((has_transactions, increment.obstacle))
    }

    fn progress(&self) -> String {
        format!(
            "imported {} and {}",
            count(self.totals.transactions, "transaction"),
            count(self.totals.blobs, "blob")
        )
    }

    /// Returns only with an error.
    async fn follow(&mut self, session: &mut Session<'_>) -> Result {
        let mut reported = (Instant::now(), 0);
        let mut has_caught_up = false;
        let mut damaged_at = None;
        loop {
            let (has_progressed, obstacle) = match self.step(session).await {
                Err(Failure::Unreachable(error) | Failure::Unknown(error)) => {
                    session.output.message(&format!("{error}; retrying"));
                    sleep(RETRY_DELAY).await;
                    continue;
                }
                result => result?,
            };
            // A commit that is aborted while it is being read looks like damage, but only once.
            match obstacle {
                None | Some(ReadError::CutOff { .. }) => damaged_at = None,
                Some(error) if damaged_at == Some(self.source.last) => {
                    return Err(failed(&self.options.file, error));
                }
                Some(_) => damaged_at = Some(self.source.last),
            }
            let backlog = self.source.backlog();
            if !has_caught_up && backlog < 1 << 20 && damaged_at.is_none() {
                has_caught_up = true;
                session.output.message(&format!(
                    "caught up: {}. To switch, press Ctrl-C, stop the old server, and run this command with --finish instead of --follow",
                    self.progress()
                ));
                reported = (Instant::now(), self.totals.transactions);
            } else if reported.0.elapsed() >= REPORT_INTERVAL && reported.1 != self.totals.transactions {
                session
                    .output
                    .message(&format!("{}; {} behind", self.progress(), size(backlog)));
                reported = (Instant::now(), self.totals.transactions);
            }
            if !has_progressed || has_caught_up && backlog < 1 << 20 {
                sleep(POLL_INTERVAL).await;
            }
        }
    }
}

pub(super) async fn follow(session: &mut Session<'_>, options: Options) -> Result {
    let before = stored(session, &options.storage).await?;
    let mut importer = Importer::start(session, &options, before).await?;
    // An earlier import may have run without the blobs.
    if let Some(directory) = options.blobs.as_ref().filter(|_| importer.tid > 0) {
        importer.totals.blobs += blobs::import(session, &options.storage, directory).await?.0;
    }
    tokio::select! {
        result = importer.follow(session) => return result,
        signal = tokio::signal::ctrl_c() => signal?,
    }
    let progress = importer.progress();
    session.output.done(&importer.totals, |_| {
        format!(
            "{progress}; storage `{}` is read-only until you run this command with --finish",
            options.storage
        )
    })
}

/// Takes FileStorage's lock, so that no server writes to the file while the result is held.
fn lock_out_server(path: &Path) -> Result<Option<File>> {
    let lock_path = path.with_added_extension("lock");
    let lock = match File::open(&lock_path) {
        Ok(lock) => lock,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(failed(&lock_path, error)),
    };
    match lock.try_lock() {
        Ok(()) => Ok(Some(lock)),
        Err(TryLockError::WouldBlock) => Err(failed(
            path,
            "a ZODB process still has the file open; stop the old server first",
        )),
        Err(TryLockError::Error(error)) => Err(failed(&lock_path, error)),
    }
}

pub(super) async fn finish(session: &mut Session<'_>, options: Options) -> Result {
    let storage = &options.storage;
    let lock = lock_out_server(&options.file)?;
    let before = stored(session, storage).await?.filter(|it| last_tid(it) > 0);
    if before.is_none() {
        return Err(Failure::Refused(format!(
            "nothing has been imported into storage `{storage}`; check --storage with `onward object storage list`, or start with --follow"
        )));
    }
    if lock.is_none() {
        session.output.message("warning: the file has no lock file, so it may be a copy that lacks the old server's latest commits");
    }
    let mut importer = Importer::start(session, &options, before).await?;
    loop {
        match importer.step(session).await? {
            (true, _) => {}
            (false, None) => break,
            (false, Some(ReadError::CutOff { position, .. })) => {
                session.output.message(&format!(
                    "ignored an unfinished transaction at byte {position}, as ZODB does"
                ));
                break;
            }
            (false, Some(error)) => return Err(failed(&options.file, error)),
        }
    }
    end_import(session, &options.storage).await?;
    let (progress, last) = (
        importer.progress(),
        last_commit(&session.client.storage_get(storage).await?.value),
    );
    session.output.done(&importer.totals, |_| {
        format!("{progress}; storage `{storage}` accepts writes, and its last transaction is {last}")
    })?;
    if options.without_blobs {
        return Ok(());
    }
    // After the end of the import, so that reading the whole file adds no downtime.
    session
        .output
        .message("checking that all blobs were imported; you can start the application meanwhile");
    check_imported_blobs(session, &options.file, storage).await
}
