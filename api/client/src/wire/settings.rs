//! The settings of the site, on the wire.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// All settings, and how the servers stand to those of the site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SiteSettings)]
pub struct Settings {
    /// Every setting that the answering server knows, those of the site first.
    pub settings: Vec<Setting>,
    /// The revision of the last change; 0 before the first.
    pub modified: u64,
    /// The members of the cluster; at an earlier revision, those that had reported.
    pub servers: Vec<Server>,
    /// Why the last change was reverted, if it was.
    pub reverted: Option<Objection>,
    /// The differences between servers, and their failures, for people.
    pub alarms: Vec<String>,
}

/// One setting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Setting {
    /// Its section and key: `dns.zone`.
    pub name: String,
    /// Where it is set.
    pub lives: Home,
    /// Its name in a server's file: the same, but `listen` for a port.
    pub in_files: String,
    /// The kind of value that it takes.
    pub kind: Kind,
    /// The site's value; null while the default holds, and for a setting of servers.
    pub value: Value,
    /// The default; null where there is none.
    pub default: Value,
    /// What holds without a value or with an empty one, in words.
    pub unset: Option<String>,
    /// The meaning, in Markdown.
    pub about: String,
}

/// Where a setting is set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = SettingHome)]
pub enum Home {
    /// In the log, for all servers; a server's file or flag comes before it.
    Site,
    /// In the file or the flags of each server, which are read when it starts.
    Server,
}

/// The kind of value that a setting takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = SettingKind)]
pub enum Kind {
    /// A string.
    Text,
    /// A whole number from 0.
    Number,
    /// True or false.
    Boolean,
    /// An array.
    List,
    /// An object.
    Table,
}

/// How a server stands to the settings of the site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ServerSettings)]
pub struct Server {
    /// The id of the node.
    pub node: u64,
    /// The path of its configuration file, if it has one.
    pub file: Option<String>,
    /// The `modified` of the settings that it goes by; null while it has not reported.
    pub follows: Option<u64>,
    /// The values that its file or its flags put in the place of the site's.
    pub overrides: BTreeMap<String, Value>,
    /// Why it cannot take some of the settings.
    pub failures: Vec<String>,
}

/// Why a change was reverted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SettingsObjection)]
pub struct Objection {
    /// The revision of the change.
    pub revision: u64,
    /// The server that could not take it.
    pub node: u64,
    /// The server's reason.
    pub reason: String,
}

/// Sets and resets settings of the site; the others stay.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ChangeSettings)]
pub struct Change {
    /// New values, by whole names or in sections; null resets a setting to its default.
    #[schema(value_type = Object)]
    pub set: Map<String, Value>,
    /// Only if the settings were last changed at this revision; 0 for "never".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// All settings of the site, in sections as a configuration file has them. Those that are left out are at their defaults.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(transparent)]
#[schema(as = SettingsSpec, value_type = Object)]
pub struct Spec(pub Map<String, Value>);

/// An event of the settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = SettingsEvent)]
pub enum Event {
    /// Settings of the site changed.
    Changed {
        /// The new values; null for a default.
        set: BTreeMap<String, Value>,
    },
    /// A server could not take the last change, which is undone.
    Reverted {
        /// The values that hold again; null for a default.
        set: BTreeMap<String, Value>,
        /// The server.
        node: u64,
        /// The server's reason.
        reason: String,
    },
    /// A server reported how it stands to the settings.
    Reported(Server),
    /// The report of a server that left the cluster was removed.
    ReportRemoved {
        /// The server.
        node: u64,
    },
}
