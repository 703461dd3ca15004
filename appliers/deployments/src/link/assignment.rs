//! Derives the assignment of a node from the state.

use crate::state::{self, App};
use onward_node::Reader;
use onward_runner::{
    AssignedApp, AssignedRelease, AssignedStep, Assignment, CatalogEntry, DataLocation, DataTask,
};
use onward_runner_drivers::InstanceId;
use onward_runner_host::cgroups::Limits;
use onward_runner_host::team_users::Team;
use onward_statemachine::deployments::agents::{self, Agent};
use onward_statemachine::deployments::apps::{self, Name, Spec};
use onward_statemachine::deployments::builds::{self, Inputs};
use onward_statemachine::deployments::data::Data;
use onward_statemachine::deployments::instances::{self, Instance, Kind, Rollout, RolloutNumber, Step};
use onward_statemachine::deployments::nodes::{self, NodeProfile};
use onward_statemachine::deployments::{self, addons, jobs, releases};
use onward_statemachine::teams;
use onward_statemachine::{Fault, NodeId, Revision, View, system};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

/// How many nodes a runner asks for a build before it gives up or builds it itself.
const BUILD_SOURCES_MAX: usize = 4;

/// One node's share of an app.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Share {
    pub(crate) instances: BTreeMap<InstanceId, Instance>,
    pub(crate) step: Option<(RolloutNumber, Rollout)>,
    pub(crate) abandoned_build: Option<(builds::Number, u32)>,
    runs: Vec<jobs::Number>,
    data_task: Option<DataTask>,
}

impl Share {
    pub(crate) fn of(app: &App, node: NodeId) -> Self {
        let runs = app.runs.iter().filter(|(_, on)| app.running && *on == node);
        Share {
            instances: app
                .live
                .iter()
                .filter(|(_, row)| row.node == node)
                .cloned()
                .collect(),
            step: app
                .rollout
                .as_ref()
                .filter(|(_, rollout)| rollout.node == Some(node) && can_proceed(app, rollout))
                .cloned(),
            abandoned_build: abandoned_build(app, node),
            runs: runs.map(|(run, _)| *run).collect(),
            data_task: data_task(app, node),
        }
    }
}

fn can_proceed(app: &App, rollout: &Rollout) -> bool {
    match rollout.step {
        Step::Fetching | Step::Building | Step::Checking | Step::Switching => true,
        // A single-instance process starts only after its predecessor has ended, on whichever node.
        Step::Starting => {
            let (own, others): (Vec<_>, Vec<_>) = app
                .live
                .iter()
                .partition(|(id, _)| Some(id.ordinal) == rollout.instance);
            !own.iter().any(|(_, Instance { process_name, .. })| {
                app.process(process_name).single
                    && others
                        .iter()
                        .any(|(_, other)| other.process_name == *process_name)
            })
        }
        _ => false,
    }
}

fn abandoned_build(app: &App, node: NodeId) -> Option<(builds::Number, u32)> {
    let (build, attempt, builder) = app.building?;
    let is_wanted = app.rollout.as_ref().is_some_and(|(_, rollout)| {
        (rollout.step, rollout.build, rollout.node) == (Step::Building, Some(build), Some(node))
    });
    (builder == node && !is_wanted).then_some((build, attempt))
}

fn data_task(app: &App, node: NodeId) -> Option<DataTask> {
    if app.backups.holds_app() && !(app.live.is_empty() && app.runs.is_empty()) {
        return None;
    }
    if let Some(requested) = app.backups.asked {
        let mut active = app.serving.web().chain(&app.serving.active);
        let instance = active
            .find(|active| active.node == node)
            .map(|active| active.ordinal);
        return (app.data.as_ref()?.node == node).then_some(DataTask::Backup { requested, instance });
    }
    let restoring = app.backups.restoring.as_ref()?;
    if restoring.is_loaded || restoring.node != Some(node) {
        return None;
    }
    Some(DataTask::Restore {
        requested: restoring.since,
        backup: app.backups.get(restoring.backup?)?.clone(),
    })
}

