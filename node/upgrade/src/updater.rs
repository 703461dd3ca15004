//! Follows the orders of an upgrade on one node. Servers and agents differ only in their [`Link`].

use crate::installation::{Installed, State, Trial, unix_time};
use crate::{Installation, Process, digest_of, version_in};
use onward_node::applier::PassError;
use onward_node::{Files, Task as Status};
use onward_statemachine::Revision;
use onward_statemachine::upgrades::{Goal, Order, Progress, Task};
use onward_upgrade_release::{Manifest, verify};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// A start counts as successful once the node has run for this long.
const STABLE_AFTER: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const DOWNLOAD_ATTEMPTS: u32 = 5;
const VERSION_TIMEOUT: Duration = Duration::from_secs(60);

/// A node's access to its orders.
pub trait Link: Send + Sync {
    /// A revision that changes whenever the order does; 0 before the first upgrade. It may be outdated.
    fn cue(&self) -> Revision;

    /// Waits until the cue differs from `seen`.
    fn changed(&self, seen: Revision) -> impl Future<Output = ()> + Send;

    /// Reads linearizably. An outdated order would make the node discard the release that it has just installed.
    fn order(&self) -> impl Future<Output = Result<Order, PassError>> + Send;

    fn report(
        &self,
        ordered: Revision,
        problem: Option<String>,
    ) -> impl Future<Output = Result<(), PassError>> + Send;
}

/// The node must stop and then start again through the packaged binary.
#[derive(Debug, thiserror::Error)]
#[error("the node must restart")]
pub struct Restart;

pub struct Updater<L> {
    pub link: L,
    pub files: Arc<dyn Files>,
    pub installation: Installation,
    pub process: Process,
    /// The keys that must have signed a release. An agent has none, and trusts its servers.
    pub keys: Option<Vec<String>>,
    pub status: Status,
}

impl<L: Link> Updater<L> {
    pub async fn run(self) -> Restart {
        let record_stable = async {
            sleep(STABLE_AFTER).await;
            self.installation.record_stable();
            std::future::pending().await
        };
        tokio::select! {
            restart = self.follow() => restart,
            restart = record_stable => restart,
        }
    }

    async fn follow(&self) -> Restart {
        let mut downloads = 0;
        self.status.set("idle");
        if self.process.upgrade.is_none() {
            self.link.changed(Revision(0)).await;
        }
        loop {
            let cue = self.link.cue();
            match self.reconcile(&mut downloads).await {
                Ok(Some(restart)) => return restart,
                Ok(None) => {
                    downloads = 0;
                    self.status.set("idle");
                    self.link.changed(cue).await;
                }
                Err(error) => {
                    if self.status.failed_anew(&error) {
                        tracing::warn!(%error, "cannot follow the upgrade; will retry");
                    }
                    sleep(RETRY_INTERVAL).await;
                }
            }
        }
    }

    async fn reconcile(&self, downloads: &mut u32) -> Result<Option<Restart>, PassError> {
        let order = self.link.order().await?;
        let running = self.process.upgrade;
        let state = self.installation.update(|state| settle(state, &order, running))?;
        if running.is_some() {
            nix::unistd::alarm::cancel();
            if running != order.allowed && running != state.confirmed.as_ref().map(|it| it.upgrade) {
                tracing::info!("restarting with the previous version");
                return Ok(Some(Restart));
            }
        }
        self.installation.remove_unused(&state, running)?;
        let Some(task) = &order.task else {
            return Ok(None);
        };
        let step = &task.step;
        let is_superseded = order.confirmed == Some(task.upgrade)
            && version_in(self.process.version) >= version_in(&task.release.version);
        let problem = if step.goal == Goal::Previous || running == Some(task.upgrade) || is_superseded {
            None
        } else if matches!(step.progress, Progress::Failed(_)) {
            return Ok(None);
        } else if let Some(failure) = state.failure.clone().filter(|it| it.ordered == step.ordered) {
            Some(failure.problem)
        } else {
            match self.prepare(task, downloads).await? {
                Ok(()) => return self.switch(task).await,
                Err(problem) => {
                    self.installation.remove_unused(&state, running)?;
                    Some(problem)
                }
            }
        };
        if problem.is_some() || step.progress != Progress::Done {
            self.link.report(step.ordered, problem).await?;
        }
        Ok(None)
    }

