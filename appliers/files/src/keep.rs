//! The loop that keeps this node's folder in step with the log: it fetches missing content, and removes unreferenced
//! content.

use crate::Content;
use crate::incoming::{blocking, failed};
use crate::store::GRACE;
use futures::{StreamExt, stream};
use onward_node::alarms::ServerAlarm;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_node::{FilesError, Freshness};
use onward_statemachine::deployments::data::{self, DirectoryEvent};
use onward_statemachine::files::{self, Digest, Total, bucket, unlogged};
use onward_statemachine::{Cursor, Event, Revision, standby};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::Instant;

/// How long changes are gathered before the folder is looked at.
const GATHER: Duration = Duration::from_millis(500);
/// How often all content is checked: files may have been removed by hand.
const LOOK_INTERVAL: Duration = Duration::from_secs(600);
/// How long to wait after a failed fetch.
const RETRY: Duration = Duration::from_secs(5);
/// The most fetches at a time.
const FETCHES_MAX: usize = 4;
/// How many rows are read at a time.
const PAGE: usize = 1000;

/// Keeps the folder of this node as the log says.
pub struct Replication {
    content: Arc<Content>,
    cursor: Cursor,
    /// The same position, among the content that has no events.
    arrivals: u64,
    /// The content that could not be fetched, and when that is retried.
    missing: BTreeSet<Digest>,
    retry_at: Instant,
    check_at: Instant,
    remove_at: Instant,
    /// The batches of WAL that are too new for the periodic removal, and since when they have been here and held.
    recent_wal: BTreeMap<Digest, std::time::Instant>,
}

impl Replication {
    pub(crate) fn new(content: Arc<Content>) -> Self {
        Replication {
            content,
            cursor: Cursor::default(),
            arrivals: 0,
            missing: BTreeSet::new(),
            retry_at: Instant::now(),
            check_at: Instant::now(),
            remove_at: Instant::now(),
            recent_wal: BTreeMap::new(),
        }
    }

    async fn fetch(&mut self, pass: &Pass, missing: Vec<(Digest, u64)>) {
        let content = &self.content;
        content.missing.store(missing.len() as u64, Relaxed);
        let fetches = stream::iter(missing).map(|(digest, size)| async move {
            let left = content.missing.load(Relaxed);
            pass.set_state(format!("fetching files ({left} remaining)"));
            let fetched = content.fetch(digest, size).await;
            match &fetched {
                Ok(()) => drop(content.missing.fetch_sub(1, Relaxed)),
                Err(error) => pass.failed(error),
            }
            update_alarm(content, pass);
            fetched.is_err().then_some(digest)
        });
        let failed: Vec<_> = fetches.buffer_unordered(FETCHES_MAX).collect().await;
        self.missing = failed.into_iter().flatten().collect();
        self.retry_at = Instant::now() + RETRY;
    }

    /// A busy database can write many times its budget within [`GRACE`]. Content that was added again since stays.
    async fn remove_expired_wal(&mut self) -> Result<(), FilesError> {
        let content = &self.content;
        let is_over = |digest: &Digest, at: &mut std::time::Instant| {
            at.elapsed() > GRACE || !content.is_referred(*digest)
        };
        let unneeded = Vec::from_iter(self.recent_wal.extract_if(.., is_over));
        for (digest, at) in unneeded
            .into_iter()
            .filter(|(digest, _)| !content.is_referred(*digest))
        {
            let store = Arc::clone(&content.store);
            blocking(move || {
                store
                    .remove_older(digest, at.elapsed())
                    .map_err(|error| failed(&error))
            })
            .await?;
        }
        Ok(())
    }
}

impl Applier for Replication {
    const NAME: &'static str = "files";
    const ACTOR: &'static str = "applier:files@{node}";
    const SCOPE: Scope = Scope::EveryNode;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = RETRY;

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let (mut candidates, mut wal) = (BTreeSet::new(), Vec::new());
        let (is_logged, has_changed) = pass.read(|view| {
            let Total { changed, .. } = files::total(view)?;
            let has_changed = changed > self.cursor.applied;
            let visit = |event: &Event| {
                candidates.extend(content_of(event));
                wal.extend(wal_of(event));
            };
            let is_logged = self.cursor.advance(view, Some(changed), visit)?;
            let arrived = unlogged::since(view, self.arrivals)?;
            self.arrivals = unlogged::count(view)?;
            candidates.extend(arrived.iter().flatten());
            Ok((is_logged && arrived.is_some(), has_changed))
        });
        let now = Instant::now();
        if !is_logged || now >= self.check_at {
            self.check_at = now + LOOK_INTERVAL;
            self.fetch(pass, all_missing(&self.content).await).await;
        } else if has_changed || (!self.missing.is_empty() && now >= self.retry_at) {
            candidates.extend(&self.missing);
            let content = Arc::clone(&self.content);
            let missing = blocking(move || Ok(missing_of(&content, candidates))).await?;
            self.fetch(pass, missing).await;
        }
        self.recent_wal
            .extend(wal.into_iter().map(|it| (it, std::time::Instant::now())));
        if has_changed && let Err(error) = self.remove_expired_wal().await {
            pass.failed(format_args!("cannot remove expired WAL: {error}"));
        }
        if self.content.missing.load(Relaxed) == 0 {
            self.content.complete_at.store(pass.status.applied.0, Relaxed);
        }
        update_alarm(&self.content, pass);
        if Instant::now() >= self.remove_at {
            if let Err(error) = remove_unneeded(&self.content).await {
                pass.failed(format_args!(
                    "cannot remove stored file content that is no longer in use: {error}"
                ));
            }
            self.remove_at = Instant::now() + LOOK_INTERVAL;
        }
        Ok(Next::new("waiting for files").or_after_change(GATHER))
    }
}

