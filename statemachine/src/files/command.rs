use super::query::{content, get, held, total};
use super::types::*;
use super::{Digest, Event, bucket};
use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{
    Accepted, Context, Decision, DiskEffect, NameError, Properties, Revision, Stop, View, check_length,
};
use crate::objects::segments;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Create or replace a file, with content that a majority of the members has.
    Put {
        name: String,
        digest: Digest,
        size: u64,
        /// The revision at which the file was last modified; 0 for "does not exist".
        expect: Option<Revision>,
        /// The most that all content may take, in bytes.
        quota: Option<u64>,
    },
    /// Remove a file.
    Remove { name: String, expect: Option<Revision> },
    /// Keep content that a majority of the members has, until its holder releases it.
    Hold {
        holder: String,
        digest: Digest,
        size: u64,
        quota: Option<u64>,
    },
    /// Release all content that a holder keeps; also succeeds if it keeps none.
    Release { holder: String },
    /// Record a step in the life of an object in the bucket.
    Bucket { digest: Digest, step: bucket::Step },
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            // A new segment is in the bucket, and offloading must continue when the disks are nearly full.
            Command::Hold { holder, .. } if holder.starts_with(segments::HOLDERS) => DiskEffect::Frees,
            Command::Put { .. } | Command::Hold { .. } => DiskEffect::Grows,
            Command::Remove { .. } | Command::Release { .. } | Command::Bucket { .. } => DiskEffect::Frees,
        }
    }

    fn feature_level(&self) -> u32 {
        match self {
            Command::Bucket { .. } => bucket::FEATURE_LEVEL,
            _ => FEATURE_LEVEL,
        }
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        match self {
            Command::Put { name, .. } | Command::Remove { name, .. } => {
                need(Verb::Write, Kind::File, Objects::named(name));
            }
            // Only members propose these commands, for other areas.
            Command::Hold { .. } | Command::Release { .. } | Command::Bucket { .. } => {
                need(Verb::Write, Kind::File, Objects::Prefix(b""));
            }
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error(transparent)]
    Name(NameError),
    #[error("file `{name}` not found")]
    NotFound { name: String },
    #[error("revision mismatch: file `{name}` is at revision {actual}, expected {expected}")]
    RevisionMismatch {
        name: String,
        expected: Revision,
        /// 0 where there is none.
        actual: Revision,
    },
    #[error(
        "size mismatch: the file with digest {digest} is {actual} bytes, but the request specifies {size}"
    )]
    SizeDiffers { digest: Digest, size: u64, actual: u64 },
    #[error(
        "file storage quota exceeded: {used} of {quota} bytes are used, and {size} more are needed; delete \
         unused files or increase `files.quota_mib`"
    )]
    QuotaExceeded { size: u64, used: u64, quota: u64 },
    #[error("`{holder}` references too many files (maximum {HOLDS_MAX})")]
    TooMany { holder: String },
    #[error("the state of the offloaded file {digest} has changed")]
    BucketState { digest: Digest },
}

fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}

/// Checks the name of a file: a relative path without `.` or `..`.
pub fn check_name(name: &str) -> Result<(), NameError> {
    check_length("name", name, NAME_BYTES_MAX)?;
    let is_part = |part: &str| !matches!(part, "" | "." | "..") && !part.chars().any(char::is_control);
    if name.split('/').all(is_part) {
        return Ok(());
    }
    Err(NameError::Characters {
        field: "name".to_owned(),
        value: name.to_owned(),
        rule: "a path as `boot/vmlinuz`: no `/` first, last or twice, no part `.` or `..`, no control characters"
            .to_owned(),
    })
}

/// Whether a file could be put, before its upload begins: `digest` is known only if it was announced.
///
/// # Errors
/// The refusal that [`decide`] would answer.
pub fn check_put(
    view: &dyn View,
    name: &str,
    content: (Option<Digest>, u64),
    expect: Option<Revision>,
    quota: Option<u64>,
) -> Result<(), Stop<Refusal>> {
    check_name(name).map_err(|error| Stop::Refuse(Refusal::Name(error)))?;
    check_expected(name, get(view, name)?.as_ref(), expect)?;
    check_content(view, content, quota)
}

