use crate::core::{Millis, NodeId, Revision, Table, Tables};
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The feature level from which on the log has settings.
pub const FEATURE_LEVEL: u32 = 7;
/// The most settings.
pub const SETTINGS_MAX: usize = 256;
/// The most bytes of all names and values together.
pub const BYTES_MAX: usize = 256 << 10;
/// How long after a change a server may revert it, in ms.
pub const REVERT_WITHIN_MS: u64 = 30_000;

/// The setting that keeps the cluster's feature level from rising above its value.
pub const FEATURE_LEVEL_HOLD: &str = "upgrade.feature_level";

/// Values in JSON, by the names of their settings.
pub type Values = BTreeMap<String, String>;

/// New values by name; `None` resets a setting to its default.
pub type Changes = BTreeMap<String, Option<String>>;

/// The settings of the site.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Site {
    /// The settings that are not at their default.
    pub values: Values,
    /// The revision of the last change; 0 before the first.
    pub modified: Revision,
    /// What the last change replaced; `None` where that was a revert, which is not reverted in turn.
    pub previous: Option<Previous>,
    /// Why the last change was reverted, if it was.
    pub objection: Option<Objection>,
}

impl Site {
    /// The values after `changes`.
    pub fn with(&self, changes: &Changes) -> Values {
        let mut values = self.values.clone();
        for (name, value) in changes {
            match value {
                Some(value) => values.insert(name.clone(), value.clone()),
                None => values.remove(name),
            };
        }
        values
    }

    /// The changes that lead to `values`, without those that change nothing.
    pub fn changes_to(&self, values: &Values) -> Changes {
        let names = self.values.keys().chain(values.keys());
        let changed = names.filter(|name| self.values.get(*name) != values.get(*name));
        changed
            .map(|name| (name.clone(), values.get(name).cloned()))
            .collect()
    }
}

/// The settings before the last change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Previous {
    pub values: Values,
    pub modified: Revision,
    /// When they were replaced, on log time.
    pub until: Millis,
}

/// Why a server cannot take a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Objection {
    /// The revision of the change.
    pub revision: Revision,
    pub node: NodeId,
    pub reason: String,
}

/// How a server stands to the settings of the site.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The path of its configuration file, if it has one.
    pub file: Option<String>,
    /// The [`Site::modified`] of the settings that it goes by.
    pub follows: Revision,
    /// The values that its file or its flags put in the place of the site's.
    pub overrides: Values,
    /// Why it cannot take some of the settings.
    pub failures: Vec<String>,
}

/// One row.
pub(super) const SITE: Table<(), Site> = Table::new(keys::SITE_SETTINGS, "site settings");
pub(super) const REPORTS: Table<u64, Report> = Table::new(keys::SETTINGS_REPORTS, "settings reports");
pub(crate) const TABLES: Tables = &[&SITE, &REPORTS];
