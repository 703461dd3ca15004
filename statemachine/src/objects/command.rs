use super::types::*;
use super::{
    Blob, Event, Failure, Oid, Original, Piece, Removal, Settings, Storage, Tid, VoteRequest, VoteResult,
    blobs, import, pack, query, segments, storage, vote,
};
use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{
    Accepted, Context, Decision, DiskEffect, Fault, NameError, NodeId, Properties, Revision, Stop, View,
};
use crate::files::{Digest, bucket};
use crate::log::system::FEATURE_LEVEL_OLDEST;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Commit a transaction.
    Commit {
        /// The transaction's metadata.
        metadata: Metadata,
        /// The objects to write, each once.
        writes: Vec<Write>,
        /// Other objects that must not have changed since they were read.
        checks: Vec<Check>,
    },
    /// Allocate new oids.
    AllocateOids { count: u32 },
    /// Create a storage of this name, unless it exists.
    OpenStorage { name: String },
    /// Allocate new oids of a storage.
    AllocateOidsIn { storage: Storage, count: u32 },
    /// Keep data of a transaction that is going to vote.
    Store {
        storage: Storage,
        /// The revision that the transaction began with; `None` begins a new one.
        transaction: Option<Revision>,
        owner: NodeId,
        pieces: Vec<Piece>,
    },
    /// Vote on a transaction. After conflicts it may vote again, with writes that resolve them.
    Vote {
        storage: Storage,
        transaction: Option<Revision>,
        owner: NodeId,
        pieces: Vec<Piece>,
        ballot: VoteRequest,
    },
    /// Commit a transaction that has voted.
    Finish { storage: Storage, transaction: Revision },
    /// Abort a transaction.
    Abort { storage: Storage, transaction: Revision },
    /// Abort the transactions that a node began before a revision.
    Abandon { owner: NodeId, before: Revision },
    /// Set the settings of a storage.
    SetStorage { storage: Storage, settings: Settings },
    /// Begin a pack of the revisions that were replaced up to a transaction.
    Pack { storage: Storage, until: Tid },
    /// Remove revisions that a pack found.
    Sweep {
        storage: Storage,
        removals: Vec<Removal>,
    },
    /// Record that a pack is done.
    EndPack { storage: Storage, asked: Revision },
    /// Import transactions of another storage. No other client writes until the import ends.
    Import {
        storage: Storage,
        /// The revision under which data were staged beforehand.
        staged: Option<Revision>,
        transactions: Vec<Original>,
        pieces: Vec<Piece>,
    },
    /// Record that an import is over.
    EndImport { storage: Storage },
    /// Drop a storage.
    DropStorage { storage: Storage },
    /// Delete some rows of a dropped storage.
    Purge { storage: Storage },
    /// Check that nothing refers to a blob.
    ForgetBlob { storage: Storage, digest: Digest },
    /// Attach a file to a revision as its blob.
    AttachBlob {
        storage: Storage,
        oid: Oid,
        tid: Tid,
        blob: Blob,
    },
    /// Replace the data of revisions with references into a segment.
    AddSegment {
        storage: Storage,
        segment: segments::NewSegment,
    },
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            Command::Commit { .. }
            | Command::OpenStorage { .. }
            | Command::Store { .. }
            | Command::Vote { .. }
            | Command::Import { .. }
            | Command::AttachBlob { .. } => DiskEffect::Grows,
            Command::AllocateOids { .. } | Command::AllocateOidsIn { .. } | Command::SetStorage { .. } => {
                DiskEffect::Keeps
            }
            // A transaction that has voted was promised that it can be committed.
            Command::Finish { .. }
            | Command::Abort { .. }
            | Command::Abandon { .. }
            | Command::Pack { .. }
            | Command::Sweep { .. }
            | Command::EndPack { .. }
            | Command::EndImport { .. }
            | Command::DropStorage { .. }
            | Command::Purge { .. }
            | Command::ForgetBlob { .. }
            | Command::AddSegment { .. } => DiskEffect::Frees,
        }
    }

    /// A vote and what comes before it promise nothing that the commit does not decide again, on a state that is confirmed.
    fn is_blind(&self) -> bool {
        matches!(
            self,
            Command::Store { .. } | Command::Vote { .. } | Command::Abort { .. }
        )
    }

    fn feature_level(&self) -> u32 {
        match self {
            Command::Commit { .. } | Command::AllocateOids { .. } => FEATURE_LEVEL_OLDEST,
            Command::AddSegment { .. } => bucket::FEATURE_LEVEL,
            _ => FEATURE_LEVEL,
        }
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        match self {
            Command::Commit { writes, checks, .. } => {
                for write in writes {
                    need(Verb::Write, Kind::Object, Objects::named(&write.oid.to_string()));
                }
                for check in checks {
                    need(Verb::Read, Kind::Object, Objects::named(&check.oid.to_string()));
                }
                need(Verb::Write, Kind::Object, Objects::Some);
            }
            Command::AllocateOids { .. } => need(Verb::Write, Kind::Object, Objects::Some),
            // Only members propose these commands, for clients that they admitted.
            _ => need(Verb::Write, Kind::Object, Objects::Prefix(b"")),
        }
    }
}

