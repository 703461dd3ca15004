//! The index of names by hash (RFC 5155), for zones that prove non-existence with `NSEC3`.

use super::query::{below, node};
use super::types::*;
use super::{Content, Name, Node, kind};
use crate::core::{Fault, Order, Range, Txn, View};
use sha1::{Digest, Sha1};
use std::ops::ControlFlow;

/// The hash of a name, without salt and further iterations (RFC 9276, 3.1).
pub fn hash(name: &Name) -> Vec<u8> {
    Sha1::digest(name.wire()).to_vec()
}

/// The name with this hash, or else with the last hash before it; the order wraps around.
pub fn hashed(view: &dyn View, content: &Content, hash: &[u8]) -> Result<Option<(Vec<u8>, Name)>, Fault> {
    let key = |hash: &[u8]| (content.zone.clone(), content.at.0, hash.to_vec());
    let all = Range::within(&content.key());
    let until = HASHES.last(view, &all.clone().below(&key(&[hash, &[0]].concat())))?;
    let found = match until {
        Some(found) => Some(found),
        None => HASHES.last(view, &all)?,
    };
    Ok(found.map(|((_, _, hash), name)| (hash, name)))
}

/// The hash after this one; the order wraps around.
pub fn next_hash(view: &dyn View, content: &Content, hash: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
    let all = Range::within(&content.key());
    let after = all
        .clone()
        .after(&(content.zone.clone(), content.at.0, hash.to_vec()));
    let next = match HASHES.list(view, &after, 1)?.pop() {
        Some(next) => Some(next),
        None => HASHES.list(view, &all, 1)?.pop(),
    };
    Ok(next.map(|((_, _, hash), _)| hash))
}

/// Whether a name is not authoritative in the zone, being below a delegation or a `DNAME`.
pub fn is_hidden(view: &dyn View, content: &Content, name: &Name) -> Result<bool, Fault> {
    for depth in content.zone.depth() + 1..name.depth() {
        if is_cut(&node(view, content, &name.up_to(depth))?) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether a name other than the apex hides the names below it: it has `NS` or `DNAME` records.
pub(super) fn is_cut(node: &Node) -> bool {
    matches!(node, Node::Sets(sets) if sets.contains_key(&kind::NS) || sets.contains_key(&kind::DNAME))
}

/// Updates the hashes of names at which RRsets of these types were added or removed.
pub(super) fn update(txn: &mut Txn<'_>, content: &Content, changed: &[RrsetKey]) -> Result<(), Fault> {
    for (name, kind) in changed {
        set(txn, content, name)?;
        let mut above = name.depth();
        while above > content.zone.depth() {
            above -= 1;
            set(txn, content, &name.up_to(above))?;
        }
        if [kind::NS, kind::DNAME].contains(kind) && *name != content.zone {
            subtree(txn, content, name)?;
        }
    }
    Ok(())
}

/// Updates the hashes of all names below `top`.
fn subtree(txn: &mut Txn<'_>, content: &Content, top: &Name) -> Result<(), Fault> {
    let mut names = Vec::new();
    RECORDS.scan(txn, &below(content, top), Order::Ascending, |(_, _, name), _| {
        names.push(name);
        Ok(ControlFlow::Continue(()))
    })?;
    for name in names {
        for depth in top.depth()..=name.depth() {
            set(txn, content, &name.up_to(depth))?;
        }
    }
    Ok(())
}

fn set(txn: &mut Txn<'_>, content: &Content, name: &Name) -> Result<(), Fault> {
    let is_there =
        *name == content.zone || (node(txn, content, name)? != Node::None && !is_hidden(txn, content, name)?);
    let key = (content.zone.clone(), content.at.0, hash(name));
    match (is_there, HASHES.contains(txn, &key)?) {
        (true, false) => HASHES.put(txn, &key, name),
        (false, true) => HASHES.delete(txn, &key),
        _ => {}
    }
    Ok(())
}

/// Forgets the hashes of a content.
pub(super) fn clear(txn: &mut Txn<'_>, content: &Content) -> Result<(), Fault> {
    let all = Range::within(&content.key());
    for (key, _) in HASHES.list(txn, &all, usize::MAX)? {
        HASHES.delete(txn, &key);
    }
    Ok(())
}

/// Makes all hashes of a content.
pub(super) fn fill(txn: &mut Txn<'_>, content: &Content) -> Result<(), Fault> {
    set(txn, content, &content.zone)?;
    subtree(txn, content, &content.zone)
}

/// Notes the names of `NSEC3` records that another signer made, which are hashes.
pub(super) fn note<'a>(
    txn: &mut Txn<'_>,
    content: &Content,
    added: impl Iterator<Item = &'a RrsetKey>,
    removed: &'a [RrsetKey],
) {
    let key = |(name, kind): &RrsetKey| {
        let hash = (*kind == kind::NSEC3)
            .then(|| base32(name.labels().last()?))
            .flatten()?;
        Some((content.zone.clone(), content.at.0, hash))
    };
    for place in removed {
        if let Some(key) = key(place) {
            HASHES.delete(txn, &key);
        }
    }
    for place in added {
        if let Some(key) = key(place) {
            HASHES.put(txn, &key, &place.0);
        }
    }
}

/// Decodes base32hex (RFC 4648, 7), in lower case as names are.
fn base32(digits: &[u8]) -> Option<Vec<u8>> {
    let (mut bytes, mut bits, mut count) = (Vec::new(), 0u32, 0);
    for digit in digits {
        let value = match digit {
            b'0'..=b'9' => digit - b'0',
            b'a'..=b'v' => digit - b'a' + 10,
            _ => return None,
        };
        bits = (bits << 5) | u32::from(value);
        count += 5;
        if count >= 8 {
            count -= 8;
            bytes.push((bits >> count) as u8);
            bits &= (1 << count) - 1;
        }
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_are_those_of_rfc_5155() {
        // Its zone has 12 iterations and a salt; the value without is that of `ldns-nsec3-hash -t 0 example`.
        let name: Name = "example".parse().expect("a name");
        let digits = b"3msev9usmd4br9s97v51r2tdvmr9iqo1";
        assert_eq!(base32(digits).as_deref(), Some(&hash(&name)[..]));
        assert_eq!(base32(b"w"), None);
    }
}
