//! Answers from the zones of the log (RFC 1034, 4.3.2; RFC 4035, 3.1).

use crate::answer::{Notes, Resolution, Rrset, one};
use crate::cache::Source;
use crate::denials::Gap;
use crate::proofs::{Prover, negative_ttl};
use crate::signer::{Signer, apex};
use crate::zone_index::Apex;
use domain::base::iana::OptRcode;
use onward_statemachine::dns::zones::{self, Content, Name, Node, Set, Sets, Zone, kind};
use onward_statemachine::{Fault, View};
use std::collections::BTreeSet;

/// The most aliases that are followed; a loop ends here.
pub(crate) const ALIASES_MAX: usize = 16;
const HINFO: u16 = 13;
pub(crate) const ANY: u16 = 255;
/// The `HINFO` data for `ANY` queries (RFC 8482): `RFC8482` and an empty string.
const HINFO_8482: &[u8] = b"\x07RFC8482\x00";

/// How a zone is asked.
#[derive(Clone, Copy, Default)]
pub(crate) struct Terms<'a> {
    /// Present if the client wants signatures.
    pub(crate) signer: Option<&'a Signer>,
    /// Whether the answer ends with the first alias, since its target may be answered from elsewhere.
    pub(crate) stops_at_alias: bool,
    /// The `PTR` record of the name, which the zone lacks and the cluster knows.
    pub(crate) pointer: Option<&'a Set>,
    pub(crate) notes: Notes<'a>,
}

/// The answer of a zone.
pub(crate) fn answer(
    view: &dyn View,
    top: &Apex,
    name: &Name,
    kind: u16,
    terms: Terms<'_>,
) -> Result<Resolution, Fault> {
    let Terms {
        signer,
        stops_at_alias,
        pointer,
        notes,
    } = terms;
    let (origin, zone) = (&top.name, &top.zone);
    notes.add(|| {
        format!(
            "the name is in zone {origin} (serial {}, last changed at revision {})",
            zone.serial(),
            zone.modified
        )
    });
    if zone.is_expired {
        notes.add(|| {
            format!(
                "secondary zone {origin} has expired because it could not be refreshed from its primaries"
            )
        });
        return Ok(Resolution::new(OptRcode::SERVFAIL));
    }
    let question = Question {
        view,
        origin,
        zone,
        top,
        content: zone.content(origin),
        kind,
        aliases_max: if stops_at_alias { 1 } else { ALIASES_MAX },
        pointer,
        prover: signer.and_then(|signer| Prover::new(view, top, signer)),
        notes,
    };
    let found = question.answer(name.clone())?;
    match question.prover {
        Some(prover) if prover.is_unable.get() => Ok(Resolution::new(OptRcode::SERVFAIL)),
        _ => Ok(found),
    }
}

/// The answer to an `ANY` query.
pub(crate) fn everything(name: &Name, ttl: u32) -> Rrset {
    Rrset::new(name, HINFO, &one(ttl, HINFO_8482.to_vec()))
}

struct Question<'a> {
    view: &'a dyn View,
    origin: &'a Name,
    zone: &'a Zone,
    top: &'a Apex,
    content: Content,
    kind: u16,
    aliases_max: usize,
    pointer: Option<&'a Set>,
    /// Present if the client wants signatures and the zone is signed.
    prover: Option<Prover<'a>>,
    notes: Notes<'a>,
}

/// The result of looking up a name in a zone.
enum End {
    /// The RRsets of the name, or of the matching wildcard below the given encloser.
    Sets(Sets, Option<Name>),
    /// An empty non-terminal: no records at the name, but names below it.
    Empty(Option<Name>),
    /// The name does not exist; this is its closest encloser.
    None(Name),
    /// A delegation at this name.
    Referral(Name, Sets),
    /// A `DNAME` at this name redirects all names below it.
    Moved(Name, Set),
}

