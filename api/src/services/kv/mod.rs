//! Key-value pairs.

pub(crate) mod convert;
pub(crate) mod manifest;
mod routes;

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
});

impl AffectedObjects for kv::Event {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        found.insert(Subject::Kv(self.key().clone()));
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
        matches!(event, Logged::Kv(event) if event.key() == self)
    }
    fn lifetime(&self, view: &dyn View) -> Result<Option<Life>, Fault> {
        Ok(kv::get(view, self)?.map(|pair| whole(pair.created, pair.modified)))
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        Ok(kv::get(view, self)?.map(|row| shown(&Pair::convert_from((self.clone(), row)))))
    }
}
