use super::types::*;
use super::{Change, Event, maintenance, query};
use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{
    Accepted, Context, Decision, DiskEffect, Fault, Millis, Properties, Revision, Stop, View, codec,
};
use crate::deployments::addons;
use crate::deployments::apps::{self, Name};
use crate::{files, operations};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Make the service app of a new add-on a bucket.
    Create {
        bucket: Name,
    },
    SetCors {
        bucket: Name,
        rules: Vec<CorsRule>,
    },
    /// Create or replace an object. Its `modified_at` becomes the time of the log.
    Put {
        bucket: Name,
        key: String,
        object: Box<Object>,
        origin: Origin,
        condition: Condition,
        quota: Quota,
    },
    /// Also succeeds for keys that do not exist.
    Delete {
        bucket: Name,
        keys: BTreeSet<String>,
        if_match: Option<Match>,
    },
    /// The upload's ID is the revision of this command.
    BeginUpload {
        bucket: Name,
        key: String,
        headers: Headers,
        checksum: Option<(String, bool)>,
    },
    PutPart {
        bucket: Name,
        key: String,
        upload: UploadId,
        number: u16,
        part: Part,
        quota: Quota,
    },
    AbortUpload {
        bucket: Name,
        key: String,
        upload: UploadId,
    },
    /// Begin to give a bucket an earlier state of itself or of another.
    Restore {
        bucket: Name,
        source: Name,
        target: Target,
        /// The service app of a database whose recovery precedes this command in its batch, and has to succeed.
        database: Option<Name>,
    },
    /// Take the next step of a restore, of an expiry or of a deletion, if one is due.
    Maintain {
        bucket: Name,
    },
}

/// Where the content of a new object is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    /// On a majority of the servers, which have just received it.
    Received,
    /// In another object.
    Copy,
    /// In the parts of this upload, which ends.
    Upload(UploadId),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Target {
    Now,
    Time(Millis),
    /// The state before the restore that is in progress, or else before the last one.
    Undo,
}

impl Command {
    pub fn bucket(&self) -> &Name {
        match self {
            Command::Create { bucket }
            | Command::SetCors { bucket, .. }
            | Command::Put { bucket, .. }
            | Command::Delete { bucket, .. }
            | Command::BeginUpload { bucket, .. }
            | Command::PutPart { bucket, .. }
            | Command::AbortUpload { bucket, .. }
            | Command::Restore { bucket, .. }
            | Command::Maintain { bucket } => bucket,
        }
    }
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            Command::Create { .. }
            | Command::Put { .. }
            | Command::BeginUpload { .. }
            | Command::PutPart { .. } => DiskEffect::Grows,
            Command::SetCors { .. } | Command::Restore { .. } => DiskEffect::Keeps,
            Command::Delete { .. } | Command::AbortUpload { .. } | Command::Maintain { .. } => {
                DiskEffect::Frees
            }
        }
    }

    fn feature_level(&self) -> u32 {
        FEATURE_LEVEL
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        match self {
            Command::Create { .. } | Command::Maintain { .. } => {
                need(Verb::Write, Kind::Cluster, Objects::ONLY);
            }
            _ => need(Verb::Write, Kind::App, Objects::named(&self.bucket().0)),
        }
        // Reading an app's data requires the same permission as running commands in it.
        if let Command::Restore { source, .. } = self {
            need(Verb::Write, Kind::App, Objects::named(&source.0));
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("bucket `{bucket}` not found")]
    NotFound { bucket: Name },
    #[error("bucket `{bucket}` is being restored; retry when that has finished")]
    Restoring { bucket: Name },
    #[error("{what} too large (maximum {max})")]
    TooLarge { what: String, max: u64 },
    #[error("invalid key: it must not be empty, or have control characters other than tabs and line breaks")]
    InvalidKey,
    #[error("metadata too large (maximum {HEADER_BYTES_MAX} bytes)")]
    MetadataTooLarge,
    #[error("invalid header `{name}`: its name must be a token, and its value one line")]
    InvalidHeader { name: String },
    #[error("the object does not exist")]
    NoObject,
    #[error("the object does not meet the condition of the request")]
    ConditionFailed,
    #[error("the upload does not exist; it was completed or aborted, or has expired")]
    NoUpload,
    #[error("the bucket has too many uploads in progress (maximum {UPLOADS_MAX}); complete or abort some")]
    TooManyUploads,
    #[error("the source has changed during the request; try again")]
    ContentGone,
    #[error(
        "storage quota exceeded: {used} of {quota} bytes are used, and {size} more are needed; delete objects, or ask for a higher `{setting}`"
    )]
    QuotaExceeded {
        setting: String,
        size: u64,
        used: u64,
        quota: u64,
    },
    #[error(
        "the bucket's history does not include that time; see RECOVERABLE in `onward addon list -o wide`"
    )]
    NotRecoverable,
    #[error("the bucket has not been restored, so there is nothing to undo")]
    NothingToUndo,
    #[error("no recovery of the database has begun")]
    NoRecovery,
}

fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}

fn check_size(what: &str, size: usize, max: usize) -> Result<(), Stop<Refusal>> {
    if size > max {
        let (what, max) = (what.to_owned(), max as u64);
        return refuse(Refusal::TooLarge { what, max });
    }
    Ok(())
}

fn existing(view: &dyn View, bucket: &Name) -> Result<Bucket, Stop<Refusal>> {
    match query::get(view, bucket)? {
        // The trash keeps a bucket as it was when its add-on was removed.
        Some(row) if addons::served_by(view, bucket)?.is_some() => Ok(row),
        _ => refuse(Refusal::NotFound {
            bucket: bucket.clone(),
        }),
    }
}

fn check_writable(view: &dyn View, bucket: &Name) -> Result<(), Stop<Refusal>> {
    existing(view, bucket)?;
    if RESTORES.contains(view, bucket)? {
        return refuse(Refusal::Restoring {
            bucket: bucket.clone(),
        });
    }
    Ok(())
}

fn check_names(key: &str, headers: &Headers) -> Result<(), Stop<Refusal>> {
    // XML 1.0 cannot represent these, so one such key would break the listings of most clients.
    let is_unlistable = |it| matches!(it, '\0'..='\x1f' | '\u{fffe}' | '\u{ffff}') && !"\t\n\r".contains(it);
    if key.is_empty() || key.contains(is_unlistable) {
        return refuse(Refusal::InvalidKey);
    }
    check_size("key", key.len(), KEY_BYTES_MAX)?;
    let bytes = headers.iter().map(|(name, value)| name.len() + value.len());
    if bytes.sum::<usize>() > HEADER_BYTES_MAX {
        return refuse(Refusal::MetadataTooLarge);
    }
    let is_token = |byte: u8| byte.is_ascii_graphic() && !b"\"(),/:;<=>?@[\\]{}".contains(&byte);
    let is_invalid = |(name, value): &(&String, &String)| {
        !name.bytes().all(is_token) || value.contains(|it: char| it.is_ascii_control() && it != '\t')
    };
    match headers.iter().find(is_invalid) {
        Some((name, _)) => refuse(Refusal::InvalidHeader {
            name: name.escape_debug().to_string(),
        }),
        None => Ok(()),
    }
}

fn check_upload(view: &dyn View, bucket: &Name, key: &str, id: UploadId) -> Result<(), Stop<Refusal>> {
    match query::upload(view, bucket, key, id)? {
        Some(_) => Ok(()),
        None => refuse(Refusal::NoUpload),
    }
}

impl Condition {
    fn check(&self, present: Option<&Object>) -> Result<(), Stop<Refusal>> {
        let Some(object) = present else {
            return self
                .if_match
                .as_ref()
                .map_or(Ok(()), |_| refuse(Refusal::NoObject));
        };
        let holds = self.if_match.as_ref().is_none_or(|it| it.matches(object))
            && self.if_none_match.as_ref().is_none_or(|it| !it.matches(object));
        if holds {
            Ok(())
        } else {
            refuse(Refusal::ConditionFailed)
        }
    }
}

