//! Brings the latest writes of all databases into their archives, so that a cluster backup has them.

use crate::{Freshness, Proposal, Proposer, Reader};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{self, ArchiveCommand};
use onward_statemachine::deployments::{apps, instances};
use onward_statemachine::{Actor, Command, Fault, Outcome, View};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(20);
const PROPOSE_DEADLINE_MS: u64 = 5_000;
/// The maximum number of databases in one proposal.
const BATCH: usize = 100;

/// A request that is not fulfilled in time stays in the state, where the reader of the backup finds it.
pub async fn flush_archives(proposer: &dyn Proposer, reader: &(dyn Reader + 'static)) {
    let flush = async {
        let databases = reader.read(unflushed);
        for batch in databases.chunks(BATCH) {
            let command = Command::Batch(batch.iter().map(|app| ArchiveCommand::Flush.on(app)).collect());
            let proposal = Proposal::new(Actor::new("applier:backups"), command);
            let Ok(Outcome::Accepted { revision, .. }) =
                proposer.propose(proposal, PROPOSE_DEADLINE_MS).await
            else {
                return;
            };
            let _ = reader.barrier(Freshness::AtLeast(revision)).await;
        }
        for app in &databases {
            loop {
                let applied = reader.stamp().applied;
                if !reader.read(|view| is_flushing(view, app)) {
                    break;
                }
                reader.changed(applied).await;
            }
        }
    };
    let _ = tokio::time::timeout(TIMEOUT, flush).await;
}

/// A server that was stopped has archived all of its WAL.
fn unflushed(view: &dyn View) -> Result<Vec<Name>, Fault> {
    let mut found = Vec::new();
    for (app, _) in data::archiving(view)? {
        if apps::get(view, &app)?.is_some_and(|it| it.running) {
            found.push(app);
        }
    }
    Ok(found)
}

fn is_flushing(view: &dyn View, app: &Name) -> Result<bool, Fault> {
    Ok(data::pending_flush(view, app)?.is_some()
        && data::get(view, app)?.is_some_and(|it| it.waiting_since.is_none())
        && instances::serving(view, app)?.is_some_and(|it| !it.active.is_empty()))
}
