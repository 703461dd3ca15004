use crate::core::{Actor, Millis, Revision, Table, Tables};
use crate::deployments::addons::{self, replication::Retired};
use crate::deployments::apps::{Name, SourceId, Spec};
use crate::deployments::{data, pushes};
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// The feature level from which deletions go to the trash.
pub const FEATURE_LEVEL: u32 = 13;
/// The site setting with the period, and its default.
pub const DAYS_SETTING: &str = "apps.trash_days";
pub const DAYS_DEFAULT: u32 = 7;

/// Never reused, even after the cluster is restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Id(pub u64);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Subject {
    App(Name),
    Preview(Name),
    Addon(addons::Id),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub subject: Subject,
    /// The subject's team at the time. A later owner of the name has no access.
    pub team: String,
    pub actor: Actor,
    pub deleted: Revision,
    pub deleted_at: Millis,
    /// Whether the subject is gone, so that the entry has all of its parts.
    pub is_complete: bool,
    pub discarded: Option<Reason>,
}

/// Why an entry is to be destroyed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reason {
    Requested,
    Expired,
    DiskFull,
    TeamDeleted,
}

/// What an entry keeps. A new variant extends it without a new format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Part {
    /// The app comes before the services of its group.
    Declaration {
        app: Name,
        spec: Box<Spec>,
        activity: Activity,
    },
    /// The holders of source archives.
    Archives(Vec<String>),
    Repository(Name, pushes::Repository),
    /// The commits that the app has already acted on, so that they do not count as new pushes.
    Heads(Name, pushes::Refs),
    Addon(addons::Addon, Box<addons::Options>),
    Retired(Vec<Retired>),
    /// The external server of the add-on is not to be contacted.
    Abandoned,
    Backups(Name, Box<data::Shelf>),
    /// The directories that go with a preview, or with a server of an add-on.
    Directories {
        app: Name,
        current: Option<data::Identity>,
        copies: Vec<data::Identity>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Activity {
    Stopped,
    NeverDeployed,
    /// With the commit that served, if it is one of the app's repository.
    Serving(Option<SourceId>),
}

impl Subject {
    /// The app whose permissions apply.
    pub fn app(&self) -> &Name {
        match self {
            Subject::App(app) | Subject::Preview(app) | Subject::Addon(addons::Id { app, .. }) => app,
        }
    }
}

impl Part {
    /// The holders of the files that this part needs.
    pub fn holders(&self) -> BTreeSet<String> {
        match self {
            Part::Archives(holders) => holders.iter().cloned().collect(),
            Part::Repository(app, repository) => {
                let packs = repository.packs.iter();
                packs.map(|pack| pushes::holder(app, *pack)).collect()
            }
            Part::Backups(app, shelf) => shelf.files().map(|digest| data::holder(app, digest)).collect(),
            _ => BTreeSet::new(),
        }
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Subject::App(app) => write!(f, "app `{app}`"),
            Subject::Preview(app) => write!(f, "preview `{app}`"),
            Subject::Addon(id) => id.fmt(f),
        }
    }
}

pub(super) const ENTRIES: Table<u64, Entry> = Table::new(keys::TRASH, "trash");
/// Apart from the entries, because they can be large.
pub(super) const PARTS: Table<u64, Vec<Part>> = Table::new(keys::TRASH_PARTS, "trash parts");
pub(super) const BY_APP: Table<(Name, u64), ()> = Table::new(keys::TRASH_OF_APPS, "trash of apps");
pub(super) const HOLDERS: Table<(String, u64), ()> = Table::new(keys::TRASH_HOLDERS, "trash holders");
pub(super) const LAST: Table<(), Id> = Table::new(keys::LAST_TRASH_ENTRY, "last trash entry");

pub(crate) const TABLES: Tables = &[&ENTRIES, &PARTS, &BY_APP, &HOLDERS, &LAST];
