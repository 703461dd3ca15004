//! The loop that rolls deployments forward on this node: plan, act, report, whenever something changed here or in the
//! log.
//!
//! The loop keeps no state that matters: it reads the log and looks at the machine, so that a node that was killed at any step
//! goes on from there. Every action may be done twice; reports are fenced, and the driver starts an instance at most once.

mod act;
mod archives;
mod artifacts;
mod backup_quota;
mod backups;
mod build;
mod check;
mod data;
mod drain;
mod explain;
mod inspect;
mod jobs;
mod observe;
mod plan;
mod room;
mod tidy;

pub(crate) use act::{Failure, Worker};
pub(crate) use jobs::output_of;
#[cfg(test)]
pub(crate) use room::needed;
pub(crate) use tidy::Cleanup;

use act::ActError;
use observe::Observer;
use onward_node::applier::{Applier, Next, Pass, PassError, Scope};
use onward_servers_ingress::deployments_changed;
use onward_statemachine::{Millis, Revision};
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
/// The most actions shown to an operator.
const TOLD_MAX: usize = 3;

type ActionEnd = Result<(Action, Result<(), ActError>), JoinError>;

/// Actions under way, and those that wait for another try.
#[derive(Default)]
struct Running {
    tasks: JoinSet<(Action, Result<(), ActError>)>,
    handles: HashMap<Action, AbortHandle>,
    waiting: HashMap<Action, Instant>,
}

impl Running {
    /// Starts planned actions that are not under way; ends those that are no longer planned.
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
    fn ended(&mut self, ended: ActionEnd, pass: &Pass) {
        match ended {
            Ok((action, done)) => {
                self.handles.remove(&action);
                if let Err(error) = done {
                    pass.failed(format_args!("{action}: {error}"));
                    self.waiting.insert(action, Instant::now() + AGAIN);
                }
            }
            Err(error) if error.is_cancelled() => {}
            Err(error) => {
                tracing::error!(%error, "an action panicked");
                pass.failed(format_args!("an action panicked: {error}"));
                let ended = self.handles.iter().find(|(_, handle)| handle.is_finished());
                if let Some(action) = ended.map(|(action, _)| action.clone()) {
                    self.handles.remove(&action);
                    self.waiting.insert(action, Instant::now() + AGAIN);
                }
            }
        }
    }

    /// Describes the actions under way, for operators.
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

/// Rolls deployments forward. Instances go on running when it is dropped.
pub(crate) struct Rollouts {
    worker: Arc<Worker>,
    observer: Observer,
    running: Running,
    /// The last entry that was applied before the last pass.
    applied: Revision,
    /// The action whose end woke the applier.
    ended: Option<ActionEnd>,
}

impl Rollouts {
    pub(crate) fn new(worker: Arc<Worker>) -> Self {
        worker.clean();
        Rollouts {
            worker,
            observer: Observer::default(),
            running: Running::default(),
            applied: Revision(0),
            ended: None,
        }
    }
}

impl Applier for Rollouts {
    const NAME: &'static str = "rollouts";
    const ACTOR: &'static str = "applier:deployments@{node}";
    const SCOPE: Scope = Scope::EveryNode;
    const INTERVAL: Duration = TICK;

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        if let Some(ended) = self.ended.take() {
            self.running.ended(ended, pass);
        }
        self.applied = pass.status.applied;
        let (desired, observed) = self.observer.observe(&self.worker, pass).await;
        let plan = plan::plan(desired, &observed);
        self.running.match_to(&self.worker, plan.actions);
        Ok(Next::new(self.running.state()).after(next_wake(plan.wake_at, observed.now)))
    }

    async fn woken(&mut self) {
        tokio::select! {
            Some(ended) = self.running.tasks.join_next() => self.ended = Some(ended),
            () = deployments_changed(&*self.worker.reader, self.applied, self.observer.seen()) => {}
        }
    }
}

fn next_wake(at: Option<Millis>, now: Millis) -> Duration {
    at.map_or(TICK, |at| TICK.min(Duration::from_millis(at.since(now).max(1))))
}
