//! Aborts the transactions of nodes that are out of contact, so that nobody waits for their clients.

use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::{Command, Revision, objects};
use std::time::Duration;

/// How long the leader waits for another node before it gives up the transactions of that node's clients.
const LOST_MS: u64 = 1500;
/// How long the data of a large transaction may take that is imported, in ms.
const IMPORT_MS: u64 = 3600 * 1000;

/// Aborts transactions whose owner is lost.
pub struct LostTransactions;

impl Applier for LostTransactions {
    const NAME: &'static str = "lost transactions";
    const ACTOR: &'static str = "applier:objects@{node}";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_millis(250);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let status = &pass.status;
        for (owner, begun) in pass.read(objects::owners) {
            let is_lost = match status.members.iter().find(|member| member.id == owner) {
                Some(member) => member.last_contact_ms.is_some_and(|ms| ms > LOST_MS),
                None if owner == objects::IMPORTER => pass.now().since(begun) > IMPORT_MS,
                None => true,
            };
            // A paused or isolated leader hears from nobody, and its proposal would be forwarded to its successor.
            if owner != status.node && is_lost && status.healthy {
                let before = Revision(status.applied.0 + 1);
                pass.propose(Command::Objects(objects::Command::Abandon { owner, before }))
                    .await?;
                tracing::info!(node = %owner, "aborted the open ZODB transactions of an unreachable node");
            }
        }
        Ok(Next::new(
            "checking for ZODB transactions left open by unreachable nodes",
        ))
    }
}
