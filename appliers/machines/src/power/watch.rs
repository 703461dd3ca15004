//! Machines whose controllers fall silent are unreachable, where a setting says how long one may be silent.

use super::{Controllers, PowerError};
use futures::{StreamExt, stream};
use onward_node::Role;
use onward_servers_boot::progress::set_state;
use onward_statemachine::machines::power::Action;
use onward_statemachine::machines::progress;
use onward_statemachine::machines::registry::{self, Machine, Selector, Serial, State};
use onward_statemachine::{Fault, Millis, View, every};
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// How long a controller may take to say whether its machine is on.
const ANSWER: Duration = Duration::from_secs(60);
/// How many machines are read at once.
const PAGE: usize = 1000;
/// What the reason of such a machine begins with.
const SILENT: &str = "its management controller has not answered";

/// Asks all controllers from time to time, while this node leads.
pub(super) async fn run(controllers: &Controllers) {
    let after = Duration::from_secs(controllers.config.silent_after_s);
    if after.is_zero() {
        return;
    }
    let context = &controllers.context;
    // When each was last heard, or first asked; a new leader knows of none.
    let mut heard: HashMap<Serial, Instant> = HashMap::new();
    loop {
        tokio::time::sleep(after / 4).await;
        if context.cluster.status().role != Role::Leader {
            heard.clear();
            continue;
        }
        let before = Millis(context.proposer.now().0.saturating_sub(after.as_millis() as u64));
        let machines = context.reader.read(|view| watched(view, before));
        heard.retain(|serial, _| machines.iter().any(|machine| machine.serial == *serial));
        let asked = stream::iter(machines).map(|machine| async {
            let asked = controllers.carry_out(&machine, Action::Keep, None);
            let answer = tokio::time::timeout(ANSWER, asked).await;
            (
                machine,
                answer.unwrap_or_else(|_| Err(PowerError::Failed("no answer in time".to_owned()))),
            )
        });
        let mut asked = asked.buffer_unordered(controllers.config.at_once.max(1));
        while let Some((machine, answer)) = asked.next().await {
            let last = heard.entry(machine.serial.clone()).or_insert_with(Instant::now);
            let change = match &answer {
                // It is there, whatever it thinks of the question.
                Ok(_) | Err(PowerError::Refused(_)) => {
                    *last = Instant::now();
                    let is_own = machine.status.reason.starts_with(SILENT);
                    let back = machine
                        .status
                        .from
                        .filter(|_| is_own && machine.status.state == State::Unreachable);
                    back.map(|back| (back, "its management controller answers again".to_owned()))
                }
                Err(error) if last.elapsed() >= after && machine.status.state != State::Unreachable => {
                    let reason = format!("{SILENT} for {} s: {error}", after.as_secs());
                    Some((State::Unreachable, reason))
                }
                Err(_) => None,
            };
            if let Some((state, reason)) = change {
                tracing::warn!(serial = %machine.serial, %state, reason, "a machine changes its state");
                let changed =
                    set_state(context, &machine.serial, state, &reason, Some(machine.modified)).await;
                if let Err(error) = changed {
                    tracing::warn!(serial = %machine.serial, %error, "its state is not in the log");
                }
            }
        }
    }
}

/// Machines in service with a controller, save those that reported themselves after `before`.
fn watched(view: &dyn View, before: Millis) -> Result<Vec<Machine>, Fault> {
    let mut found = Vec::new();
    for machine in every(|after| registry::list(view, &Selector::default(), after, PAGE)) {
        let machine = machine?;
        let in_service = matches!(
            machine.status.state,
            State::Healthy | State::Unhealthy | State::Unreachable
        );
        let has_address = machine.bmc.as_ref().is_some_and(|bmc| bmc.address.is_some());
        if in_service && has_address {
            let reported = progress::get(view, &machine)?.is_some_and(|step| step.at >= before);
            if !reported {
                found.push(machine);
            }
        }
    }
    Ok(found)
}
