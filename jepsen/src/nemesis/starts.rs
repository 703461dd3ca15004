//! Kills a node between starting an app's process and reporting it. That takes milliseconds, so kills at random times miss it.

use super::inject::Attempt;
use super::plan::Strike;
use super::runner::Runner;
use super::target::{Target, running};
use rand::rngs::ChaCha8Rng;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::Instant;

const START_TIMEOUT: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(1);

impl Runner<'_> {
    pub(super) async fn kill_on_start(
        &mut self,
        strike: &Strike,
        rng: &mut ChaCha8Rng,
    ) -> anyhow::Result<Attempt> {
        let nodes = running(Target::All, self.cluster, rng).await?;
        let directories = Vec::from_iter(nodes.iter().map(|id| self.cluster.node(*id).dir.clone()));
        let before = BTreeSet::from_iter(directories.iter().flat_map(|dir| instances(dir)));
        let deadline = Instant::now() + START_TIMEOUT;
        while Instant::now() < deadline {
            for (id, dir) in nodes.iter().zip(&directories) {
                if instances(dir).any(|instance| !before.contains(&instance) && has_process(&instance)) {
                    return self.strike_nodes(strike, Target::Minority, vec![*id]).await;
                }
            }
            tokio::time::sleep(POLL).await;
        }
        Ok(Attempt::Missed("no node started a process".to_owned()))
    }
}

/// The directories of a node's instances.
fn instances(node: &Path) -> impl Iterator<Item = PathBuf> {
    let children = |dir: PathBuf| {
        fs::read_dir(dir)
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path())
    };
    children(node.join("data/apps/instances")).flat_map(children)
}

/// The process driver adds the process ID to its record just after the start.
fn has_process(instance: &Path) -> bool {
    let record = fs::read(instance.join("handle.json")).unwrap_or_default();
    serde_json::from_slice::<serde_json::Value>(&record).is_ok_and(|record| record["pid"].is_u64())
}
