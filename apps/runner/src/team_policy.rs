//! The rules for teams that every node enforces.

use onward_statemachine::{Millis, teams};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Agents receive this as JSON, so it can gain fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TeamPolicy {
    /// Whether connections between teams are refused rather than reported.
    pub isolates_network: bool,
    pub default_disk_mib: Option<u64>,
    /// The teams that have a disk quota of their own.
    pub disk_mib: BTreeMap<String, u64>,
    /// As [`teams::credential_teams`].
    pub credential_teams: BTreeSet<String>,
    /// As [`signed_out_visitors`](onward_statemachine::access::signed_out_visitors).
    pub signed_out: BTreeMap<String, Millis>,
}

impl TeamPolicy {
    pub(crate) fn has_disk_quotas(&self) -> bool {
        self.default_disk_mib.is_some() || !self.disk_mib.is_empty()
    }

    pub(crate) fn disk_mib_of(&self, team: &str) -> Option<u64> {
        let is_team = ![teams::DEFAULT, ""].contains(&team);
        self.disk_mib
            .get(team)
            .copied()
            .or(self.default_disk_mib)
            .filter(|_| is_team)
    }
}
