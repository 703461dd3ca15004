//! What one node is to run.

use crate::{AddonReadiness, StepId};
use onward_runner_drivers::InstanceId;
use onward_runner_host::team_users::Team;
use onward_statemachine::deployments::apps::{Name, Spec};
use onward_statemachine::deployments::builds::{self, Build};
use onward_statemachine::deployments::data::{Backup, Data};
use onward_statemachine::deployments::instances::{Instance, Ordinal, Rollout, RolloutNumber};
use onward_statemachine::deployments::jobs;
use onward_statemachine::deployments::nodes::{Capacity, Offer};
use onward_statemachine::deployments::releases::{self, Release};
use onward_statemachine::{NodeId, Revision, teams};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The work of one node as of one revision.
///
/// Routes and the names of secrets are part of the releases. The values of secrets are not: every use is audited, so the runner
/// requests them with [`Link::secrets`](crate::Link::secrets).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    pub revision: Revision,
    pub feature_level: u32,
    /// The offer that the node reported last.
    pub offer: Option<Offer>,
    pub capacity: Option<Capacity>,
    /// Whether the node must copy all builds from other nodes.
    pub never_builds: bool,
    /// Whether the node is a Kubernetes cluster.
    pub is_kubernetes: bool,
    /// The apps that have work on this node.
    pub apps: Arc<BTreeMap<Name, Arc<AssignedApp>>>,
    /// The little that a node has to know about every app of the site.
    pub catalog: Arc<BTreeMap<Name, CatalogEntry>>,
    /// The data that is on this node, or may be.
    pub own_data: BTreeMap<Name, DataLocation>,
    /// Whether the node may claim only the data of apps that it runs. A claim pins an app to the node.
    pub is_restricted: bool,
}

/// Any app can be reached by its private name, and may have left a data directory on this machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CatalogEntry {
    pub private_port: Option<u16>,
    pub has_data: bool,
    /// Whether it gets variables from add-ons.
    pub uses_addons: bool,
    /// Whether a restore is replacing the data directory.
    pub is_restoring: bool,
    /// Whether it is the service app of an add-on.
    pub serves_addon: bool,
    pub team: String,
    /// The other teams whose apps know its private address.
    pub shared_with: BTreeSet<String>,
    /// Whether its team may run code only in containers.
    pub is_containers_only: bool,
    /// The user and the limits of its processes; `None` for the team `default`.
    pub isolation: Option<Team>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum DataLocation {
    /// No node has reported any data.
    #[default]
    Nowhere,
    Here(Data),
    /// On a lost node, which may have been this machine before it rejoined.
    Lost(Data),
    OtherNode,
}

/// The part of an app that concerns one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignedApp {
    /// The current declaration. Some of its fields override those of the releases.
    pub declared: Arc<Spec>,
    /// Whether its next instance runs in a container, as declared or detected.
    pub is_contained: bool,
    /// The releases that the instances, the step and the jobs refer to.
    pub releases: BTreeMap<releases::Number, AssignedRelease>,
    /// The instances on this node that have not ended.
    pub instances: BTreeMap<InstanceId, Instance>,
    /// The rollout in progress, on any node.
    pub rollout: Option<RolloutNumber>,
    /// Whether that rollout only waits for the instances that it has replaced.
    pub is_draining: bool,
    /// The instances that the node is to bring up without further steps.
    pub launches: BTreeSet<Ordinal>,
    /// The UUIDs of the GPUs that instances have reserved.
    pub gpus: BTreeMap<Ordinal, Vec<String>>,
    pub step: Option<AssignedStep>,
    /// A build, with its attempt, that is recorded as running here although no rollout waits for it.
    pub abandoned_build: Option<(builds::Number, u32)>,
    pub jobs: BTreeMap<jobs::Number, jobs::Run>,
    /// The tasks of those runs that come from a queue.
    pub tasks: BTreeMap<jobs::Number, AssignedTask>,
    pub data_task: Option<DataTask>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignedTask {
    pub number: jobs::TaskNumber,
    pub attempt: u32,
    pub arguments: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignedRelease {
    pub release: Arc<Release>,
    /// Other nodes from which the build can be fetched, the most likely first.
    pub built_on: Vec<NodeId>,
}

/// The step of a rollout that this node is to perform.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignedStep {
    pub number: RolloutNumber,
    pub rollout: Rollout,
    pub build: Option<Build>,
    /// Other nodes from which that build can be fetched.
    pub built_on: Vec<NodeId>,
    /// Whether this node only builds, and another one will run the result.
    pub is_delegated: bool,
    pub serving_release: Option<releases::Number>,
    /// Whether a `web` replica serves, on any node.
    pub serves_web: bool,
    /// The number that a new release will get.
    pub next_release: releases::Number,
    pub addons: AddonReadiness,
}

