use crate::core::{Millis, Revision, Table, Tables};
use crate::deployments::apps::Name;
use crate::keys;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The maximum number of add-ons of one app.
pub const ADDONS_MAX: usize = 8;
/// The name prefix of the secrets of add-ons.
pub const SECRETS: &str = "onward.addon.";

/// Identifies an add-on. An app has at most one of each kind.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Id {
    pub app: Name,
    /// The name of its hook, such as `postgres`.
    pub kind: String,
}

impl Id {
    pub(super) fn key(&self) -> (Name, String) {
        (self.app.clone(), self.kind.clone())
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "add-on `{}` of app `{}`", self.kind, self.app)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Addon {
    pub state: State,
    /// `None` until the leader has chosen a server.
    pub service: Option<Service>,
    /// The names of the variables that the last `ensure` printed.
    pub variables: Vec<String>,
    /// Why the last attempt failed, until one succeeds.
    pub failure: Option<String>,
    /// Whether it is removed together with its app.
    pub is_preview: bool,
    pub created: Revision,
    /// The last request to create, repair or remove it. Reports about an earlier request are stale.
    pub requested: Revision,
    pub requested_at: Millis,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    Creating,
    Ready {
        /// When the instance of the service app that `ensure` ran in became active; 0 for an external server. A new instance
        /// may have an empty data directory.
        instance: Revision,
    },
    Removing {
        /// Whether the hook's `remove` has yet to succeed on an external server.
        is_on_server: bool,
    },
}

impl Addon {
    pub fn has_been_ready(&self) -> bool {
        !self.variables.is_empty()
    }

    pub fn is_removing(&self) -> bool {
        matches!(self.state, State::Removing { .. })
    }
}

/// Where an add-on lives. Its names are random, so a new add-on never finds the data of a removed one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    /// The service app.
    pub app: Name,
    /// The name of the database and its user.
    pub database: String,
    /// For an external server, the secret that contains its administrator's URL.
    pub server_secret: Option<String>,
}

impl Service {
    pub fn is_external(&self) -> bool {
        self.server_secret.is_some()
    }

    /// The name of the secret with the add-on's password and variables.
    pub fn secret(&self) -> String {
        format!("{SECRETS}{}", self.app)
    }
}

pub(super) const ADDONS: Table<(Name, String), Addon> = Table::new(keys::ADDONS, "addons");
pub(super) const SERVICES: Table<Name, Id> = Table::new(keys::ADDON_SERVICES, "addon services");
/// The add-ons whose apps are rolled out once they are ready.
pub(super) const DEPLOYS: Table<(Name, String), ()> = Table::new(keys::ADDON_DEPLOYS, "addon deploys");
/// The add-ons that have not been ready since they returned from the trash.
pub(super) const RESTORED: Table<(Name, String), ()> = Table::new(keys::RESTORED_ADDONS, "restored addons");

pub(crate) const TABLES: Tables = &[
    &RESTORED,
    &super::password::ROTATIONS,
    &ADDONS,
    &SERVICES,
    &DEPLOYS,
    &super::options::CONFIGURATIONS,
    &super::replication::REPLICATION,
    &super::health::OUTAGES,
    &super::shares::SHARES,
];
