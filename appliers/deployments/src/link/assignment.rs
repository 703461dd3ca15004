//! Derives the assignments of nodes from the state.

use crate::state::{self, App};
use onward_runner::{
    AddonReadiness, AssignedApp, AssignedRelease, AssignedStep, AssignedTask, CatalogEntry, DataTask,
};
use onward_runner_drivers::InstanceId;
use onward_runner_host::cgroups::Limits;
use onward_runner_host::team_users::Team;
use onward_statemachine::deployments::apps::{Name, Spec};
use onward_statemachine::deployments::builds::{self, Inputs};
use onward_statemachine::deployments::data::Operation;
use onward_statemachine::deployments::instances::{
    self, Active, Instance, Kind, Rollout, RolloutNumber, State, Step,
};
use onward_statemachine::deployments::{addons, agents, jobs, releases};
use onward_statemachine::{Fault, NodeId, View, teams};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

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
    /// The shares of the nodes that have work for an app.
    pub(crate) fn all(app: &App) -> BTreeMap<NodeId, Share> {
        let mut shares: BTreeMap<NodeId, Share> = BTreeMap::new();
        for (id, row) in &app.live {
            shares
                .entry(row.node)
                .or_default()
                .instances
                .insert(id.clone(), row.clone());
        }
        for (run, node) in app.runs.iter().filter(|_| app.running) {
            shares.entry(*node).or_default().runs.push(*run);
        }
        if let Some((_, rollout)) = &app.rollout
            && let Some(node) = rollout.node
            && can_proceed(app, rollout)
        {
            shares.entry(node).or_default().step.clone_from(&app.rollout);
        }
        if let Some((node, build)) = abandoned_build(app) {
            shares.entry(node).or_default().abandoned_build = Some(build);
        }
        if let Some((node, task)) = data_task(app) {
            shares.entry(node).or_default().data_task = Some(task);
        }
        shares
    }
}

fn can_proceed(app: &App, rollout: &Rollout) -> bool {
    match rollout.step {
        Step::Fetching | Step::Building | Step::Checking | Step::Switching => true,
        Step::Starting => {
            let Some((id, own)) = app
                .live
                .iter()
                .find(|(id, _)| Some(id.ordinal) == rollout.instance)
            else {
                return true;
            };
            let is_single = app.process(&own.process_name).single;
            let is_takeover = app.reservations.get(&id.ordinal).is_some_and(|it| it.is_takeover);
            // A single-instance process starts only after its predecessor has ended, on whichever node. A takeover waits for the
            // resources of its predecessor on the same node.
            !app.live.iter().any(|(other_id, other)| {
                let is_predecessor =
                    is_single || (is_takeover && other.node == own.node && other.state == State::Draining);
                other_id != id && other.process_name == own.process_name && is_predecessor
            })
        }
        _ => false,
    }
}

fn abandoned_build(app: &App) -> Option<(NodeId, (builds::Number, u32))> {
    let (build, attempt, node) = app.building?;
    let is_wanted = app.rollout.as_ref().is_some_and(|(_, rollout)| {
        (rollout.step, rollout.build, rollout.node) == (Step::Building, Some(build), Some(node))
    });
    (!is_wanted).then_some((node, (build, attempt)))
}

fn data_task(app: &App) -> Option<(NodeId, DataTask)> {
    if app.has_stand_in() || (app.backups.holds_app() && !app.is_idle()) {
        return None;
    }
    if app.directories.saved_copy().is_some() {
        let (requested, instance) = (app.backups.asked?, None);
        let node = app.backups.restoring.as_ref()?.node?;
        return Some((node, DataTask::Backup { requested, instance }));
    }
    if let Some(requested) = app.backups.asked.or(app.foreign_backup().map(|(at, _)| at)) {
        let node = app.data.as_ref()?.node;
        let mut active = app.serving.web().chain(&app.serving.active);
        let instance = active
            .find(|active| active.node == node)
            .map(|active| active.ordinal);
        // Without a replica, the node would copy the files, although the app can soon write a dump.
        let writes_dumps = app.running && app.backup.run.is_some();
        if app.is_idle_member() || (instance.is_none() && app.is_starting() && writes_dumps) {
            return None;
        }
        return Some((node, DataTask::Backup { requested, instance }));
    }
    if app.is_destination_outdated
        || !matches!(app.directories.operation, None | Some(Operation::Unpack { .. }))
    {
        return None;
    }
    let restoring = app
        .backups
        .restoring
        .as_ref()
        .filter(|restoring| !restoring.is_loaded)?;
    let backup = app.backups.get(restoring.backup?)?.clone();
    Some((
        restoring.node?,
        DataTask::Restore {
            requested: restoring.since,
            backup,
        },
    ))
}

