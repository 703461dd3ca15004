//! Keeping order on this node: logs that have grown too large are rotated, and sources and builds that nothing in the
//! log needs are removed.

use super::act::Worker;
use crate::git::MIRRORS;
use crate::logs::REQUESTS;
use crate::passage::CACHES;
use onward_node::Freshness;
use onward_node::applier::{Applier, Next, Pass, PassError, Scope};
use onward_statemachine::deployments::apps;
use onward_statemachine::deployments::pushes;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How often logs are checked.
const LOGS: Duration = Duration::from_secs(30);
/// How often sources and builds are checked.
const FILES: Duration = Duration::from_secs(600);

/// Rotates logs, and removes sources, builds and images.
pub(crate) struct Cleanup {
    worker: Arc<Worker>,
    remove_at: Instant,
}

impl Cleanup {
    pub(crate) fn new(worker: Arc<Worker>) -> Self {
        let remove_at = Instant::now() + FILES;
        Cleanup { worker, remove_at }
    }
}

impl Applier for Cleanup {
    const NAME: &'static str = "cleanup";
    const ACTOR: &'static str = "applier:deployments@{node}";
    const SCOPE: Scope = Scope::EveryNode;
    const INTERVAL: Duration = LOGS;

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let worker = &self.worker;
        pass.set_state("rotates large logs");
        let driver = Arc::clone(&worker.driver);
        tokio::task::spawn_blocking(move || driver.maintain()).await?;
        pass.set_alarms("disks", worker.watch_room().await.into_iter());
        if let Err(error) = remove_data_of_previews(worker, pass).await {
            pass.failed(format_args!(
                "the data of a preview that is gone stay until the next look: {error}"
            ));
        }
        if Instant::now() < self.remove_at {
            return Ok(Next::new("waits"));
        }
        self.remove_at = Instant::now() + FILES;
        pass.set_state("removes sources and builds that nothing needs");
        // A node that was away does not know yet what it needs.
        let fresh = worker.reader.barrier(Freshness::Linearizable).await;
        fresh.map_err(|error| format!("sources and builds stay until the next look: {error}"))?;
        let apps = pass.read(|view| apps::list(view, None, usize::MAX));
        let names: BTreeSet<_> = apps.items.iter().map(|(app, _)| app.0.clone()).collect();
        for folder in [CACHES, REQUESTS] {
            keep_those_of(&worker.folder.join(folder), &names).await;
        }
        let pushed = pass.read(pushes::repositories).into_keys().map(|app| app.0);
        keep_those_of(&worker.folder.join(MIRRORS), &pushed.chain(names).collect()).await;
        let repositories = apps
            .items
            .into_iter()
            .filter_map(|(_, app)| match app.spec.source {
                apps::Source::Repository { url, .. } => Some(url),
                _ => None,
            });
        worker.git.keep_only(&repositories.collect()).await;
        worker.forget_runs().await;
        if pass.leads()
            && let Err(error) = worker.release_archives().await
        {
            pass.failed(format_args!(
                "archives that nothing needs stay until the next look: {error}"
            ));
        }
        if let Err(error) = worker.remove_builds(*worker.builds_kept.get()).await {
            pass.failed(format_args!(
                "images that nothing needs stay until the next look: {error}"
            ));
        }
        Ok(Next::new("waits"))
    }
}

async fn remove_data_of_previews(worker: &Worker, pass: &Pass) -> Result<(), PassError> {
    let is_gone = |app: &apps::Name| pass.read(|view| apps::get(view, app)).is_none();
    for app in worker.data.previews().into_iter().filter(is_gone) {
        // A node that was away may not know yet that it is there again.
        worker.reader.barrier(Freshness::Linearizable).await?;
        if is_gone(&app) {
            let data = worker.data.clone();
            tokio::task::spawn_blocking(move || data.remove_preview(&app)).await??;
        }
    }
    Ok(())
}

/// Removes the entries of a folder that are named after none of these apps.
async fn keep_those_of(folder: &Path, apps: &BTreeSet<String>) {
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        let path = entry.path();
        if !path
            .file_stem()
            .is_some_and(|app| apps.contains(&*app.to_string_lossy()))
        {
            // A failed removal is retried later.
            let _ = match path.is_dir() {
                true => tokio::fs::remove_dir_all(path).await,
                false => tokio::fs::remove_file(path).await,
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rollout::Rollouts;
    use crate::testing::{Bed, SERVER, spec};
    use onward_statemachine::deployments::instances::Step;

    /// Makes passes of the rollouts until `holds`.
    async fn roll_until(bed: &Bed, rollouts: &mut Rollouts, holds: impl Fn() -> bool) {
        let passes = async {
            while !holds() {
                rollouts.run_once(&bed.pass::<Rollouts>()).await.unwrap();
                let _ = tokio::time::timeout(Duration::from_millis(50), rollouts.woken()).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), passes)
            .await
            .expect("the rollouts get there");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn passes_deploy_an_app_and_remove_its_source_once_it_is_deleted() {
        let bed = Bed::new();
        let (repository, worker) = (bed.repository(), bed.worker());
        repository.commit(&[("server.py", SERVER), ("version", "one")]);
        bed.declare("web", spec(&repository)).await;
        let mut rollouts = Rollouts::new(Arc::clone(&worker));
        let follows = tokio::spawn(worker.ingress.clone().follow(Default::default()));
        let number = bed.deploy("web").await;
        roll_until(&bed, &mut rollouts, || {
            bed.rollout("web", number).step == Step::Done
        })
        .await;
        assert_eq!(bed.instances_running(), 1);

        let caches_after_cleanup = async || {
            let (worker, remove_at) = (Arc::clone(&worker), Instant::now());
            Cleanup { worker, remove_at }
                .run_once(&bed.pass::<Cleanup>())
                .await
                .unwrap();
            let entries = std::fs::read_dir(bed.path("node/apps/git")).unwrap().flatten();
            entries
                .filter(|entry| entry.path().extension().is_some_and(|end| end == "git"))
                .count()
        };
        assert_eq!(caches_after_cleanup().await, 1);
        let name = apps::Name("web".into());
        bed.apps(apps::Command::Delete {
            name: name.clone(),
            expect: None,
        })
        .await;
        roll_until(&bed, &mut rollouts, || {
            bed.read(|view| apps::get(view, &name)).is_none()
        })
        .await;
        assert_eq!((bed.instances_running(), caches_after_cleanup().await), (0, 0));
        follows.abort();
    }
}