/// The reply to a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The transaction is committed.
    Committed {
        /// Its tid, the serial of all that it wrote.
        tid: Tid,
    },
    /// The oids from `first` on belong to the caller.
    Allocated { first: Oid, count: u32 },
    /// The storage is there.
    Opened { storage: Storage },
    /// The data are kept.
    Stored { transaction: Revision },
    /// The vote was taken.
    Voted {
        transaction: Revision,
        verdict: VoteResult,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// Objects that the transaction read have changed.
    #[error("{}", Conflicts(conflicts, *count))]
    Conflict {
        /// Which objects, in order of oid: at most [`CONFLICTS_MAX`].
        conflicts: Vec<Conflict>,
        /// How many objects in all.
        count: usize,
    },
    /// A deletion of an object that does not exist.
    #[error("cannot delete object {oid}: it does not exist")]
    NotFound { oid: Oid },
    /// One object twice.
    #[error("object {oid} is written twice in one transaction")]
    Duplicate { oid: Oid },
    /// An oid beyond the last.
    #[error("object ID {oid} is out of range (maximum {OID_MAX})")]
    OidRange { oid: Oid },
    /// An object that is too large.
    #[error("object {oid} is too large: {length} bytes (maximum {OBJECT_BYTES_MAX})")]
    ObjectLength {
        oid: Oid,
        /// Its size in bytes.
        length: usize,
    },
    /// A transaction without content.
    #[error("the ZODB transaction is empty: it must write or check at least one object")]
    Empty,
    /// A transaction that is too long.
    #[error("transaction too large: {length} {part} (maximum {max})")]
    PartLength { part: Part, length: usize, max: usize },
    /// None or too many oids at once.
    #[error("a request must allocate 1 to {OIDS_MAX} object IDs (got {count})")]
    OidCount { count: u32 },
    /// The last oid is used up.
    #[error("cannot allocate {count} object IDs: the highest ID in use is {last} (maximum {OID_MAX})")]
    OidsExhausted {
        count: u32,
        /// The largest in use.
        last: Oid,
    },
    /// Log time is past the last tid.
    #[error(
        "cannot assign a ZODB transaction ID: IDs are timestamps, and the cluster's clock is beyond their \
         range (last ID {last})"
    )]
    TidsExhausted {
        /// The last transaction.
        last: Tid,
    },
    /// An object is locked by a transaction that has voted.
    #[error("an object is locked by another transaction; retry after that transaction commits")]
    Taken,
    #[error("invalid storage name: {0}")]
    StorageName(NameError),
    #[error("storage not found")]
    NoStorage,
    #[error("transaction {transaction} is not in progress: it was already committed or aborted")]
    NotPending { transaction: Revision },
    #[error(
        "cannot commit ZODB transaction {transaction}: the first phase of its two-phase commit (the vote) \
         has not succeeded"
    )]
    NotReady { transaction: Revision },
    #[error("the ZODB transaction is already being committed and can no longer be changed")]
    Voted,
    #[error("part of the ZODB transaction's object data (item {data}) is missing or was sent out of order")]
    DataOrder { data: u32 },
    #[error("object too large: {length} bytes (maximum {RECORD_BYTES_MAX})")]
    RecordLength { length: u64 },
    #[error("transaction too large: {length} bytes of object data (maximum {TRANSACTION_BYTES_MAX})")]
    TransactionLength { length: u64 },
    #[error("transaction ID {tid} must be greater than the latest transaction ID ({last})")]
    TidOrder { tid: Tid, last: Tid },
    #[error(transparent)]
    Failed(Failure),
    #[error(
        "cannot remove the data of ZODB transaction {tid}: the storage has not been packed up to that \
         transaction"
    )]
    NotPacked { tid: Tid },
    #[error(
        "storage quota exceeded: {bytes} of {quota} bytes are used, and {more} more are needed; pack the \
         storage or increase the quota"
    )]
    Quota { bytes: u64, more: u64, quota: u64 },
    #[error("the storage is read-only while an import is in progress")]
    Importing,
    #[error(
        "the default storage `{}` cannot be deleted; pack it to free space",
        super::FIRST_NAME
    )]
    FirstStays,
    #[error("blob {digest} is still in use")]
    BlobUsed { digest: Digest },
    #[error("cannot add segment {number}: the storage's next segment is {expected}")]
    SegmentNumber { number: u64, expected: u64 },
}

