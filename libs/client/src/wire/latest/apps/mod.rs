//! Apps and their declarations.

mod container;
mod delivery;
mod ingress;
mod parts;
mod scaling;
mod spec;

use crate::wire::app_data::Data;
use crate::wire::common::Time;
use crate::wire::known;
use crate::wire::nodes::{Capacity, Offer};
use crate::wire::rollouts::Serving;
pub use container::*;
pub use delivery::*;
pub use ingress::*;
pub use parts::*;
pub use scaling::*;
use serde::{Deserialize, Serialize};
pub use spec::*;
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// A port of an app that a server cannot open.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PortError {
    /// The port number on the server.
    pub port: u16,
    /// The cause.
    pub error: String,
}

/// An app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct App {
    /// The app's name: a DNS label, at most 63 characters.
    pub name: String,
    /// Never reused: a later app of the same name has another ID, even after a restore. Present only if the request has
    /// `state=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The app's latest specification.
    #[serde(deserialize_with = "known::fields")]
    pub spec: Spec,
    /// Whether the app should be running; `false` after `stop`.
    pub running: bool,
    /// Whether the app is marked for deletion. The app is removed once all of its processes have stopped.
    pub deleting: bool,
    /// A counter that increases each time the desired state changes, starting at 1.
    pub generation: u64,
    /// The revision at which the app was created.
    pub created: u64,
    /// The revision of the last change. Use this value in `If-Match`.
    pub modified: u64,
    /// When the app last changed, in cluster time.
    pub modified_at: Time,
    /// The app's current rollout and serving instances.
    pub serving: Serving,
    /// The app's data directory, if the app has written to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<Data>,
    /// The app's current problem, if any: `down` (deployed, but no replica is serving), `crashing`
    /// (serving, but crashing repeatedly), `never_served` (the last rollout failed and none has ever succeeded),
    /// `incomplete` (a process has no replica), `unwell` (a replica recently hung or exceeded its memory limit),
    /// `node_lost` (a replica is on a lost or removed agent, and has not been replaced yet), `pending` (see that field) or
    /// `deploy_failed` (serving, but the last deploy or rollback failed).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<String>,
    /// Why replicas or tasks of the app fit on no node, if that is the case.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending: Option<String>,
    /// The last decision of the autoscaler, if the app has `scale`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scaling: Option<Scaling>,
    /// The app's state for display; present only if the request has `state=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<AppState>,
    /// Whether a deploy is needed because the specification differs from the running release.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_deploy: bool,
    /// The commits or image digests that were rolled back. They are deployed again only if a deploy specifies a ref
    /// explicitly.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rolled_back: Vec<String>,
    /// Notes about the current release, such as a directory in its image that is not persistent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// The app's ports that the responding server cannot open. Absent in lists.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub port_errors: Vec<PortError>,
    /// The parent app, if this app is an environment or a preview.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<String>,
    /// The app's environments and previews, or the services of a group.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub children: Vec<String>,
    /// When the preview expires, unless its branch receives another push. Present only for previews.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<Time>,
    /// Whether the app is a service that has exited with status 0, and is not restarted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub completed: bool,
    /// The fields of `spec` that `onward.yaml` in the app's repository sets. A push that changes one in the file replaces
    /// its value. Variables, secrets and replica counts are never listed, because changes to them persist.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub repository_fields: Vec<String>,
}