impl Question<'_> {
    fn answer(&self, mut name: Name) -> Result<Resolution, Fault> {
        let mut found = Resolution::new(OptRcode::NOERROR);
        found.source = Some(Source {
            zone: self.origin.clone(),
            modified: self.zone.modified,
            zones: self.top.changed,
        });
        found.is_authoritative = true;
        let mut seen = BTreeSet::new();
        while name.is_within(self.origin) && seen.len() < self.aliases_max && seen.insert(name.clone()) {
            let end = self.descend(&name)?;
            found.is_open_ended |= !matches!(end, End::Sets(_, None) | End::Empty(None));
            name = match end {
                End::Sets(sets, encloser) => {
                    self.notes.add(|| match &encloser {
                        Some(encloser) => {
                            format!("{name} has no records of its own and matches the wildcard *.{encloser}")
                        }
                        None => format!("{name} has records"),
                    });
                    match self.records(&name, &sets, encloser.as_ref(), &mut found)? {
                        Some(target) => target,
                        None => return Ok(found),
                    }
                }
                End::Empty(encloser) => {
                    self.notes
                        .add(|| format!("{name} has subdomains but no records (empty non-terminal)"));
                    self.nothing(&name, encloser.as_ref(), &mut found)?;
                    return Ok(found);
                }
                End::None(encloser) => {
                    self.notes
                        .add(|| format!("neither {name} nor the wildcard *.{encloser} exists"));
                    found.code = OptRcode::NXDOMAIN;
                    self.nothing(&name, Some(&encloser), &mut found)?;
                    if found.answers.is_empty() {
                        found.gap = self.gap(&name, encloser)?.map(Box::new);
                    }
                    return Ok(found);
                }
                End::Referral(cut, sets) => {
                    self.notes
                        .add(|| format!("{cut} is delegated to other servers by NS records"));
                    self.refer(&cut, &sets, &mut found)?;
                    return Ok(found);
                }
                End::Moved(from, set) => {
                    self.notes
                        .add(|| format!("names under {from} are redirected (DNAME)"));
                    // In a loop the same `DNAME` is met again.
                    let moved = Rrset::new(&from, kind::DNAME, &set);
                    if !found.answers.contains(&moved) {
                        self.add(&mut found.answers, &from, moved)?;
                    }
                    let to = set.data.iter().next().and_then(target_of).unwrap_or_default();
                    let inside = name.inside(&from).unwrap_or_default();
                    let Some(target) = to.join(&inside) else {
                        found.code = OptRcode::YXDOMAIN;
                        return Ok(found);
                    };
                    let alias = one(set.ttl, target.wire());
                    found.answers.push(Rrset::new(&name, kind::CNAME, &alias));
                    if self.kind == kind::CNAME {
                        return Ok(found);
                    }
                    target
                }
            };
        }
        Ok(found)
    }

    /// The gap around a name that does not exist.
    fn gap(&self, name: &Name, encloser: Name) -> Result<Option<Gap>, Fault> {
        let child = next_closer(name, &encloser);
        let is_hashed = self.prover.as_ref().is_some_and(Prover::is_hashed);
        let (after, before) = if is_hashed {
            // Another signer's hashes may skip names that exist (opt-out).
            if self.zone.signing.is_none() {
                return Ok(None);
            }
            let hash = zones::hash(&child);
            let previous = zones::hashed(self.view, &self.content, &hash)?.map(|(previous, _)| previous);
            let next = zones::next_hash(self.view, &self.content, &hash)?;
            // Both wrap around at the ends.
            (previous.filter(|it| *it < hash), next.filter(|it| *it > hash))
        } else {
            let label = |name: Name| Some(name.inside(&encloser)?.labels().next()?.to_vec());
            (
                label(zones::before(self.view, &self.content, &child)?),
                label(zones::after(self.view, &self.content, &child, &Sets::new())?),
            )
        };
        Ok(Some(Gap {
            encloser,
            is_hashed,
            after: after.unwrap_or_default(),
            before,
        }))
    }

    /// Walks from the zone's apex down to a name.
    fn descend(&self, name: &Name) -> Result<End, Fault> {
        let last = name.depth();
        for depth in self.origin.depth()..=last {
            let at = name.up_to(depth);
            let is_apex = depth == self.origin.depth();
            if is_apex {
                match self.top.sets.get(&kind::DNAME) {
                    _ if depth == last => return Ok(End::Sets(self.top.sets.clone(), None)),
                    Some(set) => return Ok(End::Moved(at, set.clone())),
                    None => continue,
                }
            }
            let mut node = zones::node(self.view, &self.content, &at)?;
            if let Some(pointer) = self.pointer {
                node = with_pointer(node, (depth == last).then_some(pointer));
            }
            let sets = match node {
                Node::Sets(sets) => sets,
                Node::Empty if depth == last => return Ok(End::Empty(None)),
                Node::Empty => continue,
                Node::None => return self.wildcard(&name.up_to(depth - 1)),
            };
            let is_own = depth == last && self.kind == kind::DS;
            if !is_own && sets.contains_key(&kind::NS) {
                return Ok(End::Referral(at, sets));
            }
            if depth == last {
                return Ok(End::Sets(sets, None));
            }
            if let Some(set) = sets.get(&kind::DNAME) {
                return Ok(End::Moved(at, set.clone()));
            }
        }
        Ok(End::None(self.origin.clone()))
    }

    /// Looks up the wildcard below a closest encloser.
    fn wildcard(&self, encloser: &Name) -> Result<End, Fault> {
        let Some(wildcard) = encloser.below(b"*") else {
            return Ok(End::None(encloser.clone()));
        };
        Ok(match zones::node(self.view, &self.content, &wildcard)? {
            Node::Sets(sets) => End::Sets(sets, Some(encloser.clone())),
            Node::Empty => End::Empty(Some(encloser.clone())),
            Node::None => End::None(encloser.clone()),
        })
    }

    /// Answers with the records at a name, or returns the target of its alias.
    fn records(
        &self,
        name: &Name,
        sets: &Sets,
        encloser: Option<&Name>,
        found: &mut Resolution,
    ) -> Result<Option<Name>, Fault> {
        if self.kind == ANY {
            found.answers.push(everything(name, self.zone.soa.ttl));
            return Ok(None);
        }
        let made;
        let sets = match name == self.origin {
            true => {
                let mut own = apex(self.origin, self.zone);
                own.insert(kind::SOA, self.zone.soa.clone());
                own.extend(sets.clone());
                made = own;
                &made
            }
            false => sets,
        };
        // A wildcard is signed under its own name.
        let owner = encloser.and_then(|encloser| encloser.below(b"*"));
        let owner = owner.as_ref().unwrap_or(name);
        if let Some(set) = sets.get(&self.kind) {
            self.add(&mut found.answers, owner, Rrset::new(name, self.kind, set))?;
            self.instead(name, encloser, found)?;
            match self.kind {
                kind::NS => self.addresses(set, 0, found)?,
                kind::MX => self.addresses(set, 2, found)?,
                kind::SRV => self.addresses(set, 6, found)?,
                _ => {}
            }
            return Ok(None);
        }
        if let Some(answers) = self.proofs_asked_for(name, sets)? {
            found.answers.extend(answers);
            return Ok(None);
        }
        let Some(alias) = sets.get(&kind::CNAME) else {
            self.notes.add(|| format!("{name} has no records of this type"));
            self.nothing(name, encloser, found)?;
            return Ok(None);
        };
        self.notes.add(|| format!("{name} is an alias (CNAME)"));
        self.add(&mut found.answers, owner, Rrset::new(name, kind::CNAME, alias))?;
        self.instead(name, encloser, found)?;
        Ok(alias.data.iter().next().and_then(target_of))
    }

    /// Signatures and proofs as answers, for queries of their types.
    fn proofs_asked_for(&self, name: &Name, sets: &Sets) -> Result<Option<Vec<Rrset>>, Fault> {
        let Some(prover) = self.prover.as_ref().filter(|_| self.zone.signing.is_some()) else {
            return Ok(None);
        };
        let mut found = Vec::new();
        match self.kind {
            kind::RRSIG => {
                for (kind, set) in sets {
                    found.extend(prover.signature(name, *kind, set, name)?);
                }
            }
            kind::NSEC if !prover.is_hashed() => {
                if let Some(proof) = prover.denial(name)? {
                    self.add(&mut found, name, proof)?;
                }
            }
            _ => {}
        }
        Ok((!found.is_empty()).then_some(found))
    }

    /// Adds an RRset and, if wanted, its signatures, which belong to `owner`.
    fn add(&self, section: &mut Vec<Rrset>, owner: &Name, set: Rrset) -> Result<(), Fault> {
        let signatures = match &self.prover {
            Some(prover) => prover.signature(owner, set.kind, &set.set, &set.name)?,
            None => None,
        };
        section.push(set);
        section.extend(signatures);
        Ok(())
    }

    /// For a wildcard answer, proves that the name itself does not exist.
    fn instead(&self, name: &Name, encloser: Option<&Name>, found: &mut Resolution) -> Result<(), Fault> {
        match encloser {
            Some(encloser) => self.prove(&[next_closer(name, encloser)], found),
            None => Ok(()),
        }
    }

    /// Adds the SOA record, which gives the negative TTL (RFC 2308, 5), and the proofs. `encloser` is the closest
    /// existing name, unless that is the name itself.
    fn nothing(&self, name: &Name, encloser: Option<&Name>, found: &mut Resolution) -> Result<(), Fault> {
        let before = found.authorities.len();
        let soa = Rrset::new(self.origin, kind::SOA, &self.zone.soa);
        self.add(&mut found.authorities, self.origin, soa)?;
        // Signatures are of the TTL that the zone has.
        for set in &mut found.authorities[before..] {
            set.set.ttl = negative_ttl(&self.zone.soa);
        }
        let Some(prover) = &self.prover else {
            return Ok(());
        };
        let Some(encloser) = encloser else {
            return self.prove(std::slice::from_ref(name), found);
        };
        let mut names = vec![next_closer(name, encloser)];
        names.extend(encloser.below(b"*"));
        if prover.is_hashed() {
            names.push(encloser.clone());
        }
        self.prove(&names, found)
    }

    /// Adds the denial records that match or cover these names.
    fn prove(&self, names: &[Name], found: &mut Resolution) -> Result<(), Fault> {
        let Some(prover) = &self.prover else {
            return Ok(());
        };
        for name in names {
            if let Some(proof) = prover.denial(name)?
                && !found.authorities.contains(&proof)
            {
                let owner = proof.name.clone();
                self.add(&mut found.authorities, &owner, proof)?;
            }
        }
        Ok(())
    }

    /// Adds a referral: the name servers of a delegation, and whether it has keys.
    fn refer(&self, cut: &Name, sets: &Sets, found: &mut Resolution) -> Result<(), Fault> {
        found.is_authoritative = !found.answers.is_empty();
        let Some(servers) = sets.get(&kind::NS) else {
            return Ok(());
        };
        found.authorities.push(Rrset::new(cut, kind::NS, servers));
        if self.prover.is_some() {
            match sets.get(&kind::DS) {
                Some(set) => self.add(&mut found.authorities, cut, Rrset::new(cut, kind::DS, set))?,
                None => self.prove(std::slice::from_ref(cut), found)?,
            }
        }
        self.addresses(servers, 0, found)?;
        found.needs_additionals = found.additionals.iter().any(|set| set.name.is_within(cut));
        Ok(())
    }

    /// Adds the zone's addresses for the names in the record data, which start at byte `from`.
    fn addresses(&self, set: &Set, from: usize, found: &mut Resolution) -> Result<(), Fault> {
        for target in set.data.iter().filter_map(|data| target_of(data.get(from..)?)) {
            if !target.is_within(self.origin) {
                continue;
            }
            if let Node::Sets(sets) = zones::node(self.view, &self.content, &target)? {
                for kind in [kind::A, kind::AAAA] {
                    let set = sets.get(&kind).map(|set| Rrset::new(&target, kind, set));
                    found.additionals.extend(set);
                }
            }
        }
        Ok(())
    }
}

/// A node on the way to a name that has a `PTR` record from elsewhere; with `pointer`, that of the name itself.
fn with_pointer(node: Node, pointer: Option<&Set>) -> Node {
    let mut sets = match node {
        Node::Sets(sets) => sets,
        Node::None | Node::Empty => Sets::new(),
    };
    sets.extend(pointer.map(|set| (kind::PTR, set.clone())));
    if sets.is_empty() {
        Node::Empty
    } else {
        Node::Sets(sets)
    }
}

/// The next closer name: the first nonexistent name on the way down from `encloser`.
fn next_closer(name: &Name, encloser: &Name) -> Name {
    name.up_to(encloser.depth() + 1)
}

/// The name at the start of record data, which is never compressed.
pub fn target_of(data: &[u8]) -> Option<Name> {
    let mut end = 0;
    loop {
        let length = usize::from(*data.get(end)?);
        end += 1 + length;
        if length == 0 {
            return Name::from_wire(data.get(..end)?);
        }
    }
}
