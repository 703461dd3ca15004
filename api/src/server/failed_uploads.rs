//! Limits the failed uploads of each team. Their content stays on disk for a retry, and counts toward no quota.

use crate::server::problem::{OVERLOADED, Problem};
use onward_statemachine::teams::StorageLeft;
use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// How long the file store keeps such content.
const KEPT: Duration = Duration::from_secs(3600);
/// How many times its storage quota a team may leave behind.
const QUOTAS_MAX: u64 = 4;

/// The bytes of each team's uploads that are in progress or have failed, since a time.
#[derive(Default)]
pub(crate) struct FailedUploads(Mutex<HashMap<String, (Instant, u64)>>);

impl FailedUploads {
    fn teams(&self) -> MutexGuard<'_, HashMap<String, (Instant, u64)>> {
        let mut teams = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        teams.retain(|_, (since, bytes)| *bytes > 0 && since.elapsed() < KEPT);
        teams
    }

    /// Counts bytes before they are written.
    pub(crate) fn add(&self, left: &StorageLeft, bytes: u64) -> Result<(), Problem> {
        let mut teams = self.teams();
        let (_, counted) = teams.entry(left.team.clone()).or_insert((Instant::now(), 0));
        if (*counted + bytes) >> 20 > left.limit_mib.saturating_mul(QUOTAS_MAX) {
            return Err(OVERLOADED.because(format!(
                "the unfinished uploads of team `{}` take {QUOTAS_MAX} times its storage quota; try again in an hour",
                left.team
            )));
        }
        *counted += bytes;
        Ok(())
    }

    /// The bytes of a successful upload count toward the quota instead.
    pub(crate) fn remove(&self, team: &str, bytes: u64) {
        if let Some((_, counted)) = self.teams().get_mut(team) {
            *counted = counted.saturating_sub(bytes);
        }
    }
}
