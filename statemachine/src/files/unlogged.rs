//! References to content that no event of the log shows.
//!
//! Servers learn of other content from events. This content is numbered as it arrives, so that they need not check all of it.

use super::Digest;
use super::event;
use super::types::CONTENT;
use crate::core::{Context, Fault, Range, Table, Txn, View};
use crate::keys;

/// How many arrivals are remembered.
const ARRIVALS_MAX: u64 = 1 << 16;

pub(super) const ARRIVALS: Table<u64, Digest> = Table::new(keys::FILE_ARRIVALS, "file arrivals");
pub(super) const ARRIVED: Table<(), u64> = Table::new(keys::FILES_ARRIVED, "files arrived");

/// How much content has arrived so far.
pub fn count(view: &dyn View) -> Result<u64, Fault> {
    Ok(ARRIVED.get(view, &())?.unwrap_or_default())
}

/// The content that has arrived since [`count`] was `seen`; `None` if some of it is forgotten.
pub fn since(view: &dyn View, seen: u64) -> Result<Option<Vec<Digest>>, Fault> {
    match count(view)?.checked_sub(seen) {
        Some(0) => Ok(Some(Vec::new())),
        Some(..=ARRIVALS_MAX) => {
            let rows = ARRIVALS.list(view, &Range::all().at_least(&seen), usize::MAX)?;
            Ok(Some(rows.into_iter().map(|(_, digest)| digest).collect()))
        }
        _ => Ok(None),
    }
}

pub(crate) fn refer(txn: &mut Txn<'_>, ctx: &Context, digest: Digest, size: u64) -> Result<(), Fault> {
    if !CONTENT.contains(txn, &digest)? {
        let number = count(txn)?;
        ARRIVALS.put(txn, &number, &digest);
        ARRIVED.put(txn, &(), &(number + 1));
        if let Some(forgotten) = number.checked_sub(ARRIVALS_MAX) {
            ARRIVALS.delete(txn, &forgotten);
        }
    }
    event::refer(txn, ctx, digest, size)
}

pub(crate) fn unrefer(txn: &mut Txn<'_>, ctx: &Context, digest: Digest) -> Result<(), Fault> {
    event::unrefer(txn, ctx, digest)
}