/// The most conflicts that a refusal names.
pub const CONFLICTS_MAX: usize = 100;

/// An object that is not as the transaction read it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Conflict {
    pub oid: Oid,
    /// The serial that the transaction read, or undoes.
    pub expected: Tid,
    /// The serial that is current; [`Tid::NONE`] where the object never existed.
    pub actual: Tid,
}

/// The parts of a transaction that have a length.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Part {
    /// Objects written.
    Writes,
    /// Objects checked.
    Checks,
    /// The user.
    User,
    /// The description.
    Description,
    /// The extension.
    Extension,
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Part::Writes => "writes",
            Part::Checks => "checks",
            Part::User => "bytes in the user name",
            Part::Description => "bytes in the description",
            Part::Extension => "bytes of extension data",
        })
    }
}

/// The first conflict in full, and how many more there are.
struct Conflicts<'a>(&'a [Conflict], usize);

impl fmt::Display for Conflicts<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Conflicts(conflicts, count) = self;
        let serial = |tid: Tid| match tid {
            Tid::NONE => "none (no such object)".to_owned(),
            tid => tid.to_string(),
        };
        if let Some(Conflict {
            oid,
            expected,
            actual,
        }) = conflicts.first()
        {
            let (expected, actual) = (serial(*expected), serial(*actual));
            write!(
                f,
                "object {oid} has serial {actual}, but the transaction read {expected}"
            )?;
        }
        match count {
            0 | 1 => Ok(()),
            count => write!(f, " ({count} objects conflict)"),
        }
    }
}

pub(super) fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}

pub fn decide(view: &dyn View, ctx: &Context, command: &Command) -> Decision<Event, Refusal, Reply> {
    match command {
        Command::Commit {
            metadata,
            writes,
            checks,
        } => commit(view, ctx, metadata, writes, checks),
        Command::AllocateOids { count } => allocate(view, Storage::FIRST, *count),
        Command::OpenStorage { name } => storage::open(view, ctx, name),
        Command::AllocateOidsIn { storage, count } => {
            vote::about(view, *storage)?;
            allocate(view, *storage, *count)
        }
        Command::Store {
            storage,
            transaction,
            owner,
            pieces,
        } => vote::stage(view, ctx, (*storage, *transaction), *owner, pieces),
        Command::Vote {
            storage,
            transaction,
            owner,
            pieces,
            ballot,
        } => vote::vote(view, ctx, (*storage, *transaction), *owner, pieces, ballot),
        Command::Finish { storage, transaction } => vote::finish(view, ctx, *storage, *transaction),
        Command::Abort { storage, transaction } => vote::abort(view, ctx, *storage, *transaction),
        Command::Abandon { owner, before } => vote::abandon(view, ctx, *owner, *before),
        Command::SetStorage { storage, settings } => pack::set(view, *storage, settings),
        Command::Pack { storage, until } => pack::begin(view, ctx, *storage, *until),
        Command::Sweep { storage, removals } => pack::sweep(view, *storage, removals),
        Command::EndPack { storage, asked } => pack::end(view, *storage, *asked),
        Command::Import {
            storage,
            staged,
            transactions,
            pieces,
        } => import::take(view, ctx, (*storage, *staged), transactions, pieces),
        Command::EndImport { storage } => match vote::about(view, *storage)?.imported_at {
            Some(_) => Ok(Accepted::event(Event::ImportEnded { storage: *storage })),
            None => Ok(Accepted::unchanged()),
        },
        Command::DropStorage { storage } => storage::drop(view, *storage),
        Command::Purge { storage } => storage::purge(view, *storage),
        Command::ForgetBlob { storage, digest } => blobs::forget(view, *storage, *digest),
        Command::AttachBlob {
            storage,
            oid,
            tid,
            blob,
        } => blobs::attach(view, (*storage, *oid, *tid), *blob),
        Command::AddSegment { storage, segment } => segments::decide(view, *storage, segment),
    }
}