/// The assignments of all nodes at one revision.
pub(crate) struct Snapshot {
    /// The last change to deployments. Unlike the revision of a replica, it is the same on every server that has this state.
    pub(super) revision: Revision,
    pub(super) feature_level: u32,
    profiles: BTreeMap<NodeId, NodeProfile>,
    agents: BTreeMap<NodeId, Agent>,
    apps: BTreeMap<NodeId, BTreeMap<Name, AssignedApp>>,
    /// Without `data`, which depends on the node.
    catalog: BTreeMap<Name, (CatalogEntry, Option<Data>)>,
}

impl Snapshot {
    fn read(view: &dyn View) -> Result<Self, Fault> {
        let mut snapshot = Snapshot {
            revision: deployments::changed(view)?,
            feature_level: system::gate(view)?.feature_level,
            profiles: nodes::places(view)?,
            agents: agents::list(view)?,
            apps: BTreeMap::new(),
            catalog: BTreeMap::new(),
        };
        let ports = instances::private_ports(view)?;
        for (name, row) in apps::list(view, None, usize::MAX)?.items {
            let app = state::app(view, &name, &row)?;
            for node in involved_nodes(&app) {
                if let Some(assigned) = assigned_app(view, node, &name, &app, row.spec.clone())? {
                    snapshot
                        .apps
                        .entry(node)
                        .or_default()
                        .insert(name.clone(), assigned);
                }
            }
            let owner = teams::owner(view, &teams::Object::new(teams::Owned::App, &name.0))?;
            let quota = teams::quota_of(view, &owner.team)?;
            let entry = CatalogEntry {
                is_containers_only: quota.containers_only == Some(true),
                isolation: teams::get(view, &owner.team)?.map(|team| Team {
                    name: owner.team.clone(),
                    number: team.number,
                    limits: Limits {
                        cpu_milli: quota.cpu_milli,
                        // Old and new replicas overlap during a rollout, and builds need memory too.
                        memory_mib: quota.memory_mib.map(|mib| mib.saturating_mul(2)),
                        processes: quota.processes,
                    },
                }),
                team: owner.team,
                shared_with: owner.shared_with,
                private_port: ports.get(&name).map(|ports| ports.port),
                is_restoring: app.backups.holds_app(),
                serves_addon: addons::served_by(view, &name)?.is_some(),
                data: DataLocation::Nowhere,
            };
            snapshot.catalog.insert(name, (entry, app.data));
        }
        Ok(snapshot)
    }

    pub(super) fn of(&self, node: NodeId) -> Assignment {
        let catalog = self.catalog.iter().map(|(name, (entry, data))| {
            let data = match data {
                None => DataLocation::Nowhere,
                Some(data) if data.node == node => DataLocation::Here(data.clone()),
                Some(data) if data.waiting_since.is_some() => DataLocation::Lost(data.clone()),
                Some(_) => DataLocation::OtherNode,
            };
            (
                name.clone(),
                CatalogEntry {
                    data,
                    ..entry.clone()
                },
            )
        });
        Assignment {
            revision: self.revision,
            feature_level: self.feature_level,
            offer: self.profiles.get(&node).and_then(|profile| profile.offer),
            never_builds: self.agents.get(&node).is_some_and(|agent| !agent.roles.builder),
            apps: self.apps.get(&node).cloned().unwrap_or_default(),
            catalog: catalog.collect(),
        }
    }
}

/// Reads the state once per change for all the runners that a server serves.
pub(crate) struct Assignments {
    reader: Arc<dyn Reader>,
    latest: Mutex<Arc<Snapshot>>,
}

impl Assignments {
    pub(crate) fn new(reader: Arc<dyn Reader>) -> Self {
        let latest = Mutex::new(Arc::new(reader.read(Snapshot::read)));
        Assignments { reader, latest }
    }

    /// The assignments, and the revision of the replica at which they are still current.
    pub(super) fn current(&self) -> (Arc<Snapshot>, Revision) {
        // Locked before the view is opened, so that an older snapshot never replaces a newer one.
        let mut latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        self.reader.read(|view| {
            if deployments::changed(view)? > latest.revision
                || system::gate(view)?.feature_level != latest.feature_level
            {
                *latest = Arc::new(Snapshot::read(view)?);
            }
            Ok((Arc::clone(&latest), system::clock(view)?.revision))
        })
    }
}