    /// Puts the verified binary in place. The inner error is permanent, and the outer one calls for a retry.
    async fn prepare(&self, task: &Task, downloads: &mut u32) -> Result<Result<(), String>, PassError> {
        let release = &task.release;
        self.status.set(format!("installing release {}", release.version));
        let verified = self
            .keys
            .as_ref()
            .map_or(Ok(()), |keys| verify(keys, &release.manifest, &release.signature));
        let manifest = verified.and_then(|()| Manifest::parse(&release.manifest));
        let (version, file) = match manifest.and_then(|it| Ok((it.version.clone(), it.binary()?.clone()))) {
            Ok(found) => found,
            Err(error) => return Ok(Err(error.0)),
        };
        *downloads += 1;
        let source = match self.files.path(digest_of(&file)).await {
            Ok(source) => source,
            Err(error) if *downloads < DOWNLOAD_ATTEMPTS => return Err(error.into()),
            Err(error) => return Ok(Err(format!("cannot download the binary: {error}"))),
        };
        let (installation, upgrade) = (self.installation.clone(), task.upgrade);
        let copy = move || -> Result<PathBuf, String> {
            let binary = installation.copy_binary(upgrade, &source).map_err(|error| {
                format!("cannot write {}: {error}", installation.binary(upgrade).display())
            })?;
            file.verify(&binary).map_err(|error| error.0)?;
            Ok(binary)
        };
        let binary = match tokio::task::spawn_blocking(copy).await? {
            Ok(binary) => binary,
            Err(problem) => return Ok(Err(problem)),
        };
        Ok(match read_version(&binary).await {
            Ok(printed) if version_in(&printed).as_ref() == Some(&version) => Ok(()),
            Ok(printed) => Err(format!(
                "the binary of release {version} reports another version: {printed}"
            )),
            // A child that was forked meanwhile briefly shares the descriptor through which the file was written.
            Err(error) if error.kind() == io::ErrorKind::ExecutableFileBusy => return Err(error.into()),
            Err(error) => Err(format!(
                "the binary of release {version} does not run on this node: {error}"
            )),
        })
    }

    async fn switch(&self, task: &Task) -> Result<Option<Restart>, PassError> {
        // The download may have outlasted the order.
        if self.link.order().await?.task.as_ref() != Some(task) {
            return Err("the order changed during the download".into());
        }
        self.installation.update(|state| {
            if self.process.upgrade.is_none() {
                self.process.version.clone_into(&mut state.package);
            }
            state.failure = None;
            state.trial = Some(Trial {
                release: Installed {
                    upgrade: task.upgrade,
                    version: task.release.version.clone(),
                },
                ordered: task.step.ordered,
                starts: 0,
                // Half of the time is left for the fallback, so that the node can report the cause.
                deadline: Some(unix_time() + task.timeout_ms.div_ceil(2000)),
            });
        })?;
        tracing::info!(version = task.release.version, "restarting with the new release");
        Ok(Some(Restart))
    }
}

/// Confirms or discards the trial, as the order says. Receiving an order proves that the node has reached its cluster.
fn settle(state: &mut State, order: &Order, running: Option<Revision>) {
    let Some(trial) = &mut state.trial else {
        return;
    };
    let upgrade = Some(trial.release.upgrade);
    if upgrade == running && upgrade == order.confirmed {
        state.confirmed = state.trial.take().map(|trial| trial.release);
    } else if upgrade == running && upgrade == order.allowed {
        trial.deadline = None;
    } else {
        state.trial = None;
    }
}

/// Finds a missing library or a `noexec` mount before the node stops.
async fn read_version(binary: &Path) -> io::Result<String> {
    let mut command = tokio::process::Command::new(binary);
    let output = timeout(
        VERSION_TIMEOUT,
        command.arg("--version").kill_on_drop(true).output(),
    )
    .await??;
    if !output.status.success() {
        let printed = String::from_utf8_lossy(&output.stderr);
        return Err(io::Error::other(format!(
            "{} ({})",
            printed.trim(),
            output.status
        )));
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
