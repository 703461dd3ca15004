use super::claims::CLAIMS;
use super::terms::{POLICY, SUSPENSIONS, TERMS};
use crate::access::Kind;
use crate::core::{Revision, Table, Tables};
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

/// The feature level from which the log has teams.
pub const FEATURE_LEVEL: u32 = 11;
/// The feature level from which a suspended team gets no new apps, and the site's objects cannot use a team's secret.
pub(super) const SAFEGUARDS_FEATURE_LEVEL: u32 = 13;
/// The team that owns everything that no other team owns. It always exists and has no quota.
pub const DEFAULT: &str = "default";
/// The owner of what deleted teams have left behind, such as data directories. No team can have this name.
pub const DELETED: &str = "(deleted)";
/// The prefix of the roles that make a token a member of a team.
pub const ROLE_PREFIX: &str = "team:";
/// The maximum number of teams.
pub const TEAMS_MAX: usize = 1000;
/// The maximum number of names that a team's members can claim, including those of deleted objects.
pub const NAMES_MAX: usize = 2000;
/// The maximum size of a team's secrets, with their names.
pub const SECRET_BYTES_MAX: u64 = 32 << 10;
/// The part of the space for secrets that only the team [`DEFAULT`] can use.
pub const SECRET_BYTES_RESERVED: u64 = 128 << 10;
/// The processes and threads of a team on one machine, unless its quota has another limit.
pub const PROCESSES_DEFAULT: u64 = 8192;
/// The maximum number of domains in a quota.
pub const DOMAINS_MAX: usize = 64;

/// The limits of a team. A limit that is not set comes from the site's defaults, or else does not apply.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    pub apps: Option<u64>,
    pub replicas: Option<u64>,
    pub memory_mib: Option<u64>,
    pub cpu_milli: Option<u64>,
    pub storage_mib: Option<u64>,
    /// The processes and threads outside containers, on each machine.
    pub processes: Option<u64>,
    /// The domains that the team's routes may use, besides the built-in addresses of its apps.
    pub domains: Option<BTreeSet<String>>,
    /// Whether the team's builds and apps must run in containers.
    pub containers_only: Option<bool>,
}

impl Quota {
    pub(super) fn or(self, defaults: Quota) -> Quota {
        Quota {
            apps: self.apps.or(defaults.apps),
            replicas: self.replicas.or(defaults.replicas),
            memory_mib: self.memory_mib.or(defaults.memory_mib),
            cpu_milli: self.cpu_milli.or(defaults.cpu_milli),
            storage_mib: self.storage_mib.or(defaults.storage_mib),
            processes: self.processes.or(defaults.processes),
            domains: self.domains.or(defaults.domains),
            containers_only: self.containers_only.or(defaults.containers_only),
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Team {
    pub quota: Quota,
    /// Selects the team's Unix user. Numbers are never reused, because a deleted team may have left files and processes.
    pub number: u32,
    pub created: Revision,
    pub modified: Revision,
}

impl Team {
    /// Tells the team from every earlier and later one of its name.
    pub fn id(&self, name: &str) -> uuid::Uuid {
        crate::core::object_id("team", name, self.created)
    }
}

/// A kind of object that teams own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Owned {
    App,
    Secret,
    File,
}

impl Owned {
    pub const ALL: [Owned; 3] = [Owned::App, Owned::Secret, Owned::File];

    pub fn of(kind: Kind) -> Option<Owned> {
        match kind {
            Kind::App => Some(Owned::App),
            Kind::Secret | Kind::AppSecret => Some(Owned::Secret),
            Kind::File | Kind::AppFile => Some(Owned::File),
            _ => None,
        }
    }

    pub fn kind(self) -> Kind {
        match self {
            Owned::App => Kind::App,
            Owned::Secret => Kind::Secret,
            Owned::File => Kind::File,
        }
    }
}

/// The name of an app, a secret or a file, whether or not the object exists.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Object {
    pub kind: Owned,
    pub name: String,
}

impl Object {
    pub fn new(kind: Owned, name: &str) -> Object {
        Object {
            kind,
            name: name.to_owned(),
        }
    }
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.kind.kind(), self.name)
    }
}

/// Why a text does not name an [`Object`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid object `{0}`: expected `app/NAME`, `secret/NAME` or `file/NAME`")]
pub struct ObjectError(String);

impl FromStr for Object {
    type Err = ObjectError;

    fn from_str(text: &str) -> Result<Self, ObjectError> {
        let (kind, name) = text.split_once('/').unwrap_or_default();
        let kind = Owned::ALL.into_iter().find(|it| it.kind().name() == kind);
        kind.map(|kind| Object::new(kind, name))
            .ok_or_else(|| ObjectError(text.chars().take(200).collect()))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    pub team: String,
    /// The team cannot see the name's history before this revision.
    pub since: Revision,
    /// The other teams whose apps are given this app's private address.
    pub shared_with: BTreeSet<String>,
}

impl Default for Owner {
    fn default() -> Self {
        Owner {
            team: DEFAULT.to_owned(),
            since: Revision(0),
            shared_with: BTreeSet::new(),
        }
    }
}

pub(super) const TEAMS: Table<String, Team> = Table::new(keys::TEAMS, "teams");
pub(super) const DEFAULTS: Table<(), Quota> = Table::new(keys::TEAM_DEFAULTS, "team defaults");
/// How many teams were ever created.
pub(super) const CREATED: Table<(), u32> = Table::new(keys::TEAMS_CREATED, "teams created");
/// By `KIND/NAME`.
pub(super) const OWNERS: Table<String, Owner> = Table::new(keys::OWNERS, "owners");
/// The revision of the last change to [`OWNERS`].
pub(super) const CHANGED: Table<(), Revision> = Table::new(keys::OWNERS_CHANGED, "owners changed");

pub(crate) const TABLES: Tables = &[
    &TEAMS,
    &DEFAULTS,
    &OWNERS,
    &CHANGED,
    &CREATED,
    &TERMS,
    &POLICY,
    &SUSPENSIONS,
    &CLAIMS,
];
