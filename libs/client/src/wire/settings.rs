//! The settings of the site, on the wire.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// All settings, and each server's status in applying the site settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SiteSettings)]
pub struct Settings {
    /// All settings that the responding server supports, with site settings first.
    pub settings: Vec<Setting>,
    /// The revision of the last change; 0 before the first.
    pub modified: u64,
    /// The status of each cluster member. At an earlier revision, includes only members that had reported by then.
    pub servers: Vec<Server>,
    /// Why the last change was reverted, if it was.
    pub reverted: Option<Objection>,
    /// Human-readable alarms about settings that differ between servers or could not be applied.
    pub alarms: Vec<String>,
}

/// One setting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Setting {
    /// The setting's section and key, such as `dns.zone`.
    pub name: String,
    /// Whether the setting is a site setting or a server setting.
    pub lives: Home,
    /// The setting's name in a server's configuration file. Same as `name`, except that ports are configured with
    /// `listen`.
    pub in_files: String,
    /// The setting's value type.
    pub kind: Kind,
    /// The site-wide value; null if the default applies or if this is a server setting.
    pub value: Value,
    /// The default; null if there is none.
    pub default: Value,
    /// A description of the behavior when the setting is unset or empty.
    pub unset: Option<String>,
    /// The setting's description, in Markdown.
    pub about: String,
}

/// Whether the setting is a site setting or a server setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = SettingHome)]
pub enum Home {
    /// A site setting, replicated to all servers. A server's configuration file or flags can override it.
    Site,
    /// A server setting, read at startup from the server's configuration file or flags.
    Server,
}

/// The setting's value type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = SettingKind)]
pub enum Kind {
    /// A string.
    Text,
    /// A non-negative integer.
    Number,
    /// True or false.
    Boolean,
    /// An array.
    List,
    /// An object.
    Table,
}

/// A server's status in applying the site settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ServerSettings)]
pub struct Server {
    /// The ID of the node.
    pub node: u64,
    /// The path of the server's configuration file, if any.
    pub file: Option<String>,
    /// The `modified` revision of the site settings that the server is using; null if it has not reported yet.
    pub follows: Option<u64>,
    /// The site settings overridden by the server's configuration file or flags, with their values.
    pub overrides: BTreeMap<String, Value>,
    /// The errors for settings that the server could not apply.
    pub failures: Vec<String>,
}

/// Why a change was reverted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SettingsObjection)]
pub struct Objection {
    /// The revision of the change.
    pub revision: u64,
    /// The ID of the server that could not apply the change.
    pub node: u64,
    /// The error that the server reported.
    pub reason: String,
}

/// Sets or resets site settings. Settings that are not listed remain unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ChangeSettings)]
pub struct Change {
    /// The new values, keyed by full setting name or nested by section. Use null to reset a setting to its default.
    #[schema(value_type = Object)]
    pub set: Map<String, Value>,
    /// Precondition: the settings' `modified` revision must equal this value. Use 0 to require that they have never
    /// been changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// All site settings, grouped into sections as in a configuration file. Omitted settings are reset to their defaults.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(transparent)]
#[schema(as = SettingsSpec, value_type = Object)]
pub struct Spec(pub Map<String, Value>);

/// An event related to the settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = SettingsEvent)]
pub enum Event {
    /// Site settings changed.
    Changed {
        /// The new values. Null means the default.
        set: BTreeMap<String, Value>,
    },
    /// The last change was reverted because a server could not apply it.
    Reverted {
        /// The restored values. Null means the default.
        set: BTreeMap<String, Value>,
        /// The ID of the server.
        node: u64,
        /// The error that the server reported.
        reason: String,
    },
    /// A server reported its status in applying the site settings.
    Reported(Server),
    /// The report of a server that left the cluster was removed.
    ReportRemoved {
        /// The ID of the server.
        node: u64,
    },
}
