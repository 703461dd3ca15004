//! A server reads its orders from its own replica.

use crate::Link;
use onward_node::applier::PassError;
use onward_node::{Freshness, NodeContext, Proposal};
use onward_statemachine::upgrades::{self, Order};
use onward_statemachine::{Actor, Command, NodeId, Revision};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const DEADLINE_MS: u64 = 5_000;

/// The orders of `node`, which is this server or one of its agents.
pub struct ServerLink {
    pub context: NodeContext,
    pub node: NodeId,
}

impl Link for ServerLink {
    fn cue(&self) -> Revision {
        let upgrade = self.context.reader.read(upgrades::get);
        upgrade.map_or(Revision(0), |upgrade| upgrade.modified)
    }

    async fn changed(&self, seen: Revision) {
        while self.cue() == seen {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn order(&self) -> Result<Order, PassError> {
        self.context.reader.barrier(Freshness::Linearizable).await?;
        Ok(self.context.reader.read(|view| upgrades::order(view, self.node)))
    }

    async fn report(&self, ordered: Revision, problem: Option<String>) -> Result<(), PassError> {
        let node = self.node;
        let report = Command::Upgrades(upgrades::Command::Report {
            node,
            ordered,
            problem,
        });
        let proposal = Proposal::new(Actor::new(&format!("applier:upgrade@{node}")), report);
        self.context.proposer.propose(proposal, DEADLINE_MS).await?;
        Ok(())
    }
}
