//! The DNSSEC proofs of an answer: signatures and denial of existence (RFC 4035, 3.1; RFC 5155, 7.2).

use crate::answer::{Rrset, one, ttl_of_signature};
use crate::signer::{Signer, apex};
use crate::zone_index::Apex;
use onward_statemachine::dns::zones::{
    self, Content, Data, Denial, Name, Node, Set, Sets, Signing, Zone, kind, type_bitmap,
};
use onward_statemachine::{Fault, View};
use sha1::{Digest, Sha1};
use std::cell::Cell;

/// The most extra hash iterations accepted from another signer: RFC 9276 recommends none, and each costs time.
const ITERATIONS_MAX: u16 = 100;
/// The hash of `NSEC3`: SHA-1.
const HASH_SHA1: u8 = 1;

/// Makes the signatures and denial proofs for one zone.
pub(crate) struct Prover<'a> {
    view: &'a dyn View,
    zone: &'a Name,
    row: &'a Zone,
    content: Content,
    by: By<'a>,
    /// How long a negative answer is valid.
    ttl: u32,
    /// Whether signing failed because this server lacks the keys.
    pub(crate) is_unable: Cell<bool>,
}

enum By<'a> {
    /// This cluster.
    Us(&'a Signing, &'a Signer),
    /// Another signer, whose records the zone has; with the salt and the iterations of its hashes.
    Others(Option<(Vec<u8>, u16)>),
}

impl<'a> Prover<'a> {
    /// `None` for a zone that is not signed.
    pub(crate) fn new(view: &'a dyn View, top: &'a Apex, signer: &'a Signer) -> Option<Self> {
        let by = match &top.zone.signing {
            Some(signing) => By::Us(signing, signer),
            None if top.sets.contains_key(&kind::RRSIG) => {
                By::Others(top.sets.get(&kind::NSEC3PARAM).and_then(parameters))
            }
            None => return None,
        };
        Some(Prover {
            view,
            zone: &top.name,
            row: &top.zone,
            content: top.zone.content(&top.name),
            by,
            ttl: negative_ttl(&top.zone.soa),
            is_unable: Cell::new(false),
        })
    }

    /// The signatures of an RRset of the zone; for a wildcard match they are shown at the queried name.
    pub(crate) fn signature(
        &self,
        owner: &Name,
        kind: u16,
        set: &Set,
        shown: &Name,
    ) -> Result<Option<Rrset>, Fault> {
        let signatures = match &self.by {
            By::Us(signing, signer) => {
                let signed = signer.sign(self.zone, signing, owner, kind, set);
                self.is_unable.set(self.is_unable.get() || signed.is_none());
                signed
            }
            By::Others(_) => match zones::node(self.view, &self.content, owner)? {
                Node::Sets(sets) => sets.get(&kind::RRSIG).map(|all| of_kind(all, kind)),
                Node::None | Node::Empty => None,
            },
        };
        let signatures = signatures.filter(|set| !set.data.is_empty());
        Ok(signatures.map(|set| Rrset::new(shown, kind::RRSIG, &set)))
    }

    /// The denial record, with its owner name, that matches a name or covers it if it does not exist.
    pub(crate) fn denial(&self, name: &Name) -> Result<Option<Rrset>, Fault> {
        match &self.by {
            By::Us(signing, _) if signing.denial == Denial::Nsec => self.nsec(name).map(Some),
            By::Us(..) => self.nsec3(&zones::hash(name)),
            By::Others(None) => {
                let owner = zones::at_or_before(self.view, &self.content, name)?;
                self.stored(&owner, kind::NSEC)
            }
            By::Others(Some((salt, iterations))) => {
                let hash = hash(name, salt, *iterations);
                match zones::hashed(self.view, &self.content, &hash)? {
                    Some((_, owner)) => self.stored(&owner, kind::NSEC3),
                    None => Ok(None),
                }
            }
        }
    }

    /// Whether the zone uses hashed names (`NSEC3`).
    pub(crate) fn is_hashed(&self) -> bool {
        match &self.by {
            By::Us(signing, _) => signing.denial == Denial::Nsec3,
            By::Others(hashes) => hashes.is_some(),
        }
    }

    fn stored(&self, owner: &Name, kind: u16) -> Result<Option<Rrset>, Fault> {
        Ok(match zones::node(self.view, &self.content, owner)? {
            Node::Sets(sets) => sets.get(&kind).map(|set| Rrset::new(owner, kind, set)),
            Node::None | Node::Empty => None,
        })
    }

    fn nsec(&self, name: &Name) -> Result<Rrset, Fault> {
        let owner = zones::at_or_before(self.view, &self.content, name)?;
        let sets = self.sets(&owner)?;
        let next = zones::after(self.view, &self.content, &owner, &sets)?;
        Ok(self.proof(&owner, &sets, &next))
    }

    /// The `NSEC` record that lists a name's types and the next name.
    pub(crate) fn proof(&self, owner: &Name, sets: &Sets, next: &Name) -> Rrset {
        let own = match owner == self.zone {
            true => apex(self.zone, self.row).into_keys().chain([kind::SOA]).collect(),
            false => Vec::new(),
        };
        let kinds = self
            .kinds(owner, sets)
            .chain(own)
            .chain([kind::RRSIG, kind::NSEC]);
        let data = [next.wire(), type_bitmap(kinds.collect())].concat();
        Rrset::new(owner, kind::NSEC, &one(self.ttl, data))
    }

