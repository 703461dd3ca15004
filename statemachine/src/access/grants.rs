//! A caller's permissions: the rules of all their roles, and checks against those rules.
//!
//! Texts that this file puts into refusals or events are frozen: see `compat::wording`.

use super::query::Permissions;
use super::rules::{Kind, Rule, Verb, is_above_booted, is_booted};
use super::scope::Scope;
use super::team_tokens;
use crate::core::{Fault, View};
use crate::deployments::addons;
use crate::deployments::apps::Name;
use crate::deployments::releases;
use crate::log::system;
use crate::machines::registry::{self, Serial};
use crate::secrets;
use crate::teams::{self, DEFAULT, Object, Owned, Owners};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The permissions that a command needs: each verb with its objects.
pub(crate) trait Needs {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>));
}

/// Objects of a kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Objects<'a> {
    /// The object with this name; the only object of a kind has no name.
    One(&'a [u8]),
    /// All objects whose names have this prefix.
    Prefix(&'a [u8]),
    /// At least some objects, no matter which.
    Some,
}

impl<'a> Objects<'a> {
    pub const ONLY: Objects<'static> = Objects::One(b"");

    pub fn named(name: &'a (impl AsRef<str> + ?Sized)) -> Self {
        Objects::One(name.as_ref().as_bytes())
    }

    /// The one app, secret or file that these objects are.
    pub fn owned(self, kind: Kind) -> Option<Object> {
        let Objects::One(name) = self else { return None };
        Some(Object::new(Owned::of(kind)?, str::from_utf8(name).ok()?))
    }

    pub(super) fn describe(self, kind: Kind) -> String {
        match self {
            Objects::One(b"") => kind.to_string(),
            Objects::One(name) => format!("{kind}/{}", String::from_utf8_lossy(name).escape_debug()),
            Objects::Prefix(name) => format!("{kind}/{}*", String::from_utf8_lossy(name).escape_debug()),
            Objects::Some => format!("any {kind}"),
        }
    }
}

/// A caller's permissions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Grants {
    /// Everything: access is not required, or the caller is a member or has access to the server itself.
    All,
    Rules {
        rules: Vec<Rule>,
        /// The secrets that servers work with, for rules that leave these out.
        of_servers: BTreeSet<String>,
        /// The host names that the rules may match, by the folded serial of their machine.
        host_names: BTreeMap<Vec<u8>, String>,
        /// The owner of each add-on's service app. Rules match the owner's name instead, so that a rule for the previews
        /// `shop-*` does not cover the database of `shop`.
        addon_owners: BTreeMap<Vec<u8>, Name>,
        scope: Box<Scope>,
    },
}

impl Grants {
    /// The permissions of these rules, without regard to teams or to the secrets of servers.
    pub fn rules(rules: Vec<Rule>) -> Self {
        Grants::Rules {
            rules,
            of_servers: BTreeSet::new(),
            host_names: BTreeMap::new(),
            addon_owners: BTreeMap::new(),
            scope: Box::default(),
        }
    }

    /// `owners` is a cache, which this brings up to date if it is needed.
    pub(super) fn of(
        view: &dyn View,
        permissions: Permissions,
        owners: &mut Arc<Owners>,
    ) -> Result<Self, Fault> {
        let Permissions {
            rules,
            member_of,
            apps,
            manager,
        } = permissions;
        let mut scope = Box::new(Scope::new(member_of));
        for team in &scope.member_of {
            let founded = teams::get(view, team)?.map(|row| (team.clone(), row.created));
            scope.founded.extend(founded);
        }
        for (team, app) in apps {
            scope
                .objects
                .extend(team_tokens::access_to_app(view, &team, &app)?);
        }
        if let Some(own) = manager {
            scope.tokens.insert(own);
            for team in &scope.member_of {
                scope.tokens.extend(team_tokens::of_team(view, team)?);
            }
        }
        let covers_teams = |verb| {
            let mut rules = rules.iter().filter(|rule| rule.verbs.contains(&verb));
            rules.any(|rule| covers(rule, Kind::Team, Objects::Prefix(b"")))
        };
        if !(scope.member_of.is_empty() && covers_teams(Verb::Read) && covers_teams(Verb::Write)) {
            owners.refresh(view)?;
            scope.owners = Arc::clone(owners);
        }
        let leaves_out = !scope.member_of.is_empty()
            || !scope.objects.is_empty()
            || rules.iter().any(|rule| rule.kind == Some(Kind::AppSecret));
        let of_servers = match leaves_out {
            true => secrets::used_by_servers(view)?,
            false => BTreeSet::new(),
        };
        let host_names = host_names(view, &rules)?;
        let addon_owners = addon_owners(view, &rules)?;
        Ok(Grants::Rules {
            rules,
            of_servers,
            host_names,
            addon_owners,
            scope,
        })
    }

