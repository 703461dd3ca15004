//! Ends the evacuations whose data has stopped moving. The scheduler moves it.

use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::operations::{self, Kind, Operation, site};
use onward_statemachine::{Command, NodeId};
use std::time::Duration;

/// A pass may have read the members before the switch that began an operation.
const SWITCH_MS: u64 = 5_000;

pub(crate) struct Evacuations;

/// Data does not leave servers that are the active site again.
fn has_switched_back(pass: &Pass, operation: &Operation) -> bool {
    let is_active = |node: &NodeId| pass.status.members.iter().any(|it| it.id == *node);
    operation.kind == Kind::SiteSwitch
        && pass.now().since(operation.began_at) > SWITCH_MS
        && site::sources(operation).is_some_and(|nodes| nodes.iter().any(is_active))
}

impl Applier for Evacuations {
    const NAME: &'static str = "evacuations";
    const ACTOR: &'static str = crate::ACTOR;
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(1);
    const PROPOSE_DEADLINE: Duration = crate::PROPOSE_DEADLINE;

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        for (id, operation) in pass.read(operations::in_progress_on_site) {
            if pass.read(|view| site::is_over(view, &operation)) {
                pass.propose(Command::Operations(site::Command::Finish { id }))
                    .await?;
            } else if has_switched_back(pass, &operation) {
                pass.propose(Command::Operations(site::Command::Cancel { id }))
                    .await?;
            }
        }
        Ok(Next::new("waiting"))
    }
}
