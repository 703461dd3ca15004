//! A caller's permissions: the rules of all their roles, and checks against those rules.
//!
//! Texts that this file puts into refusals or events are frozen: see `core::wording`.

use super::command::Refusal;
use super::pushes;
use super::query::{is_required, rules_of};
use super::rules::{Kind, Rule, Verb, is_above_booted, is_booted};
use crate::areas::Command;
use crate::core::{Context, Fault, Stop, View};
use crate::deployments::addons;
use crate::deployments::apps::Name;
use crate::deployments::releases;
use crate::log::system;
use crate::machines::registry::{self, Serial};
use crate::secrets;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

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
    pub(crate) const ONLY: Objects<'static> = Objects::One(b"");

    pub fn named(name: &'a (impl AsRef<str> + ?Sized)) -> Self {
        Objects::One(name.as_ref().as_bytes())
    }

    fn describe(self, kind: Kind) -> String {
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
    },
}

impl Grants {
    /// The permissions of these rules, none of which excludes secrets of servers.
    pub fn rules(rules: Vec<Rule>) -> Self {
        Grants::Rules {
            rules,
            of_servers: BTreeSet::new(),
            host_names: BTreeMap::new(),
            addon_owners: BTreeMap::new(),
        }
    }

    /// The permissions of these rules.
    pub(super) fn of(view: &dyn View, rules: Vec<Rule>) -> Result<Self, Fault> {
        let leaves_out = rules.iter().any(|rule| rule.kind == Some(Kind::AppSecret));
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
        })
    }

    /// Whether `verb` is allowed on these objects.
    pub fn allow(&self, verb: Verb, kind: Kind, objects: Objects<'_>) -> bool {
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

    fn has_rule(&self, verb: Verb, kind: Kind, objects: Objects<'_>) -> bool {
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
    fn is_admin(&self) -> bool {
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
        let Grants::Rules { rules, .. } = self else {
            return Some(b"");
        };
        let is_about = |rule: &&Rule| rule.kind.is_none_or(|own| own.has(kind) || kind.has(own));
        let readable = rules.iter().filter(|rule| rule.verbs.contains(&Verb::Read));
        let begins = readable.filter(is_about).map(|rule| {
            let name = rule.name.as_bytes();
            name.strip_suffix(b"*").unwrap_or(name)
        });
        begins
            .filter(|begin| *begin > name || name.starts_with(begin))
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

/// The permission that `command` needs and `grants` lack, written as a rule.
pub fn missing(view: &dyn View, grants: &Grants, command: &Command) -> Result<Option<String>, Fault> {
    if *grants == Grants::All {
        return Ok(None);
    }
    match missing_for_objects(view, grants, command)? {
        None => pushes::missing(view, grants, command),
        missing => Ok(missing),
    }
}

/// As [`missing`], for the objects that the command itself names.
fn missing_for_objects(view: &dyn View, grants: &Grants, command: &Command) -> Result<Option<String>, Fault> {
    let (mut missing, mut written) = (None, BTreeSet::new());
    command.needs(&mut |verb, kind, objects| {
        if missing.is_none() && !grants.allow(verb, kind, objects) {
            missing = Some(format!("{verb} {}", objects.describe(kind)));
        }
        if let (Verb::Write, Kind::App, Objects::One(name)) = (verb, kind, objects) {
            written.insert(name.to_vec());
        }
    });
    for app in written {
        if missing.is_none() {
            missing = grants.withheld(view, &app)?.map(|name| reading(&name));
        }
    }
    Ok(missing)
}

/// The permission to read a secret, written as a rule.
pub fn reading(secret: &str) -> String {
    format!("{} {}/{secret}", Verb::Read, Kind::Secret)
}

/// Refuses a command that the calling token may not run.
pub(crate) fn authorize(view: &dyn View, ctx: &Context, command: &Command) -> Result<(), Stop<Refusal>> {
    let Some(token) = ctx.actor.token() else {
        return Ok(());
    };
    if !is_required(view)? {
        return Ok(());
    }
    let rules = rules_of(view, token, ctx.now)?.map_err(Stop::Refuse)?;
    // Most commands have nothing to do with secrets, which would have to be looked up.
    let mut is_about_secrets = false;
    command.needs(&mut |_, kind, _| is_about_secrets |= matches!(kind, Kind::Secret | Kind::App));
    // The same goes for host names.
    let mut is_about_machines = false;
    command.needs(&mut |_, kind, _| is_about_machines |= kind == Kind::Machine);
    let grants = match is_about_secrets || is_about_machines {
        true => Grants::of(view, rules)?,
        false => Grants::rules(rules),
    };
    let missing = if is_about_secrets && crate::system::gate(view)?.feature_level >= pushes::FEATURE_LEVEL {
        missing(view, &grants, command)?
    } else {
        missing_for_objects(view, &grants, command)?
    };
    match missing {
        None => Ok(()),
        Some(missing) => Err(Stop::Refuse(Refusal::Forbidden {
            token: token.to_owned(),
            missing,
        })),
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
