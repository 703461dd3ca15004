//! The index of the content that was offloaded to an S3 bucket.
//!
//! The leader records each upload and deletion before it starts, so that a crash leaves no unknown object behind, and so
//! that an object is never uploaded and deleted at the same time.

use super::query::content;
use super::{Digest, Event, Refusal};
use crate::core::{
    Accepted, Context, Decision, Fault, Millis, Order, Page, Range, Revision, Stop, Table, Txn, View,
    Violation,
};
use crate::keys;
use crate::log::history;
use serde::{Deserialize, Serialize};
use std::ops::ControlFlow;
use uuid::Uuid;

pub const FEATURE_LEVEL: u32 = 11;

/// How long a deleted object cannot be uploaded again, in ms. A former leader's delayed request could delete it.
pub const TOMBSTONE_MS: u64 = 3_600_000;

pub(super) const OBJECTS: Table<Digest, Object> = Table::new(keys::BUCKET_OBJECTS, "bucket objects");

/// An object in the bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Object {
    pub size: u64,
    /// The cluster that uploaded the object. Each cluster writes and deletes only in its own directory of the bucket.
    pub cluster: Uuid,
    pub state: State,
    /// When the object entered its state.
    pub since: Millis,
    pub modified: Revision,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    /// The object may be incomplete, so the servers store the content.
    Uploading,
    /// The object was read back and verified. The servers do not store the content.
    Stored,
    /// The servers are fetching the content back.
    Recalling,
    /// The object is intact, but only past revisions refer to it.
    Released,
    Deleting,
    Deleted,
}

impl State {
    /// Whether the content can be read from the bucket.
    pub fn is_readable(self) -> bool {
        matches!(self, State::Stored | State::Recalling | State::Released)
    }
}

/// A change to an object's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    BeginUpload {
        size: u64,
        cluster: Uuid,
    },
    /// The object in this cluster's directory was read back and matches its digest.
    EndUpload {
        cluster: Uuid,
    },
    Recall,
    BeginDelete,
    EndDelete,
    /// Remove the object from the index, and leave the bucket as it is.
    Forget,
}

pub fn get(view: &dyn View, digest: &Digest) -> Result<Option<Object>, Fault> {
    OBJECTS.get(view, digest)
}

pub fn list(
    view: &dyn View,
    after: Option<&Digest>,
    limit: usize,
) -> Result<Page<(Digest, Object), Digest>, Fault> {
    OBJECTS.page(view, Range::all(), Order::Ascending, after, limit)
}

/// Whether the bucket, and not the servers, stores this content.
pub fn is_offloaded(view: &dyn View, digest: &Digest) -> Result<bool, Fault> {
    Ok(get(view, digest)?.is_some_and(|object| object.state == State::Stored))
}

/// Whether neither the current state nor a retained revision needs the object.
pub fn is_unused(view: &dyn View, digest: &Digest, object: &Object) -> Result<bool, Fault> {
    Ok(match object.state {
        State::Uploading => content(view, digest)?.is_none(),
        State::Released => object.modified <= history::oldest(view)?,
        State::Stored | State::Recalling | State::Deleting | State::Deleted => false,
    })
}

pub(super) fn decide(view: &dyn View, ctx: &Context, digest: Digest, step: Step) -> Decision<Event, Refusal> {
    let entering = |state, size, cluster| Object {
        size,
        cluster,
        state,
        since: ctx.now,
        modified: ctx.revision,
    };
    let before = get(view, &digest)?;
    let object = match (step, before.map(|before| (before.state, before))) {
        (Step::BeginUpload { size, cluster }, None | Some((State::Uploading, _))) => {
            Some(entering(State::Uploading, size, cluster))
        }
        (
            Step::EndUpload { cluster },
            Some((State::Uploading | State::Stored | State::Recalling, before)),
        ) if content(view, &digest)?.is_some_and(|content| content.size == before.size) => {
            Some(entering(State::Stored, before.size, cluster))
        }
        (Step::Recall, Some((State::Stored, before))) => {
            Some(entering(State::Recalling, before.size, before.cluster))
        }
        (Step::BeginDelete, Some((_, before))) if is_unused(view, &digest, &before)? => {
            Some(entering(State::Deleting, before.size, before.cluster))
        }
        (Step::EndDelete, Some((State::Deleting, before))) => {
            Some(entering(State::Deleted, before.size, before.cluster))
        }
        (Step::Forget, Some((State::Recalling, _))) => None,
        (Step::Forget, Some((State::Deleted, before))) if ctx.now.since(before.since) >= TOMBSTONE_MS => None,
        _ => return Err(Stop::Refuse(Refusal::BucketState { digest })),
    };
    Ok(Accepted::event(Event::BucketChanged { digest, object }))
}

/// Updates the object of content that has gained its first reference or lost its last one.
pub(super) fn set_referenced(
    txn: &mut Txn<'_>,
    ctx: &Context,
    digest: Digest,
    is_referenced: bool,
) -> Result<(), Fault> {
    let Some(mut object) = get(txn, &digest)? else {
        return Ok(());
    };
    object.state = match object.state {
        State::Released if is_referenced => State::Stored,
        State::Stored | State::Recalling if !is_referenced => State::Released,
        _ => return Ok(()),
    };
    object.since = ctx.now;
    object.modified = ctx.revision;
    OBJECTS.put(txn, &digest, &object);
    Ok(())
}

/// A verified object is released exactly if nothing refers to its content.
pub(super) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    OBJECTS.scan(
        view,
        &Range::all(),
        Order::Ascending,
        |digest, Object { state, .. }| {
            let is_referenced = content(view, &digest)?.is_some();
            if state.is_readable() && is_referenced == (state == State::Released) {
                let what = format!(
                    "the offloaded file {digest} is in state {state:?}, which contradicts its references"
                );
                violations.push(Violation::new("files", what));
            }
            Ok(ControlFlow::Continue(()))
        },
    )
}
