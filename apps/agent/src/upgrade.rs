//! An agent gets the orders of an upgrade from its server.

use crate::connection::Connection;
use onward_agent_protocol::Request;
use onward_node::applier::PassError;
use onward_statemachine::Revision;
use onward_statemachine::upgrades::Order;
use std::sync::Arc;

pub(crate) struct UpgradeLink(pub(crate) Arc<Connection>);

impl onward_upgrade::Link for UpgradeLink {
    fn cue(&self) -> Revision {
        self.0.state.get().upgrade
    }

    async fn changed(&self, seen: Revision) {
        self.0.state.until(|state| state.upgrade != seen).await;
    }

    async fn order(&self) -> Result<Order, PassError> {
        Ok(self.0.read(Request::UpgradeOrder).await?)
    }

    async fn report(&self, ordered: Revision, problem: Option<String>) -> Result<(), PassError> {
        Ok(self.0.call(Request::UpgradeReport { ordered, problem }).await?)
    }
}
