//! Switches machines on and off, by their management controllers (BMCs): Redfish, or IPMI where that is all they speak.
//!
//! The leader carries out the orders of the log: one at a time for each machine, and no more than [`Config::at_once`] machines are
//! switched at one time, since they draw the most when they start. What became of an order is read back before it counts as done. An attempt that a killed leader had begun is
//! made again by the next one: orders say what is to be, so that twice is as good as once; save `cycle`, which the machine then
//! does twice.
//!
//! A controller that is silent or broken takes none of these places.

mod accounts;
mod controllers;
mod hardware;
mod ipmi;
mod redfish;
mod retiring;
mod watch;

use controllers::PowerError;
pub use controllers::{Config, Controllers};
use onward_node::{NodeContext, Proposal, Role, Task};
use onward_statemachine::machines::power::{self, Action, Command, Order, State};
use onward_statemachine::machines::registry::{self, Serial};
use onward_statemachine::{Actor, Revision};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::{AbortHandle, JoinSet};
use tokio_util::sync::CancellationToken;

/// How long an attempt may take: controllers take minutes to shut a machine down.
const ATTEMPT: Duration = Duration::from_secs(300);
/// How often the state is read back.
const LOOK: Duration = Duration::from_secs(1);
/// How often to look for orders.
const TICK: Duration = Duration::from_millis(250);
/// The most controllers that are asked at once.
const ASKED_MAX: usize = 500;
const PROPOSE_MS: u64 = 10_000;

/// Carries orders out while this node leads, until `stop`.
pub async fn run(controllers: Arc<Controllers>, stop: CancellationToken) {
    let context = controllers.context.clone();
    let task = context.tasks.add("power", Vec::new());
    let retire = retiring::run(&controllers);
    let watch = watch::run(&controllers);
    let worker = Arc::new(Worker {
        actor: Actor::new("applier:power"),
        slots: Semaphore::new(ASKED_MAX),
        controllers: Arc::clone(&controllers),
        context,
        task,
    });
    let all = async { tokio::join!(worker.follow(), retire, watch) };
    stop.run_until_cancelled(all).await;
}

struct Worker {
    actor: Actor,
    controllers: Arc<Controllers>,
    slots: Semaphore,
    context: NodeContext,
    task: Task,
}

impl Worker {
    async fn follow(self: Arc<Self>) {
        let mut tasks = JoinSet::new();
        let mut under_way: HashMap<(Serial, Revision), AbortHandle> = HashMap::new();
        let (mut pending, mut seen) = (Vec::new(), None);
        loop {
            let stamp = self.context.reader.stamp().applied;
            if seen != Some(stamp) {
                pending = self.context.reader.read(power::pending);
                seen = Some(stamp);
            }
            let due = self.due(&pending);
            let mut due: HashMap<_, _> = due
                .into_iter()
                .map(|(serial, order)| ((serial, order.created), order))
                .collect();
            // An order that another one took the place of is let go of, and so are all by a leader that is none any more.
            under_way.retain(|key, handle| {
                let is_wanted = due.remove(key).is_some();
                if !is_wanted {
                    handle.abort();
                }
                is_wanted && !handle.is_finished()
            });
            for (key, order) in due {
                let (worker, serial) = (Arc::clone(&self), key.0.clone());
                let attempt = async move { worker.carry_out(serial, order).await };
                under_way.insert(key, tasks.spawn(attempt));
            }
            self.task.set(match under_way.len() {
                0 => "waits for orders".to_owned(),
                count => format!("switches {count} machines"),
            });
            while tasks.try_join_next().is_some() {}
            tokio::time::sleep(TICK).await;
        }
    }

    /// The orders that are to be carried out now, by this node.
    fn due(&self, pending: &[(Serial, Order)]) -> Vec<(Serial, Order)> {
        if self.context.cluster.status().role != Role::Leader {
            return Vec::new();
        }
        let now = self.context.proposer.now();
        let is_due = |order: &Order| matches!(&order.state, State::Pending { next_attempt_at, .. } if *next_attempt_at <= now);
        pending
            .iter()
            .filter(|(_, order)| is_due(order))
            .cloned()
            .collect()
    }

    async fn carry_out(&self, serial: Serial, order: Order) {
        let Ok(_slot) = self.slots.acquire().await else {
            return;
        };
        let machine = self.context.reader.read(|view| registry::get(view, &serial));
        // One that was deleted takes its orders with it.
        let Some(machine) = machine.filter(|machine| machine.registered_at <= order.at) else {
            return;
        };
        let attempt = self.controllers.carry_out(&machine, order.action, order.device);
        let attempt = tokio::time::timeout(ATTEMPT, attempt);
        let done = attempt.await.unwrap_or_else(|_| {
            let what = format!("it was not done within {} s", ATTEMPT.as_secs());
            Err(PowerError::Failed(what))
        });
        let (on, failure, permanent) = match done {
            Ok(on) => (on, None, false),
            Err(error) => (None, Some(error.to_string()), error.is_permanent()),
        };
        match &failure {
            None => tracing::info!(%serial, action = %order.action, ?on, "power: done"),
            Some(reason) => tracing::warn!(%serial, action = %order.action, reason, "power: failed"),
        }
        let report = Command::Report {
            serial: serial.clone(),
            order: order.created,
            on,
            failure,
            permanent,
        };
        let command = onward_statemachine::Command::Power(report);
        let proposal = Proposal::new(self.actor.clone(), command);
        if let Err(error) = self.context.proposer.propose(proposal, PROPOSE_MS).await {
            self.task
                .failed(format_args!("what became of {serial} is not in the log: {error}"));
        }
    }
}

/// Asks until a machine has come to a state. A controller that does not answer in between has its reasons, and was told already.
async fn until<F>(wanted: bool, mut is_on: impl FnMut() -> F) -> Option<bool>
where
    F: Future<Output = Result<bool, PowerError>>,
{
    while !is_on().await.is_ok_and(|on| on == wanted) {
        tokio::time::sleep(LOOK).await;
    }
    Some(wanted)
}

/// Whether an action has nothing to do for a machine that is on, or off.
fn is_done(action: Action, on: bool) -> bool {
    match action {
        Action::On => on,
        Action::Off | Action::Shutdown => !on,
        Action::Cycle => false,
        Action::Keep => true,
    }
}