/// The content that an event may require on this node.
fn content_of(event: &Event) -> Option<Digest> {
    match event {
        Event::Files(
            files::Event::Put { digest, .. }
            | files::Event::Held { digest, .. }
            | files::Event::BucketChanged { digest, .. },
        ) => Some(*digest),
        _ => None,
    }
}

fn wal_of(event: &Event) -> Option<Digest> {
    match event {
        Event::AppData(data::Event::Directories {
            event: DirectoryEvent::WalArchived(batch),
            ..
        }) => Some(batch.digest),
        _ => None,
    }
}

/// Files that an observer lacks would be lost with the active site.
fn update_alarm(content: &Content, pass: &Pass) {
    let missing = content.missing.load(Relaxed);
    let complete_at = Revision(content.complete_at.load(Relaxed));
    let is_behind = missing > 0
        && pass.context.cluster.is_observer()
        && pass.read(|view| standby::lag_ms(view, complete_at, pass.now())) > standby::LAG_ALARM_MS;
    pass.set_alarms(is_behind.then_some(ServerAlarm::ObserverLacksFiles { missing }));
}

/// The referenced digests that are neither stored on this node nor offloaded, with their sizes.
fn missing_of(content: &Content, digests: impl IntoIterator<Item = Digest>) -> Vec<(Digest, u64)> {
    let mut local = content.reader.read(|view| {
        let mut local = Vec::new();
        for digest in digests {
            if let Some(row) = files::content(view, &digest)?
                && !bucket::is_offloaded(view, &digest)?
            {
                local.push((digest, row.size));
            }
        }
        Ok(local)
    });
    local.retain(|(digest, size)| content.store.size(*digest) != Some(*size));
    local
}

async fn all_missing(content: &Arc<Content>) -> Vec<(Digest, u64)> {
    let (mut found, mut after) = (Vec::new(), None);
    loop {
        let content = Arc::clone(content);
        let look = move || {
            let page = content
                .reader
                .read(|view| files::contents(view, after.as_ref(), PAGE));
            Ok((
                missing_of(&content, page.items.into_iter().map(|(digest, _)| digest)),
                page.next,
            ))
        };
        // This fails only when the process is ending.
        let Ok((missing, next)) = blocking(look).await else {
            return found;
        };
        found.extend(missing);
        after = next;
        if after.is_none() {
            return found;
        }
    }
}

/// Removes old content that nothing refers to. An entry that refers to it may be on its way here, so the newest state is read.
async fn remove_unneeded(content: &Arc<Content>) -> Result<(), FilesError> {
    let all = Arc::clone(content);
    let unneeded = blocking(move || {
        all.store.remove_old_partials().map_err(|error| failed(&error))?;
        let mut old = all.store.older_than(GRACE).map_err(|error| failed(&error))?;
        old.retain(|digest| !all.is_referred(*digest));
        Ok(old)
    })
    .await?;
    let is_unneeded = |digest: &Digest| !content.is_referred(*digest);
    if unneeded.is_empty() {
        return Ok(());
    }
    let fresh = content.reader.barrier(Freshness::Linearizable).await;
    fresh.map_err(|error| FilesError::Io(error.to_string()))?;
    for digest in unneeded.into_iter().filter(is_unneeded) {
        let store = Arc::clone(&content.store);
        let removed =
            blocking(move || store.remove_older(digest, GRACE).map_err(|error| failed(&error))).await?;
        tracing::debug!(%digest, removed, "found stored file content that is no longer in use");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_node::testing::{Alone, SingleNode};
    use onward_statemachine::Command;

    #[tokio::test(start_paused = true)]
    async fn content_that_no_member_has_is_missing_until_it_is_released() {
        let (node, dir) = (SingleNode::newest(), tempfile::tempdir().unwrap());
        let (_, mut replication) =
            crate::open(&Default::default(), dir.path(), &node.context(), Arc::new(Alone)).unwrap();
        let holder = "app/web".to_owned();
        let hold = files::Command::Hold {
            holder: holder.clone(),
            digest: Digest([7; 32]),
            size: 1,
            quota: None,
        };
        for (command, missing) in [(hold, 1), (files::Command::Release { holder }, 0)] {
            node.accept(Command::Files(command));
            node.run_once(&mut replication).await.unwrap();
            assert_eq!(replication.content.missing.load(Relaxed), missing);
        }
    }
}