    /// Whether `verb` is allowed on these objects.
    pub fn allow(&self, verb: Verb, kind: Kind, objects: Objects<'_>) -> bool {
        if kind == Kind::Token && self.scope().is_some_and(|scope| scope.covers_tokens(objects)) {
            return true;
        }
        let (Grants::Rules { scope, .. }, Some(owned)) = (self, Owned::of(kind)) else {
            return self.allow_by_rules(verb, kind, objects);
        };
        if verb != Verb::Reveal
            && scope.covers(verb, owned, objects)
            && !self.is_infrastructure(kind, objects)
        {
            return true;
        }
        let on_team = if verb == Verb::Write {
            Verb::Write
        } else {
            Verb::Read
        };
        let reaches_team = match objects {
            Objects::One(name) => match scope.team_of(owned, name) {
                Some(DEFAULT) => true,
                Some(team) => self.has_rule(on_team, Kind::Team, Objects::named(team)),
                None => self.has_rule(on_team, Kind::Team, Objects::Prefix(b"")),
            },
            Objects::Prefix(_) | Objects::Some => true,
        };
        reaches_team && self.allow_by_rules(verb, kind, objects)
    }

    /// Whether these objects include secrets that servers use, or files that machines boot from.
    pub(super) fn is_infrastructure(&self, kind: Kind, objects: Objects<'_>) -> bool {
        matches!(self.narrowed(kind, objects), Kind::Secret | Kind::File)
    }

    fn allow_by_rules(&self, verb: Verb, kind: Kind, objects: Objects<'_>) -> bool {
        if let (Grants::Rules { addon_owners, .. }, Kind::App, Objects::One(app)) = (self, kind, objects)
            && let Some(owner) = addon_owners.get(app)
        {
            return self.has_rule(verb, kind, Objects::named(&owner.0));
        }
        self.has_rule(verb, self.narrowed(kind, objects), objects)
            || self
                .host_name(kind, objects)
                .is_some_and(|name| self.has_rule(verb, kind, Objects::named(name)))
    }

    /// The host name of `objects`, if that is one machine and a rule may match its name.
    fn host_name(&self, kind: Kind, objects: Objects<'_>) -> Option<&str> {
        let (Grants::Rules { host_names, .. }, Kind::Machine, Objects::One(serial)) = (self, kind, objects)
        else {
            return None;
        };
        host_names.get(&*folded(kind, serial)).map(String::as_str)
    }

    pub(super) fn has_rule(&self, verb: Verb, kind: Kind, objects: Objects<'_>) -> bool {
        match self {
            Grants::All => true,
            Grants::Rules { rules, .. } => rules
                .iter()
                .any(|rule| rule.verbs.contains(&verb) && covers(rule, kind, objects)),
        }
    }

    /// The narrowest kind that has these objects.
    fn narrowed(&self, kind: Kind, objects: Objects<'_>) -> Kind {
        let of_servers = |fits: &dyn Fn(&[u8]) -> bool| match self {
            Grants::All => false,
            Grants::Rules { of_servers, .. } => of_servers.iter().any(|name| fits(name.as_bytes())),
        };
        let is_narrow = match (kind, objects) {
            (Kind::Secret, Objects::One(name)) => !of_servers(&|other| other == name),
            (Kind::Secret, Objects::Prefix(name)) => {
                !name.is_empty() && !of_servers(&|other| other.starts_with(name))
            }
            (Kind::File, Objects::One(name) | Objects::Prefix(name)) => !is_booted(name),
            (Kind::Secret | Kind::File, Objects::Some) => true,
            _ => false,
        };
        match kind {
            Kind::Secret if is_narrow => Kind::AppSecret,
            Kind::File if is_narrow => Kind::AppFile,
            _ => kind,
        }
    }

    /// Whether these grants cover all that `rule` allows. Kinds above the feature level in force have no objects yet.
    pub(super) fn include(&self, rule: &Rule, feature_level: u32) -> bool {
        let kinds = match rule.kind {
            Some(kind) => vec![kind],
            None => Kind::ALL.to_vec(),
        };
        let name = rule.name.as_bytes();
        let objects = match name.split_last() {
            Some((b'*', prefix)) => Objects::Prefix(prefix),
            _ => Objects::One(name),
        };
        let narrowed = |kind| match objects {
            // All files are more than those that no machine boots from.
            Objects::Prefix(name) if kind == Kind::File && is_above_booted(name) => kind,
            _ => self.narrowed(kind, objects),
        };
        kinds
            .into_iter()
            .filter(|kind| kind.feature_level() <= feature_level)
            .all(|kind| {
                let kind = narrowed(kind);
                let may_grant =
                    |verb| self.has_rule(verb, kind, objects) || (verb == Verb::Reveal && self.is_admin());
                rule.verbs.iter().copied().all(may_grant)
            })
    }

