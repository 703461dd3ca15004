//! Whether this node can use the bucket, and which objects it has found damaged.

use super::remote::{Remote, path};
use super::transfer::verify;
use crate::store::Store;
use anyhow::{Result, bail};
use onward_node::Live;
use onward_s3::Bucket;
use onward_statemachine::every;
use onward_statemachine::files::Digest;
use onward_statemachine::files::bucket::{self, Object, State};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use uuid::Uuid;

/// How many offloaded objects must be missing before the bucket counts as the wrong one.
const PROBES: usize = 3;
/// How many damaged objects are remembered.
const DAMAGED_MAX: usize = 1000;
const REPAIR: &str = "copy the file of that name from a backup into the bucket";

#[derive(Default)]
pub(crate) struct Health {
    /// Why the bucket is unusable, as the last check or download found.
    pub(super) error: Live<Option<String>>,
    /// The objects that reads have found missing or corrupt, with the error.
    damaged: Mutex<BTreeMap<Digest, String>>,
}

impl Health {
    pub(crate) fn damaged(&self) -> MutexGuard<'_, BTreeMap<Digest, String>> {
        self.damaged.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn note_damage(&self, digest: Digest, why: &str) {
        let mut damaged = self.damaged();
        if damaged.len() < DAMAGED_MAX && damaged.insert(digest, why.to_owned()).is_none() {
            tracing::warn!(error = why, "an offloaded object is damaged");
        }
    }

    /// Why the bucket, or some of its objects, cannot be read.
    pub(super) fn problem(&self) -> Option<String> {
        if let Some(error) = &*self.error.get() {
            return Some(format!("cannot use the offload bucket: {error}"));
        }
        let damaged = self.damaged();
        let first = damaged.values().next()?;
        Some(format!(
            "offloaded objects are damaged ({} found): {first}",
            damaged.len()
        ))
    }
}

pub(super) fn missing(bucket: &Bucket, cluster: Uuid, digest: Digest) -> String {
    format!(
        "{} does not exist or is truncated; check `offload.s3.bucket` and `offload.s3.prefix`, or {REPAIR}",
        bucket.url_of(&path(cluster, digest))
    )
}

pub(super) fn corrupt(cluster: Uuid, digest: Digest) -> String {
    format!(
        "object {} does not match its checksum; {REPAIR}",
        path(cluster, digest)
    )
}

async fn exists(bucket: &Bucket, digest: Digest, object: Object) -> Result<bool> {
    let last_byte = object.size.saturating_sub(1)..object.size;
    Ok(bucket
        .read_range(&path(object.cluster, digest), last_byte)
        .await?
        .is_some())
}

/// Whether an object exists and is not known to be corrupt.
pub(super) async fn is_intact(remote: &Remote, digest: Digest, object: Object) -> Result<bool> {
    let bucket = remote.bucket()?;
    if !exists(&bucket, digest, object).await? {
        remote
            .health
            .note_damage(digest, &missing(&bucket, object.cluster, digest));
    }
    Ok(!remote.health.damaged().contains_key(&digest))
}

/// Checks that the bucket, if one is configured or needed, is reachable and has the data offloaded so far. Uploading to
/// another bucket would split the data.
pub(super) async fn check_bucket(remote: &Remote, store: &Store) -> Result<()> {
    // A lost object that has a local copy must not block its own repair.
    let is_needed = |(digest, object): &(Digest, Object)| {
        matches!(object.state, State::Stored | State::Recalling) && store.size(*digest).is_none()
    };
    let samples: Vec<_> = remote.context.reader.read(|view| {
        let objects = every(|after| bucket::list(view, after, 100));
        objects
            .filter(|row| row.as_ref().map_or(true, is_needed))
            .take(PROBES)
            .collect()
    });
    let Some(&(first, Object { cluster, .. })) = samples.first() else {
        if let Ok(bucket) = remote.bucket() {
            bucket.read_range("onward-probe", 0..1).await?;
        }
        return Ok(());
    };
    let bucket = remote.bucket()?;
    for (digest, object) in samples {
        if exists(&bucket, digest, object).await? {
            return Ok(());
        }
    }
    bail!(missing(&bucket, cluster, first))
}

/// Forgets the damage of the objects that are intact again, or no longer needed.
pub(super) async fn recheck_damaged(remote: &Remote) {
    let damaged = Vec::from_iter(remote.health.damaged().keys().copied());
    for digest in damaged {
        if let Some(object) = remote
            .object(digest)
            .filter(|object| object.state != State::Released)
        {
            let Ok(bucket) = remote.bucket() else { return };
            if verify(&bucket, &path(object.cluster, digest), digest, object.size)
                .await
                .is_err()
            {
                continue;
            }
            remote.evict(digest, 0..object.size);
        }
        remote.health.damaged().remove(&digest);
    }
}
