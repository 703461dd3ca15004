//! Limits the builds that each team runs at a time on this node, so that one team cannot delay the builds of all others.

use onward_statemachine::teams;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A team may always run this many builds, so that one slow build does not hold up its other apps.
const SLOTS_MIN: usize = 2;
/// On a larger machine, it may run one build for this many cores.
const CORES_PER_SLOT: usize = 4;

pub(crate) struct BuildSlots {
    per_team: usize,
    /// The teams with builds that run or wait.
    teams: Mutex<BTreeMap<String, Arc<Semaphore>>>,
}

impl BuildSlots {
    pub(crate) fn for_this_machine() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        BuildSlots {
            per_team: SLOTS_MIN.max(cores / CORES_PER_SLOT),
            teams: Mutex::default(),
        }
    }

    /// Waits for a team's turn. The builds of the team `default` never wait, because that team belongs to the operators.
    pub(crate) async fn take(&self, team: &str) -> Option<OwnedSemaphorePermit> {
        if team == teams::DEFAULT {
            return None;
        }
        let slots = {
            let mut teams = self.teams.lock().unwrap_or_else(PoisonError::into_inner);
            teams.retain(|_, slots| Arc::strong_count(slots) > 1);
            let slots = teams.entry(team.to_owned());
            Arc::clone(slots.or_insert_with(|| Arc::new(Semaphore::new(self.per_team))))
        };
        slots.acquire_owned().await.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[tokio::test(start_paused = true)]
    async fn a_team_waits_only_for_its_own_builds() {
        let slots = BuildSlots::for_this_machine();
        let try_take = async |team| tokio::time::timeout(Duration::from_secs(1), slots.take(team)).await;
        let mut running = Vec::new();
        while let Ok(slot) = try_take("red").await {
            running.push(slot);
        }
        assert_eq!(running.len(), slots.per_team);
        assert!(try_take("blue").await.is_ok() && try_take(teams::DEFAULT).await.is_ok());
        running.pop();
        assert!(try_take("red").await.is_ok());
    }
}
