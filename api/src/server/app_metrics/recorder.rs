//! Samples the apps of this server and its agents, and stores each interval in a file so that it survives a restart.

use super::series::{Baselines, Counts, RETENTION_MS, STEP_MS};
use onward_node::{Agents, Apps, NodeContext};
use onward_statemachine::Revision;
use onward_statemachine::deployments::apps::{self, Name};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;

/// Also the most that a crash loses.
const INTERVAL: Duration = Duration::from_secs(30);
/// A request samples first, unless the last sample is this recent.
const FRESH: Duration = Duration::from_secs(2);
const DIRECTORY: &str = "app-metrics";

/// The counts of one interval, by [`key`].
type Interval = BTreeMap<String, Counts>;

/// Records this server's share of the apps' metrics.
pub struct Recorder {
    directory: PathBuf,
    context: NodeContext,
    apps: Arc<dyn Apps>,
    agents: Option<Arc<dyn Agents>>,
    state: Mutex<State>,
}

struct State {
    /// By their start.
    intervals: BTreeMap<u64, Interval>,
    baselines: Baselines,
    sampled_at: Option<Instant>,
}

/// A new app must not inherit the metrics of a deleted one with the same name.
fn key(app: &Name, created: Revision) -> String {
    format!("{app}@{created}")
}

impl Recorder {
    pub fn open(
        data_dir: &Path,
        context: NodeContext,
        apps: Arc<dyn Apps>,
        agents: Option<Arc<dyn Agents>>,
    ) -> Self {
        let directory = data_dir.join(DIRECTORY);
        let read = |(start, path): (u64, PathBuf)| {
            Some((start, serde_json::from_slice(&std::fs::read(path).ok()?).ok()?))
        };
        let state = State {
            intervals: files(&directory).filter_map(read).collect(),
            baselines: Baselines::new(context.cluster.status().node),
            sampled_at: None,
        };
        Recorder {
            directory,
            context,
            apps,
            agents,
            state: Mutex::new(state),
        }
    }

    pub async fn run(self: Arc<Self>) {
        loop {
            tokio::time::sleep(INTERVAL).await;
            self.sample(&mut *self.state.lock().await).await;
        }
    }

    /// An app's counts by the start of their interval.
    pub(crate) async fn of_app(&self, app: &Name, created: Revision) -> BTreeMap<u64, Counts> {
        let mut state = self.state.lock().await;
        if state.sampled_at.is_none_or(|at| at.elapsed() >= FRESH) {
            self.sample(&mut state).await;
        }
        let key = key(app, created);
        let own = |(start, interval): (&u64, &Interval)| Some((*start, interval.get(&key)?.clone()));
        state.intervals.iter().filter_map(own).collect()
    }

    async fn sample(&self, state: &mut State) {
        let mut nodes = vec![(self.context.cluster.status().node, Some(self.apps.figures()))];
        if let Some(agents) = &self.agents {
            nodes.extend(
                agents
                    .figures()
                    .await
                    .into_iter()
                    .map(|(node, totals)| (node, totals.ok())),
            );
        }
        let now = self.context.proposer.now().0;
        let (start, oldest) = (now - now % STEP_MS, now.saturating_sub(RETENTION_MS));
        state.sampled_at = Some(Instant::now());
        state.intervals.retain(|start, _| *start >= oldest);
        let sample = state.baselines.advance(nodes);
        if sample.is_empty() {
            return;
        }
        let interval = state.intervals.entry(start).or_default();
        for (name, counts) in sample {
            if let Some(app) = self.context.reader.read(|view| apps::get(view, &name)) {
                interval
                    .entry(key(&name, app.created))
                    .or_default()
                    .extend(&counts);
            }
        }
        let (directory, interval) = (self.directory.clone(), interval.clone());
        if let Ok(Err(error)) = spawn_blocking(move || store(&directory, start, &interval, oldest)).await {
            tracing::warn!(%error, "cannot store app metrics; they are kept in memory");
        }
    }
}

/// The stored intervals, each with its start.
fn files(directory: &Path) -> impl Iterator<Item = (u64, PathBuf)> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries.filter_map(|entry| {
        Some((
            entry.file_name().to_str()?.strip_suffix(".json")?.parse().ok()?,
            entry.path(),
        ))
    })
}

fn store(directory: &Path, start: u64, interval: &Interval, oldest: u64) -> io::Result<()> {
    for (_, path) in files(directory).filter(|(start, _)| *start < oldest) {
        std::fs::remove_file(path)?;
    }
    std::fs::create_dir_all(directory)?;
    let partial = directory.join("partial");
    std::fs::write(&partial, serde_json::to_vec(interval)?)?;
    std::fs::rename(partial, directory.join(format!("{start}.json")))
}
