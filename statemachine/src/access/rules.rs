//! The rules of roles, such as `read,write kv/site/*`.

use super::types::FEATURE_LEVEL;
use crate::dns::zones;
use crate::{files, secrets, teams};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

/// An operation on an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Verb {
    Read,
    Write,
    /// Retrieve the value of a secret. No built-in role has this verb.
    Reveal,
}

macro_rules! kinds {
    ($($(#[$doc:meta])* $Kind:ident $name:literal,)*) => {
        /// A kind of objects, named as history names them.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum Kind {
            $($(#[$doc])* $Kind,)*
        }

        impl Kind {
            pub const ALL: &[Kind] = &[$(Kind::$Kind),*];

            /// The name that people write.
            pub fn name(self) -> &'static str {
                match self {
                    $(Kind::$Kind => $name,)*
                }
            }
        }
    };
}

kinds! {
    /// Cluster-wide settings.
    Settings "settings",
    AddressPlan "address_plan",
    Machine "machine",
    BootTemplate "boot_template",
    /// Services with their instances.
    Service "service",
    Kv "kv",
    Object "object",
    /// Apps with their builds, releases, rollouts and logs.
    App "app",
    /// Members, leadership and metrics.
    Cluster "cluster",
    /// The whole state as a file.
    Backup "backup",
    Token "token",
    Role "role",
    /// Invitations of new servers, which are given the keys of the cluster.
    Invitation "invitation",
    /// Values that apps and boot documents are given.
    Secret "secret",
    File "file",
    /// Zones of DNS with their records.
    Zone "zone",
    /// Storages of objects for ZODB's programs, and all that they have.
    Storage "storage",
    /// Secrets that no server works with itself; [`Kind::Secret`] is all of them.
    AppSecret "app_secret",
    /// Files that no machine boots from; [`Kind::File`] is all of them.
    AppFile "app_file",
    /// Teams and their quotas. A rule for a team also extends the caller's other rules to that team's objects.
    Team "team",
    /// Networks by name, and service addresses by address.
    Network "network",
}

impl Kind {
    /// The feature level from which on roles can name the kind.
    pub(super) fn feature_level(self) -> u32 {
        match self {
            Kind::File => files::FEATURE_LEVEL,
            Kind::Zone => zones::FEATURE_LEVEL,
            Kind::Storage => crate::objects::FEATURE_LEVEL,
            Kind::AppSecret | Kind::AppFile => secrets::SERVERS_FEATURE_LEVEL,
            Kind::Team => teams::FEATURE_LEVEL,
            Kind::Network => crate::machines::networks::FEATURE_LEVEL,
            _ => FEATURE_LEVEL,
        }
    }
}

/// The name prefix of files that machines boot from.
const BOOT: &[u8] = b"boot/";

impl Kind {
    /// Whether all objects of the other kind are also of this one.
    pub(super) fn has(self, other: Kind) -> bool {
        self == other
            || matches!(
                (self, other),
                (Kind::Secret, Kind::AppSecret) | (Kind::File, Kind::AppFile)
            )
    }
}

/// Whether machines boot from a file of this name.
pub(super) fn is_booted(file: &[u8]) -> bool {
    file.starts_with(BOOT)
}

/// Whether this prefix matches both boot files and other files.
pub(super) fn is_above_booted(prefix: &[u8]) -> bool {
    BOOT.starts_with(prefix) && prefix != BOOT
}

/// Allows verbs on the objects of a kind whose names fit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    pub verbs: BTreeSet<Verb>,
    /// `None` for all kinds.
    pub kind: Option<Kind>,
    /// A name, or a prefix followed by `*`.
    pub name: String,
}

impl Rule {
    /// The lowest feature level at which a role can have this rule.
    pub(super) fn feature_level(&self) -> u32 {
        if self.verbs.contains(&Verb::Reveal) {
            return secrets::REVEAL_FEATURE_LEVEL;
        }
        self.kind.map_or(FEATURE_LEVEL, Kind::feature_level)
    }

    fn new(verbs: &[Verb], kind: Option<Kind>) -> Self {
        Rule {
            verbs: verbs.iter().copied().collect(),
            kind,
            name: "*".to_owned(),
        }
    }
}

const READ: &[Verb] = &[Verb::Read];
const WRITE: &[Verb] = &[Verb::Read, Verb::Write];

/// The kinds of objects that programs and machines of a site work with.
const SITE: [Kind; 12] = [
    Kind::Settings,
    Kind::AddressPlan,
    Kind::Machine,
    Kind::BootTemplate,
    Kind::Service,
    Kind::Kv,
    Kind::Object,
    Kind::App,
    Kind::Cluster,
    Kind::File,
    Kind::Zone,
    Kind::Storage,
];

/// What the members of a team may do with the team's objects.
pub fn of_members() -> [Rule; 3] {
    [Kind::App, Kind::AppSecret, Kind::AppFile].map(|kind| Rule::new(WRITE, Some(kind)))
}

/// The names of the built-in roles.
pub const BUILT_IN: [&str; 4] = ["admin", "operator", "developer", "reader"];

/// The rules of a built-in role.
pub fn built_in(role: &str) -> Option<Vec<Rule>> {
    built_in_at(role, u32::MAX)
}

/// The rules of a built-in role at this feature level.
pub(super) fn built_in_at(role: &str, feature_level: u32) -> Option<Vec<Rule>> {
    let [secrets, files] = match feature_level < Kind::AppSecret.feature_level() {
        true => [Kind::Secret, Kind::File],
        false => [Kind::AppSecret, Kind::AppFile],
    };
    let each = |verbs, kinds: &[Kind]| -> Vec<Rule> {
        let kinds = kinds.iter();
        kinds.map(|kind| Rule::new(verbs, Some(*kind))).collect()
    };
    let mut site = SITE.to_vec();
    if feature_level >= Kind::Network.feature_level() {
        site.push(Kind::Network);
    }
    match role {
        "admin" => Some(vec![Rule::new(WRITE, None)]),
        "operator" => {
            let rest = each(READ, &[Kind::Token, Kind::Role, Kind::Backup]);
            let mut rules = [each(WRITE, &site), each(WRITE, &[Kind::Secret]), rest].concat();
            if feature_level >= Kind::Team.feature_level() {
                rules.push(Rule::new(WRITE, Some(Kind::Team)));
            }
            Some(rules)
        }
        "developer" => {
            let own = each(
                WRITE,
                &[Kind::Service, Kind::Kv, Kind::Object, Kind::App, secrets, files],
            );
            Some([own, each(READ, &site)].concat())
        }
        "reader" => Some(each(READ, &site)),
        _ => None,
    }
}

impl Verb {
    pub fn name(self) -> &'static str {
        match self {
            Verb::Read => "read",
            Verb::Write => "write",
            Verb::Reveal => "reveal",
        }
    }
}

