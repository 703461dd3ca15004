//! The faults of Onward that are known and not fixed yet (docs/reference/known-issues.md).
//!
//! The simulator still provokes them. A model marks the app that one has struck, and only the checks that it explains are waived
//! for that app. `--include NAME` reports it again.

use super::Check;
use crate::site::State;
use onward_statemachine::deployments::apps::Name;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum KnownFault {
    /// A node that returns from a snapshot of its disk serves its older data, unless that is behind a WAL archive
    RevertedNode,
    /// A replicated database needs more than the advice of its alarms after a restore of the cluster
    MemberRecovery,
}

impl KnownFault {
    pub fn explains(self, check: Check) -> bool {
        match self {
            KnownFault::RevertedNode => matches!(check, Check::Durability | Check::Effects | Check::Reads),
            KnownFault::MemberRecovery => check == Check::Progress,
        }
    }
}

impl State {
    pub fn excuse(&mut self, app: &Name, known: KnownFault) {
        if self.excluded.contains(&known) && self.ledger(app).excuses.insert(known) {
            self.note(|| format!("the known fault {known:?} has struck `{app}`"));
        }
    }
}
