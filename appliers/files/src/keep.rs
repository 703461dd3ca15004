//! The loop that makes the folder of this node what the log says: it fetches what is missing, and removes what nothing refers
//! to.

use crate::Content;
use crate::incoming::{blocking, failed};
use futures::{StreamExt, stream};
use onward_node::{FilesError, Freshness, Task};
use onward_statemachine::files::{self, Digest, Total};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long changes are gathered before the folder is looked at.
const GATHER: Duration = Duration::from_millis(500);
/// How often the folder is looked at where the log did not change: somebody may have removed files by hand.
const LOOK_INTERVAL: Duration = Duration::from_secs(600);
/// How long to wait after what is missing could not be fetched.
const RETRY: Duration = Duration::from_secs(5);
/// How many are fetched at a time.
const FETCHES_MAX: usize = 4;
/// How many rows are read at a time.
const PAGE: usize = 1000;

/// Never returns.
pub(crate) async fn run(content: Arc<Content>, task: Task) {
    let mut seen = None;
    let mut look = Instant::now();
    let mut tidy = Instant::now();
    loop {
        let applied = content.reader.stamp().applied;
        let Total { changed, .. } = content.reader.read(files::total);
        if seen != Some(changed) || Instant::now() >= look {
            seen = Some(changed);
            let left = fetch_missing(&content, &task).await;
            look = Instant::now() + if left { RETRY } else { LOOK_INTERVAL };
        }
        if Instant::now() >= tidy {
            if let Err(error) = remove_unneeded(&content).await {
                task.failed(format_args!(
                    "what nothing refers to could not be removed: {error}"
                ));
            }
            tidy = Instant::now() + LOOK_INTERVAL;
        }
        task.set("waits for files");
        sleep(GATHER).await;
        tokio::select! {
            _ = content.reader.changed(applied) => {}
            () = tokio::time::sleep_until(look.min(tidy)) => {}
        }
    }
}

/// Whether some is left that could not be fetched.
async fn fetch_missing(content: &Arc<Content>, task: &Task) -> bool {
    let missing = missing(content).await;
    content.missing.store(missing.len() as u64, Relaxed);
    let fetches = stream::iter(missing).for_each_concurrent(FETCHES_MAX, async |(digest, size)| {
        let left = content.missing.load(Relaxed);
        task.set(format!("fetches files: {left} are not here"));
        match content.fetch(digest, size).await {
            Ok(()) => drop(content.missing.fetch_sub(1, Relaxed)),
            Err(error) => task.failed(error),
        }
    });
    fetches.await;
    content.missing.load(Relaxed) > 0
}

/// The content that the log refers to and that is not here, with its sizes.
async fn missing(content: &Arc<Content>) -> Vec<(Digest, u64)> {
    let (mut found, mut after) = (Vec::new(), None);
    loop {
        let page = content
            .reader
            .read(|view| files::contents(view, after.as_ref(), PAGE));
        let store = Arc::clone(&content.store);
        let look = move || {
            let sizes = page
                .items
                .into_iter()
                .map(|(digest, content)| (digest, content.size));
            let missing = sizes.filter(|(digest, size)| store.size(*digest) != Some(*size));
            Ok((missing.collect::<Vec<_>>(), page.next))
        };
        // It fails only where this process ends.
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
        store.old().map_err(|error| failed(&error))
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
        let removed = blocking(move || store.remove_old(digest).map_err(|error| failed(&error))).await?;
        tracing::debug!(%digest, removed, "nothing refers to this content");
    }
    Ok(())
}
