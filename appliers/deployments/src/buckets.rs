//! Advances the restores of buckets, expires their history and abandoned uploads, and deletes the discarded ones.

use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::deployments::buckets;
use onward_statemachine::{Command, Outcome};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// How often all buckets are checked.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct BucketMaintenance {
    swept: Option<Instant>,
}

impl Applier for BucketMaintenance {
    const NAME: &'static str = "buckets";
    const ACTOR: &'static str = crate::ACTOR;
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(1);
    const PROPOSE_DEADLINE: Duration = crate::PROPOSE_DEADLINE;

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let mut due = BTreeSet::new();
        // One step for each bucket in turn, so that a large one holds up no other.
        loop {
            due.extend(
                pass.read(buckets::restoring)
                    .into_iter()
                    .map(|(bucket, _)| bucket),
            );
            if self.swept.is_none_or(|at| at.elapsed() >= SWEEP_INTERVAL) {
                due.extend(pass.read(buckets::names));
                self.swept = Some(Instant::now());
            }
            due.retain(|bucket| pass.read(|view| buckets::is_due(view, bucket, pass.now())));
            if due.is_empty() {
                return Ok(Next::new("waiting"));
            }
            for bucket in due.iter().cloned() {
                pass.set_state(format!("maintaining bucket {bucket}"));
                let step = Command::Buckets(buckets::Command::Maintain { bucket });
                if let Outcome::Refused { refusal, .. } = pass.propose(step).await? {
                    return Err(refusal.into());
                }
            }
        }
    }
}