fn check_expected(name: &str, file: Option<&File>, expect: Option<Revision>) -> Result<(), Stop<Refusal>> {
    let actual = file.map_or(Revision(0), |file| file.modified);
    match expect {
        Some(expected) if expected != actual => refuse(Refusal::RevisionMismatch {
            name: name.to_owned(),
            expected,
            actual,
        }),
        _ => Ok(()),
    }
}

/// Checks that new content fits the quota, and that known content has its recorded size.
fn check_content(
    view: &dyn View,
    (digest, size): (Option<Digest>, u64),
    quota: Option<u64>,
) -> Result<(), Stop<Refusal>> {
    if let Some(digest) = digest
        && let Some(Content { size: actual, .. }) = content(view, &digest)?
    {
        return match actual == size {
            true => Ok(()),
            false => refuse(Refusal::SizeDiffers { digest, size, actual }),
        };
    }
    let used = total(view)?.bytes;
    match quota {
        Some(quota) if used.saturating_add(size) > quota => {
            refuse(Refusal::QuotaExceeded { size, used, quota })
        }
        // The sum of all sizes is kept, and must not overflow.
        None if used.checked_add(size).is_none() => refuse(Refusal::QuotaExceeded {
            size,
            used,
            quota: u64::MAX,
        }),
        _ => Ok(()),
    }
}

pub fn decide(view: &dyn View, ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    let event = match command {
        Command::Put {
            name,
            digest,
            size,
            expect,
            quota,
        } => {
            check_put(view, name, (Some(*digest), *size), *expect, *quota)?;
            if get(view, name)?.is_some_and(|file| file.digest == *digest) {
                return Ok(Accepted::unchanged());
            }
            Event::Put {
                name: name.clone(),
                digest: *digest,
                size: *size,
            }
        }
        Command::Remove { name, expect } => {
            let file = get(view, name)?;
            check_expected(name, file.as_ref(), *expect)?;
            if file.is_none() {
                return refuse(Refusal::NotFound { name: name.clone() });
            }
            Event::Removed { name: name.clone() }
        }
        Command::Hold {
            holder,
            digest,
            size,
            quota,
        } => {
            check_length("holder", holder, HOLDER_BYTES_MAX)
                .map_err(|error| Stop::Refuse(Refusal::Name(error)))?;
            check_content(view, (Some(*digest), *size), *quota)?;
            let held = held(view, holder)?;
            if held.contains(digest) {
                return Ok(Accepted::unchanged());
            }
            if held.len() >= HOLDS_MAX {
                let holder = holder.clone();
                return refuse(Refusal::TooMany { holder });
            }
            Event::Held {
                holder: holder.clone(),
                digest: *digest,
                size: *size,
            }
        }
        Command::Release { holder } => {
            if held(view, holder)?.is_empty() || crate::deployments::trash::keeps(view, holder)? {
                return Ok(Accepted::unchanged());
            }
            Event::Released {
                holder: holder.clone(),
            }
        }
        Command::Bucket { digest, step } => return bucket::decide(view, ctx, *digest, *step),
    };
    Ok(Accepted::event(event))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::{Actor, MemoryStore, Millis, Txn};
    use crate::files::evolve;

    #[test]
    fn a_holder_keeps_no_more_than_the_most() {
        let store = MemoryStore::default();
        let mut txn = Txn::new(&store);
        let ctx = Context {
            revision: Revision(1),
            now: Millis(1),
            actor: Actor::new("test"),
        };
        for number in 0..=HOLDS_MAX {
            let mut digest = [0; 32];
            digest[..8].copy_from_slice(&number.to_le_bytes());
            let command = Command::Hold {
                holder: "build/web/1".to_owned(),
                digest: Digest(digest),
                size: 1,
                quota: None,
            };
            match decide(&txn, &ctx, &command) {
                Ok(accepted) => {
                    assert!(number < HOLDS_MAX, "{number}");
                    for event in &accepted.events {
                        evolve(&mut txn, &ctx, event).expect("no fault");
                    }
                }
                Err(stop) => {
                    assert_eq!(number, HOLDS_MAX);
                    assert!(matches!(stop, Stop::Refuse(Refusal::TooMany { .. })), "{stop:?}");
                }
            }
        }
        assert_eq!(total(&txn).expect("no fault").count, HOLDS_MAX as u64);
    }
}
