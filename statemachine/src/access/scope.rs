//! The teams of a caller, and which team owns each name.

use super::command::Refusal;
use super::grants::{Grants, Objects};
use super::rules::{Kind, Verb};
use crate::core::{Fault, Revision, View};
use crate::teams::{self, DEFAULT, Object, Owned, Owners};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Scope {
    pub(super) member_of: BTreeSet<String>,
    /// The revisions at which those teams were created.
    pub(super) founded: BTreeMap<String, Revision>,
    pub(super) owners: Arc<Owners>,
    /// What tokens for single apps give.
    pub(super) objects: BTreeSet<(Object, Verb)>,
    /// The tokens that membership lets the caller see and revoke: its own, and those that members have created.
    pub(super) tokens: BTreeSet<String>,
    /// The free names that the command at hand claims.
    claimed: BTreeSet<Object>,
    /// The revision whose state or events are being read, if that is not the present.
    as_of: Option<Revision>,
}

impl Scope {
    pub(super) fn new(member_of: BTreeSet<String>) -> Self {
        Scope {
            member_of,
            ..Scope::default()
        }
    }

    /// The team that owns a name. `None` at revisions before its present owner got it.
    pub(super) fn team_of(&self, kind: Owned, name: &[u8]) -> Option<&str> {
        match self.owners.get(kind, name) {
            None => Some(DEFAULT),
            Some(owner) if self.as_of.is_some_and(|revision| revision < owner.since) => None,
            Some(owner) => Some(&owner.team),
        }
    }

    /// Whether membership gives access to these objects.
    pub(super) fn covers(&self, verb: Verb, kind: Owned, objects: Objects<'_>) -> bool {
        match objects {
            Objects::Some => !self.member_of.is_empty() || !self.objects.is_empty(),
            Objects::One(name) => {
                let is_it = |object: &Object| object.kind == kind && object.name.as_bytes() == name;
                self.team_of(kind, name)
                    .is_some_and(|team| self.member_of.contains(team))
                    || self.claimed.iter().any(is_it)
                    || self
                        .objects
                        .iter()
                        .any(|(object, given)| *given == verb && is_it(object))
            }
            // The previews of an app. Each of them is refused when it is created if another team has its name.
            Objects::Prefix(prefix) => {
                let app = prefix.strip_suffix(b"-");
                kind == Owned::App && app.is_some_and(|app| self.covers(verb, kind, Objects::One(app)))
            }
        }
    }

    /// The first name from `name` on that membership gives access to, or an empty prefix for any name.
    pub(super) fn next_covered(&self, kind: Owned, name: &[u8]) -> Option<&[u8]> {
        let given = self.objects.iter().filter(|(object, _)| object.kind == kind);
        let given = given
            .map(|(object, _)| object.name.as_bytes())
            .find(|it| *it >= name);
        if self.member_of.is_empty() {
            return given;
        }
        if self.member_of.contains(DEFAULT) {
            return Some(b"");
        }
        let mut names = self.owners.from(kind, name);
        let found = names.find(|(_, owner)| self.member_of.contains(&owner.team));
        found.map(|(name, _)| name).into_iter().chain(given).min()
    }

    pub(super) fn covers_tokens(&self, objects: Objects<'_>) -> bool {
        match objects {
            Objects::Some => !self.tokens.is_empty(),
            // An earlier token of that name may have been someone else's.
            Objects::One(name) => {
                self.as_of.is_none() && str::from_utf8(name).is_ok_and(|it| self.tokens.contains(it))
            }
            Objects::Prefix(_) => false,
        }
    }

    /// Whether the caller would get a name by using it.
    fn would_claim(&self, view: &dyn View, object: &Object) -> Result<bool, Fault> {
        let owner = self.owners.get(object.kind, object.name.as_bytes());
        if self.member_of.iter().all(|team| team == DEFAULT)
            || owner.is_some_and(|owner| self.member_of.contains(&owner.team))
        {
            return Ok(false);
        }
        teams::is_free(view, object)
    }
}

