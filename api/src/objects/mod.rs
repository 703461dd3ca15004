//! Object transactions.

pub(crate) mod convert;
mod routes;
mod storages;

use crate::convert::{ConvertFrom, shown};
use crate::server::access::Kind;
use crate::server::problem::{Problem, QUERY_INVALID, codes};
use crate::subjects::{AffectedObjects, HistoryObject, Life, Subject, named};
use crate::wire::objects::Entry;
use onward_statemachine::objects::{self, Oid, Storage, Tid};
use onward_statemachine::{Event as Logged, Fault, Revision, View};
pub(crate) use routes::routes;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

codes!(objects::Refusal {
    /// An object changed after the transaction read it.
    Conflict => 409 "objects_conflict",
    /// The object does not exist.
    NotFound => 404 "objects_not_found",
    /// An object is written twice in one transaction.
    Duplicate => 400 "objects_duplicate",
    /// An object ID is out of range.
    OidRange => 400 "objects_oid_range",
    /// An object is too large.
    ObjectLength => 413 "objects_object_length",
    /// The transaction neither writes nor checks an object.
    Empty => 400 "objects_empty",
    /// The transaction exceeds a size limit.
    PartLength => 400 "objects_part_length",
    /// The request allocates no object IDs, or too many.
    OidCount => 400 "objects_oid_count",
    /// The storage has run out of object IDs.
    OidsExhausted => 409 "objects_oids_exhausted",
    /// The cluster's clock is beyond the range of transaction IDs.
    TidsExhausted => 409 "objects_tids_exhausted",
    /// Another transaction has locked an object.
    Taken => 409 "objects_taken",
    /// The storage name is invalid.
    StorageName => 400 "objects_storage_name",
    /// The storage does not exist.
    NoStorage => 404 "objects_no_storage",
    /// The transaction was already committed or aborted.
    NotPending => 409 "objects_not_pending",
    /// The transaction cannot be committed before its vote succeeds.
    NotReady => 409 "objects_not_ready",
    /// The transaction is being committed and can no longer be changed.
    Voted => 409 "objects_voted",
    /// Part of the transaction's data is missing or was sent out of order.
    DataOrder => 400 "objects_data_order",
    /// An object record in a ZODB transaction is too large.
    RecordLength => 413 "objects_record_length",
    /// The transaction's object data is too large.
    TransactionLength => 413 "objects_transaction_length",
    /// The transaction ID must be greater than the latest transaction ID.
    TidOrder => 409 "objects_tid_order",
    /// The transaction failed because of a conflict, a missing object or an impossible undo.
    Failed => 409 "objects_failed",
    /// The storage has not been packed up to this transaction.
    NotPacked => 409 "objects_not_packed",
    /// The storage's quota would be exceeded.
    Quota => 409 "objects_quota",
    /// The storage is read-only during an import.
    Importing => 409 "objects_importing",
    /// The default storage cannot be deleted.
    FirstStays => 409 "objects_first_stays",
    /// The blob is still in use.
    BlobUsed => 409 "objects_blob_used",
    /// Another segment was added to the storage first.
    SegmentNumber => 409 "objects_segment_number",
});

impl AffectedObjects for objects::Event {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        match self {
            objects::Event::Committed { writes, .. } => {
                found.extend(writes.iter().map(|write| Subject::Object(write.oid)));
            }
            objects::Event::Finished {
                storage: Storage::FIRST,
                changes,
                ..
            } => found.extend(changes.iter().map(|change| Subject::Object(change.oid))),
            _ => {}
        }
    }
}

/// The newest revision of an object that exists.
fn current(view: &dyn View, oid: Oid) -> Result<Option<(Tid, objects::Record)>, Fault> {
    let newest = objects::current(view, Storage::FIRST, oid)?;
    Ok(newest.filter(|(_, record)| record.size().is_some()))
}

impl HistoryObject for Oid {
    const FORM: &'static str = "object/OID";

    fn parse(text: &[u8]) -> Result<Option<Self>, Problem> {
        let oid = named(text, "object").map(|name| name.parse()).transpose();
        oid.map_err(|error: objects::ParseIdError| {
            QUERY_INVALID.because(format!("query parameter `object`: {error}"))
        })
    }
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "object/{self}")
    }
    fn access_key(&self) -> (Kind, Cow<'_, [u8]>) {
        (Kind::Object, self.to_string().into_bytes().into())
    }
    fn is_affected_by(&self, event: &Logged) -> bool {
        match event {
            Logged::Objects(objects::Event::Committed { writes, .. }) => {
                writes.iter().any(|write| write.oid == *self)
            }
            Logged::Objects(objects::Event::Finished {
                storage: Storage::FIRST,
                changes,
                ..
            }) => changes.iter().any(|change| change.oid == *self),
            _ => false,
        }
    }
    fn lifetime(&self, view: &dyn View) -> Result<Option<Life>, Fault> {
        // The object's newest revision gives the time of its last change.
        let there = current(view, *self)?;
        Ok(there.map(|(_, record)| (Revision(0), Some(record.created()))))
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        let there = current(view, *self)?;
        Ok(there.map(|(tid, record)| shown(&Entry::convert_from((*self, tid, record)))))
    }
}
