use super::types::*;
use super::{leases, retention, versions};
use crate::core::{Context, Fault, Txn};
use serde::{Deserialize, Serialize};

/// Events of key-value pairs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// A key was put.
    Put {
        key: Key,
        #[serde(with = "crate::core::bytes_field")]
        value: Vec<u8>,
    },
    /// A key was deleted.
    Deleted {
        key: Key,
    },
    /// A key was put with a lease.
    PutLeased {
        key: Key,
        #[serde(with = "crate::core::bytes_field")]
        value: Vec<u8>,
        lease: LeaseId,
    },
    /// The event log omits the changes of these keys from now on.
    RetentionShortened {
        prefix: Key,
    },
    /// The event log has the changes of these keys again, starting with their present entries.
    RetentionRestored {
        prefix: Key,
        entries: Vec<(Key, Pair)>,
    },
    Unlogged(Unlogged),
}

/// Events that are applied, but never added to the event log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Unlogged {
    LeaseGranted { id: LeaseId, ttl_s: u64 },
    LeaseRenewed { id: LeaseId },
    LeaseEnded { id: LeaseId },
    RecordingStarted,
    Compacted { revision: u64 },
    Pruned,
    Advanced { revision: u64 },
}

impl Event {
    pub(super) fn put(key: Key, value: Vec<u8>, lease: Option<LeaseId>) -> Self {
        match lease {
            None => Event::Put { key, value },
            Some(lease) => Event::PutLeased { key, value, lease },
        }
    }

    /// The key that changed.
    pub fn key(&self) -> Option<&Key> {
        match self {
            Event::Put { key, .. } | Event::PutLeased { key, .. } | Event::Deleted { key } => Some(key),
            Event::RetentionShortened { .. } | Event::RetentionRestored { .. } | Event::Unlogged(_) => None,
        }
    }
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    match event {
        Event::Put { .. } | Event::PutLeased { .. } | Event::Deleted { .. } => {
            write_all(txn, ctx, std::iter::once(event))
        }
        Event::RetentionShortened { prefix } => retention::shortened(txn, prefix),
        Event::RetentionRestored { prefix, entries } => retention::restored(txn, prefix, entries),
        Event::Unlogged(event) => match *event {
            Unlogged::LeaseGranted { id, ttl_s } => {
                leases::granted(txn, ctx, id, ttl_s);
                Ok(())
            }
            Unlogged::LeaseRenewed { id } => leases::renewed(txn, ctx, id),
            Unlogged::LeaseEnded { id } => {
                leases::LEASES.delete(txn, &id.0);
                Ok(())
            }
            Unlogged::RecordingStarted => versions::started(txn, ctx),
            Unlogged::Compacted { revision } => versions::compacted(txn, revision),
            Unlogged::Pruned => versions::pruned(txn),
            Unlogged::Advanced { revision } => versions::advanced(txn, ctx, revision),
        },
    }
}

/// Has the same effect as [`evolve`] on each event, all of which have [a key](Event::key).
pub(crate) fn write_all<'a>(
    txn: &mut Txn<'_>,
    ctx: &Context,
    events: impl Iterator<Item = &'a Event>,
) -> Result<(), Fault> {
    let mut recorder = versions::Recorder::begin(txn)?;
    for event in events {
        let (key, new) = match event {
            Event::Put { key, value } => (key, Some((value, None))),
            Event::PutLeased { key, value, lease } => (key, Some((value, Some(*lease)))),
            Event::Deleted { key } => (key, None),
            _ => return Err(Fault::invariant("an event without a key is among the writes")),
        };
        let previous = PAIRS.get(txn, &key.0)?;
        let current = new.map(|(value, lease)| Pair {
            value: value.clone(),
            created: previous.as_ref().map_or(ctx.revision, |pair| pair.created),
            modified: ctx.revision,
            version: previous.as_ref().map_or(0, |pair| pair.version) + 1,
            lease,
        });
        match &current {
            Some(pair) => PAIRS.put(txn, &key.0, pair),
            None => PAIRS.delete(txn, &key.0),
        }
        let lease = |pair: &Option<Pair>| pair.as_ref().and_then(|pair| pair.lease);
        leases::move_key(txn, key, lease(&previous), lease(&current))?;
        recorder.record(txn, ctx, key, previous, current)?;
    }
    recorder.finish(txn);
    Ok(())
}
