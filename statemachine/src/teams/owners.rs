//! All owners in memory, for permission checks that have no view of the state.

use super::types::*;
use crate::core::{Fault, Range, Revision, View};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Owners {
    changed: Revision,
    /// Indexed by [`Owned`].
    names: [BTreeMap<Vec<u8>, Owner>; 3],
}

impl Owners {
    pub fn read(view: &dyn View) -> Result<Owners, Fault> {
        let mut owners = Owners {
            changed: CHANGED.get(view, &())?.unwrap_or_default(),
            ..Owners::default()
        };
        for (key, owner) in OWNERS.list(view, &Range::all(), usize::MAX)? {
            let Object { kind, name } = key
                .parse()
                .map_err(|_| Fault::corrupt("a team owns an object with an invalid name"))?;
            owners.names[kind as usize].insert(name.into_bytes(), owner);
        }
        Ok(owners)
    }

    /// Reads the owners again if they differ from those of `view`.
    pub(crate) fn refresh(self: &mut Arc<Self>, view: &dyn View) -> Result<(), Fault> {
        if CHANGED.get(view, &())?.unwrap_or_default() != self.changed {
            *self = Arc::new(Owners::read(view)?);
        }
        Ok(())
    }

    /// The revision at which an owner last changed.
    pub(crate) fn changed(&self) -> Revision {
        self.changed
    }

    pub fn get(&self, kind: Owned, name: &[u8]) -> Option<&Owner> {
        self.names[kind as usize].get(name)
    }

    /// The names from `first` on, in byte order.
    pub(crate) fn from(&self, kind: Owned, first: &[u8]) -> impl Iterator<Item = (&[u8], &Owner)> {
        let names = self.names[kind as usize].range::<[u8], _>((Bound::Included(first), Bound::Unbounded));
        names.map(|(name, owner)| (name.as_slice(), owner))
    }

    pub fn all(&self) -> impl Iterator<Item = (Object, &Owner)> {
        Owned::ALL.into_iter().flat_map(|kind| {
            self.from(kind, b"")
                .map(move |(name, owner)| (Object::new(kind, &String::from_utf8_lossy(name)), owner))
        })
    }

    /// The names that a team has claimed or was assigned.
    pub fn of_team(&self, team: &str) -> Vec<Object> {
        let own = self.all().filter(|(_, owner)| owner.team == team);
        own.map(|(object, _)| object).collect()
    }
}
