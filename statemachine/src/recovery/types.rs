use super::{Work, numbers};
use crate::core::{Millis, Revision, Table, Tables};
use crate::keys;
use serde::{Deserialize, Serialize};

pub const FEATURE_LEVEL: u32 = 12;

/// A restore or a forced activation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    pub cause: Cause,
    /// The last revision that this cluster shares with the former one.
    pub shared: Revision,
    /// The revision at which this cluster continues. Those in between are lost.
    pub revision: Revision,
    pub at: Millis,
    /// Since when the cluster manages the site: `at`, or the end of the drill.
    pub in_service: Millis,
    /// The serial of the built-in DNS zone at `revision`.
    pub serial: u32,
    /// `None` if it was not a drill, or once the drill has ended.
    pub drill: Option<Drill>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    Restore,
    ForcedActivation,
}

/// A restored copy that must not act on the site that the original cluster still manages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Drill {
    /// The tokens that were created up to this revision are rejected, because some may have been revoked since.
    pub suspends_tokens: Option<Revision>,
    /// When the backup was taken.
    pub copied_at: Millis,
}

impl Recovery {
    /// How much higher the serials would be if the drill's backup were restored at `now` instead.
    pub fn serial_lag(&self, now: Millis) -> u32 {
        let rise = |drill: Drill, at| numbers::serial_rise(drill.copied_at, at);
        self.drill
            .map_or(0, |drill| rise(drill, now).saturating_sub(rise(drill, self.at)))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PausedWork {
    pub(super) work: Work,
    /// Cancelled work is no longer listed. Its row stays, so that no applier infers the work from the state again.
    pub(super) is_cancelled: bool,
}

/// The last shared revision of each recovery, by the revision at which the cluster continued.
pub(super) const RECOVERIES: Table<u64, Revision> = Table::new(keys::RECOVERIES, "recoveries");
pub(super) const LAST: Table<(), Recovery> = Table::new(keys::LAST_RECOVERY, "last recovery");
/// By [`Work::id`].
pub(super) const PAUSED: Table<String, PausedWork> = Table::new(keys::PAUSED_WORK, "paused work");

pub(crate) const TABLES: Tables = &[&RECOVERIES, &LAST, &PAUSED];
