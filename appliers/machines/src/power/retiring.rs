//! Machines that leave service are switched off.

use onward_node::applier::{Applier, Next, Pass, PassError, Scope};
use onward_statemachine::machines::power::{self, Action, Command};
use onward_statemachine::machines::registry::{self, Selector, Serial};
use onward_statemachine::{Fault, View, secrets};
use std::time::Duration;

/// About how many are switched off between two looks.
const AT_ONCE: usize = 100;

/// Orders machines that began to retire to be switched off.
pub struct Retirement {
    /// The secret with the accounts of the controllers.
    pub accounts_secret: String,
}

impl Applier for Retirement {
    const NAME: &'static str = "retiring machines";
    const ACTOR: &'static str = "applier:power";
    const SCOPE: Scope = Scope::Leader;
    const INTERVAL: Duration = Duration::from_secs(5);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        for serial in pass.read(|view| plan(view, &self.accounts_secret)) {
            let order = Command::Order {
                serial,
                action: Action::Off,
                device: None,
                reason: "it leaves service; its disks are not wiped".to_owned(),
            };
            pass.propose(onward_statemachine::Command::Power(order)).await?;
        }
        Ok(Next::new("waits for machines to switch off"))
    }
}

/// Machines that began to retire and were not switched off since.
fn plan(view: &dyn View, accounts: &str) -> Result<Vec<Serial>, Fault> {
    let (mut found, mut after) = (Vec::new(), None);
    // Without accounts, this cluster carries out no orders.
    if secrets::get(view, accounts)?.is_none() {
        return Ok(found);
    }
    let leaving = Selector::parse("state=retiring").expect("it is sound");
    while found.len() < AT_ONCE {
        let page = registry::list(view, &leaving, after.as_ref(), AT_ONCE)?;
        for machine in page.items {
            let has_address = machine.bmc.is_some_and(|bmc| bmc.address.is_some());
            // A machine that was switched on again since has work to do, such as wiping its disks.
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
