//! Marks machines as unreachable that stopped reporting. The leader does so if a setting says how long a machine may be
//! silent.

use crate::set_state;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::deployments::agents;
use onward_statemachine::machines::progress;
use onward_statemachine::machines::registry::{self, Machine, State};
use onward_statemachine::{Fault, Millis, View};
use std::collections::BTreeSet;
use std::time::Duration;

const INTERVAL_MAX: Duration = Duration::from_secs(10);

/// Marks machines as unreachable that have not reported for a time.
pub struct SilentMachines {
    pub after: Duration,
}

impl Applier for SilentMachines {
    const NAME: &'static str = "silent machines";
    const ACTOR: &'static str = "applier:machines";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let before = Millis(pass.now().0.saturating_sub(self.after.as_millis() as u64));
        for machine in pass.read(|view| plan(view, before)) {
            let reason = format!("the machine has not reported for {} s", self.after.as_secs());
            pass.propose(set_state(machine, State::Unreachable, reason))
                .await?;
        }
        Ok(Next::new("checking for unreachable machines").after(INTERVAL_MAX.min(self.after / 4)))
    }
}

/// Machines in service whose last word was a report, before a time.
fn plan(view: &dyn View, before: Millis) -> Result<Vec<Machine>, Fault> {
    let mut found = Vec::new();
    // An agent's heartbeats take the place of its machine's reports.
    let with_agents = BTreeSet::from_iter(
        agents::list(view)?
            .into_values()
            .filter_map(|agent| agent.machine),
    );
    for serial in progress::reported(view, before)? {
        if with_agents.contains(&serial) {
            continue;
        }
        let machine = registry::get(view, &serial)?;
        let in_service =
            |machine: &Machine| matches!(machine.status.state, State::Healthy | State::Unhealthy);
        // A machine whose state was set by hand since gets the full time, too.
        let is_old = |machine: &Machine| machine.status.since < before;
        found.extend(machine.filter(|machine| in_service(machine) && is_old(machine)));
    }
    Ok(found)
}