impl Quota {
    /// Checks a write that adds `size` bytes, of which `new` are new to the file store, and frees `replaced`. A bucket that is over
    /// its quota can still shrink.
    pub fn check(
        &self,
        view: &dyn View,
        bucket: &Name,
        size: u64,
        new: u64,
        replaced: u64,
    ) -> Result<(), Stop<Refusal>> {
        let limits = [
            (
                "storage_mib",
                self.bucket_bytes,
                query::usage(view, bucket)?.stored_bytes(),
                size.saturating_sub(replaced),
            ),
            ("files.quota_mib", self.site_bytes, files::total(view)?.bytes, new),
        ];
        for (setting, quota, used, size) in limits {
            // The sums of sizes must not overflow.
            let quota = quota.unwrap_or(u64::MAX / 4);
            if size > 0 && used.saturating_add(size) > quota {
                let setting = setting.to_owned();
                return refuse(Refusal::QuotaExceeded {
                    setting,
                    size,
                    used,
                    quota,
                });
            }
        }
        Ok(())
    }
}

/// Refuses what a put would refuse whatever its content is, and returns the size of the object that it replaces.
pub fn check_put(
    view: &dyn View,
    bucket: &Name,
    key: &str,
    headers: &Headers,
    condition: &Condition,
) -> Result<u64, Stop<Refusal>> {
    check_writable(view, bucket)?;
    check_names(key, headers)?;
    let present = query::object(view, bucket, key)?;
    condition.check(present.as_ref())?;
    Ok(present.map_or(0, |it| it.size()))
}

/// The bytes of these chunks that the file store does not know yet.
fn new_bytes(view: &dyn View, chunks: &[Chunk]) -> Result<u64, Fault> {
    let mut bytes = 0u64;
    for chunk in chunks.iter().filter(|it| it.size > 0) {
        if files::content(view, &chunk.digest)?.is_none() {
            bytes = bytes.saturating_add(chunk.size);
        }
    }
    Ok(bytes)
}

pub fn decide(view: &dyn View, ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    let bucket = command.bucket();
    let changes = match command {
        Command::Create { .. } => return Ok(Accepted::events(Vec::from_iter(create(view, bucket)?))),
        Command::SetCors { rules, .. } => {
            check_size("CORS configuration", codec::encode(rules).len(), CORS_BYTES_MAX)?;
            let event = (existing(view, bucket)?.cors != *rules).then(|| Event::CorsSet {
                bucket: bucket.clone(),
                rules: rules.clone(),
            });
            return Ok(Accepted::events(Vec::from_iter(event)));
        }
        Command::Restore {
            source,
            target,
            database,
            ..
        } => {
            let restore = restore(view, ctx, (bucket, source), *target, database.as_ref())?;
            let bucket = bucket.clone();
            return Ok(Accepted::event(Event::RestoreBegan { bucket, restore }));
        }
        Command::Maintain { .. } => {
            return Ok(Accepted::events(maintenance::next_step(view, bucket, ctx.now)?));
        }
        Command::Put {
            key,
            object,
            origin,
            condition,
            quota,
            ..
        } => {
            let object = Object {
                modified_at: ctx.now,
                ..Object::clone(object)
            };
            put(view, bucket, (key, object), *origin, condition, quota)?
        }
        Command::Delete { keys, if_match, .. } => delete(view, bucket, keys, if_match.as_ref())?,
        Command::BeginUpload {
            key,
            headers,
            checksum,
            ..
        } => {
            check_writable(view, bucket)?;
            check_names(key, headers)?;
            if query::usage(view, bucket)?.uploads >= UPLOADS_MAX {
                return refuse(Refusal::TooManyUploads);
            }
            let upload = Upload {
                headers: headers.clone(),
                checksum: checksum.clone(),
                began_at: ctx.now,
                active_at: ctx.now,
            };
            vec![Change::UploadBegan {
                key: key.clone(),
                upload,
            }]
        }
        &Command::PutPart {
            ref key,
            upload,
            number,
            ref part,
            quota,
            ..
        } => {
            check_writable(view, bucket)?;
            check_upload(view, bucket, key, upload)?;
            check_size("part number", number.into(), PARTS_MAX.into())?;
            let replaced = PARTS.get(view, &(bucket.clone(), upload, number))?;
            let new = new_bytes(view, &[part.chunk])?;
            quota.check(
                view,
                bucket,
                part.chunk.size,
                new,
                replaced.map_or(0, |it| it.chunk.size),
            )?;
            let part = Part {
                modified_at: ctx.now,
                ..part.clone()
            };
            vec![Change::PartStored {
                key: key.clone(),
                upload,
                number,
                part,
            }]
        }
        &Command::AbortUpload { ref key, upload, .. } => {
            existing(view, bucket)?;
            check_upload(view, bucket, key, upload)?;
            vec![Change::UploadEnded {
                key: key.clone(),
                upload,
            }]
        }
    };
    Ok(Accepted::events(Vec::from_iter(Event::changed(bucket, changes))))
}