impl fmt::Display for Verb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verbs: Vec<_> = self.verbs.iter().map(|verb| verb.name()).collect();
        write!(f, "{} ", verbs.join(","))?;
        match self.kind {
            None => f.write_str("*"),
            Some(kind) => write!(f, "{kind}/{}", self.name),
        }
    }
}

/// Why a text is no rule.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid rule `{text}`: {reason}; examples: `read,write kv/site/*`, `read machine`, `write *`")]
pub struct RuleError {
    text: String,
    reason: String,
}

impl FromStr for Rule {
    type Err = RuleError;

    fn from_str(text: &str) -> Result<Self, RuleError> {
        let wrong = |reason: String| RuleError {
            text: text.chars().take(200).collect(),
            reason,
        };
        let (verbs, objects) = text
            .trim()
            .split_once(char::is_whitespace)
            .ok_or_else(|| wrong("expected a space between the verbs and the object".to_owned()))?;
        let mut known = BTreeSet::new();
        for verb in verbs.split(',') {
            known.insert(match verb {
                "read" => Verb::Read,
                "write" => Verb::Write,
                "reveal" => Verb::Reveal,
                _ => {
                    return Err(wrong(format!(
                        "unknown verb `{verb}` (expected read, write or reveal)"
                    )));
                }
            });
        }
        let objects = objects.trim();
        let is_secret = matches!(objects.split('/').next(), Some("secret" | "app_secret"));
        if known.contains(&Verb::Reveal) && !is_secret {
            return Err(wrong(
                "`reveal` applies only to `secret` and `app_secret`".to_owned(),
            ));
        }
        if objects == "*" {
            return Ok(Rule {
                verbs: known,
                kind: None,
                name: "*".to_owned(),
            });
        }
        let (kind, name) = objects.split_once('/').unwrap_or((objects, "*"));
        let found = Kind::ALL.iter().find(|known| known.name() == kind);
        let kind = found.ok_or_else(|| {
            let kinds: Vec<_> = Kind::ALL.iter().map(|kind| kind.name()).collect();
            wrong(format!(
                "unknown object kind `{kind}` (expected one of {})",
                kinds.join(", ")
            ))
        })?;
        Ok(Rule {
            verbs: known,
            kind: Some(*kind),
            name: name.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_read_as_they_are_written() {
        for text in [
            "read,write kv/site/*",
            "read machine/*",
            "write *",
            "read app/web",
        ] {
            assert_eq!(
                text.parse::<Rule>().map(|rule| rule.to_string()),
                Ok(text.to_owned())
            );
        }
        assert_eq!("read machine".parse::<Rule>(), "read machine/*".parse());
        for (wrong, word) in [
            ("kv/site", "space"),
            ("reads kv/site", "unknown verb `reads`"),
            ("read keys/site", "unknown object kind `keys`"),
            ("reveal *", "applies only to `secret`"),
        ] {
            let error = wrong.parse::<Rule>().expect_err("no rule").to_string();
            assert!(error.contains(word), "{error}");
        }
        for role in BUILT_IN {
            assert!(built_in(role).is_some(), "{role}");
        }
    }
}