    /// The record of this hash, or of the last one before it.
    pub(crate) fn nsec3(&self, hash: &[u8]) -> Result<Option<Rrset>, Fault> {
        let Some((hash, name)) = zones::hashed(self.view, &self.content, hash)? else {
            return Ok(None);
        };
        let next = zones::next_hash(self.view, &self.content, &hash)?.unwrap_or_else(|| hash.clone());
        let sets = self.sets(&name)?;
        let mut kinds: Vec<u16> = self.kinds(&name, &sets).collect();
        // A delegation to an unsigned zone has no signed records.
        if kinds.iter().any(|kind| *kind != kind::NS) || (name == *self.zone) {
            kinds.push(kind::RRSIG);
        }
        let mut data = vec![HASH_SHA1, 0, 0, 0, 0, next.len() as u8];
        data.extend_from_slice(&next);
        data.extend_from_slice(&type_bitmap(kinds));
        let owner = self.zone.below(base32(&hash).as_bytes());
        Ok(owner.map(|name| Rrset {
            name,
            kind: kind::NSEC3,
            set: one(self.ttl, data),
        }))
    }

    fn sets(&self, name: &Name) -> Result<Sets, Fault> {
        let mut sets = match zones::node(self.view, &self.content, name)? {
            Node::Sets(sets) => sets,
            Node::None | Node::Empty => Sets::new(),
        };
        if name == self.zone {
            sets.extend(apex(self.zone, self.row));
            sets.insert(kind::SOA, self.row.soa.clone());
        }
        Ok(sets)
    }

    /// The types at a name for which the zone is authoritative.
    fn kinds<'s>(&self, name: &Name, sets: &'s Sets) -> impl Iterator<Item = u16> + use<'s> {
        let is_cut = name != self.zone && sets.contains_key(&kind::NS);
        let is_own = move |kind: &u16| !is_cut || [kind::NS, kind::DS].contains(kind);
        sets.keys().copied().filter(is_own)
    }
}

/// The TTL of negative answers (RFC 2308, 5), in seconds.
pub(crate) fn negative_ttl(soa: &Set) -> u32 {
    let data = soa.data.iter().next().unwrap_or_default();
    let minimum = data
        .last_chunk::<4>()
        .map_or(0, |bytes| u32::from_be_bytes(*bytes));
    soa.ttl.min(minimum)
}

/// The signatures that cover a type.
fn of_kind(all: &Set, kind: u16) -> Set {
    let is_it = |data: &&[u8]| data.starts_with(&kind.to_be_bytes());
    Set {
        ttl: all
            .data
            .iter()
            .find(is_it)
            .and_then(ttl_of_signature)
            .unwrap_or(all.ttl),
        data: Data::new(all.data.iter().filter(is_it).map(<[u8]>::to_vec).collect()),
    }
}

/// The salt and the iterations of hashes.
fn parameters(set: &Set) -> Option<(Vec<u8>, u16)> {
    let data = set.data.iter().next()?;
    let (head, rest) = data.split_first_chunk::<5>()?;
    let iterations = u16::from_be_bytes([head[2], head[3]]);
    let salt = rest.get(..usize::from(head[4]))?;
    (head[0] == HASH_SHA1 && iterations <= ITERATIONS_MAX).then(|| (salt.to_vec(), iterations))
}

fn hash(name: &Name, salt: &[u8], iterations: u16) -> Vec<u8> {
    let mut hash = Sha1::digest([&name.wire(), salt].concat());
    for _ in 0..iterations {
        hash = Sha1::digest([&hash[..], salt].concat());
    }
    hash.to_vec()
}

/// The digits of RFC 4648, 7, in lower case.
fn base32(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 32] = b"0123456789abcdefghijklmnopqrstuv";
    let (mut text, mut bits, mut count) = (String::new(), 0u32, 0);
    for byte in bytes {
        bits = (bits << 8) | u32::from(*byte);
        count += 8;
        while count >= 5 {
            count -= 5;
            text.push(char::from(DIGITS[(bits >> count) as usize & 31]));
        }
        bits &= (1 << count) - 1;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_of_others_are_those_of_rfc_5155_and_cost_no_more_than_a_little() {
        let name: Name = "a.example".parse().expect("a name");
        let parameters_of = |iterations: u16| {
            let [high, low] = iterations.to_be_bytes();
            parameters(&one(0, vec![1, 0, high, low, 4, 0xaa, 0xbb, 0xcc, 0xdd]))
        };
        // The example of the RFC's appendix A.
        let (salt, iterations) = parameters_of(12).expect("they are usual");
        let hash = hash(&name, &salt, iterations);
        assert_eq!(base32(&hash), "35mthgpgcu1qg68fab165klnsnk3dpvl");
        assert_eq!(parameters_of(ITERATIONS_MAX + 1), None);
        assert_eq!(parameters(&one(0, vec![1, 0, 0])), None);
    }
}
