//! Incremental transfers of a signed zone, with signatures and proofs (RFC 1995).
//!
//! The log keeps only the changes that users made. Signatures are derived from those, and a name's proofs from its
//! neighbours before and after the change.

use crate::answer::Rrset;
use crate::proofs::Prover;
use onward_statemachine::dns::zones::{self, Change, Content, Name, Node, Set, Sets, Zone, kind};
use onward_statemachine::{Fault, View};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

/// The difference between two SOA serials.
#[derive(Debug)]
pub(crate) struct Step {
    pub(crate) before: Set,
    pub(crate) removed: Vec<Rrset>,
    pub(crate) after: Set,
    pub(crate) added: Vec<Rrset>,
}

impl From<Change> for Step {
    fn from(change: Change) -> Self {
        let sets = |sets: Vec<((Name, u16), Set)>| {
            let sets = sets.into_iter();
            sets.map(|((name, kind), set)| Rrset { name, kind, set })
                .collect()
        };
        Step {
            before: change.before,
            removed: sets(change.removed),
            after: change.after,
            added: sets(change.added),
        }
    }
}

/// All changes as one step; `None` if they cannot be expressed name by name.
pub(crate) fn step(
    view: &dyn View,
    zone: &Name,
    row: &Zone,
    changes: &[Change],
    prover: &Prover<'_>,
) -> Result<Option<Step>, Fault> {
    let Some(first) = changes.first() else {
        return Ok(None);
    };
    // The TTL of all proofs comes from the SOA record.
    if zones::with_serial_of(&first.before, 0) != zones::with_serial_of(&row.soa, 0) {
        return Ok(None);
    }
    let content = row.content(zone);
    let places = || {
        changes
            .iter()
            .flat_map(|change| change.removed.iter().chain(&change.added))
    };
    // Adding or removing a delegation changes all proofs below it.
    let is_cut = |(name, kind): &(Name, u16)| name != zone && [kind::NS, kind::DNAME].contains(kind);
    if prover.is_hashed() || places().any(|(place, _)| is_cut(place)) {
        return Ok(None);
    }
    let mut before: BTreeMap<Name, Sets> = BTreeMap::new();
    for ((name, _), _) in places() {
        if !before.contains_key(name) {
            before.insert(name.clone(), present(view, &content, name)?);
        }
    }
    let names: Vec<Name> = before.keys().cloned().collect();
    for change in changes.iter().rev() {
        for ((name, kind), _) in &change.added {
            before.entry(name.clone()).or_default().remove(kind);
        }
        for ((name, kind), set) in &change.removed {
            before.entry(name.clone()).or_default().insert(*kind, set.clone());
        }
    }
    let content = &content;
    let mut older = BTreeSet::new();
    for (name, _) in before.iter().filter(|(_, sets)| !sets.is_empty()) {
        // No delegation changed: a name below one now was below it before.
        if !zones::is_hidden(view, content, name)? {
            older.insert(name.clone());
        }
    }
    let then = Then {
        view,
        content,
        before: Some(&before),
        older,
    };
    let now = Then {
        view,
        content,
        before: None,
        older: BTreeSet::new(),
    };
    let mut affected = BTreeSet::new();
    for name in &names {
        if !zones::is_hidden(view, content, name)? {
            affected.extend([name.clone(), then.previous(name)?, now.previous(name)?]);
        }
    }
    let mut step = Step {
        before: first.before.clone(),
        removed: Vec::new(),
        after: row.soa.clone(),
        added: Vec::new(),
    };
    for name in affected
        .iter()
        .chain(names.iter().filter(|name| !affected.contains(name)))
    {
        let is_own = affected.contains(name);
        let old = then.all(name, is_own, prover)?;
        let new = now.all(name, is_own, prover)?;
        step.removed
            .extend(old.iter().filter(|set| !new.contains(set)).cloned());
        step.added
            .extend(new.into_iter().filter(|set| !old.contains(set)));
    }
    step.removed
        .extend(prover.signature(zone, kind::SOA, &step.before, zone)?);
    step.added
        .extend(prover.signature(zone, kind::SOA, &step.after, zone)?);
    Ok(Some(step))
}

fn present(view: &dyn View, content: &Content, name: &Name) -> Result<Sets, Fault> {
    Ok(match zones::node(view, content, name)? {
        Node::Sets(sets) => sets,
        Node::None | Node::Empty => Sets::new(),
    })
}

/// The current zone, or its earlier state, with the RRsets of `before` at some names.
struct Then<'a> {
    view: &'a dyn View,
    content: &'a Content,
    before: Option<&'a BTreeMap<Name, Sets>>,
    /// The names in `before` that had records and for which the zone is authoritative.
    older: BTreeSet<Name>,
}

impl Then<'_> {
    fn sets(&self, name: &Name) -> Result<Sets, Fault> {
        match self.before.and_then(|before| before.get(name)) {
            Some(sets) => Ok(sets.clone()),
            None => present(self.view, self.content, name),
        }
    }

    /// Whether a name that is there now was not, or was not known to be.
    fn is_gone(&self, name: &Name) -> bool {
        *name != self.content.zone
            && self
                .before
                .and_then(|before| before.get(name))
                .is_some_and(Sets::is_empty)
    }

    /// The previous name that has records.
    fn previous(&self, name: &Name) -> Result<Name, Fault> {
        let mut present = zones::before(self.view, self.content, name)?;
        while self.is_gone(&present) {
            present = zones::before(self.view, self.content, &present)?;
        }
        let older = self.older.range(..name.clone()).next_back();
        Ok(older.cloned().map_or(present.clone(), |older| older.max(present)))
    }

    /// The next name; the apex after the last.
    fn next(&self, name: &Name) -> Result<Name, Fault> {
        let zone = &self.content.zone;
        let mut present = zones::after(self.view, self.content, name, &self.sets(name)?)?;
        while self.is_gone(&present) {
            present = zones::after(self.view, self.content, &present, &Sets::new())?;
        }
        let after = (Bound::Excluded(name), Bound::Unbounded);
        Ok(match self.older.range::<Name, _>(after).next() {
            // The zone itself comes after all others.
            Some(older) if present == *zone || *older < present => older.clone(),
            _ => present,
        })
    }

    /// All records at a name, with their signatures and proof if the zone is the authority.
    fn all(&self, name: &Name, is_own: bool, prover: &Prover<'_>) -> Result<Vec<Rrset>, Fault> {
        let sets = self.sets(name)?;
        let mut all: Vec<Rrset> = sets
            .iter()
            .map(|(kind, set)| Rrset::new(name, *kind, set))
            .collect();
        if !is_own || (sets.is_empty() && *name != self.content.zone) {
            return Ok(all);
        }
        let is_cut = *name != self.content.zone && sets.contains_key(&kind::NS);
        for (kind, set) in sets.iter().filter(|(kind, _)| !is_cut || **kind == kind::DS) {
            all.extend(prover.signature(name, *kind, set, name)?);
        }
        let proof = prover.proof(name, &sets, &self.next(name)?);
        all.extend(prover.signature(name, kind::NSEC, &proof.set, name)?);
        all.push(proof);
        Ok(all)
    }
}
