//! Operations shared by drivers whose instances have their log file and their processes on this machine.
//!
//! `instances` is always the directory that contains the directories of all instances.

use crate::{Activity, Connections, DriverError, Handle, InstanceId, Paused, Stats};
use futures::stream::{self, BoxStream, StreamExt};
use nix::sys::signal::Signal;
use onward_node::{Piece, Start};
use onward_runner_host::data::Store;
use onward_runner_host::files::remove_tree;
use onward_runner_host::logs::{LOG_BYTES_MAX, read_piece, rotate};
use onward_runner_host::processes::Pid;
use onward_runner_host::sockets::{Network, Sockets};
use onward_runner_host::usage::{self, Machine, Usage};
use onward_statemachine::deployments::apps::Name;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// How long a write in progress is given to complete after SIGSTOP.
const PAUSE_SETTLE: Duration = Duration::from_millis(50);

/// Runs blocking work on another thread. Returns the default if the runtime shuts down first.
pub(crate) async fn blocking<T: Default + Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.unwrap_or_default()
}

pub(crate) fn log_file(instances: &Path, id: &InstanceId) -> PathBuf {
    id.home(instances).join("log")
}

pub(crate) fn logs(instances: &Path, id: &InstanceId, start: Start) -> BoxStream<'static, Piece> {
    let pieces = stream::unfold(Some((log_file(instances, id), start)), |next| async move {
        let (log, start) = next?;
        let piece = read_piece(log.clone(), start).await?;
        let next = (!piece.end).then_some((log, Start::At(piece.next)));
        Some((piece, next))
    });
    pieces.boxed()
}

fn append_to_log(instances: &Path, id: &InstanceId, text: &str) {
    let file = File::options().append(true).open(log_file(instances, id));
    if let Err(error) = file.and_then(|mut file| file.write_all(text.as_bytes())) {
        tracing::debug!(%error, "cannot append to an instance's log");
    }
}

pub(crate) async fn append_log(instances: &Path, id: &InstanceId, text: &str) {
    let (instances, id, text) = (instances.to_owned(), id.clone(), text.to_owned());
    blocking(move || append_to_log(&instances, &id, &text)).await;
}

/// Keeps the databases in the directory of an ended instance, and notes that in its log.
pub(crate) fn save_databases(
    store: &Store,
    instances: &Path,
    id: &InstanceId,
    owner: &Name,
) -> io::Result<()> {
    for path in store.save_databases(id, owner, &id.home(instances))? {
        let warning = format!(
            "onward: warning: the replica wrote a database outside of $DATA_DIR, so the next replica starts without \
             it; it is kept for a week as {}\n",
            path.display()
        );
        append_to_log(instances, id, &warning);
    }
    Ok(())
}

pub(crate) async fn rotate_logs(instances: &Path, ids: Vec<InstanceId>) {
    let instances = instances.to_owned();
    blocking(move || {
        for id in ids {
            if let Err(error) = rotate(&log_file(&instances, &id), LOG_BYTES_MAX) {
                tracing::warn!(%error, instance = %id, "cannot rotate the instance log");
            }
        }
    })
    .await;
}

pub(crate) async fn remove_directory(instances: &Path, id: &InstanceId) {
    let home = id.home(instances);
    let app = instances.join(&id.app.0);
    blocking(move || {
        if let Err(error) = remove_tree(&home) {
            tracing::warn!(%error, folder = %home.display(), "cannot remove the directory of a stopped instance");
        }
        // This fails while the app has other instances.
        let _ = fs::remove_dir(app);
    })
    .await;
}

pub(crate) async fn stats(handles: Vec<Handle>) -> BTreeMap<InstanceId, Stats> {
    blocking(move || {
        let machine = Machine::read();
        let measure = |handle: &Handle| {
            let usage = machine.usage(handle.pid());
            let stats = Stats {
                process_count: usage.process_count(),
                memory_bytes: usage.memory_bytes,
                cpu_ms: usage.cpu_ms,
                is_paused: usage.is_stopped,
            };
            (handle.id().clone(), stats)
        };
        handles.iter().map(measure).collect()
    })
    .await
}

pub(crate) async fn exact_memory_bytes(handle: &Handle) -> Option<u64> {
    let pid = handle.pid();
    blocking(move || Some(Machine::read().usage(pid).own_bytes())).await
}

pub(crate) async fn connections(handles: Vec<Handle>) -> BTreeMap<InstanceId, Connections> {
    blocking(move || {
        // Socket tables can be large, so each namespace is read only once.
        let mut tables = BTreeMap::new();
        let count = |handle: &Handle| {
            let pid = handle.pid().pid;
            let connections = match Network::of(pid) {
                Some(network) => {
                    let sockets = tables.entry(network).or_insert_with(|| Sockets::read(pid));
                    Connections {
                        established: sockets.established(handle.port()),
                        has_backlog: sockets.has_backlog(handle.port()),
                    }
                }
                // The table of another user's process is readable even if its namespace is not.
                None => Connections {
                    established: Sockets::read(pid).established(handle.port()),
                    has_backlog: false,
                },
            };
            (handle.id().clone(), connections)
        };
        handles.iter().map(count).collect()
    })
    .await
}

/// The activity of the processes that `find` returns, which share the network namespace of `neighbor`.
pub(crate) async fn activity(neighbor: u32, find: impl FnOnce() -> Vec<u32> + Send + 'static) -> Activity {
    blocking(move || {
        let pids = find();
        Activity {
            listens: Sockets::read(neighbor).listeners(&pids),
            cpu_ms: usage::cpu_ms(&pids),
        }
    })
    .await
}

struct ResumeOnDrop(Vec<Usage>);

impl Drop for ResumeOnDrop {
    fn drop(&mut self) {
        for usage in &self.0 {
            let _ = usage.signal(Signal::SIGCONT);
        }
    }
}

/// Pauses these processes and their descendants.
pub(crate) async fn pause(processes: Vec<Pid>) -> Result<Paused, DriverError> {
    let paused = tokio::task::spawn_blocking(move || {
        let mut stopped = ResumeOnDrop(Vec::new());
        // The second round catches processes that were forked during the first.
        for _ in 0..2 {
            let machine = Machine::read();
            for usage in processes.iter().map(|process| machine.usage(*process)) {
                stopped.0.push(usage.clone());
                usage.signal(Signal::SIGSTOP).map_err(io::Error::other)?;
            }
            std::thread::sleep(PAUSE_SETTLE);
        }
        Ok(Paused::new(stopped))
    });
    paused
        .await
        .unwrap_or_else(|error| Err(io::Error::other(error)))
        .map_err(DriverError::io("cannot pause the app's processes"))
}

pub(crate) async fn resume(handle: &Handle) {
    let pid = handle.pid();
    blocking(move || {
        let _ = Machine::read().usage(pid).signal(Signal::SIGCONT);
    })
    .await;
}
