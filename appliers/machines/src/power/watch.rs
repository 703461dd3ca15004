//! Machines whose controllers fall silent are unreachable, where a setting says how long one may be silent.

use super::{Controllers, PowerError};
use crate::set_state;
use futures::{StreamExt, stream};
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::machines::power::Action;
use onward_statemachine::machines::progress;
use onward_statemachine::machines::registry::{self, Machine, Selector, Serial, State};
use onward_statemachine::{Fault, Millis, View, every};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a controller may take to say whether its machine is on.
const ANSWER: Duration = Duration::from_secs(60);
/// How many machines are read at once.
const PAGE: usize = 1000;
/// The prefix of the reason given for such a machine. Do not reword it: every release looks for it in stored reasons.
const SILENT: &str = "its management controller has not answered";

/// Asks all controllers from time to time whether they are there.
pub struct SilentControllers {
    controllers: Arc<Controllers>,
    /// How long a controller may be silent.
    after: Duration,
    /// When each controller last answered, or was first asked; empty on a new leader.
    heard: HashMap<Serial, Instant>,
}

impl SilentControllers {
    pub fn new(controllers: Arc<Controllers>, after: Duration) -> Self {
        let heard = HashMap::new();
        SilentControllers {
            controllers,
            after,
            heard,
        }
    }
}

impl Applier for SilentControllers {
    const NAME: &'static str = "silent controllers";
    const ACTOR: &'static str = "applier:machines";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Outside;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let (controllers, after, heard) = (&self.controllers, self.after, &mut self.heard);
        let before = Millis(pass.now().0.saturating_sub(after.as_millis() as u64));
        let machines = pass.read(|view| watched(view, before));
        heard.retain(|serial, _| machines.iter().any(|machine| machine.serial == *serial));
        let asked = stream::iter(machines).map(|machine| async {
            let asked = controllers.carry_out(&machine, Action::Keep, None);
            let answer = tokio::time::timeout(ANSWER, asked).await;
            (
                machine,
                answer.unwrap_or_else(|_| Err(PowerError::Failed("request timed out".to_owned()))),
            )
        });
        let mut asked = asked.buffer_unordered(controllers.config.get().at_once.max(1));
        while let Some((machine, answer)) = asked.next().await {
            let last = heard.entry(machine.serial.clone()).or_insert_with(Instant::now);
            let change = match &answer {
                // Even a refusal shows that the controller is reachable.
                Ok(_) | Err(PowerError::Refused(_)) => {
                    *last = Instant::now();
                    let is_own = machine.status.reason.starts_with(SILENT);
                    let back = machine
                        .status
                        .from
                        .filter(|_| is_own && machine.status.state == State::Unreachable);
                    back.map(|back| (back, "the BMC is responding again".to_owned()))
                }
                Err(error) if last.elapsed() >= after && machine.status.state != State::Unreachable => {
                    let reason = format!("{SILENT} for {} s: {error}", after.as_secs());
                    Some((State::Unreachable, reason))
                }
                Err(_) => None,
            };
            if let Some((state, reason)) = change
                && let Err(error) = pass.propose(set_state(machine, state, reason)).await
            {
                pass.failed(error);
            }
        }
        Ok(Next::new("checking for unreachable machines").after(after / 4))
    }

    fn step_down(&mut self) {
        self.heard.clear();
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
