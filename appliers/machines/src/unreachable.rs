//! Machines that reported once and do not any more are unreachable. The leader sees that, where a setting says how long a machine may be
//! silent.

use onward_node::{NodeContext, Role, Task};
use onward_servers_boot::progress::set_state;
use onward_statemachine::Millis;
use onward_statemachine::machines::progress;
use onward_statemachine::machines::registry::{self, Machine, State};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// How often to look at most.
const LOOK: Duration = Duration::from_secs(10);

/// Looks for silent machines until `stop`; `after` is how long one may be silent.
pub async fn run(after: Duration, context: NodeContext, stop: CancellationToken) {
    if after.is_zero() {
        return;
    }
    let task = context.tasks.add("silent machines", Vec::new());
    task.set("looks for them");
    let look = async {
        loop {
            if context.cluster.status().role == Role::Leader {
                give_up(after, &context, &task).await;
            }
            tokio::time::sleep(LOOK.min(after / 4)).await;
        }
    };
    stop.run_until_cancelled(look).await;
}

async fn give_up(after: Duration, context: &NodeContext, task: &Task) {
    let before = Millis(context.proposer.now().0.saturating_sub(after.as_millis() as u64));
    for machine in silent(context, before) {
        let reason = format!("it has not reported for {} s", after.as_secs());
        tracing::warn!(serial = %machine.serial, reason, "a machine is unreachable");
        // It may report at this moment.
        let expect = Some(machine.modified);
        if let Err(error) = set_state(context, &machine.serial, State::Unreachable, &reason, expect).await {
            task.failed(format_args!("a silent machine stays as it is: {error}"));
            return;
        }
    }
}

/// Machines in service whose last word was a report, before a time.
fn silent(context: &NodeContext, before: Millis) -> Vec<Machine> {
    context.reader.read(|view| {
        let mut found = Vec::new();
        for serial in progress::reported(view, before)? {
            let machine = registry::get(view, &serial)?;
            let in_service =
                |machine: &Machine| matches!(machine.status.state, State::Healthy | State::Unhealthy);
            // One that was set so by hand since has its time, too.
            let is_old = |machine: &Machine| machine.status.since < before;
            found.extend(machine.filter(|machine| in_service(machine) && is_old(machine)));
        }
        Ok(found)
    })
}