/// Work on an app's data directory, identified by the revision that requested it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DataTask {
    Backup {
        requested: Revision,
        /// The instance in which `backup.run` runs.
        instance: Option<Ordinal>,
    },
    Restore {
        requested: Revision,
        backup: Backup,
    },
}

impl CatalogEntry {
    /// Whether the apps of a team may connect to this one.
    pub fn is_open_to(&self, team: &str) -> bool {
        self.team == team || self.shared_with.contains(team)
    }
}

impl Assignment {
    pub fn team_name(&self, app: &Name) -> &str {
        self.catalog.get(app).map_or(teams::DEFAULT, |entry| &entry.team)
    }

    /// `None` for the team `default`.
    pub(crate) fn team(&self, app: &Name) -> Option<&Team> {
        self.catalog.get(app)?.isolation.as_ref()
    }

    /// The group of a service on this node, or else the app itself.
    pub fn data_owner<'a>(&'a self, app: &'a Name) -> &'a Name {
        self.apps.get(app).map_or(app, |it| it.declared.data_owner(app))
    }

    /// The apps on this node that use an app's data directory: itself, or the services of a group.
    pub fn users_of<'a>(&'a self, owner: &'a Name) -> impl Iterator<Item = (&'a Name, &'a Arc<AssignedApp>)> {
        self.apps
            .iter()
            .filter(move |(name, app)| app.declared.data_owner(name) == owner)
    }

    pub fn instance(&self, id: &InstanceId) -> Option<(&AssignedApp, &Instance)> {
        let app = self.apps.get(&id.app)?;
        Some((app, app.instances.get(id)?))
    }

    /// The app and the instance for `backup.run`, if the backup requested at `revision` is still due on this node.
    pub(crate) fn backup_task(
        &self,
        app: &Name,
        revision: Revision,
    ) -> Option<(&AssignedApp, Option<Ordinal>)> {
        let assigned = self.apps.get(app)?;
        match assigned.data_task {
            Some(DataTask::Backup { requested, instance }) if requested == revision => {
                Some((assigned, instance))
            }
            _ => None,
        }
    }

    pub(crate) fn serves_addon(&self, app: &Name) -> bool {
        self.catalog.get(app).is_some_and(|entry| entry.serves_addon)
    }

    pub fn data(&self, app: &Name) -> &DataLocation {
        let is_foreign = |entry: &CatalogEntry| {
            entry.has_data || (self.is_restricted && !self.apps.get(app).is_some_and(|it| it.runs_here()))
        };
        match self.own_data.get(app) {
            Some(location) => location,
            None if self.catalog.get(app).is_some_and(is_foreign) => &DataLocation::OtherNode,
            None => &DataLocation::Nowhere,
        }
    }
}

impl AssignedStep {
    pub fn id(&self, app: &Name) -> StepId {
        StepId {
            app: app.clone(),
            rollout: self.number,
            step: self.rollout.step,
            attempt: self.rollout.attempt,
        }
    }
}

impl AssignedApp {
    /// Whether the node runs the app, rather than only building it.
    pub fn runs_here(&self) -> bool {
        !self.instances.is_empty()
            || !self.jobs.is_empty()
            || self.data_task.is_some()
            || self.step.as_ref().is_some_and(|step| !step.is_delegated)
    }

    pub fn release(&self, number: releases::Number) -> Option<&Release> {
        self.releases.get(&number).map(|assigned| &*assigned.release)
    }

    /// The spec of a release, with the fields that take effect without a deploy.
    pub(crate) fn running_as(&self, number: releases::Number) -> Spec {
        match self.release(number) {
            Some(release) => release
                .spec
                .as_declared(&self.declared)
                .with_later_volumes(&self.declared, |_| true),
            None => Spec::clone(&self.declared),
        }
    }

    pub fn instance(&self, ordinal: Ordinal) -> Option<(&InstanceId, &Instance)> {
        self.instances.iter().find(|(id, _)| id.ordinal == ordinal)
    }
}
