//! The self-reports of members. Once a second, and at once if a caller waits for it, each member sends its [`Report`]
//! to the leader and gets the reports of all. So every node can show the whole cluster, and the leader knows the
//! release, the state hash and the disk of each member.
//!
//! Reports are not replicated, and count for [`FRESH`].

use crate::node::disk_space::Measured;
use onward_statemachine::system::Mark;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// How long a report counts.
pub(super) const FRESH: Duration = Duration::from_secs(5);

/// A member's report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Report {
    /// The highest feature level that its release knows.
    pub(crate) feature_level_max: u32,
    /// Its state at the last mark that it applied.
    pub(crate) mark: Option<Mark>,
    /// Its disk, where it can be measured.
    pub(crate) disk_space: Option<Measured>,
}

/// A report as the leader passes it on to the others.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Passed {
    pub(super) node: u64,
    pub(super) age_ms: u64,
    pub(super) report: Report,
}

/// The newest report of each member, this node among them.
#[derive(Default)]
pub(crate) struct Reports(Mutex<BTreeMap<u64, (Instant, Report)>>);

impl Reports {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, (Instant, Report)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes a report of a member. Old reports are dropped, since their senders may have left.
    pub(super) fn take(&self, node: u64, at: Instant, report: Report) {
        let mut reports = self.lock();
        reports.retain(|_, (at, _)| at.elapsed() < FRESH);
        if reports.get(&node).is_none_or(|(known, _)| *known <= at) {
            reports.insert(node, (at, report));
        }
    }

    /// The reports that count.
    pub(crate) fn fresh(&self) -> BTreeMap<u64, Report> {
        let reports = self.lock();
        let fresh = reports.iter().filter(|(_, (at, _))| at.elapsed() < FRESH);
        fresh.map(|(node, (_, report))| (*node, report.clone())).collect()
    }

    pub(super) fn passed_on(&self) -> Vec<Passed> {
        let reports = self.lock();
        let passed = reports.iter().map(|(node, (at, report))| Passed {
            node: *node,
            age_ms: at.elapsed().as_millis() as u64,
            report: report.clone(),
        });
        passed.collect()
    }
}
