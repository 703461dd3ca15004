//! A cache of the apexes of all zones at one revision; every lookup starts here.

use crate::cache::Source;
use onward_statemachine::dns::zones::{self, Name, Node, Sets, Zone, kind};
use onward_statemachine::{Fault, Revision, View, every, system};
use std::collections::{HashMap, HashSet};
use std::sync::{Arc, PoisonError, RwLock};

/// How many zones are read at once.
const PAGE: usize = 10_000;

/// A zone.
#[derive(Debug)]
pub(crate) struct Apex {
    pub(crate) name: Name,
    pub(crate) zone: Zone,
    /// The RRsets at the apex, besides the SOA record.
    pub(crate) sets: Sets,
    /// When a zone was last created or deleted.
    pub(crate) changed: Revision,
}

/// The cached data of one revision.
#[derive(Debug, Default)]
struct IndexSnapshot {
    revision: Revision,
    changed: Revision,
    names: Arc<HashSet<Name>>,
    zone_index: RwLock<HashMap<Name, Arc<Apex>>>,
}

#[derive(Debug, Default)]
pub(crate) struct ZoneIndex(RwLock<Arc<IndexSnapshot>>);

impl ZoneIndex {
    /// The zone that answers for a name and type.
    pub(crate) fn of(&self, view: &dyn View, name: &Name, kind: u16) -> Result<Option<Arc<Apex>>, Fault> {
        let known = self.known(view)?;
        let mut above = (0..=name.depth()).rev().map(|depth| name.up_to(depth));
        let Some(mut zone) = above.find(|zone| known.names.contains(zone)) else {
            return Ok(None);
        };
        // `DS` records belong to the parent zone (RFC 4035, 3.1.4.1).
        if kind == kind::DS && zone == *name {
            zone = above.find(|zone| known.names.contains(zone)).unwrap_or(zone);
        }
        let zone_index = known.zone_index.read().unwrap_or_else(PoisonError::into_inner);
        if let Some(top) = zone_index.get(&zone) {
            return Ok(Some(Arc::clone(top)));
        }
        drop(zone_index);
        let Some(top) = read(view, &zone, known.changed)?.map(Arc::new) else {
            return Ok(None);
        };
        let mut zone_index = known.zone_index.write().unwrap_or_else(PoisonError::into_inner);
        zone_index.insert(zone, Arc::clone(&top));
        Ok(Some(top))
    }

    /// Whether it is known that no zone below the source's has the name.
    pub(crate) fn is_innermost(&self, source: &Source, name: &Name) -> bool {
        let known = self.0.read().unwrap_or_else(PoisonError::into_inner);
        let mut below = source.zone.depth() + 1..=name.depth();
        known.changed == source.zones && !below.any(|depth| known.names.contains(&name.up_to(depth)))
    }

    fn known(&self, view: &dyn View) -> Result<Arc<IndexSnapshot>, Fault> {
        let revision = system::clock(view)?.revision;
        let known = Arc::clone(&self.0.read().unwrap_or_else(PoisonError::into_inner));
        if known.revision == revision {
            return Ok(known);
        }
        let changed = zones::changed(view)?;
        let names = match known.changed == changed {
            true => Arc::clone(&known.names),
            false => Arc::new(names(view)?),
        };
        let known = Arc::new(IndexSnapshot {
            revision,
            changed,
            names,
            zone_index: RwLock::default(),
        });
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = Arc::clone(&known);
        Ok(known)
    }
}

/// Reads a zone.
pub(crate) fn read(view: &dyn View, name: &Name, changed: Revision) -> Result<Option<Apex>, Fault> {
    let Some(zone) = zones::get(view, name)? else {
        return Ok(None);
    };
    let sets = match zones::node(view, &zone.content(name), name)? {
        Node::Sets(sets) => sets,
        Node::None | Node::Empty => Sets::new(),
    };
    Ok(Some(Apex {
        name: name.clone(),
        zone,
        sets,
        changed,
    }))
}

fn names(view: &dyn View) -> Result<HashSet<Name>, Fault> {
    every(|after| zones::list(view, after, PAGE))
        .map(|zone| Ok(zone?.0))
        .collect()
}