pub(crate) fn catalog_entry(view: &dyn View, name: &Name, app: &App) -> Result<CatalogEntry, Fault> {
    let owner = teams::owner(view, &teams::Object::new(teams::Owned::App, &name.0))?;
    let quota = teams::quota_of(view, &owner.team)?;
    let serves_addon = addons::served_by(view, name)?.is_some();
    Ok(CatalogEntry {
        is_containers_only: quota.containers_only == Some(true),
        isolation: teams::get(view, &owner.team)?.map(|team| Team {
            name: owner.team.clone(),
            number: team.number,
            limits: Limits {
                cpu_milli: quota.cpu_milli,
                // Old and new replicas overlap during a rollout, and builds need memory too.
                memory_mib: quota.memory_mib.map(|mib| mib.saturating_mul(2)),
                processes: quota.processes.or(Some(teams::PROCESSES_DEFAULT)),
            },
        }),
        team: owner.team,
        shared_with: owner.shared_with,
        private_port: instances::private_ports_of(view, name)?.map(|ports| ports.port),
        is_restoring: app.backups.holds_app(),
        serves_addon,
        uses_addons: serves_addon
            || !addons::of_app(view, name)?.is_empty()
            || !addons::shared_with(view, name)?.is_empty(),
        has_data: app.data.is_some(),
    })
}

/// The work of each node for an app. Unchanged values are shared with `old`, an earlier result for any node, so that comparing
/// them is cheap.
pub(crate) fn assigned_apps(
    view: &dyn View,
    name: &Name,
    app: &App,
    declared: &Spec,
    old: Option<&AssignedApp>,
) -> Result<BTreeMap<NodeId, AssignedApp>, Fault> {
    let mut declared = declared.clone();
    if let Some(group) = &app.group {
        // A service needs a lease if its group may fail over.
        declared.backup.failover = group.backup.failover;
    }
    if let Some((_, backup)) = app.foreign_backup() {
        declared.backup.run.clone_from(&backup.run);
    }
    let declared = match old {
        Some(old) if *old.declared == declared => Arc::clone(&old.declared),
        _ => Arc::new(declared),
    };
    let is_launching = app
        .rollout
        .as_ref()
        .is_some_and(|(_, rollout)| rollout.is_launching());
    let mut releases = BTreeMap::new();
    let mut all = BTreeMap::new();
    for (node, share) in Share::all(app) {
        let starting = share
            .instances
            .iter()
            .filter(|(_, row)| is_launching && row.state == State::Starting);
        let reservations = share
            .instances
            .keys()
            .filter_map(|id| app.reservations.get_key_value(&id.ordinal));
        let mut assigned = AssignedApp {
            declared: Arc::clone(&declared),
            releases: BTreeMap::new(),
            is_contained: app.is_contained,
            launches: starting.map(|(id, _)| id.ordinal).collect(),
            gpus: reservations
                .filter(|(_, it)| !it.gpus.is_empty())
                .map(|(ordinal, it)| (*ordinal, it.gpus.clone()))
                .collect(),
            instances: share.instances,
            rollout: app.rollout.as_ref().map(|(number, _)| *number),
            is_draining: app
                .rollout
                .as_ref()
                .is_some_and(|(_, rollout)| rollout.step == Step::Draining),
            step: None,
            abandoned_build: share.abandoned_build,
            jobs: BTreeMap::new(),
            tasks: BTreeMap::new(),
            data_task: share.data_task,
        };
        let mut used: BTreeSet<_> = assigned.instances.keys().map(|id| id.release).collect();
        for number in share.runs {
            if let Some(run) = jobs::get(view, name, number)? {
                used.insert(run.release);
                assigned.jobs.insert(number, run);
                assigned
                    .tasks
                    .extend(assigned_task(view, name, app, number)?.map(|task| (number, task)));
            }
        }
        if let Some((number, rollout)) = share.step {
            used.extend(rollout.release.or(app.serving.release));
            assigned.step = Some(assigned_step(
                view,
                node,
                (name, app),
                &declared,
                number,
                rollout,
            )?);
        }
        for number in used {
            let release = match releases.entry(number) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => {
                    let known = old.and_then(|old| old.releases.get(&number));
                    entry.insert(read_release(view, name, number, &app.serving.active, known)?)
                }
            };
            assigned
                .releases
                .extend(release.clone().map(|release| (number, for_node(release, node))));
        }
        all.insert(node, assigned);
    }
    Ok(all)
}

