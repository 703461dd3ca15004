//! Puts the settings of the log in force on this server, and reports how it stands to them.

use super::{InForce, Layers};
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::settings::{self, Command, FEATURE_LEVEL, Objection, Report, Site};
use onward_statemachine::{Command as AnyCommand, Millis, NodeId};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long entries of the log are gathered before the settings are looked at.
const DELAY: Duration = Duration::from_millis(100);
/// How long a socket that was just closed may still hold its port.
const RELEASE: Duration = Duration::from_millis(300);

/// Has servers and appliers go by these settings, as far as they can; returns why they cannot.
pub type Configure = Box<dyn FnMut(&InForce) -> Vec<String> + Send>;

/// Follows the settings of the site.
pub struct Follower {
    layers: Layers,
    configure: Configure,
    /// How this server stands to the settings now.
    report: Report,
    /// Why the last change is to be reverted, until the log has heard it.
    objection: Option<Objection>,
    /// When this server started, on log time: it reverts no change that is older.
    started: Millis,
    tried: Instant,
}

impl Follower {
    /// Puts `site` in force at once.
    pub fn new(layers: Layers, configure: Configure, site: &Site, now: Millis) -> Self {
        let mut follower = Follower {
            layers,
            configure,
            report: Report::default(),
            objection: None,
            started: now,
            tried: Instant::now(),
        };
        follower.put_in_force(site);
        follower
    }

    fn put_in_force(&mut self, site: &Site) {
        let failures = match self.layers.resolve(&site.values) {
            Ok(in_force) => (self.configure)(&in_force),
            Err(error) => vec![format!("{error:#}")],
        };
        self.tried = Instant::now();
        self.report = Report {
            file: self.layers.file.as_ref().map(|file| file.display().to_string()),
            follows: site.modified,
            overrides: self.layers.overrides(&site.values).unwrap_or_default(),
            failures,
        };
    }

    /// Goes by a change, and returns the objection to it, if it is the cause of a failure.
    async fn take(&mut self, site: &Site, node: NodeId) -> Option<Objection> {
        let before = self.report.clone();
        let new_failures = |report: &Report| -> Vec<String> {
            let new = report
                .failures
                .iter()
                .filter(|failure| !before.failures.contains(failure));
            new.cloned().collect()
        };
        self.put_in_force(site);
        if !new_failures(&self.report).is_empty() {
            sleep(RELEASE).await;
            self.put_in_force(site);
        }
        tracing::info!(revision = %site.modified, "site settings changed");
        let (reasons, previous) = (new_failures(&self.report), site.previous.as_ref()?);
        // Of several changes that came at once, the last one need not be the cause.
        let is_cause = previous.modified == before.follows && previous.until >= self.started;
        (is_cause && !reasons.is_empty()).then(|| Objection {
            revision: site.modified,
            node,
            reason: reasons.join("; "),
        })
    }
}

impl Applier for Follower {
    const NAME: &'static str = "settings";
    const ACTOR: &'static str = "node:settings@{node}";
    const SCOPE: Scope = Scope::EveryNode;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(2);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let (site, node) = (pass.read(settings::site), pass.status.node);
        if site.modified != self.report.follows {
            self.objection = self.take(&site, node).await;
        } else if !self.report.failures.is_empty() && self.tried.elapsed() >= Self::INTERVAL {
            self.put_in_force(&site);
        }
        for failure in &self.report.failures {
            pass.failed(failure);
        }
        let next = Next::new("watching site settings").or_after_change(DELAY);
        if let Some(objection) = self.objection.clone() {
            pass.propose(AnyCommand::Settings(Command::Revert { objection }))
                .await?;
            self.objection = None;
            return Ok(next.after(Duration::ZERO));
        }
        if pass.status.feature_level < FEATURE_LEVEL {
            return Ok(next);
        }
        let mut reports = pass.read(settings::reports);
        let own =
            (reports.remove(&node).as_ref() != Some(&self.report)).then(|| (node, Some(self.report.clone())));
        let has_left =
            |node: &NodeId| pass.leads() && !pass.status.servers().any(|member| member.id == *node);
        let left = reports.into_keys().filter(has_left).map(|node| (node, None));
        for (node, report) in own.into_iter().chain(left) {
            pass.propose(AnyCommand::Settings(Command::Report { node, report }))
                .await?;
        }
        Ok(next)
    }
}
