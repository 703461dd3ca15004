//! The teams of a caller, and which team owns each name.

use super::grants::Objects;
use crate::core::{Fault, Revision, View};
use crate::teams::{self, DEFAULT, Object, Owned, Owners};
use std::collections::BTreeSet;
use std::sync::Arc;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Scope {
    pub(super) member_of: BTreeSet<String>,
    pub(super) owners: Arc<Owners>,
    /// The free names that the command at hand claims.
    pub(super) claimed: BTreeSet<Object>,
    /// The revision whose state or events are being read, if that is not the present.
    pub(super) as_of: Option<Revision>,
}

impl Scope {
    /// The team that owns a name. `None` at revisions before its present owner got it.
    pub(super) fn team_of(&self, kind: Owned, name: &[u8]) -> Option<&str> {
        match self.owners.get(kind, name) {
            None => Some(DEFAULT),
            Some(owner) if self.as_of.is_some_and(|revision| revision < owner.since) => None,
            Some(owner) => Some(&owner.team),
        }
    }

    /// Whether membership gives access to these objects.
    pub(super) fn covers(&self, kind: Owned, objects: Objects<'_>) -> bool {
        match objects {
            Objects::Some => !self.member_of.is_empty(),
            Objects::One(name) => {
                let is_claimed = |object: &Object| object.kind == kind && object.name.as_bytes() == name;
                self.team_of(kind, name)
                    .is_some_and(|team| self.member_of.contains(team))
                    || self.claimed.iter().any(is_claimed)
            }
            // The previews of an app. Each of them is refused when it is created if another team has its name.
            Objects::Prefix(prefix) => {
                let app = prefix.strip_suffix(b"-");
                kind == Owned::App && app.is_some_and(|app| self.covers(kind, Objects::One(app)))
            }
        }
    }

    /// The first name from `name` on that membership gives access to, or an empty prefix for any name.
    pub(super) fn next_covered(&self, kind: Owned, name: &[u8]) -> Option<&[u8]> {
        if self.member_of.is_empty() {
            return None;
        }
        if self.member_of.contains(DEFAULT) {
            return Some(b"");
        }
        let mut names = self.owners.from(kind, name);
        let found = names.find(|(_, owner)| self.member_of.contains(&owner.team));
        found.map(|(name, _)| name)
    }

    /// Whether the caller would get a name by using it.
    pub(super) fn would_claim(&self, view: &dyn View, object: &Object) -> Result<bool, Fault> {
        let owner = self.owners.get(object.kind, object.name.as_bytes());
        if self.member_of.iter().all(|team| team == DEFAULT)
            || owner.is_some_and(|owner| self.member_of.contains(&owner.team))
        {
            return Ok(false);
        }
        teams::is_free(view, object)
    }
}