/// The nodes that may have a share of an app.
fn involved_nodes(app: &App) -> BTreeSet<NodeId> {
    let mut nodes = BTreeSet::from_iter(app.live.iter().map(|(_, row)| row.node));
    nodes.extend(app.runs.iter().map(|(_, node)| *node));
    nodes.extend(app.rollout.as_ref().and_then(|(_, rollout)| rollout.node));
    nodes.extend(app.building.map(|(_, _, node)| node));
    nodes.extend(app.data.as_ref().map(|data| data.node));
    nodes.extend(
        app.backups
            .restoring
            .as_ref()
            .and_then(|restoring| restoring.node),
    );
    nodes
}

fn assigned_app(
    view: &dyn View,
    node: NodeId,
    name: &Name,
    app: &App,
    declared: Spec,
) -> Result<Option<AssignedApp>, Fault> {
    let share = Share::of(app, node);
    if share == Share::default() {
        return Ok(None);
    }
    let mut assigned = AssignedApp {
        declared,
        releases: BTreeMap::new(),
        is_contained: app.is_contained,
        instances: share.instances,
        rollout: app.rollout.as_ref().map(|(number, row)| (*number, row.step)),
        step: None,
        abandoned_build: share.abandoned_build,
        jobs: BTreeMap::new(),
        data_task: share.data_task,
    };
    let mut used: BTreeSet<_> = assigned.instances.keys().map(|id| id.release).collect();
    for number in share.runs {
        if let Some(run) = jobs::get(view, name, number)? {
            used.insert(run.release);
            assigned.jobs.insert(number, run);
        }
    }
    if let Some((number, rollout)) = share.step {
        used.extend(rollout.release.or(app.serving.release));
        let build = match rollout.build {
            Some(build) => builds::get(view, name, build)?,
            None => None,
        };
        let built_on = match (&rollout.kind, &build) {
            (Kind::Deploy { spec: Some(spec), .. }, Some(build)) => {
                build_sources(view, node, name, spec, &build.inputs, None)?
            }
            _ => Vec::new(),
        };
        let newest = releases::newest(view, name)?.map(|(number, _)| number);
        assigned.step = Some(AssignedStep {
            is_delegated: app.delegation.is_some_and(|it| it.is_running(number, &rollout)),
            addons: crate::addons::readiness(view, name, &assigned.declared, rollout.created)?,
            number,
            rollout,
            build,
            built_on,
            serving_release: app.serving.release,
            serves_web: app.serving.web().next().is_some(),
            next_release: newest.unwrap_or_default().next(),
        });
    }
    for number in used {
        if let Some(release) = assigned_release(view, node, name, number)? {
            assigned.releases.insert(number, release);
        }
    }
    Ok(Some(assigned))
}

/// A release as a node needs it to start an instance or a command.
pub fn assigned_release(
    view: &dyn View,
    node: NodeId,
    app: &Name,
    number: releases::Number,
) -> Result<Option<AssignedRelease>, Fault> {
    let Some(mut release) = releases::get(view, app, number)? else {
        return Ok(None);
    };
    let built_on = build_sources(view, node, app, &release.spec, &release.inputs(), Some(number))?;
    teams::add_default_limits(view, app, &mut release.spec)?;
    Ok(Some(AssignedRelease { release, built_on }))
}

/// Other nodes that probably have the build of these inputs: the app's last delegated builder, the node that first built them
/// for this app or for the app that its code was promoted from, and the nodes that run the release.
fn build_sources(
    view: &dyn View,
    node: NodeId,
    app: &Name,
    spec: &Spec,
    inputs: &Inputs,
    release: Option<releases::Number>,
) -> Result<Vec<NodeId>, Fault> {
    let delegation = instances::delegation(view, app)?.filter(|it| it.done_after_failures.is_some());
    let mut candidates = Vec::from_iter(delegation.map(|it| it.builder));
    let origin = spec.lineage.taken.as_ref().map(|taken| &taken.app);
    for app in std::iter::once(app).chain(origin) {
        candidates.extend(state::built_on(view, app, inputs)?);
    }
    let active = instances::serving(view, app)?.unwrap_or_default().active;
    let running = active.iter().filter(|active| Some(active.release) == release);
    candidates.extend(running.map(|active| active.node));
    let mut seen = BTreeSet::from([node]);
    candidates.retain(|candidate| seen.insert(*candidate));
    candidates.truncate(BUILD_SOURCES_MAX);
    Ok(candidates)
}