/// The bucket of an environment or a preview starts with the CORS rules of its parent's.
fn create(view: &dyn View, bucket: &Name) -> Result<Option<Event>, Stop<Refusal>> {
    let Some(addon) = addons::served_by(view, bucket)? else {
        return refuse(Refusal::NotFound {
            bucket: bucket.clone(),
        });
    };
    if query::exists(view, bucket)? {
        return Ok(None);
    }
    let mut cors = Vec::new();
    if let Some(parent) = apps::get(view, &addon.app)?.and_then(|it| it.spec.delivery.parent)
        && let Some(of_parent) = query::of_app(view, &parent.app)?
    {
        cors = BUCKETS.expect(view, &of_parent)?.cors;
    }
    let bucket = bucket.clone();
    Ok(Some(Event::Created { bucket, cors }))
}

fn put(
    view: &dyn View,
    bucket: &Name,
    (key, object): (&String, Object),
    origin: Origin,
    condition: &Condition,
    quota: &Quota,
) -> Result<Vec<Change>, Stop<Refusal>> {
    if let Origin::Upload(id) = origin {
        check_upload(view, bucket, key, id)?;
    }
    let replaced = check_put(view, bucket, key, &object.headers, condition)?;
    check_size("number of parts", object.chunks.len(), PARTS_MAX.into())?;
    let new = new_bytes(view, &object.chunks)?;
    // Servers may have deleted content that nothing refers to.
    if new > 0 && origin != Origin::Received {
        return refuse(Refusal::ContentGone);
    }
    let size = object.size();
    let mut changes = vec![Change::Set {
        key: key.clone(),
        object: Some(object),
    }];
    match origin {
        Origin::Received | Origin::Copy => quota.check(view, bucket, size, new, replaced)?,
        Origin::Upload(upload) => changes.push(Change::UploadEnded {
            key: key.clone(),
            upload,
        }),
    }
    Ok(changes)
}

fn delete(
    view: &dyn View,
    bucket: &Name,
    keys: &BTreeSet<String>,
    if_match: Option<&Match>,
) -> Result<Vec<Change>, Stop<Refusal>> {
    check_writable(view, bucket)?;
    check_size("number of keys", keys.len(), DELETIONS_MAX)?;
    let mut changes = Vec::new();
    for key in keys {
        if let Some(present) = query::object(view, bucket, key)? {
            if if_match.is_some_and(|it| !it.matches(&present)) {
                return refuse(Refusal::ConditionFailed);
            }
            changes.push(Change::Set {
                key: key.clone(),
                object: None,
            });
        }
    }
    Ok(changes)
}

fn restore(
    view: &dyn View,
    ctx: &Context,
    (bucket, source): (&Name, &Name),
    target: Target,
    database: Option<&Name>,
) -> Result<Restore, Stop<Refusal>> {
    let row = existing(view, bucket)?;
    let began = Moment::of(ctx);
    let (source, to) = match target {
        Target::Undo => {
            let last = row.last_restore.filter(|it| it.is_done).map(|it| it.restore);
            let Some(undone) = query::restore(view, bucket)?.or(last) else {
                return refuse(Refusal::NothingToUndo);
            };
            (bucket, undone.began)
        }
        Target::Now => (source, began),
        Target::Time(at) => {
            let revision = Revision(u64::MAX);
            (source, Moment { at, revision })
        }
    };
    if target != Target::Undo {
        check_writable(view, bucket)?;
        check_writable(view, source)?;
    }
    if to.at > ctx.now || to < query::usage(view, source)?.horizon {
        return refuse(Refusal::NotRecoverable);
    }
    let after = match database {
        Some(database) => match operations::in_progress(view, database)?
            .into_iter()
            .map(|(id, _)| id)
            .max()
        {
            None => return refuse(Refusal::NoRecovery),
            id => id,
        },
        None => None,
    };
    Ok(Restore {
        source: source.clone(),
        // Later changes in this millisecond are not part of the request.
        to: to.min(began),
        began,
        after,
    })
}