impl Grants {
    pub(super) fn scope(&self) -> Option<&Scope> {
        match self {
            Grants::All => None,
            Grants::Rules { scope, .. } => Some(scope),
        }
    }

    fn with_scope(&self, change: impl FnOnce(&mut Scope)) -> Grants {
        let mut grants = self.clone();
        if let Grants::Rules { scope, .. } = &mut grants {
            change(scope);
        }
        grants
    }

    /// The teams that the caller is a member of.
    pub fn teams(&self) -> Vec<String> {
        Vec::from_iter(self.scope().into_iter().flat_map(|scope| scope.member_of.clone()))
    }

    /// The teams whose short names the caller can use: its own, and those of the apps that it has a token for.
    pub fn teams_with_names(&self) -> BTreeSet<String> {
        let Some(scope) = self.scope() else {
            return BTreeSet::new();
        };
        let given = scope.objects.iter();
        let given = given.filter_map(|(object, _)| scope.team_of(object.kind, object.name.as_bytes()));
        given.map(str::to_owned).chain(scope.member_of.clone()).collect()
    }

    /// How many names a team of the caller has.
    pub(super) fn names_of(&self, team: &str) -> usize {
        self.scope().map_or(0, |scope| scope.owners.of_team(team).len())
    }

    pub fn is_member_of(&self, team: &str) -> bool {
        self.scope().is_some_and(|scope| scope.member_of.contains(team))
    }

    /// Whether a team can have an object of this name.
    pub(crate) fn may_own(&self, object: &Object) -> bool {
        !self.is_infrastructure(object.kind.kind(), Objects::named(&object.name))
    }

    /// Whether a name is free, and would go to the caller's team if the caller used it.
    pub fn may_claim(&self, view: &dyn View, object: &Object) -> Result<bool, Fault> {
        match self.scope() {
            Some(scope) if scope.as_of.is_none() && self.may_own(object) => scope.would_claim(view, object),
            _ => Ok(false),
        }
    }

    /// Whether this is a team's token for one app. Such tokens exist only from feature level 12 on.
    pub(super) fn is_token_for(&self, app: &str) -> bool {
        self.scope().is_some_and(|scope| {
            scope
                .objects
                .contains(&(Object::new(Owned::App, app), Verb::Write))
        })
    }

    pub(super) fn with_claims(&self, claims: BTreeSet<Object>) -> Cow<'_, Grants> {
        if claims.is_empty() {
            return Cow::Borrowed(self);
        }
        Cow::Owned(self.with_scope(|scope| scope.claimed = claims))
    }

    /// These permissions for the state and the events of an earlier revision, when a name may have had another owner.
    pub fn as_of(&self, revision: Revision) -> Cow<'_, Grants> {
        let is_unchanged = |scope: &Scope| {
            scope.owners.changed() <= revision
                && scope.tokens.is_empty()
                && scope.founded.values().all(|founded| *founded <= revision)
        };
        if self.scope().is_none_or(is_unchanged) {
            return Cow::Borrowed(self);
        }
        let mut grants = self.with_scope(|scope| scope.as_of = Some(revision));
        if let Grants::Rules { rules, scope, .. } = &mut grants {
            // An earlier team of that name was somebody else's.
            let is_later = |team: &String| scope.founded.get(team).is_some_and(|founded| *founded > revision);
            rules.retain(|rule| rule.kind != Some(Kind::Team) || !is_later(&rule.name));
        }
        Cow::Owned(grants)
    }

    /// The refusal for a token with these permissions that lacks `missing`.
    pub fn refusal(&self, token: &str, missing: String) -> Refusal {
        let token = token.to_owned();
        let teams = self.teams();
        if teams.is_empty() {
            return Refusal::Forbidden { token, missing };
        }
        Refusal::OutsideTeam {
            token,
            missing,
            teams,
        }
    }
}
