use super::query;
use super::types::*;
use crate::core::{Context, Fault, Range, Txn};
use crate::deployments::apps::Name;
use crate::files::unlogged::{refer, unrefer};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    Created {
        bucket: Name,
        cors: Vec<CorsRule>,
    },
    CorsSet {
        bucket: Name,
        rules: Vec<CorsRule>,
    },
    /// It replaces a restore that was in progress.
    RestoreBegan {
        bucket: Name,
        restore: Restore,
    },
    RestoreEnded {
        bucket: Name,
        is_done: bool,
    },
    /// The bucket is to be emptied and deleted.
    Discarded {
        bucket: Name,
    },
    Deleted {
        bucket: Name,
    },
    /// Not in the event log.
    Changed {
        bucket: Name,
        changes: Vec<Change>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// `None` deletes the object.
    Set {
        key: String,
        object: Option<Object>,
    },
    UploadBegan {
        key: String,
        upload: Upload,
    },
    PartStored {
        key: String,
        upload: UploadId,
        number: u16,
        part: Part,
    },
    UploadEnded {
        key: String,
        upload: UploadId,
    },
    /// The oldest version has left the history.
    Expired {
        replaced: Moment,
        key: String,
    },
    RestoredThrough {
        key: String,
    },
}

impl Event {
    pub(super) fn changed(bucket: &Name, changes: Vec<Change>) -> Option<Event> {
        let bucket = bucket.clone();
        (!changes.is_empty()).then_some(Event::Changed { bucket, changes })
    }

    /// The bucket's service app.
    pub fn app(&self) -> &Name {
        match self {
            Event::Created { bucket, .. }
            | Event::CorsSet { bucket, .. }
            | Event::RestoreBegan { bucket, .. }
            | Event::RestoreEnded { bucket, .. }
            | Event::Discarded { bucket }
            | Event::Deleted { bucket }
            | Event::Changed { bucket, .. } => bucket,
        }
    }
}

impl Moment {
    pub(super) fn of(ctx: &Context) -> Self {
        Moment {
            at: ctx.now,
            revision: ctx.revision,
        }
    }
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    let name = event.app();
    let update = |txn: &mut Txn<'_>, change: &dyn Fn(&mut Bucket)| {
        let mut row = BUCKETS.expect(txn, name)?;
        change(&mut row);
        BUCKETS.put(txn, name, &row);
        Ok::<_, Fault>(())
    };
    match event {
        Event::Created { cors, .. } => {
            let row = Bucket {
                created: Moment::of(ctx),
                cors: cors.clone(),
                last_restore: None,
                is_discarded: false,
            };
            BUCKETS.put(txn, name, &row);
            let usage = Usage {
                horizon: row.created,
                ..Usage::default()
            };
            USAGE.put(txn, name, &usage);
        }
        Event::CorsSet { rules, .. } => update(txn, &|row| row.cors.clone_from(rules))?,
        Event::RestoreBegan { restore, .. } => {
            RESTORES.put(txn, name, restore);
            // A bucket that is partly restored stays so. No key is empty.
            let through = query::usage(txn, name)?.restored_through.map(|_| String::new());
            set_restored_through(txn, name, through)?;
        }
        &Event::RestoreEnded { is_done, .. } => {
            let restore = RESTORES.expect(txn, name)?;
            RESTORES.delete(txn, name);
            set_restored_through(txn, name, None)?;
            let ended = EndedRestore { restore, is_done };
            update(txn, &|row| row.last_restore = Some(ended.clone()))?;
        }
        Event::Discarded { .. } => {
            RESTORES.delete(txn, name);
            update(txn, &|row| row.is_discarded = true)?;
        }
        Event::Deleted { .. } => {
            BUCKETS.delete(txn, name);
            USAGE.delete(txn, name);
        }
        Event::Changed { changes, .. } => {
            let mut usage = USAGE.expect(txn, name)?;
            for change in changes {
                apply(txn, ctx, name, &mut usage, change)?;
            }
            usage.peak_bytes = usage.peak_bytes.max(usage.bytes);
            USAGE.put(txn, name, &usage);
        }
    }
    Ok(())
}

fn set_restored_through(txn: &mut Txn<'_>, bucket: &Name, key: Option<String>) -> Result<(), Fault> {
    let usage = Usage {
        restored_through: key,
        ..query::usage(txn, bucket)?
    };
    USAGE.put(txn, bucket, &usage);
    Ok(())
}

