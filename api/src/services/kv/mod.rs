//! Key-value pairs.

pub(crate) mod convert;
pub(crate) mod history;
mod import;
mod leases;
pub(crate) mod manifest;
mod routes;
mod watch;

use crate::convert::{ConvertFrom, shown};
use crate::server::access::Kind;
use crate::server::problem::{Problem, codes};
use crate::subjects::{AffectedObjects, HistoryObject, Life, Subject, whole};
use crate::wire::kv::Pair;
use onward_statemachine::services::kv::{self, Key};
use onward_statemachine::{Event as Logged, Fault, View};
pub(crate) use routes::routes;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

codes!(kv::Refusal {
    /// The key is empty or too long.
    KeyLength => 400 "kv_key_length",
    /// The value is too large.
    ValueLength => 413 "kv_value_length",
    /// The key is not at the expected revision.
    RevisionMismatch => 412 "kv_revision_mismatch",
    /// An expected revision cannot be used with a prefix.
    ExpectWithPrefix => 400 "kv_expect_with_prefix",
    /// The transaction has too many comparisons or operations.
    TxnLength => 400 "kv_txn_length",
    /// A key is written twice in one transaction.
    DuplicateKey => 400 "kv_duplicate_key",
    /// The request would delete too many keys.
    DeleteTooWide => 400 "kv_delete_too_wide",
    /// The lease does not exist, or has expired.
    LeaseNotFound => 404 "kv_lease_not_found",
    /// A lease with this ID already exists.
    LeaseExists => 409 "kv_lease_exists",
    /// The TTL of the lease is out of range.
    LeaseTtl => 400 "kv_lease_ttl",
    /// The lease has too many keys.
    LeaseFull => 409 "kv_lease_full",
    /// The lease has keys that the token may not write.
    LeaseForbidden => 403 "kv_lease_forbidden",
    /// A write keeps the value or the lease of a key that does not exist.
    KeyNotFound => 404 "kv_key_not_found",
    /// The etcd revision has been compacted.
    Compacted => 410 "kv_compacted",
    /// The etcd revision does not exist yet.
    FutureRevision => 404 "kv_future_revision",
    /// The request reads too many keys or bytes.
    ReadTooLarge => 413 "kv_read_too_large",
    /// The revision of the imported etcd is too large.
    RevisionTooLarge => 400 "kv_revision_too_large",
    /// Too many prefixes have a short retention.
    TooManyPrefixes => 409 "kv_too_many_prefixes",
    /// The prefix does not have a short retention.
    NotShort => 404 "kv_not_short",
    /// The keys under the prefix are too large to be added to the event log.
    PrefixTooLarge => 413 "kv_prefix_too_large",
});

impl AffectedObjects for kv::Event {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        found.extend(self.key().cloned().map(Subject::Kv));
    }
}

impl HistoryObject for Key {
    const FORM: &'static str = "kv/KEY";

    fn parse(text: &[u8]) -> Result<Option<Self>, Problem> {
        Ok(text.strip_prefix(b"kv/").map(|key| Key(key.to_vec())))
    }
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "kv/{self}")
    }
    fn access_key(&self) -> (Kind, Cow<'_, [u8]>) {
        (Kind::Kv, Cow::Borrowed(&self.0))
    }
    fn is_affected_by(&self, event: &Logged) -> bool {
        matches!(event, Logged::Kv(event) if event.key() == Some(self))
    }
    fn lifetime(&self, view: &dyn View) -> Result<Option<Life>, Fault> {
        Ok(kv::get(view, self)?.map(|pair| whole(pair.created, pair.modified)))
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        Ok(kv::get(view, self)?.map(|row| shown(&Pair::convert_from((self.clone(), row)))))
    }
}
