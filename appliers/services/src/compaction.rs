//! Compacts the versions of keys that are older than the retention, and deletes compacted versions in small steps.

use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::Command;
use onward_statemachine::services::kv::{self, versions};
use std::time::Duration;

/// Leaves room for clients' writes between two steps.
const STEP_PAUSE: Duration = Duration::from_millis(10);

#[derive(Debug)]
pub struct Compaction {
    /// With 0, only clients compact.
    pub retention_s: u64,
}

impl Applier for Compaction {
    const NAME: &'static str = "kv-compaction";
    const ACTOR: &'static str = "applier:kv@{node}";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(2);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let (now, age_ms) = (pass.now(), self.retention_s.saturating_mul(1000));
        if age_ms > 0
            && let Some(revision) = pass.read(|view| versions::compaction_due(view, now, age_ms))
        {
            pass.propose(Command::Kv(kv::Command::Compact { revision }))
                .await?;
        }
        if !pass.read(versions::can_prune) {
            return Ok(Next::new("waiting for versions to age"));
        }
        pass.propose(Command::Kv(kv::Command::Prune)).await?;
        Ok(Next::new("deleting compacted versions").after(STEP_PAUSE))
    }
}