fn commit(
    view: &dyn View,
    ctx: &Context,
    metadata: &Metadata,
    writes: &[Write],
    checks: &[Check],
) -> Decision<Event, Refusal, Reply> {
    check_shape(metadata, writes, checks)?;
    check_conflicts(view, writes, checks)?;
    let touched = |oids: &mut dyn Iterator<Item = Oid>| oids.collect::<BTreeSet<_>>();
    let written = touched(&mut writes.iter().map(|write| write.oid));
    let checked = touched(&mut checks.iter().map(|check| check.oid));
    if vote::is_held(view, Storage::FIRST, &written, &checked)? {
        return refuse(Refusal::Taken);
    }
    let last = query::head(view, Storage::FIRST)?.tid;
    let Some(tid) = last.following(ctx.now) else {
        return refuse(Refusal::TidsExhausted { last });
    };
    let written = |write: &Write| Written {
        oid: write.oid,
        content: write.content.clone(),
    };
    let mut writes: Vec<_> = writes.iter().map(written).collect();
    writes.sort_by_key(|write| write.oid);
    Ok(Accepted {
        events: vec![Event::Committed {
            tid,
            metadata: metadata.clone(),
            writes,
        }],
        reply: Some(Reply::Committed { tid }),
    })
}

/// Checks the rules of a transaction that do not depend on the state.
fn check_shape(metadata: &Metadata, writes: &[Write], checks: &[Check]) -> Result<(), Stop<Refusal>> {
    check_parts([
        (Part::Writes, writes.len(), TRANSACTION_OBJECTS_MAX),
        (Part::Checks, checks.len(), TRANSACTION_OBJECTS_MAX),
    ])?;
    metadata.check()?;
    if writes.is_empty() && checks.is_empty() {
        return refuse(Refusal::Empty);
    }
    let mut seen = BTreeSet::new();
    for &Write { oid, ref content, .. } in writes {
        if oid > OID_MAX {
            return refuse(Refusal::OidRange { oid });
        }
        if !seen.insert(oid) {
            return refuse(Refusal::Duplicate { oid });
        }
        if let Some(length) = content.size().filter(|length| *length > OBJECT_BYTES_MAX) {
            return refuse(Refusal::ObjectLength { oid, length });
        }
    }
    Ok(())
}

fn check_parts(parts: impl IntoIterator<Item = (Part, usize, usize)>) -> Result<(), Stop<Refusal>> {
    for (part, length, max) in parts {
        if length > max {
            return refuse(Refusal::PartLength { part, length, max });
        }
    }
    Ok(())
}

impl Metadata {
    pub(super) fn check(&self) -> Result<(), Stop<Refusal>> {
        check_parts([
            (Part::User, self.user.len(), METADATA_BYTES_MAX),
            (Part::Description, self.description.len(), METADATA_BYTES_MAX),
            (Part::Extension, self.extension.len(), METADATA_BYTES_MAX),
        ])
    }
}

/// Compares every serial that the transaction read with the one that is current now.
fn check_conflicts(view: &dyn View, writes: &[Write], checks: &[Check]) -> Result<(), Stop<Refusal>> {
    let mut conflicts = BTreeSet::new();
    let mut compare = |oid, expected| -> Result<bool, Fault> {
        let (actual, exists) = match query::current(view, Storage::FIRST, oid)? {
            Some((serial, record)) => (serial, record.size().is_some()),
            None => (Tid::NONE, false),
        };
        // To a reader, a deleted object is the same as one that never existed.
        if expected != actual && (exists || expected != Tid::NONE) {
            conflicts.insert(Conflict {
                oid,
                expected,
                actual,
            });
        }
        Ok(exists)
    };
    let mut missing = None;
    for write in writes {
        let exists = compare(write.oid, write.read)?;
        if !exists && write.content == Content::Deleted {
            missing = missing.or(Some(write.oid));
        }
    }
    for check in checks {
        compare(check.oid, check.read)?;
    }
    if !conflicts.is_empty() {
        let count = conflicts.len();
        let conflicts = conflicts.into_iter().take(CONFLICTS_MAX).collect();
        return refuse(Refusal::Conflict { conflicts, count });
    }
    match missing {
        Some(oid) => refuse(Refusal::NotFound { oid }),
        None => Ok(()),
    }
}

fn allocate(view: &dyn View, storage: Storage, count: u32) -> Decision<Event, Refusal, Reply> {
    if !(1..=OIDS_MAX).contains(&count) {
        return refuse(Refusal::OidCount { count });
    }
    let last = query::head(view, storage)?.oid;
    if OID_MAX.0 - last.0 < u64::from(count) {
        return refuse(Refusal::OidsExhausted { count, last });
    }
    let first = Oid(last.0 + 1);
    let event = match storage {
        Storage::FIRST => Event::OidsAllocated { first, count },
        storage => Event::OidsAllocatedIn {
            storage,
            first,
            count,
        },
    };
    Ok(Accepted {
        events: vec![event],
        reply: Some(Reply::Allocated { first, count }),
    })
}
