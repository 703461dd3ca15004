//! The loop that rolls deployments forward on this node: plan, act, report, whenever something changed here or in the
//! log.
//!
//! The loop keeps no state that matters: it reads the log and looks at the machine, so that a node that was killed at any step
//! goes on from there. Every action may be done twice; reports are fenced, and the driver starts an instance at most once.

mod act;
mod archives;
mod build;
mod check;
mod data;
mod jobs;
mod observe;
mod plan;
mod tidy;

pub(crate) use act::Worker;
pub(crate) use jobs::output_of;
#[cfg(test)]
pub(crate) use tidy::needed;
pub(crate) use tidy::tidy;

use act::ActError;
use observe::Observer;
use onward_node::{Reader, Task};
use onward_servers_ingress::deployments_changed;
use onward_statemachine::Millis;
use plan::Action;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::{AbortHandle, JoinError, JoinSet};
use tokio::time::Instant;

/// How often processes are looked at when nothing else happens.
const TICK: Duration = Duration::from_millis(500);
/// How long an action waits that could not reach the log.
const AGAIN: Duration = Duration::from_millis(500);
/// The most actions that are told to an operator.
const TOLD_MAX: usize = 3;

/// Actions under way, and those that wait for another try.
#[derive(Default)]
struct Running {
    tasks: JoinSet<(Action, Result<(), ActError>)>,
    handles: HashMap<Action, AbortHandle>,
    waiting: HashMap<Action, Instant>,
}

impl Running {
    /// Starts what is planned and is not under way; ends what is not planned any more.
    fn match_to(&mut self, worker: &Arc<Worker>, actions: Vec<Action>) {
        let wanted: HashSet<&Action> = actions.iter().collect();
        self.handles.retain(|action, handle| {
            // These are planned from searches of the machine, which are not made each time.
            let searched = matches!(action, Action::Remove { .. } | Action::ReportData { .. });
            let keep = searched || wanted.contains(action);
            if !keep {
                handle.abort();
            }
            keep
        });
        self.waiting
            .retain(|action, until| wanted.contains(action) && *until > Instant::now());
        for action in actions {
            if self.handles.contains_key(&action) || self.waiting.contains_key(&action) {
                continue;
            }
            let worker = Arc::clone(worker);
            let own = action.clone();
            let handle = self.tasks.spawn(async move {
                let done = worker.act(&own).await;
                (own, done)
            });
            self.handles.insert(action, handle);
        }
    }

    /// Takes note of one action that has ended.
    fn ended(&mut self, ended: Result<(Action, Result<(), ActError>), JoinError>, task: &Task) {
        match ended {
            Ok((action, done)) => {
                self.handles.remove(&action);
                if let Err(error) = done {
                    tracing::warn!(%action, %error, "an action has to be tried again");
                    task.failed(format_args!("{action}: {error}"));
                    self.waiting.insert(action, Instant::now() + AGAIN);
                }
            }
            Err(error) if error.is_cancelled() => {}
            Err(error) => {
                tracing::error!(%error, "an action panicked");
                task.failed(format_args!("an action panicked: {error}"));
                let ended = self.handles.iter().find(|(_, handle)| handle.is_finished());
                if let Some(action) = ended.map(|(action, _)| action.clone()) {
                    self.handles.remove(&action);
                    self.waiting.insert(action, Instant::now() + AGAIN);
                }
            }
        }
    }

    /// What is under way, for operators.
    fn state(&self) -> String {
        let mut actions: Vec<String> = self.handles.keys().map(Action::to_string).collect();
        actions.sort_unstable();
        let more = actions.len().saturating_sub(TOLD_MAX);
        actions.truncate(TOLD_MAX);
        match (actions.is_empty(), more) {
            (true, _) => "waits for changes".to_owned(),
            (false, 0) => actions.join(", "),
            (false, more) => format!("{}, and {more} more", actions.join(", ")),
        }
    }
}

/// Rolls forward for as long as it is polled. Instances go on running.
pub(crate) async fn run(worker: Arc<Worker>, task: Task) {
    worker.clean();
    let mut observer = Observer::default();
    let mut running = Running::default();
    loop {
        let stamp = worker.reader.stamp().applied;
        let (desired, observed) = observer.observe(&worker).await;
        let plan = plan::plan(desired, &observed);
        let wake = next_wake(plan.wake_at, observed.now);
        running.match_to(&worker, plan.actions);
        task.set(running.state());
        tokio::select! {
            () = tokio::time::sleep(wake) => {}
            Some(ended) = running.tasks.join_next() => running.ended(ended, &task),
            () = deployments_changed(&*worker.reader, stamp, observer.seen()) => {}
        }
    }
}

fn next_wake(at: Option<Millis>, now: Millis) -> Duration {
    at.map_or(TICK, |at| TICK.min(Duration::from_millis(at.since(now).max(1))))
}
