//! Apps and their declarations.

mod delivery;
mod parts;
mod spec;

use crate::wire::app_data::Data;
use crate::wire::common::Time;
use crate::wire::known;
use crate::wire::nodes::Offer;
use crate::wire::rollouts::Serving;
pub use delivery::*;
pub use parts::*;
use serde::{Deserialize, Serialize};
pub use spec::*;
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// An app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct App {
    /// The app's name: a DNS label, at most 63 characters.
    pub name: String,
    /// The app's latest declaration.
    #[serde(deserialize_with = "known::fields")]
    pub spec: Spec,
    /// Whether the app is to run; false after `stop`.
    pub running: bool,
    /// Whether the app is marked for deletion; it is removed once nothing of it runs.
    pub deleting: bool,
    /// The count of changes of the desired state, from 1.
    pub generation: u64,
    /// The revision at which it was first declared.
    pub created: u64,
    /// The revision at which it last changed: what `If-Match` compares with.
    pub modified: u64,
    /// When the app last changed, by the clock of the cluster.
    pub modified_at: Time,
    /// The app's current rollout and serving instances.
    pub serving: Serving,
    /// The app's data folder, if it has written there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<Data>,
    /// The app's problem: `down` (no instance serves, though one did), `crashing` (it serves, and crashes repeatedly),
    /// `never_served` (its last rollout failed, and none succeeded before), `incomplete` (one of its processes has no copy),
    /// `unwell` (a copy hung or outgrew its memory lately) or `deploy_failed` (it serves, and its last deploy or rollback failed).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<String>,
    /// The app's state for display; present only if the request has `state=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<AppState>,
    /// Whether the declaration differs from the running release, so that a deploy is needed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_deploy: bool,
    /// The commits or digests that were rolled back: a deploy takes them only where it names a ref.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rolled_back: Vec<String>,
    /// What is worth knowing of the release that serves, such as a folder of its image that does not last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// Of an environment or a preview: the app whose declaration makes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<String>,
    /// The app's environments and previews.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub children: Vec<String>,
    /// Of a preview: when it is removed, unless its branch is pushed to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<Time>,
}

/// Creates an app, or replaces its declaration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SetApp)]
pub struct Set {
    /// The app's name: a DNS label, at most 63 characters.
    pub name: String,
    /// The whole declaration of the app.
    pub spec: Spec,
    /// Only if the app's `modified` is this; 0 for "does not exist".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// Names an app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AppName {
    /// The app's name.
    pub name: String,
    /// Only if the app's `modified` is this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// An event of an app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = AppEvent)]
pub enum Event {
    /// The app was declared.
    Set {
        /// The app's name.
        app: String,
        /// The app's whole declaration from now on.
        #[serde(deserialize_with = "known::fields")]
        spec: Box<Spec>,
    },
    /// The app was marked for deletion.
    Deleted {
        /// The app's name.
        app: String,
    },
    /// The app was started.
    Started {
        /// The app's name.
        app: String,
    },
    /// The app was stopped.
    Stopped {
        /// The app's name.
        app: String,
    },
    /// The app was removed for good.
    Removed {
        /// The app's name.
        app: String,
    },
    /// The app's data are on this node.
    DataFound {
        /// The app's name.
        app: String,
        /// The id of the node that has the data.
        node: u64,
        /// The folder, on that node.
        path: String,
    },
    /// The app has no data any more.
    DataGone {
        /// The app's name.
        app: String,
    },
    /// The app waits for the node that has its data, or no longer does.
    DataAwaited {
        /// The app's name.
        app: String,
        /// Whether the app waits from now on.
        waits: bool,
    },
    /// The app runs without the data that it had.
    DataGivenUp {
        /// The app's name.
        app: String,
    },
    /// Something happened to the backups of the app's data.
    Backups {
        /// The app's name.
        app: String,
        /// `asked`, `made`, `restoring`, `loaded`, `resumed`, `failed` or `forgotten`.
        step: String,
        /// The number of the backup that was made, or is restored.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        backup: Option<u64>,
        /// The id of the node that made it, or restores it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<u64>,
        /// Why it failed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
    /// A node runs no apps from here on.
    NodeDrained {
        /// The id of the node.
        node: u64,
    },
    /// A node takes apps again.
    NodeResumed {
        /// The id of the node.
        node: u64,
    },
    /// A node has these labels from here on.
    NodeRelabelled {
        /// The id of the node.
        node: u64,
        /// All of its labels.
        labels: BTreeMap<String, String>,
    },
    /// A node reported its capabilities for apps.
    NodeOfferReported {
        /// The id of the node.
        node: u64,
        /// The node's capabilities.
        offer: Offer,
    },
    /// A node runs a job of the app.
    JobStarted {
        /// The app's name.
        app: String,
        /// The number of the run.
        run: u64,
        /// The job.
        job: String,
        /// The release that it runs in.
        release: u64,
        /// The id of the node.
        node: u64,
        /// When the run was due; missing for a manual run.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        due_at: Option<Time>,
    },
    /// A job of the app was skipped: it was due while it still ran.
    JobSkipped {
        /// The app's name.
        app: String,
        /// The job.
        job: String,
        /// When the run was due.
        due_at: Time,
    },
    /// A job of the app ended.
    JobEnded {
        /// The app's name.
        app: String,
        /// The number of the run.
        run: u64,
        /// Why it failed, if it did.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
    /// The runs of the app's jobs were deleted.
    JobsForgotten {
        /// The app's name.
        app: String,
    },
}

/// The state of an app, for people.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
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
}
