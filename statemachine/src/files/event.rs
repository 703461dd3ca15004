use super::query::{held, total};
use super::types::*;
use super::{Digest, bucket};
use crate::core::{Context, Fault, Txn};
use serde::{Deserialize, Serialize};

/// Events of files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// The file has this content.
    Put {
        name: String,
        digest: Digest,
        size: u64,
    },
    Removed {
        name: String,
    },
    /// The holder keeps this content, too.
    Held {
        holder: String,
        digest: Digest,
        size: u64,
    },
    /// The holder keeps nothing any more.
    Released {
        holder: String,
    },
    /// An object in the bucket changed its state, or was removed from the index.
    BucketChanged {
        digest: Digest,
        object: Option<bucket::Object>,
    },
}

/// Increments the reference count of content.
pub(super) fn refer(txn: &mut Txn<'_>, ctx: &Context, digest: Digest, size: u64) -> Result<(), Fault> {
    let references = match CONTENT.get(txn, &digest)? {
        Some(content) => content.references,
        None => {
            let Total { count, bytes, .. } = total(txn)?;
            let total = Total {
                count: count + 1,
                bytes: bytes + size,
                changed: ctx.revision,
            };
            TOTAL.put(txn, &(), &total);
            bucket::set_referenced(txn, ctx, digest, true)?;
            0
        }
    };
    let references = references + 1;
    CONTENT.put(txn, &digest, &Content { size, references });
    Ok(())
}

/// Decrements the reference count; content without references is removed.
pub(super) fn unrefer(txn: &mut Txn<'_>, ctx: &Context, digest: Digest) -> Result<(), Fault> {
    let Content { size, references } = CONTENT.expect(txn, &digest)?;
    if references > 1 {
        let references = references - 1;
        CONTENT.put(txn, &digest, &Content { size, references });
        return Ok(());
    }
    CONTENT.delete(txn, &digest);
    bucket::set_referenced(txn, ctx, digest, false)?;
    let Total { count, bytes, .. } = total(txn)?;
    let left = count.checked_sub(1).zip(bytes.checked_sub(size));
    let (count, bytes) = left.ok_or_else(|| {
        Fault::invariant("removing a file would make the recorded number or total size of files negative")
    })?;
    let changed = ctx.revision;
    TOTAL.put(
        txn,
        &(),
        &Total {
            count,
            bytes,
            changed,
        },
    );
    Ok(())
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    match event {
        Event::Put { name, digest, size } => {
            let before = FILES.get(txn, name)?;
            let file = File {
                digest: *digest,
                size: *size,
                created: before.map_or(ctx.revision, |file| file.created),
                modified: ctx.revision,
            };
            FILES.put(txn, name, &file);
            refer(txn, ctx, *digest, *size)?;
            if let Some(before) = before {
                unrefer(txn, ctx, before.digest)?;
            }
        }
        Event::Removed { name } => {
            let file = FILES.expect(txn, name)?;
            FILES.delete(txn, name);
            unrefer(txn, ctx, file.digest)?;
        }
        Event::Held { holder, digest, size } => {
            HOLDS.put(txn, &(holder.clone(), *digest), &());
            refer(txn, ctx, *digest, *size)?;
        }
        Event::Released { holder } => {
            for digest in held(txn, holder)? {
                HOLDS.delete(txn, &(holder.clone(), digest));
                unrefer(txn, ctx, digest)?;
            }
        }
        Event::BucketChanged { digest, object } => {
            match object {
                Some(object) => bucket::OBJECTS.put(txn, digest, object),
                None => bucket::OBJECTS.delete(txn, digest),
            }
            let changed = ctx.revision;
            let total = Total {
                changed,
                ..total(txn)?
            };
            TOTAL.put(txn, &(), &total);
        }
    }
    Ok(())
}
