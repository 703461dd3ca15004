//! The state of an app for display. The CLI and the console both show it, so that they never disagree.

use super::wire::App;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::{self, Serving, Trouble};
use onward_statemachine::{Fault, View};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The state of an app, for people.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct AppState {
    /// A few words, such as `serving, 2 of 3` or `down`. The wording may change; programs should use `trouble`.
    pub text: String,
    /// Whether the app needs attention.
    pub severity: AppSeverity,
    /// The error behind the app's `trouble`, if one was recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The releases that served before the current one, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rollback_targets: Vec<u64>,
}

/// Whether an app needs attention.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AppSeverity {
    /// The app has an alarm.
    Failing,
    /// The app is starting, stopping or scaling.
    Changing,
    /// The app is serving.
    Healthy,
    /// The app is stopped, or was never deployed.
    Inactive,
}

impl App {
    /// The app's state in a few words, and its severity.
    pub fn condition(&self) -> (String, AppSeverity) {
        use AppSeverity::{Changing, Failing, Healthy, Inactive};
        let serving = &self.serving;
        if let Some(data) = self.data.as_ref().filter(|data| data.waiting_since.is_some()) {
            return (format!("waits for node {}", data.node), Failing);
        }
        let is_serving = serving.active.is_some();
        let (text, severity) = match self.trouble.as_deref() {
            Some("crashing") => return (format!("crashing, {} times", serving.crashes), Failing),
            Some("down") => ("down", Failing),
            Some("incomplete") => ("a process is down", Failing),
            Some("unwell") => ("serving, a copy was unwell", Failing),
            Some("never_served") => ("deploy failed", Failing),
            Some("deploy_failed") => ("serving, last deploy failed", Failing),
            // A problem that only a later release knows.
            Some(other) => return (other.replace('_', " "), Failing),
            None if self.deleting => ("deleting", Changing),
            None if !self.running && is_serving => ("stopping", Changing),
            None if !self.running => ("stopped", Inactive),
            None if is_serving && self.spec.replicas > 1 && !self.spec.every_node => {
                let count = serving.copies().filter(|copy| copy.process.is_none()).count();
                let wanted = self.spec.replicas as usize;
                let severity = if count < wanted { Changing } else { Healthy };
                return (format!("serving, {count} of {wanted}"), severity);
            }
            None if is_serving => ("serving", Healthy),
            // Servers of the first release report no `trouble`.
            None if serving.release.is_some() && serving.crashes > 0 => ("down", Failing),
            None if serving.release.is_some() => ("restarting", Changing),
            None if serving.rollout.is_some() => ("rolling out", Changing),
            None => ("never deployed", Inactive),
        };
        (text.to_owned(), severity)
    }

    /// Fills in `state`.
    pub(super) fn with_state(mut self, view: &dyn View) -> Result<Self, Fault> {
        let name = Name(self.name.clone());
        let serving = instances::serving(view, &name)?.unwrap_or_default();
        let earlier = serving
            .good
            .iter()
            .rev()
            .filter(|good| Some(**good) < serving.release);
        let (text, severity) = self.condition();
        self.state = Some(AppState {
            text,
            severity,
            reason: reason(view, &name, &serving)?,
            rollback_targets: earlier.map(|release| release.0).collect(),
        });
        Ok(self)
    }
}

fn reason(view: &dyn View, name: &Name, serving: &Serving) -> Result<Option<String>, Fault> {
    let Some(app) = onward_statemachine::deployments::apps::get(view, name)? else {
        return Ok(None);
    };
    Ok(match instances::trouble(view, name, &app, serving)? {
        None => None,
        Some(Trouble::NeverServed { rollout } | Trouble::DeployFailed { rollout }) => {
            instances::rollout(view, name, rollout)?.and_then(|rollout| rollout.reason)
        }
        // It was stopped and started again, or lost its node: an old failure is not the cause.
        Some(Trouble::Down { crashes: 0 }) => match serving.rollout {
            Some(rollout) => instances::rollout(view, name, rollout)?.and_then(|rollout| rollout.reason),
            None => None,
        },
        Some(_) => {
            let mut failures = instances::failures(view, name, None, 1)?.items;
            failures.pop().map(|(_, failure)| failure.reason)
        }
    })
}
