//! The applier that polls `upgrade.url`, and starts an upgrade when it finds a newer release.

use crate::{Config, NODE_TIMEOUT_MS, Policy, digest_of};
use onward_node::Files;
use onward_node::alarms::ServerAlarm;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::upgrades::{self, Options, Phase};
use onward_statemachine::{Outcome, Stop};
use onward_upgrade_release::{File, Source};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How soon a failed poll is retried, unless the interval is shorter.
const RETRY_INTERVAL: Duration = Duration::from_secs(300);

pub struct Poller {
    config: Config,
    policy: Policy,
    files: Arc<dyn Files>,
    /// The temporary file for downloads.
    download: PathBuf,
    due: Instant,
    state: String,
}

impl Applier for Poller {
    const NAME: &'static str = "release polling";
    const ACTOR: &'static str = "applier:upgrade@{node}";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        if !self.config.is_window_open(pass.now()) {
            self.due = Instant::now();
            return Ok(Next::new("waiting for the maintenance window"));
        }
        if Instant::now() >= self.due {
            let interval = Duration::from_secs(self.config.poll_interval_s.min(u32::MAX.into()));
            let polled = self.poll(pass).await;
            let alarm = polled
                .as_ref()
                .err()
                .map(|error| ServerAlarm::UpgradeUnavailable {
                    error: error.to_string(),
                });
            pass.set_alarms(alarm);
            self.due = Instant::now()
                + if polled.is_ok() {
                    interval
                } else {
                    interval.min(RETRY_INTERVAL)
                };
            self.state = polled?;
        }
        Ok(Next::new(self.state.clone()))
    }
}

impl Poller {
    pub fn new(config: Config, policy: Policy, files: Arc<dyn Files>, download: PathBuf) -> Self {
        Poller {
            config,
            policy,
            files,
            download,
            due: Instant::now(),
            state: "waiting to retry".to_owned(),
        }
    }

    async fn poll(&self, pass: &Pass) -> Result<String, PassError> {
        let source = Source::parse_url(self.config.url.as_deref().unwrap_or_default())?;
        let candidate = self.policy.admit(source.signed().await?, pass.now(), true)?;
        let version = &candidate.release.version;
        if Some(&candidate.manifest.version) <= self.policy.version.as_ref() {
            return Ok(format!("up to date; the published release is {version}"));
        }
        // A release that has failed or was rolled back is left to the operator.
        if let Some(last) = pass.read(upgrades::get)
            && (last.version == *version || !last.phase.is_final())
        {
            return Ok(match last.phase {
                Phase::RolledBack => format!("skipping release {version}, which was rolled back"),
                phase => format!(
                    "release {version} is published; the upgrade to {} {phase}",
                    last.version
                ),
            });
        }
        pass.read(|view| match upgrades::check_start(view, &candidate.release) {
            Ok(_) => Ok(Ok(())),
            Err(Stop::Refuse(refusal)) => Ok(Err(refusal)),
            Err(Stop::Fault(fault)) => Err(fault),
        })?;
        let missing = pass.read(|view| candidate.missing(view));
        for file in &missing {
            pass.set_state(format!("downloading `{}` of release {version}", file.path));
            self.store(&source, file).await?;
        }
        for file in candidate.manifest.files() {
            self.files.keep(digest_of(file), file.size).await?;
        }
        let options = Options {
            canary_ms: self.policy.canary_ms(),
            node_timeout_ms: NODE_TIMEOUT_MS,
            is_automatic: true,
        };
        let start = pass.read(|view| candidate.start(view, options, self.files.quota()));
        match pass.propose(start).await? {
            Outcome::Accepted { .. } => Ok(format!("started the upgrade to {version}")),
            Outcome::Refused { refusal, .. } => Err(refusal.into()),
        }
    }

    async fn store(&self, source: &Source, file: &File) -> Result<(), PassError> {
        let stored = async {
            self.files.add(&source.fetch(file, &self.download).await?).await?;
            Ok(())
        };
        let stored = stored.await;
        // The next download overwrites the file in any case.
        let _ = tokio::fs::remove_file(&self.download).await;
        stored
    }
}