/// Creates an app, or replaces its specification.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SetApp)]
pub struct Set {
    /// The app's name: a DNS label, at most 63 characters.
    pub name: String,
    /// The app's complete specification.
    pub spec: Spec,
    /// Precondition: the app's `modified` revision must equal this value. Use 0 to require that the app does not exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// Identifies an app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AppName {
    /// The app's name.
    pub name: String,
    /// Precondition: the app's `modified` revision must equal this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// An event related to an app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = AppEvent)]
pub enum Event {
    /// The app was created or updated.
    Set {
        /// The app's name.
        app: String,
        /// The app's complete new specification.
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
    /// The app was permanently removed.
    Removed {
        /// The app's name.
        app: String,
    },
    /// The app's data was found on a node.
    DataFound {
        /// The app's name.
        app: String,
        /// The ID of the node that stores the data.
        node: u64,
        /// The path of the data directory on the node.
        path: String,
    },
    /// The app no longer has data.
    DataGone {
        /// The app's name.
        app: String,
    },
    /// The app started or stopped waiting for the node that stores its data.
    DataAwaited {
        /// The app's name.
        app: String,
        /// Whether the app is now waiting.
        waits: bool,
    },
    /// The app's data was abandoned, so the app can run without it.
    DataGivenUp {
        /// The app's name.
        app: String,
    },
    /// The status of a backup or restore of the app's data changed.
    Backups {
        /// The app's name.
        app: String,
        /// The step reached: `asked`, `made`, `restoring`, `loaded`, `resumed`, `failed` or `forgotten`. Changes to
        /// data directories have further steps, such as `switched`, `reverting` and `committed`.
        step: String,
        /// The number of the backup that was created or is being restored.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        backup: Option<u64>,
        /// The ID of the node that created or is restoring the backup.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<u64>,
        /// The failure reason, if any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
    /// An operation on the app began or ended.
    Operation {
        /// The app's name.
        app: String,
        /// The operation's ID.
        operation: u64,
        /// The operation's kind, such as `restore`.
        kind: String,
        /// `running`, `succeeded`, `failed`, `canceled` or `superseded`.
        state: String,
        /// The failure reason, if any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
    /// An operation on a node, a team or the whole site began or ended.
    SiteOperation {
        /// `node/ID`, `team/NAME` or `site`.
        subject: String,
        /// The operation's ID.
        operation: u64,
        /// As in `GET /v1/operations/{id}`.
        kind: String,
        /// `running`, `succeeded`, `failed` or `canceled`.
        state: String,
    },
    /// An entry of the trash changed.
    Trash {
        /// The app's name.
        app: String,
        /// The type of the add-on, if the entry is one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        addon: Option<String>,
        /// The entry's ID.
        entry: u64,
        /// `added`, `extended`, `completed`, `bypassed`, `restored`, `discarded` or `destroyed`.
        step: String,
        /// Why it was discarded: `requested`, `expired`, `disk_full` or `team_deleted`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
    /// A node was drained and no longer runs apps.
    NodeDrained {
        /// The ID of the node.
        node: u64,
    },
    /// A drained node accepts apps again.
    NodeResumed {
        /// The ID of the node.
        node: u64,
    },
    /// A node's labels changed.
    NodeRelabelled {
        /// The ID of the node.
        node: u64,
        /// The complete new set of labels.
        labels: BTreeMap<String, String>,
    },
    /// A node reported its capabilities for apps.
    NodeOfferReported {
        /// The ID of the node.
        node: u64,
        /// The node's capabilities.
        offer: Offer,
    },
    /// A node reported the resources that replicas can reserve on it.
    NodeCapacityReported {
        /// The ID of the node.
        node: u64,
        /// The node's reservable resources.
        capacity: Capacity,
    },
    /// A disk that a node uses for apps became nearly full, or has enough space again.
    NodeDiskReported {
        /// The ID of the node.
        node: u64,
        nearly_full: bool,
    },
    /// The labels, capabilities and drain state of a removed node were deleted.
    NodeForgotten {
        /// The ID of the node.
        node: u64,
    },
    /// A join token for an agent was created.
    AgentInvited {
        /// When the token expires.
        expires_at: Time,
        /// The serial number of the machine that the token was issued to, if any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        machine: Option<String>,
    },
    /// A join token was used, expired, was revoked, or was superseded by a newer token for the same machine.
    AgentTokenEnded {},
    /// An agent changed.
    Agent {
        /// The ID of the node.
        node: u64,
        /// What happened: `joined`, `registered`, `lost`, `unreachable`, `returned`, `roles_changed`, `inherited` or `removed`.
        step: String,
        /// A human-readable description of the new name, address or roles, if they changed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        detail: Option<String>,
    },
    /// A node pool or one of its machines changed.
    NodePool {
        /// The pool's name.
        pool: String,
        /// What happened to the pool: `set`, `resized`, `paused`, `checked`, `failed`, `deleting` or `deleted`. Or what
        /// happened to the machine: `requested`, `created`, `joined`, `draining`, `resumed`, `terminating` or `removed`.
        step: String,
        /// The machine's name, if the event is about a machine.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        machine: Option<String>,
        /// A human-readable description, such as the new size and its reason.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        detail: Option<String>,
    },
    /// A job started on a node.
    JobStarted {
        /// The app's name.
        app: String,
        /// The run number.
        run: u64,
        /// The name of the job.
        job: String,
        /// The release used for the run.
        release: u64,
        /// The ID of the node.
        node: u64,
        /// The scheduled time of the run. Omitted for a manual run.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        due_at: Option<Time>,
    },
    /// A scheduled run of a job was skipped because the previous run was still in progress.
    JobSkipped {
        /// The app's name.
        app: String,
        /// The name of the job.
        job: String,
        /// When the run was due.
        due_at: Time,
    },
    /// A job run finished.
    JobEnded {
        /// The app's name.
        app: String,
        /// The run number.
        run: u64,
        /// The failure reason, if any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
    /// Tasks in a job's queue changed.
    Tasks {
        /// The app's name.
        app: String,
        /// The numbers of the tasks.
        tasks: Vec<u64>,
        /// What happened: `queued`, `succeeded`, `failed`, `retried` or `canceled`.
        step: String,
        /// The name of the job, unless the step is the result of a run.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        job: Option<String>,
    },
    /// The runs of the app's jobs were deleted.
    JobsForgotten {
        /// The app's name.
        app: String,
    },
    /// An add-on of the app changed.
    Addon {
        /// The app's name.
        app: String,
        /// The type of the add-on.
        addon: String,
        /// What happened: `requested`, `assigned`, `ready`, `failed`, `removing` or `removed`.
        step: String,
        /// Why the step failed, if it did.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
}

/// A human-readable summary of an app's state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct AppState {
    /// A short description, such as `serving, 2 of 3` or `down`. The wording may change, so scripts should use
    /// `trouble`.
    pub text: String,
    /// Whether the app needs attention.
    pub severity: AppSeverity,
    /// The error behind the app's `trouble`, if one was recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The releases that served before the current one, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rollback_targets: Vec<u64>,
    /// If this app runs an add-on, the app that uses the add-on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub addon_of: Option<String>,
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
            return (format!("waiting for node {}", data.node), Failing);
        }
        let is_serving = serving.active.is_some();
        let (text, severity) = match self.trouble.as_deref() {
            Some("crashing") => return (format!("crashing, {} times in a row", serving.crashes), Failing),
            Some("down") => ("down", Failing),
            Some("incomplete") => ("a process is down", Failing),
            Some("unwell") => ("serving, a replica was unhealthy", Failing),
            Some("node_lost") => ("a replica is on a lost node", Failing),
            Some("pending") if is_serving => ("serving, some work is pending", Failing),
            Some("pending") => ("pending", Failing),
            Some("never_served") => ("deploy failed", Failing),
            Some("deploy_failed") if !self.spec.services.is_empty() => ("group, last deploy failed", Failing),
            Some("deploy_failed") => ("serving, last deploy failed", Failing),
            // A problem that only a later release knows.
            Some(other) => return (other.replace('_', " "), Failing),
            None if self.deleting => ("deleting", Changing),
            None if !self.running && is_serving => ("stopping", Changing),
            None if !self.running => ("stopped", Inactive),
            None if !self.spec.services.is_empty() && serving.rollout.is_some() => ("rolling out", Changing),
            None if !self.spec.services.is_empty() && serving.release.is_some() => ("group", Healthy),
            None if self.completed => ("completed", Healthy),
            None if serving.release.is_some()
                && self
                    .spec
                    .ingress
                    .get("/")
                    .is_some_and(|it| it.maintenance.is_some()) =>
            {
                ("in maintenance", Inactive)
            }
            None if self.spec.service.as_ref().is_some_and(|it| it.one_off)
                && serving.release.is_some()
                && serving.rollout.is_none() =>
            {
                ("completed", Healthy)
            }
            None if let Some(scaling) = &self.scaling
                && serving.release.is_some() =>
            {
                let count = serving.copies().filter(|copy| copy.process.is_none()).count();
                match (count, scaling.replicas as usize) {
                    (0, 0) => ("asleep", Healthy),
                    (0, _) => ("waking", Changing),
                    (_, wanted) => {
                        return (
                            format!("serving, {count} of {wanted}"),
                            if count < wanted { Changing } else { Healthy },
                        );
                    }
                }
            }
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
