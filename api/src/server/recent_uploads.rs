//! Limits what each team uploads in an hour. The content of a failed upload and of a replaced file stays on disk for that long,
//! and counts toward no quota.

use crate::server::problem::{Coded, Problem};
use onward_statemachine::teams::StorageLeft;
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// How long the file store keeps such content.
const KEPT: Duration = Duration::from_secs(3600);
/// How many times its storage quota a team may upload in that time.
const QUOTAS_MAX: u64 = 5;

/// The bytes that each team has uploaded, since a time.
#[derive(Default)]
pub(crate) struct RecentUploads(Mutex<HashMap<String, (Instant, u64)>>);

impl RecentUploads {
    /// Counts bytes before they are written.
    pub(crate) fn add(&self, left: &StorageLeft, bytes: u64) -> Result<(), Problem> {
        let mut teams = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        teams.retain(|_, (since, _)| since.elapsed() < KEPT);
        let (since, counted) = teams.entry(left.team.clone()).or_insert((Instant::now(), 0));
        if (*counted + bytes).div_ceil(1 << 20) > left.limit_mib.saturating_mul(QUOTAS_MAX) {
            let minutes = KEPT.saturating_sub(since.elapsed()).as_secs().div_ceil(60);
            return Err(left.refusal(bytes).code().because(format!(
                "team `{}` has uploaded {QUOTAS_MAX} times its storage quota of {} MiB within an hour; try again in {minutes} \
                 minutes, or ask an operator to raise the quota",
                left.team, left.limit_mib
            )));
        }
        *counted += bytes;
        Ok(())
    }
}
