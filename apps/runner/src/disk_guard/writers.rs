//! Connects the guard to the commands and builds that it may stop, and to the starts that it may block.

use crate::failure::Failure;
use onward_node::{BoxFuture, CommandEvent, CommandOutput, Live, RunningCommand};
use onward_statemachine::deployments::apps::Name;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::sync::watch;

/// The exit status of a stopped command, as after SIGTERM.
const TERMINATED: i32 = 143;

/// What disk usage is charged to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Writer {
    /// An app's data directories, and the directories, logs and containers of its replicas and commands.
    App(Name),
    /// A team's builds and their caches.
    Builds(String),
    /// A team's `/tmp`.
    Tmp(String),
    /// The container runtime does not tell what a build writes, so image builds are charged with all unexplained usage.
    ImageBuilds,
}

/// Why an app's jobs cannot start, and whether that includes its replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Block {
    pub(super) reason: String,
    pub(super) has_replicas: bool,
}

#[derive(Default)]
pub(crate) struct Writers {
    /// A channel for each writer that has commands or builds in progress. It carries the reason to stop them.
    running: Mutex<BTreeMap<Writer, watch::Sender<String>>>,
    pub(super) blocked: Live<BTreeMap<Name, Block>>,
    /// The reason for each team that is over its quota.
    pub(super) over_quota: Live<BTreeMap<String, String>>,
}

/// Counts as work in progress until it is dropped.
pub(crate) struct Watch(watch::Receiver<String>);

impl Watch {
    /// Resolves with the reason when the guard stops the writer.
    pub(crate) async fn stopped(&mut self) -> String {
        if self.0.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
        self.0.borrow().clone()
    }
}

impl Writers {
    fn running(&self) -> MutexGuard<'_, BTreeMap<Writer, watch::Sender<String>>> {
        let mut running = self.running.lock().unwrap_or_else(PoisonError::into_inner);
        running.retain(|_, sender| !sender.is_closed());
        running
    }

    pub(super) fn with_work(&self) -> Vec<Writer> {
        self.running().keys().cloned().collect()
    }

    /// Stops a writer's commands or builds. Returns whether it had any.
    pub(super) fn stop(&self, writer: &Writer, reason: &str) -> bool {
        let sender = self.running().remove(writer);
        sender.is_some_and(|sender| sender.send(reason.to_owned()).is_ok())
    }

    fn watch(&self, writer: Writer) -> Watch {
        Watch(self.running().entry(writer).or_default().subscribe())
    }

    /// Runs a build of a team until it ends or is stopped.
    pub(crate) async fn build<T>(
        &self,
        team: &str,
        writer: Writer,
        build: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        if let Some(reason) = self.over_quota.get().get(team) {
            return Err(Failure::permanent(format!("cannot build, because {reason}")));
        }
        let mut watch = self.watch(writer);
        tokio::select! {
            built = build => built,
            reason = watch.stopped() => Err(Failure::permanent(format!("the build was stopped, because {reason}"))),
        }
    }

    /// Lets the guard end an app's command.
    pub(crate) fn command(&self, app: &Name, command: RunningCommand) -> RunningCommand {
        let mut watch = self.watch(Writer::App(app.clone()));
        stop_when(command, Box::pin(async move { watch.stopped().await }))
    }

    pub(crate) fn check_replica(&self, app: &Name) -> Result<(), Failure> {
        match self.blocked.get().get(app) {
            Some(block) if block.has_replicas => Err(Failure::transient(refusal(block))),
            _ => Ok(()),
        }
    }

    /// Commands with an attached client are never blocked, because they are the way to delete files.
    pub(crate) fn check_job(&self, app: &Name) -> Result<(), Failure> {
        self.blocked
            .get()
            .get(app)
            .map_or(Ok(()), |block| Err(Failure::permanent(refusal(block))))
    }
}

fn refusal(block: &Block) -> String {
    format!("not started, because {}", block.reason)
}

/// Ends a command when `stopped` resolves with the reason.
pub(crate) fn stop_when(command: RunningCommand, stopped: BoxFuture<'static, String>) -> RunningCommand {
    RunningCommand {
        input: command.input,
        output: Box::new(GuardedOutput {
            inner: Some(command.output),
            stopped,
            has_ended: false,
        }),
    }
}

struct GuardedOutput {
    /// Dropping it ends the command.
    inner: Option<Box<dyn CommandOutput>>,
    stopped: BoxFuture<'static, String>,
    has_ended: bool,
}

impl CommandOutput for GuardedOutput {
    fn next(&mut self) -> BoxFuture<'_, Option<CommandEvent>> {
        Box::pin(async move {
            let Some(inner) = &mut self.inner else {
                let has_ended = std::mem::replace(&mut self.has_ended, true);
                return (!has_ended).then_some(CommandEvent::Ended(TERMINATED));
            };
            let reason = tokio::select! {
                event = inner.next() => return event,
                reason = &mut self.stopped => reason,
            };
            self.inner = None;
            Some(CommandEvent::Errors(
                format!("\nonward: stopped, because {reason}\n").into_bytes(),
            ))
        })
    }
}
