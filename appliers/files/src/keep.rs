//! The loop that keeps this node's folder in step with the log: it fetches missing content, and removes unreferenced
//! content.

use crate::Content;
use crate::incoming::{blocking, failed};
use crate::store::GRACE;
use futures::{StreamExt, stream};
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_node::{FilesError, Freshness};
use onward_statemachine::files::{self, Digest, Total, bucket};
use onward_statemachine::{Revision, standby};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::Instant;

/// How long changes are gathered before the folder is looked at.
const GATHER: Duration = Duration::from_millis(500);
/// How often the folder is checked while the log does not change: files may have been removed by hand.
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
    /// The last change of files that was fetched for.
    changed: Option<Revision>,
    fetch_at: Instant,
    remove_at: Instant,
}

impl Replication {
    pub(crate) fn new(content: Arc<Content>) -> Self {
        Replication {
            content,
            changed: None,
            fetch_at: Instant::now(),
            remove_at: Instant::now(),
        }
    }
}

impl Applier for Replication {
    const NAME: &'static str = "files";
    const ACTOR: &'static str = "applier:files@{node}";
    const SCOPE: Scope = Scope::EveryNode;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = RETRY;

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let Total { changed, .. } = pass.read(files::total);
        if self.changed.replace(changed) != Some(changed) || Instant::now() >= self.fetch_at {
            let left = fetch_missing(&self.content, pass).await;
            self.fetch_at = Instant::now() + if left { RETRY } else { LOOK_INTERVAL };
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

/// Fetches missing content; returns whether some could not be fetched.
async fn fetch_missing(content: &Arc<Content>, pass: &Pass) -> bool {
    let missing = missing(content).await;
    content.missing.store(missing.len() as u64, Relaxed);
    let fetches = stream::iter(missing).for_each_concurrent(FETCHES_MAX, async |(digest, size)| {
        let left = content.missing.load(Relaxed);
        pass.set_state(format!("fetching files ({left} remaining)"));
        match content.fetch(digest, size).await {
            Ok(()) => drop(content.missing.fetch_sub(1, Relaxed)),
            Err(error) => pass.failed(error),
        }
        update_alarm(content, pass);
    });
    fetches.await;
    content.missing.load(Relaxed) > 0
}

/// Files that an observer lacks would be lost with the active site.
fn update_alarm(content: &Content, pass: &Pass) {
    let missing = content.missing.load(Relaxed);
    let complete_at = Revision(content.complete_at.load(Relaxed));
    let is_behind = missing > 0
        && pass.context.cluster.is_observer()
        && pass.read(|view| standby::lag_ms(view, complete_at, pass.now())) > standby::LAG_ALARM_MS;
    let alarm =
        is_behind.then(|| format!("this observer has not received all files yet ({missing} missing)"));
    pass.set_alarms("members", alarm.into_iter());
}

/// The content that the log refers to and that is neither here nor offloaded, with its sizes.
async fn missing(content: &Arc<Content>) -> Vec<(Digest, u64)> {
    let (mut found, mut after) = (Vec::new(), None);
    loop {
        let content = Arc::clone(content);
        let look = move || {
            let (mut local, next) = content.reader.read(|view| {
                let page = files::contents(view, after.as_ref(), PAGE)?;
                let mut local = Vec::new();
                for (digest, row) in page.items {
                    if !bucket::is_offloaded(view, &digest)? {
                        local.push((digest, row.size));
                    }
                }
                Ok((local, page.next))
            });
            local.retain(|(digest, size)| content.store.size(*digest) != Some(*size));
            Ok((local, next))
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
    let store = Arc::clone(&content.store);
    let old = blocking(move || {
        store.remove_old_partials().map_err(|error| failed(&error))?;
        store.older_than(GRACE).map_err(|error| failed(&error))
    })
    .await?;
    let is_unneeded = |digest: &Digest| !content.is_referred(*digest);
    let unneeded: Vec<_> = old.into_iter().filter(is_unneeded).collect();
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
