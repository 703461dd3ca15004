//! Tracks the running instances of one driver, to publish their exits and timestamp their logs, and its commands.

use crate::{InstanceId, Status, local};
use futures::stream::{self, BoxStream, StreamExt};
use onward_runner_host::logs::{MARK_INTERVAL, mark};
use onward_runner_host::processes::{self, Pid};
use onward_statemachine::deployments::apps::Name;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{broadcast, watch};

/// How many exits a reader may lag behind before it misses some.
const EXITS_MAX: usize = 256;

#[derive(Debug, Clone)]
pub(crate) struct Tracker {
    running: watch::Sender<BTreeSet<InstanceId>>,
    exits: broadcast::Sender<InstanceId>,
    commands: Arc<Mutex<Vec<(Name, Pid)>>>,
}

impl Tracker {
    pub(crate) fn new() -> Self {
        Tracker {
            running: watch::Sender::default(),
            exits: broadcast::Sender::new(EXITS_MAX),
            commands: Arc::default(),
        }
    }

    fn running_commands(&self) -> MutexGuard<'_, Vec<(Name, Pid)>> {
        let mut commands = self.commands.lock().unwrap_or_else(PoisonError::into_inner);
        commands.retain(|(_, process)| processes::lives(*process));
        commands
    }

    pub(crate) fn command_started(&self, app: Name, pid: Option<u32>) {
        self.running_commands()
            .extend(pid.and_then(processes::identify).map(|process| (app, process)));
    }

    pub(crate) fn commands(&self, app: &Name) -> Vec<Pid> {
        let commands = self.running_commands();
        commands
            .iter()
            .filter(|(owner, _)| owner == app)
            .map(|(_, process)| *process)
            .collect()
    }

    pub(crate) fn started(&self, id: &InstanceId) {
        self.running
            .send_if_modified(|running| running.insert(id.clone()));
    }

    /// Publishes an exit if the instance was running.
    pub(crate) fn exited(&self, id: &InstanceId) {
        if self.running.send_if_modified(|running| running.remove(id)) {
            // There may be no reader.
            let _ = self.exits.send(id.clone());
        }
    }

    pub(crate) fn observe(&self, id: &InstanceId, status: &Status) {
        match status {
            Status::Running(_) => self.started(id),
            Status::Exited { .. } | Status::Absent => self.exited(id),
        }
    }

    pub(crate) fn exits(&self) -> BoxStream<'static, InstanceId> {
        let exits = stream::unfold(self.exits.subscribe(), |mut exits| async move {
            loop {
                match exits.recv().await {
                    Ok(id) => return Some((id, exits)),
                    Err(RecvError::Lagged(_)) => {}
                    Err(RecvError::Closed) => return None,
                }
            }
        });
        exits.boxed()
    }

    /// Waits until at least one instance is running.
    pub(crate) async fn until_busy(&self) {
        // This cannot fail while `self` holds the sender.
        let _ = self
            .running
            .subscribe()
            .wait_for(|running| !running.is_empty())
            .await;
    }

    /// Records when the logs of running instances grow, for as long as it is polled.
    pub(crate) async fn timestamp_logs(&self, instances: &Path) {
        let mut lengths: BTreeMap<PathBuf, u64> = BTreeMap::new();
        loop {
            self.until_busy().await;
            tokio::time::sleep(MARK_INTERVAL).await;
            let logs: Vec<PathBuf> = self
                .running
                .borrow()
                .iter()
                .map(|id| local::log_file(instances, id))
                .collect();
            let marked = tokio::task::spawn_blocking(move || {
                let mut current = BTreeMap::new();
                for log in logs {
                    let mut length = lengths.get(&log).copied().unwrap_or(0);
                    // A full disk must not affect the app.
                    let _ = mark(&log, &mut length);
                    current.insert(log, length);
                }
                current
            });
            lengths = marked.await.unwrap_or_default();
        }
    }
}
