//! Conversions to and from [`wire::objects`](crate::wire::objects).

use crate::convert::{Convert, ConvertFrom, TryConvertFrom, shown, time};
use crate::wire::objects::{
    Allocate, Allocated, Check, Commit, Committed, Entry, Event, Head, History, Object, Transaction, Write,
    Written,
};
use crate::wire::{Invalid, from_base64, to_base64};
use onward_statemachine::objects::{self, Content, Oid, Tid};
use serde_json::Value;

pub(crate) fn oid(field: &str, text: &str) -> Result<Oid, Invalid> {
    text.parse()
        .map_err(|error: objects::ParseIdError| Invalid::new(field, error.to_string()))
}

pub(crate) fn tid(field: &str, text: &str) -> Result<Tid, Invalid> {
    text.parse()
        .map_err(|error: objects::ParseIdError| Invalid::new(field, error.to_string()))
}

fn read(serial: Option<&str>) -> Result<Tid, Invalid> {
    serial.map_or(Ok(Tid::NONE), |serial| tid("read", serial))
}

impl TryConvertFrom<Write> for objects::Write {
    fn try_convert_from(write: Write) -> Result<Self, Invalid> {
        let content = match (write.text, write.bytes_base64, write.delete) {
            (Some(text), None, false) => Content::Bytes(text.into_bytes()),
            (None, Some(base64), false) => Content::Bytes(from_base64("bytes_base64", &base64)?),
            (None, None, true) => Content::Deleted,
            _ => {
                let rule = "each write requires exactly one of `text`, `bytes_base64` or `delete`";
                return Err(Invalid::new("writes", rule));
            }
        };
        Ok(objects::Write {
            oid: oid("oid", &write.oid)?,
            read: read(write.read.as_deref())?,
            content,
        })
    }
}

impl TryConvertFrom<Check> for objects::Check {
    fn try_convert_from(check: Check) -> Result<Self, Invalid> {
        Ok(objects::Check {
            oid: oid("oid", &check.oid)?,
            read: read(check.read.as_deref())?,
        })
    }
}

impl TryConvertFrom<Commit> for objects::Command {
    fn try_convert_from(commit: Commit) -> Result<Self, Invalid> {
        Ok(objects::Command::Commit {
            metadata: objects::Metadata {
                user: commit.user.into_bytes(),
                description: commit.description.into_bytes(),
                extension: from_base64("extension_base64", &commit.extension_base64)?,
            },
            writes: commit
                .writes
                .into_iter()
                .map(objects::Write::try_convert_from)
                .collect::<Result<_, _>>()?,
            checks: commit
                .checks
                .into_iter()
                .map(objects::Check::try_convert_from)
                .collect::<Result<_, _>>()?,
        })
    }
}

impl ConvertFrom<Allocate> for objects::Command {
    fn convert_from(Allocate { count }: Allocate) -> Self {
        objects::Command::AllocateOids { count }
    }
}

pub(crate) fn wire_object(oid: Oid, serial: Tid, next: Option<Tid>, bytes: &[u8]) -> Object {
    Object {
        oid: oid.to_string(),
        serial: serial.to_string(),
        next: next.map(|tid| tid.to_string()),
        bytes_base64: to_base64(bytes),
    }
}

impl ConvertFrom<(Oid, Tid, objects::Record)> for Entry {
    fn convert_from((oid, serial, record): (Oid, Tid, objects::Record)) -> Self {
        Entry {
            oid: oid.to_string(),
            serial: serial.to_string(),
            size: record.size(),
            modified: record.created().0,
        }
    }
}

impl ConvertFrom<objects::History> for History {
    fn convert_from(history: objects::History) -> Self {
        History {
            size: history.record.size(),
            transaction: (history.tid, history.transaction).convert(),
        }
    }
}

impl ConvertFrom<(Tid, objects::Transaction)> for Transaction {
    fn convert_from((tid, transaction): (Tid, objects::Transaction)) -> Self {
        Transaction {
            tid: tid.to_string(),
            user: text(&transaction.metadata.user),
            description: text(&transaction.metadata.description),
            extension_base64: to_base64(&transaction.metadata.extension),
            writes: transaction.writes,
            at: time(transaction.at),
            created: transaction.created.0,
        }
    }
}

impl ConvertFrom<objects::Head> for Head {
    fn convert_from(head: objects::Head) -> Self {
        Head {
            tid: head.tid.to_string(),
            oid: head.oid.to_string(),
            objects: head.objects,
        }
    }
}

