//! Machines that leave service are switched off.

use super::Controllers;
use onward_node::{Proposal, Role};
use onward_statemachine::machines::power::{self, Action, Command};
use onward_statemachine::machines::registry::{self, Selector, Serial};
use onward_statemachine::{Actor, Fault, View, secrets};
use std::time::Duration;

/// How often to look for them.
const LOOK: Duration = Duration::from_secs(5);
/// About how many are switched off between two looks.
const AT_ONCE: usize = 100;

/// Has machines switched off that began to retire, while this node leads.
pub(super) async fn run(controllers: &Controllers) {
    let context = &controllers.context;
    let leaving = Selector::parse("state=retiring").expect("it is sound");
    loop {
        tokio::time::sleep(LOOK).await;
        if context.cluster.status().role != Role::Leader {
            continue;
        }
        let found = context
            .reader
            .read(|view| to_switch_off(view, &controllers.config.accounts_secret, &leaving));
        for serial in found {
            let order = Command::Order {
                serial: serial.clone(),
                action: Action::Off,
                device: None,
                reason: "it leaves service; its disks are not wiped".to_owned(),
            };
            let command = onward_statemachine::Command::Power(order);
            let proposal = Proposal::new(Actor::new("applier:power"), command);
            if let Err(error) = context.proposer.propose(proposal, super::PROPOSE_MS).await {
                tracing::warn!(%serial, %error, "a machine that retires is not switched off yet");
                break;
            }
        }
    }
}

/// Machines that began to retire and were not switched off since.
fn to_switch_off(view: &dyn View, accounts: &str, leaving: &Selector) -> Result<Vec<Serial>, Fault> {
    let (mut found, mut after) = (Vec::new(), None);
    // Without accounts, nobody has orders carried out here.
    if secrets::get(view, accounts)?.is_none() {
        return Ok(found);
    }
    while found.len() < AT_ONCE {
        let page = registry::list(view, leaving, after.as_ref(), AT_ONCE)?;
        for machine in page.items {
            let has_address = machine.bmc.is_some_and(|bmc| bmc.address.is_some());
            // One that was switched on again since has work to do, such as wiping its disks.
            let since = machine.status.since;
            let is_done = power::get(view, &machine.serial)?.is_some_and(|power| power.order.at >= since);
            if has_address && !is_done {
                found.push(machine.serial);
            }
        }
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    Ok(found)
}