    /// Whether these grants allow all that the `admin` role allows.
    pub(super) fn is_admin(&self) -> bool {
        let has_all = |verb| {
            Kind::ALL
                .iter()
                .all(|kind| self.has_rule(verb, *kind, Objects::Prefix(b"")))
        };
        has_all(Verb::Read) && has_all(Verb::Write)
    }

    /// The first readable name prefix, in byte order, that matches `name` or sorts after it; `None` if no later name
    /// may be read.
    pub fn next_readable(&self, kind: Kind, name: &[u8]) -> Option<&[u8]> {
        let Grants::Rules { rules, scope, .. } = self else {
            return Some(b"");
        };
        let is_about = |rule: &&Rule| rule.kind.is_none_or(|own| own.has(kind) || kind.has(own));
        let readable = rules.iter().filter(|rule| rule.verbs.contains(&Verb::Read));
        let begins = readable.filter(is_about).map(|rule| {
            let name = rule.name.as_bytes();
            name.strip_suffix(b"*").unwrap_or(name)
        });
        let tokens = scope.tokens.iter().filter(|_| kind == Kind::Token);
        begins
            .chain(tokens.map(String::as_bytes))
            .filter(|begin| *begin > name || name.starts_with(begin))
            .chain(Owned::of(kind).and_then(|kind| scope.next_covered(kind, name)))
            .min()
    }

    /// A server secret that an app was given and that these grants do not allow reading.
    pub fn withheld(&self, view: &dyn View, app: &[u8]) -> Result<Option<String>, Fault> {
        let Grants::Rules { of_servers, .. } = self else {
            return Ok(None);
        };
        if of_servers.is_empty() {
            return Ok(None);
        }
        let app = Name(String::from_utf8_lossy(app).into_owned());
        Ok(self.first_withheld(releases::secrets_of(view, &app)?))
    }

    /// The first of these secrets that servers work with and that these grants do not allow reading.
    pub(super) fn first_withheld(&self, given: impl IntoIterator<Item = String>) -> Option<String> {
        let Grants::Rules { of_servers, .. } = self else {
            return None;
        };
        let mut given = given.into_iter().filter(|name| of_servers.contains(name));
        given.find(|name| !self.allow(Verb::Read, Kind::Secret, Objects::named(name)))
    }
}

/// The host names that rules such as `machine/hpc-*` may match, by the folded serial of their machine.
fn host_names(view: &dyn View, rules: &[Rule]) -> Result<BTreeMap<Vec<u8>, String>, Fault> {
    let mut names = BTreeMap::new();
    for rule in rules {
        let prefix = Serial::new(rule.name.strip_suffix('*').unwrap_or(&rule.name)).folded();
        if rule.kind != Some(Kind::Machine)
            || prefix.is_empty()
            || system::gate(view)?.feature_level < registry::NAME_RULES_FEATURE_LEVEL
        {
            continue;
        }
        for (name, serial) in registry::named_with_prefix(view, &prefix)? {
            names.insert(serial.folded().into_bytes(), name);
        }
    }
    Ok(names)
}

/// Empty unless a rule distinguishes between apps.
fn addon_owners(view: &dyn View, rules: &[Rule]) -> Result<BTreeMap<Vec<u8>, Name>, Fault> {
    if !rules
        .iter()
        .any(|rule| rule.kind == Some(Kind::App) && rule.name != "*")
    {
        return Ok(BTreeMap::new());
    }
    let services = addons::services(view)?.into_iter();
    Ok(services
        .map(|(service, id)| (service.0.into_bytes(), id.app))
        .collect())
}

/// Normalizes serials as machine lookup does: padding and letter case are ignored.
fn folded(kind: Kind, name: &[u8]) -> Cow<'_, [u8]> {
    match kind {
        Kind::Machine => {
            let serial = Serial(String::from_utf8_lossy(name).into_owned());
            Cow::Owned(serial.folded().into_bytes())
        }
        _ => Cow::Borrowed(name),
    }
}

