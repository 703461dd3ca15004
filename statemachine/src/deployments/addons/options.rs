//! The options of an add-on. A change stays a request until the hook has accepted it, so a mistake leaves nothing behind.

use super::replication::MEMBERS;
use super::{Addon, Id};
use crate::core::{Fault, Table, Txn, View};
use crate::deployments::apps::{self, Name};
use crate::deployments::data::Server;
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

pub const OPTIONS_FEATURE_LEVEL: u32 = 12;
/// How far back a new database can be recovered.
pub const RECOVERY_DAYS: u32 = 7;
const RECOVERY_DAYS_MAX: u32 = 35;
const ITEMS_MAX: usize = 32;
const TEXT_BYTES_MAX: usize = 255;
const MEMORY_MIB: std::ops::RangeInclusive<u32> = 256..=4 << 20;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Options {
    pub version: Option<String>,
    pub image: Option<String>,
    pub locale: Option<String>,
    /// Each is `NAME` or `NAME:SCHEMA`.
    pub extensions: BTreeSet<String>,
    pub memory_mib: Option<u32>,
    pub settings: BTreeMap<String, String>,
    /// 0 turns point-in-time recovery off.
    pub recovery_days: Option<u32>,
    /// 1 or [`MEMBERS`].
    pub replicas: Option<u32>,
}

/// Where a server of another version gets its data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Upgrade {
    Convert,
    /// From the directory that an earlier upgrade has kept.
    UseOldData,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Configuration {
    pub applied: Options,
    pub requested: Option<Options>,
    /// Set if the request changes the version.
    pub upgrade: Option<Upgrade>,
    /// Why the last request was dropped.
    pub error: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum OptionError {
    #[error("invalid {option}: expected 1 to {TEXT_BYTES_MAX} letters, digits or any of `{allowed}`")]
    Text { option: String, allowed: String },
    #[error("too many extensions or settings (maximum {ITEMS_MAX} of each)")]
    TooMany,
    #[error("invalid memory: {0} MiB (minimum 256 MiB, maximum 4 TiB)")]
    Memory(u32),
    #[error(
        "cannot change the version or the locale of an existing database; use `onward addon upgrade`, or fill a new database with `onward addon copy`"
    )]
    Fixed,
    #[error("invalid recovery period: {0} days (maximum {RECOVERY_DAYS_MAX})")]
    RecoveryDays(u32),
    #[error("the add-on is being created, changed, restored or upgraded; retry when it is ready")]
    Busy,
    #[error(
        "invalid number of replicas: {0} (expected 1 or {MEMBERS}); with two, a failure would either stop writes or leave them with one copy"
    )]
    Replicas(u32),
}

impl Configuration {
    pub fn wanted(&self) -> &Options {
        self.requested.as_ref().unwrap_or(&self.applied)
    }
}

impl Options {
    pub fn is_replicated(&self) -> bool {
        self.replicas == Some(MEMBERS)
    }

    /// Hooks put these values into commands and SQL, so none may contain a space or a quote.
    pub(super) fn check(&self, existing: Option<&Addon>, applied: &Options) -> Result<(), OptionError> {
        if self.extensions.len().max(self.settings.len()) > ITEMS_MAX {
            return Err(OptionError::TooMany);
        }
        check_texts("version", ".", &self.version)?;
        check_texts("image", "._-:/@", &self.image)?;
        check_texts("locale", "._-", &self.locale)?;
        check_texts("extension", "_-:", &self.extensions)?;
        check_texts("setting name", "._-", self.settings.keys())?;
        check_texts("setting value", "._-:/,+", self.settings.values())?;
        if let Some(mib) = self.memory_mib.filter(|mib| !MEMORY_MIB.contains(mib)) {
            return Err(OptionError::Memory(mib));
        }
        if let Some(days) = self.recovery_days.filter(|days| *days > RECOVERY_DAYS_MAX) {
            return Err(OptionError::RecoveryDays(days));
        }
        if let Some(replicas) = self.replicas.filter(|count| ![1, MEMBERS].contains(count)) {
            return Err(OptionError::Replicas(replicas));
        }
        if existing.is_some_and(Addon::has_been_ready)
            && (self.version != applied.version || self.locale != applied.locale)
        {
            return Err(OptionError::Fixed);
        }
        Ok(())
    }
}

fn check_texts<'a>(
    option: &str,
    allowed: &str,
    texts: impl IntoIterator<Item = &'a String>,
) -> Result<(), OptionError> {
    let is_valid = |text: &String| {
        (1..=TEXT_BYTES_MAX).contains(&text.len())
            && text
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || allowed.contains(c))
    };
    if texts.into_iter().all(is_valid) {
        return Ok(());
    }
    Err(OptionError::Text {
        option: option.to_owned(),
        allowed: allowed.to_owned(),
    })
}

pub(super) const CONFIGURATIONS: Table<(Name, String), Configuration> =
    Table::new(keys::ADDON_OPTIONS, "addon options");

pub fn configuration(view: &dyn View, id: &Id) -> Result<Configuration, Fault> {
    Ok(CONFIGURATIONS.get(view, &id.key())?.unwrap_or_default())
}

/// The service app now has data of this server.
pub(crate) fn adopt_version(txn: &mut Txn<'_>, app: &Name, server: &Server) -> Result<(), Fault> {
    let Some(id) = super::served_by(txn, app)? else {
        return Ok(());
    };
    let mut row = configuration(txn, &id)?;
    let version = Some(server.version.clone());
    // An upgrade to yet another version is still to be carried out.
    let is_upgrading = row.upgrade.is_some();
    let requested = row.requested.as_mut();
    let requested = requested.filter(|it| !is_upgrading || it.version == version);
    for options in requested.into_iter().chain([&mut row.applied]) {
        options.version.clone_from(&version);
        options.image.clone_from(&server.image);
    }
    CONFIGURATIONS.put(txn, &id.key(), &row);
    Ok(())
}

/// The kind of add-on in an entry of `needs`, and whether it must be replicated: `KIND` or `KIND:replicas=3`.
pub fn parse_need(need: &str) -> (&str, bool) {
    match need.strip_suffix(&format!(":replicas={MEMBERS}")) {
        Some(kind) => (kind, true),
        None => (need, false),
    }
}

/// Whether the app's `needs` ask for replicas that these options do not have. A preview gets none.
pub fn lacks_replicas(view: &dyn View, id: &Id, options: &Options) -> Result<bool, Fault> {
    let Some(spec) = apps::get(view, &id.app)?.map(|row| row.spec) else {
        return Ok(false);
    };
    let is_preview = spec.delivery.parent.is_some_and(|parent| parent.branch.is_some());
    let is_needed = spec.needs.iter().any(|need| parse_need(need) == (&id.kind, true));
    Ok(is_needed && !is_preview && !options.is_replicated())
}
