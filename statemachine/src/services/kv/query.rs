use super::ranges::{self, KeyRange};
use super::types::*;
use crate::core::{Fault, Page, Range, Revision, View};
use std::ops::ControlFlow;

/// The pair at `key`.
pub fn get(view: &dyn View, key: &Key) -> Result<Option<Pair>, Fault> {
    PAIRS.get(view, &key.0)
}

/// The pairs whose keys begin with `prefix`, after `after`: at most `limit` of them, and no more than `bytes_max` of
/// values (but always one).
pub fn range(
    view: &dyn View,
    prefix: &[u8],
    after: Option<&Key>,
    limit: usize,
    bytes_max: usize,
) -> Result<Page<(Key, Pair), Key>, Fault> {
    let keys = KeyRange::prefix(prefix).within(after.cloned().map(Key::next), None);
    page(view, &keys, None, limit, bytes_max)
}

/// As [`range`], for any range of keys. `at` must be within the recent versions.
pub fn page(
    view: &dyn View,
    keys: &KeyRange,
    at: Option<Revision>,
    limit: usize,
    bytes_max: usize,
) -> Result<Page<(Key, Pair), Key>, Fault> {
    let mut page = Page {
        items: Vec::new(),
        next: None,
    };
    let mut bytes = 0;
    ranges::visit(view, keys, at, |cursor| {
        let (key, pair) = cursor.read(view)?;
        bytes += key.0.len() + pair.value.len();
        if page.items.len() == limit || (bytes > bytes_max && !page.items.is_empty()) {
            page.next = page.items.last().map(|(key, _): &(Key, Pair)| key.clone());
            return Ok(ControlFlow::Break(()));
        }
        page.items.push((key, pair));
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(page)
}

pub(super) fn keys_with_prefix(view: &dyn View, prefix: &[u8], limit: usize) -> Result<Vec<Key>, Fault> {
    let rows = PAIRS.list(view, &Range::prefix(prefix), limit)?;
    Ok(rows.into_iter().map(|(key, _)| Key(key)).collect())
}
