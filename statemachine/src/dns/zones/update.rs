//! Dynamic updates (RFC 2136): changes that other programs ask for, on conditions of their own.

use super::data::canonical;
use super::query::node;
use super::types::*;
use super::{Content, Event, Name, Node, Refusal, kind, refuse};
use crate::core::{Decision, Fault, Stop, View};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A prerequisite of an update (RFC 2136, 2.4).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// There is something at a name, or nothing.
    Name { name: Name, is_there: bool },
    /// There are records of a type at a name, or none.
    Set { place: RrsetKey, is_there: bool },
    /// The records of a type at a name are these.
    Data { place: RrsetKey, data: Data },
}

/// One change of an update (RFC 2136, 2.5).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    Add { place: RrsetKey, set: Set },
    Remove { place: RrsetKey, data: Data },
    RemoveSet { place: RrsetKey },
    RemoveName { name: Name },
}

/// Sets by name as they would be.
struct Draft<'a> {
    view: &'a dyn View,
    content: Content,
    names: BTreeMap<Name, Sets>,
}

impl Draft<'_> {
    fn at(&mut self, name: &Name) -> Result<&mut Sets, Fault> {
        if !self.names.contains_key(name) {
            let there = match node(self.view, &self.content, name)? {
                Node::Sets(sets) => sets,
                Node::None | Node::Empty => Sets::new(),
            };
            self.names.insert(name.clone(), there);
        }
        Ok(self.names.entry(name.clone()).or_default())
    }
}

/// Applies an update, if its key is allowed to and all conditions hold.
pub(super) fn update(
    view: &dyn View,
    zone: Name,
    current: &Zone,
    key: &Name,
    conditions: &[Condition],
    steps: &[Step],
) -> Decision<Event, Refusal> {
    let content = current.content(&zone);
    for condition in conditions {
        check(view, &content, condition)?;
    }
    let grants = KEYS.get(view, key)?;
    let Some(grants) = grants else {
        return refuse(Refusal::NoKey { key: key.clone() });
    };
    let mut draft = Draft {
        view,
        content,
        names: BTreeMap::new(),
    };
    let mut soa = None;
    for step in steps {
        let places = match step {
            Step::Add { place, .. } | Step::Remove { place, .. } | Step::RemoveSet { place } => {
                vec![place.clone()]
            }
            Step::RemoveName { name } => {
                let kinds: Vec<u16> = draft.at(name)?.keys().copied().collect();
                kinds.into_iter().map(|kind| (name.clone(), kind)).collect()
            }
        };
        for place in places {
            if !place.0.is_within(&zone) {
                let name = place.0;
                return refuse(Refusal::Outside { zone, name });
            }
            if !grants.may_update(&zone, &place) {
                let (key, (name, kind)) = (key.clone(), place);
                return refuse(Refusal::NotGranted {
                    key,
                    zone,
                    name,
                    kind,
                });
            }
        }
        if let Step::Add { place, set } = step
            && place.1 == kind::SOA
        {
            // An SOA record without a later serial is ignored (RFC 2136, 3.4.2.2).
            soa = Some(set).filter(|soa| place.0 == zone && is_newer(serial_of(soa), current.serial()));
            continue;
        }
        apply(&mut draft, &zone, step)?;
    }
    let mut sets = Vec::new();
    for (name, wanted) in &draft.names {
        let there = match node(view, &draft.content, name)? {
            Node::Sets(sets) => sets,
            Node::None | Node::Empty => Sets::new(),
        };
        let gone = there.keys().filter(|kind| !wanted.contains_key(kind));
        let nothing = Set {
            ttl: 0,
            data: Data::default(),
        };
        sets.extend(gone.map(|kind| ((name.clone(), *kind), nothing.clone())));
        let others = wanted.iter().filter(|(kind, set)| there.get(kind) != Some(set));
        sets.extend(others.map(|(kind, set)| ((name.clone(), *kind), set.clone())));
    }
    super::command::change(view, zone, current, &sets, soa)
}

