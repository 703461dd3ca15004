//! Ends the evacuations whose data has stopped moving. The scheduler moves it.

use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::Command;
use onward_statemachine::operations::{self, site};
use std::time::Duration;

pub(crate) struct Evacuations;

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
            }
        }
        Ok(Next::new("waiting"))
    }
}