fn assigned_task(
    view: &dyn View,
    name: &Name,
    app: &App,
    run: jobs::Number,
) -> Result<Option<AssignedTask>, Fault> {
    let Some(&number) = app.attempts.get(&run) else {
        return Ok(None);
    };
    let task = jobs::task(view, name, number)?;
    Ok(task.map(|task| AssignedTask {
        number,
        attempt: task.attempts,
        arguments: task.arguments,
    }))
}

fn assigned_step(
    view: &dyn View,
    node: NodeId,
    (name, app): (&Name, &App),
    declared: &Spec,
    number: RolloutNumber,
    rollout: Rollout,
) -> Result<AssignedStep, Fault> {
    let build = match rollout.build {
        Some(build) => builds::get(view, name, build)?,
        None => None,
    };
    let mut built_on = match (&rollout.kind, &build) {
        (Kind::Deploy { spec: Some(spec), .. }, Some(build)) => {
            build_sources(view, name, spec, &build.inputs, std::iter::empty())?
        }
        _ => Vec::new(),
    };
    built_on.retain(|source| *source != node);
    let newest = releases::newest(view, name)?.map(|(number, _)| number);
    Ok(AssignedStep {
        is_delegated: app.delegation.is_some_and(|it| it.is_running(number, &rollout)),
        addons: match &app.obstacle {
            Some(obstacle) => AddonReadiness::Group(obstacle.clone()),
            None => crate::addons::readiness(view, name, declared, rollout.created)?,
        },
        number,
        rollout,
        build,
        built_on,
        serving_release: app.serving.release,
        serves_web: app.serving.web().next().is_some(),
        next_release: newest.unwrap_or_default().next(),
    })
}

/// A release as a node needs it to start a command.
pub fn assigned_release(
    view: &dyn View,
    node: NodeId,
    app: &Name,
    number: releases::Number,
) -> Result<Option<AssignedRelease>, Fault> {
    let active = instances::serving(view, app)?.unwrap_or_default().active;
    Ok(read_release(view, app, number, &active, None)?.map(|release| for_node(release, node)))
}

fn read_release(
    view: &dyn View,
    app: &Name,
    number: releases::Number,
    active: &[Active],
    known: Option<&AssignedRelease>,
) -> Result<Option<AssignedRelease>, Fault> {
    let Some(mut release) = releases::get(view, app, number)? else {
        return Ok(None);
    };
    let running = active.iter().filter(|active| active.release == number);
    let built_on = build_sources(
        view,
        app,
        &release.spec,
        &release.inputs(),
        running.map(|active| active.node),
    )?;
    teams::add_default_limits(view, app, &mut release.spec)?;
    let release = match known {
        Some(known) if *known.release == release => Arc::clone(&known.release),
        _ => Arc::new(release),
    };
    Ok(Some(AssignedRelease { release, built_on }))
}

fn for_node(mut release: AssignedRelease, node: NodeId) -> AssignedRelease {
    release.built_on.retain(|source| *source != node);
    release.built_on.truncate(BUILD_SOURCES_MAX);
    release
}

/// Nodes that probably have the build of these inputs: the app's last delegated builder, the node that first built them for this
/// app or for the app that its code was promoted from, and the nodes that are `running` it.
fn build_sources(
    view: &dyn View,
    app: &Name,
    spec: &Spec,
    inputs: &Inputs,
    running: impl Iterator<Item = NodeId>,
) -> Result<Vec<NodeId>, Fault> {
    let delegation = instances::delegation(view, app)?.filter(|it| it.done_after_failures.is_some());
    let mut builders = Vec::from_iter(delegation.map(|it| it.builder));
    let origin = spec.lineage.taken.as_ref().map(|taken| &taken.app);
    for app in std::iter::once(app).chain(origin) {
        builders.extend(state::built_on(view, app, inputs)?);
    }
    // A Kubernetes cluster has no builds to share.
    let mut seen = BTreeSet::from_iter(agents::kubernetes::list(view)?.into_keys());
    let distinct = builders
        .into_iter()
        .chain(running)
        .filter(|node| seen.insert(*node));
    // One of them may be the node that asks.
    Ok(distinct.take(BUILD_SOURCES_MAX + 1).collect())
}