fn check(view: &dyn View, content: &Content, condition: &Condition) -> Result<(), Stop<Refusal>> {
    let at = |name: &Name| -> Result<Sets, Stop<Refusal>> {
        if !name.is_within(&content.zone) {
            let (zone, name) = (content.zone.clone(), name.clone());
            return refuse(Refusal::Outside { zone, name });
        }
        Ok(match node(view, content, name)? {
            Node::Sets(sets) => sets,
            Node::None | Node::Empty => Sets::new(),
        })
    };
    let holds = match condition {
        Condition::Name { name, is_there } => {
            let is_used = *name == content.zone || !at(name)?.is_empty();
            if is_used != *is_there {
                let (name, is_there) = (name.clone(), *is_there);
                return refuse(Refusal::NameCondition { name, is_there });
            }
            true
        }
        Condition::Set { place, is_there } => {
            let is_soa = place.0 == content.zone && place.1 == kind::SOA;
            (is_soa || at(&place.0)?.contains_key(&place.1)) == *is_there
        }
        Condition::Data { place, data } => {
            let there = at(&place.0)?.remove(&place.1).map(|set| set.data);
            there.is_some_and(|there| same(place.1, &there, data))
        }
    };
    match (holds, condition) {
        (true, _) | (_, Condition::Name { .. }) => Ok(()),
        (false, Condition::Set { place, is_there }) => {
            let ((name, kind), is_there) = (place.clone(), *is_there);
            refuse(Refusal::SetCondition { name, kind, is_there })
        }
        (false, Condition::Data { place, .. }) => {
            let ((name, kind), is_there) = (place.clone(), true);
            refuse(Refusal::SetCondition { name, kind, is_there })
        }
    }
}

fn same(kind: u16, one: &Data, other: &Data) -> bool {
    let of = |data: &Data| {
        let mut records: Vec<_> = data.iter().map(|record| canonical(kind, record)).collect();
        records.sort();
        records.dedup();
        records
    };
    of(one) == of(other)
}

/// Aliases and other records exclude each other, and the zone keeps its name servers (RFC 2136, 3.4.2).
fn apply(draft: &mut Draft<'_>, zone: &Name, step: &Step) -> Result<(), Fault> {
    let is_kept = |(name, kind): &RrsetKey| name == zone && *kind == kind::NS;
    match step {
        Step::Add { place, set } => {
            let at = draft.at(&place.0)?;
            let is_alias = place.1 == kind::CNAME;
            let is_barred = at.keys().any(|kind| match is_alias {
                true => *kind != kind::CNAME,
                false => *kind == kind::CNAME,
            });
            if is_barred {
                return Ok(());
            }
            let there = at.remove(&place.1).filter(|_| !is_alias);
            let added: Vec<_> = set.data.iter().map(<[u8]>::to_vec).collect();
            let known: Vec<_> = added.iter().map(|data| canonical(place.1, data)).collect();
            let others = there.iter().flat_map(|there| there.data.iter());
            let others = others.filter(|data| !known.contains(&canonical(place.1, data)));
            let data = Data::new(others.map(<[u8]>::to_vec).chain(added.iter().cloned()).collect());
            at.insert(place.1, Set { ttl: set.ttl, data });
        }
        Step::Remove { place, data } => {
            let gone: Vec<_> = data.iter().map(|data| canonical(place.1, data)).collect();
            let at = draft.at(&place.0)?;
            if let Some(there) = at.get(&place.1) {
                let rest = there
                    .data
                    .iter()
                    .filter(|data| !gone.contains(&canonical(place.1, data)));
                let set = Set {
                    ttl: there.ttl,
                    data: Data::new(rest.map(<[u8]>::to_vec).collect()),
                };
                match set.data.is_empty() {
                    true if is_kept(place) => {}
                    true => drop(at.remove(&place.1)),
                    false => drop(at.insert(place.1, set)),
                }
            }
        }
        Step::RemoveSet { place } if is_kept(place) => {}
        Step::RemoveSet { place } => drop(draft.at(&place.0)?.remove(&place.1)),
        Step::RemoveName { name } => draft.at(name)?.retain(|kind, _| is_kept(&(name.clone(), *kind))),
    }
    Ok(())
}