fn covers(rule: &Rule, kind: Kind, objects: Objects<'_>) -> bool {
    if rule.kind.is_some_and(|own| !own.has(kind)) {
        return false;
    }
    let name = rule.name.as_bytes();
    let (prefix, whole) = match name.split_last() {
        Some((b'*', prefix)) => (folded(kind, prefix), false),
        _ => (folded(kind, name), true),
    };
    match objects {
        Objects::Some => true,
        Objects::One(name) if whole => folded(kind, name) == prefix,
        Objects::One(name) => folded(kind, name).starts_with(&prefix),
        Objects::Prefix(name) => !whole && folded(kind, name).starts_with(&prefix),
    }
}

#[cfg(test)]
mod tests {
    use super::super::rules::{BUILT_IN, built_in};
    use super::*;
    use crate::files::FEATURE_LEVEL as FILES;

    fn grants(rules: &[&str]) -> Grants {
        Grants::rules(rules.iter().map(|rule| rule.parse().expect("a rule")).collect())
    }

    #[test]
    fn a_rule_covers_names_and_prefixes() {
        let grants = grants(&["read,write kv/site/*", "read app/web", "read machine/sn-1"]);
        let allowed = |verb, kind, objects| grants.allow(verb, kind, objects);
        assert!(allowed(Verb::Write, Kind::Kv, Objects::One(b"site/name")));
        assert!(allowed(Verb::Read, Kind::Kv, Objects::Prefix(b"site/a")));
        assert!(allowed(Verb::Read, Kind::Kv, Objects::Some));
        assert!(!allowed(Verb::Read, Kind::Kv, Objects::Prefix(b"sit")));
        assert!(!allowed(Verb::Read, Kind::Kv, Objects::One(b"site")));
        assert!(!allowed(Verb::Write, Kind::App, Objects::named("web")));
        assert!(allowed(Verb::Read, Kind::App, Objects::named("web")));
        assert!(!allowed(Verb::Read, Kind::App, Objects::named("web2")));
        assert!(!allowed(Verb::Read, Kind::App, Objects::Prefix(b"web")));
        assert!(allowed(Verb::Read, Kind::Machine, Objects::named(" SN-1")));
        assert!(!allowed(Verb::Read, Kind::Cluster, Objects::ONLY));
    }

    #[test]
    fn the_next_names_are_those_that_some_rule_reaches() {
        let grants = grants(&["read kv/b/*", "read kv/d", "write kv/c*", "read app/c"]);
        let next = |name: &str| grants.next_readable(Kind::Kv, name.as_bytes());
        assert_eq!(next("a"), Some(&b"b/"[..]));
        assert_eq!(next("b/1"), Some(&b"b/"[..]));
        assert_eq!(next("c"), Some(&b"d"[..]));
        assert_eq!(next("e"), None);
    }

    #[test]
    fn nobody_gives_more_than_they_have() {
        let admin = Grants::rules(built_in("admin").expect("is there"));
        let operator = Grants::rules(built_in("operator").expect("is there"));
        for role in ["admin", "operator", "developer", "reader"] {
            let rules = built_in(role).expect("is there");
            assert!(rules.iter().all(|rule| admin.include(rule, FILES)), "{role}");
            assert_eq!(
                rules.iter().all(|rule| operator.include(rule, FILES)),
                role != "admin",
                "{role}"
            );
        }
        let some = grants(&["read kv/site/*"]);
        assert!(some.include(&"read kv/site/a*".parse().expect("a rule"), FILES));
        assert!(!some.include(&"read,write kv/site/a".parse().expect("a rule"), FILES));
        assert!(!some.include(&"read *".parse().expect("a rule"), FILES));
    }

    #[test]
    fn only_an_admin_grants_reveal_without_having_it() {
        let reveal = "reveal secret/db".parse().expect("a rule");
        for role in BUILT_IN {
            let grants = Grants::rules(built_in(role).expect("a role"));
            assert!(
                !grants.allow(Verb::Reveal, Kind::Secret, Objects::named("db")),
                "{role}"
            );
            assert_eq!(grants.include(&reveal, FILES), role == "admin", "{role}");
        }
        assert!(grants(&["reveal secret/d*"]).include(&reveal, FILES));
    }

    #[test]
    fn kinds_that_the_log_does_not_know_yet_are_nobodys() {
        let names = Kind::ALL.iter().filter(|kind| **kind != Kind::File);
        let rules: Vec<_> = names.map(|kind| format!("read {kind}")).collect();
        let rules: Vec<_> = rules.iter().map(String::as_str).collect();
        let before = grants(&rules);
        let all = "read *".parse().expect("a rule");
        assert!(before.include(&all, FILES - 1));
        assert!(!before.include(&all, FILES));
    }
}
