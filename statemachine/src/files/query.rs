use super::types::*;
use crate::backup::Row;
use crate::core::{Fault, Key, Order, Page, Range, View, codec};
use crate::files::Digest;
use crate::keys;

pub fn get(view: &dyn View, name: &str) -> Result<Option<File>, Fault> {
    FILES.get(view, &name.to_owned())
}

/// The files after `after` whose names begin with `prefix`.
pub fn list(
    view: &dyn View,
    prefix: &str,
    after: Option<&String>,
    limit: usize,
) -> Result<Page<(String, File), String>, Fault> {
    let range = Range::prefix(prefix.as_bytes());
    FILES.page(view, range, Order::Ascending, after, limit)
}

pub fn content(view: &dyn View, digest: &Digest) -> Result<Option<Content>, Fault> {
    CONTENT.get(view, digest)
}

/// The content after `after` that something refers to.
pub fn contents(
    view: &dyn View,
    after: Option<&Digest>,
    limit: usize,
) -> Result<Page<(Digest, Content), Digest>, Fault> {
    CONTENT.page(view, Range::all(), Order::Ascending, after, limit)
}

/// The digest and size of content, where this is a row of [`crate::backup`] that has one.
pub fn content_in(row: &Row) -> Option<(Digest, u64)> {
    let (key, value) = row;
    let mut digest = key.strip_prefix(&[keys::FILE_CONTENT])?;
    let digest = Digest::decode(&mut digest).ok()?;
    let content: Content = codec::decode(value).ok()?;
    Some((digest, content.size))
}

/// The content that a holder keeps.
pub fn held(view: &dyn View, holder: &str) -> Result<Vec<Digest>, Fault> {
    let holds = HOLDS.list(view, &Range::within(&holder.to_owned()), HOLDS_MAX)?;
    Ok(holds.into_iter().map(|((_, digest), ())| digest).collect())
}

/// The holders whose names begin with `prefix`.
pub fn holders(view: &dyn View, prefix: &str) -> Result<Vec<String>, Fault> {
    let holds = HOLDS.list(view, &Range::prefix(prefix.as_bytes()), usize::MAX)?;
    let mut holders: Vec<String> = holds.into_iter().map(|((holder, _), ())| holder).collect();
    holders.dedup();
    Ok(holders)
}

/// All holders with the content that they keep, after `after`.
pub fn holds(view: &dyn View, after: Option<&Hold>, limit: usize) -> Result<Page<Hold, Hold>, Fault> {
    let page = HOLDS.page(view, Range::all(), Order::Ascending, after, limit)?;
    Ok(page.map(|(hold, ())| hold, |hold| hold))
}

pub fn total(view: &dyn View) -> Result<Total, Fault> {
    Ok(TOTAL.get(view, &())?.unwrap_or_default())
}
