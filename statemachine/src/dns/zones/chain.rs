//! The authoritative names of a zone in canonical order (RFC 4034, 6.1): the `NSEC` chain.

use super::hashes::is_cut;
use super::query::{below, node};
use super::types::*;
use super::{Content, Name, kind};
use crate::core::{Fault, Order, Range, View};
use std::ops::ControlFlow;

/// The last name that is not after `name`; the zone itself is the first of all.
pub fn at_or_before(view: &dyn View, content: &Content, name: &Name) -> Result<Name, Fault> {
    let key = content.place(name);
    let all = Range::within(&content.key());
    let found = match RECORDS.contains(view, &key)? {
        true => name.clone(),
        false => match RECORDS.last(view, &all.below(&key))? {
            Some(((_, _, before), _)) => before,
            None => return Ok(content.zone.clone()),
        },
    };
    // Names below a delegation belong to other zones.
    for depth in content.zone.depth() + 1..found.depth() {
        let above = found.up_to(depth);
        if is_cut(&node(view, content, &above)?) {
            return Ok(above);
        }
    }
    Ok(found)
}

/// The last name before `name`; the zone itself is the first of all.
pub fn before(view: &dyn View, content: &Content, name: &Name) -> Result<Name, Fault> {
    let all = Range::within(&content.key());
    match RECORDS.last(view, &all.below(&content.place(name)))? {
        Some(((_, _, before), _)) => at_or_before(view, content, &before),
        None => Ok(content.zone.clone()),
    }
}

/// The next authoritative name after `name`; the zone itself after the last.
pub fn after(view: &dyn View, content: &Content, name: &Name, sets: &Sets) -> Result<Name, Fault> {
    let all = Range::within(&content.key());
    let key = content.place(name);
    let is_end = *name != content.zone && (sets.contains_key(&kind::NS) || sets.contains_key(&kind::DNAME));
    let rest = match is_end {
        true => all.beyond(&below(content, name)),
        false => all.after(&key),
    };
    let mut next = None;
    RECORDS.scan(view, &rest, Order::Ascending, |(_, _, name), _| {
        // The apex may have only its SOA record, which is stored elsewhere.
        if name == content.zone {
            return Ok(ControlFlow::Continue(()));
        }
        next = Some(name);
        Ok(ControlFlow::Break(()))
    })?;
    Ok(next.unwrap_or_else(|| content.zone.clone()))
}