fn chunks(object: Option<&Object>) -> &[Chunk] {
    object.map_or(&[], |it| &it.chunks)
}

fn hold(txn: &mut Txn<'_>, ctx: &Context, chunks: &[Chunk]) -> Result<(), Fault> {
    let mut stored = chunks.iter().filter(|it| it.size > 0);
    stored.try_for_each(|it| refer(txn, ctx, it.digest, it.size))
}

fn release(txn: &mut Txn<'_>, ctx: &Context, chunks: &[Chunk]) -> Result<(), Fault> {
    let mut stored = chunks.iter().filter(|it| it.size > 0);
    stored.try_for_each(|it| unrefer(txn, ctx, it.digest))
}

fn apply(
    txn: &mut Txn<'_>,
    ctx: &Context,
    bucket: &Name,
    usage: &mut Usage,
    change: &Change,
) -> Result<(), Fault> {
    match change {
        Change::Set { key, object } => set(txn, ctx, bucket, usage, key, object.as_ref())?,
        Change::UploadBegan { key, upload } => {
            UPLOADS.put(txn, &(bucket.clone(), key.clone(), ctx.revision.0), upload);
            usage.uploads += 1;
        }
        &Change::PartStored {
            ref key,
            upload,
            number,
            ref part,
        } => {
            let upload_key = (bucket.clone(), key.clone(), upload);
            let row = Upload {
                active_at: ctx.now,
                ..UPLOADS.expect(txn, &upload_key)?
            };
            UPLOADS.put(txn, &upload_key, &row);
            hold(txn, ctx, &[part.chunk])?;
            usage.upload_bytes += part.chunk.size;
            let part_key = (bucket.clone(), upload, number);
            if let Some(replaced) = PARTS.get(txn, &part_key)? {
                release(txn, ctx, &[replaced.chunk])?;
                usage.upload_bytes -= replaced.chunk.size;
            }
            PARTS.put(txn, &part_key, part);
        }
        &Change::UploadEnded { ref key, upload } => {
            UPLOADS.delete(txn, &(bucket.clone(), key.clone(), upload));
            usage.uploads -= 1;
            for (part_key, part) in PARTS.list(txn, &Range::within(&(bucket.clone(), upload)), usize::MAX)? {
                PARTS.delete(txn, &part_key);
                release(txn, ctx, &[part.chunk])?;
                usage.upload_bytes -= part.chunk.size;
            }
        }
        &Change::Expired { replaced, ref key } => {
            let version_key = (bucket.clone(), key.clone(), replaced);
            let version = VERSIONS.expect(txn, &version_key)?;
            VERSIONS.delete(txn, &version_key);
            TIMELINE.delete(txn, &(bucket.clone(), replaced, key.clone()));
            release(txn, ctx, chunks(version.as_ref()))?;
            usage.history_bytes -= history_bytes(version.as_ref());
            usage.horizon = replaced;
        }
        Change::RestoredThrough { key } => usage.restored_through = Some(key.clone()),
    }
    Ok(())
}

/// The replaced object moves into the history, with its references to content.
fn set(
    txn: &mut Txn<'_>,
    ctx: &Context,
    bucket: &Name,
    usage: &mut Usage,
    key: &str,
    object: Option<&Object>,
) -> Result<(), Fault> {
    let object_key = (bucket.clone(), key.to_owned());
    let replaced = OBJECTS.get(txn, &object_key)?;
    match object {
        Some(object) => OBJECTS.put(txn, &object_key, object),
        None => OBJECTS.delete(txn, &object_key),
    }
    hold(txn, ctx, chunks(object))?;
    usage.objects = usage.objects + u64::from(object.is_some()) - u64::from(replaced.is_some());
    usage.bytes = usage.bytes + object.map_or(0, Object::size) - replaced.as_ref().map_or(0, Object::size);
    let now = Moment::of(ctx);
    let version_key = (bucket.clone(), key.to_owned(), now);
    // No moment lies between two commands of a batch.
    if VERSIONS.contains(txn, &version_key)? {
        return release(txn, ctx, chunks(replaced.as_ref()));
    }
    VERSIONS.put(txn, &version_key, &replaced);
    TIMELINE.put(txn, &(bucket.clone(), now, key.to_owned()), &());
    usage.history_bytes += history_bytes(replaced.as_ref());
    Ok(())
}
