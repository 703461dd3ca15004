//! What a runner requires of its host.

use crate::{Assignment, BackupQuota, Receipt, Report};
use onward_node::{BoxFuture, CallError, Unsealed};
use onward_runner_builds::NeededBuilds;
use onward_runner_drivers::InstanceId;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{ArchiveEnd, NodeRecord, TaskFiles};
use onward_statemachine::deployments::jobs;
use onward_statemachine::files::Digest;
use onward_statemachine::{Millis, Revision};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A request to the servers.
pub type Call<'a, T> = BoxFuture<'a, Result<T, CallError>>;

/// A runner's connection to the servers. All arguments and results are plain data.
pub trait Link: Send + Sync + 'static {
    /// The latest assignment that has arrived. It may be stale, but is never older than one that this link returned before.
    fn assignment(&self) -> Arc<Assignment>;

    /// Resolves once the assignment is newer than `seen`.
    fn changed(&self, seen: Revision) -> BoxFuture<'_, ()>;

    /// A linearizable assignment: it includes every change that was committed before the call.
    fn confirmed_assignment(&self) -> Call<'_, Arc<Assignment>>;

    /// When this succeeds, [`Link::assignment`] includes the effect of the report. After an error the outcome is unknown.
    fn report(&self, report: Report) -> Call<'_, Receipt>;

    /// The cluster's clock, to which the times in an assignment refer.
    fn now(&self) -> Millis;

    /// The values of secrets that an app refers to, if its team may have them. The audit log first records that `reader` gets
    /// them.
    fn secrets(&self, app: Name, names: Vec<String>, reader: String) -> Call<'_, BTreeMap<String, Unsealed>>;

    /// The variables that an app gets from its add-ons, or that the service app of an add-on requires. `host` replaces the
    /// private names in them, for a program that cannot resolve those.
    fn addon_variables(
        &self,
        app: Name,
        host: Option<String>,
        reader: String,
    ) -> Call<'_, BTreeMap<String, String>>;

    /// The record of each of these instances, in order. Linearizable.
    fn instance_records(&self, ids: Vec<InstanceId>) -> Call<'_, Vec<InstanceRecord>>;

    /// What must stay on disk if the last `builds_kept` builds of each app do. Linearizable.
    fn retention(&self, builds_kept: usize) -> Call<'_, Retention>;

    /// The digest and size of the content that a reference of an app's source archive means now.
    fn archive(&self, app: Name, file: String, reference: String) -> Call<'_, Option<(Digest, u64)>>;

    /// The space for the next backup of an app, given `apps.backup_quota_mib` in bytes.
    fn backup_quota(&self, app: Name, app_quota: Option<u64>) -> Call<'_, BackupQuota>;

    /// What is recorded about the directories of these apps on this node, or of all apps that have any here. From feature
    /// level 12 on.
    fn data_records(
        &self,
        apps: Option<Vec<Name>>,
        is_linearizable: bool,
    ) -> Call<'_, BTreeMap<Name, NodeRecord>>;

    /// What the app's current [`DataTask`](crate::DataTask) reads. Linearizable. From feature level 12 on.
    fn task_files(&self, app: Name) -> Call<'_, TaskFiles>;

    /// As [`teams::claim`](onward_statemachine::teams::claim). Linearizable. From feature level 13 on.
    fn name_claim(&self, app: Name) -> Call<'_, Option<Revision>>;

    /// As [`archive_end`](onward_statemachine::deployments::data::archive_end). Linearizable. From feature level 13 on.
    fn archive_end(&self, app: Name) -> Call<'_, Option<ArchiveEnd>>;
}

/// What the servers know about an instance that a node has found on its machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum InstanceRecord {
    /// It is in the assignment.
    Live,
    /// It has ended, and its log is retained.
    Ended,
    Unknown,
}

/// What a cleanup must not remove.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Retention {
    pub apps: BTreeSet<Name>,
    pub repositories: BTreeSet<onward_runner_git::Upstream>,
    /// Job runs, each with the revision that created it.
    pub runs: Vec<(Name, jobs::Number, Revision)>,
    pub builds: NeededBuilds,
}

/// The ingress on the runner's node.
pub trait LocalIngress: Send + Sync + 'static {
    /// The domain below which every app has a name.
    fn domain(&self) -> Option<String>;

    /// Whether the ingress routes by `revision` or a later one, and has no request in flight to the instance.
    fn has_drained(&self, id: &InstanceId, revision: Revision) -> bool;

    /// Applies an app's `allow_from` to these ports, before a container publishes them.
    fn filter_udp<'a>(
        &'a self,
        _app: &'a Name,
        _ports: Vec<u16>,
    ) -> onward_node::BoxFuture<'a, Result<(), String>> {
        Box::pin(async { Err("this node has no packet filter".to_owned()) })
    }
}