/// Decodes text from old programs, which may not be valid UTF-8.
fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// How many bytes an event added to a transaction, whose data ended with `after` before.
fn added_bytes(after: Option<objects::Stored>, pending: &objects::Pending) -> u64 {
    let (first, earlier) = after.map_or((0, 0), |after| (after.data, after.size));
    let touched = pending.stored.iter().filter(|stored| stored.data >= first);
    touched
        .map(|stored| stored.size)
        .sum::<u64>()
        .saturating_sub(earlier)
}

impl ConvertFrom<objects::Event> for Event {
    fn convert_from(event: objects::Event) -> Self {
        match event {
            objects::Event::Committed {
                tid,
                metadata,
                writes,
            } => Event::Committed {
                tid: tid.to_string(),
                user: text(&metadata.user),
                description: text(&metadata.description),
                writes: writes
                    .iter()
                    .map(|written| Written {
                        oid: written.oid.to_string(),
                        size: written.content.size().map(|size| size as u64),
                    })
                    .collect(),
            },
            objects::Event::OidsAllocated { first, count } => Event::OidsAllocated {
                first: first.to_string(),
                count,
            },
            objects::Event::StorageOpened { storage, about } => Event::StorageOpened {
                storage: storage.0,
                name: about.name,
            },
            objects::Event::OidsAllocatedIn {
                storage,
                first,
                count,
            } => Event::OidsAllocatedIn {
                storage: storage.0,
                first: first.to_string(),
                count,
            },
            objects::Event::Stored {
                storage,
                transaction,
                after,
                pending,
                ..
            } => Event::DataStored {
                storage: storage.0,
                transaction: transaction.0,
                bytes: added_bytes(after, &pending),
            },
            objects::Event::Voted {
                storage,
                transaction,
                after,
                pending,
                ..
            } => Event::Voted {
                storage: storage.0,
                transaction: transaction.0,
                bytes: added_bytes(after, &pending),
            },
            objects::Event::Settled {
                storage, transaction, ..
            } => Event::VoteSettled {
                storage: storage.0,
                transaction: transaction.0,
            },
            objects::Event::Finished {
                storage,
                transaction,
                tid,
                metadata,
                changes,
                ..
            } => Event::Finished {
                storage: storage.0,
                transaction: transaction.0,
                tid: tid.to_string(),
                user: text(&metadata.user),
                description: text(&metadata.description),
                writes: changes
                    .iter()
                    .map(|change| Written {
                        oid: change.oid.to_string(),
                        size: change.holds.size(),
                    })
                    .collect(),
            },
            objects::Event::Aborted {
                storage, transaction, ..
            } => Event::Aborted {
                storage: storage.0,
                transaction: transaction.0,
            },
            objects::Event::StorageSet { storage, .. } => Event::StorageSet { storage: storage.0 },
            objects::Event::PackBegun { storage, pack } => Event::PackBegun {
                storage: storage.0,
                until: pack.until.to_string(),
            },
            objects::Event::Swept { storage, swept, .. } => Event::Swept {
                storage: storage.0,
                revisions: swept.revisions,
                bytes: swept.bytes,
            },
            objects::Event::PackEnded { storage } => Event::PackEnded { storage: storage.0 },
            objects::Event::Imported {
                storage,
                transactions,
                ..
            } => Event::Imported {
                storage: storage.0,
                transactions: transactions.len() as u64,
                last: transactions.last().map(|last| last.tid.to_string()),
            },
            objects::Event::ImportEnded { storage } => Event::ImportEnded { storage: storage.0 },
            objects::Event::StorageDropped { storage } => Event::StorageDropped { storage: storage.0 },
            objects::Event::Purged { storage } => Event::Purged { storage: storage.0 },
            objects::Event::BlobAttached {
                storage,
                oid,
                tid,
                blob,
            } => Event::BlobAttached {
                storage: storage.0,
                oid: oid.to_string(),
                tid: tid.to_string(),
                digest: blob.digest.to_string(),
            },
            objects::Event::SegmentAdded { storage, segment } => Event::SegmentAdded {
                storage: storage.0,
                digest: segment.digest.to_string(),
                records: segment.records.len() as u64,
            },
        }
    }
}

/// A command's reply, as its own route would return it.
pub(crate) fn reply(reply: &objects::Reply) -> Value {
    match reply {
        objects::Reply::Committed { tid } => shown(&Committed { tid: tid.to_string() }),
        objects::Reply::Allocated { first, count } => shown(&Allocated {
            first: first.to_string(),
            count: *count,
        }),
        // Members alone ask for these.
        objects::Reply::Opened { .. } | objects::Reply::Stored { .. } | objects::Reply::Voted { .. } => {
            Value::Null
        }
    }
}
