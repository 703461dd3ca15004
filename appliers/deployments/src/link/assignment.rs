//! Derives the assignment of a node from the state.

use crate::state::{self, App};
use onward_runner::{
    AssignedApp, AssignedRelease, AssignedStep, Assignment, CatalogEntry, DataLocation, DataTask,
};
use onward_runner_drivers::InstanceId;
use onward_statemachine::deployments::apps::{self, Name, Spec};
use onward_statemachine::deployments::builds::{self, Inputs};
use onward_statemachine::deployments::instances::{self, Instance, Kind, Rollout, RolloutNumber, Step};
use onward_statemachine::deployments::{addons, jobs, nodes, releases};
use onward_statemachine::{Fault, NodeId, View, system};
use std::collections::{BTreeMap, BTreeSet};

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

pub(super) fn read(view: &dyn View, node: NodeId) -> Result<Assignment, Fault> {
    let mut assignment = Assignment {
        revision: system::clock(view)?.revision,
        feature_level: system::gate(view)?.feature_level,
        offer: nodes::places(view)?.get(&node).and_then(|profile| profile.offer),
        ..Assignment::default()
    };
    let ports = instances::private_ports(view)?;
    for (name, row) in apps::list(view, None, usize::MAX)?.items {
        let app = state::app(view, &name, &row)?;
        if let Some(assigned) = assigned_app(view, node, &name, &app, row.spec)? {
            assignment.apps.insert(name.clone(), assigned);
        }
        let entry = CatalogEntry {
            private_port: ports.get(&name).map(|ports| ports.port),
            is_restoring: app.backups.holds_app(),
            serves_addon: addons::served_by(view, &name)?.is_some(),
            data: match app.data {
                None => DataLocation::Nowhere,
                Some(data) if data.node == node => DataLocation::Here(data),
                Some(data) if data.waiting_since.is_some() => DataLocation::Lost(data),
                Some(_) => DataLocation::OtherNode,
            },
        };
        assignment.catalog.insert(name, entry);
    }
    Ok(assignment)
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
                other_builder(view, node, name, spec, &build.inputs)?
            }
            _ => None,
        };
        let newest = releases::newest(view, name)?.map(|(number, _)| number);
        assigned.step = Some(AssignedStep {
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

pub(crate) fn assigned_release(
    view: &dyn View,
    node: NodeId,
    app: &Name,
    number: releases::Number,
) -> Result<Option<AssignedRelease>, Fault> {
    let Some(release) = releases::get(view, app, number)? else {
        return Ok(None);
    };
    let built_on = other_builder(view, node, app, &release.spec, &release.inputs())?;
    Ok(Some(AssignedRelease { release, built_on }))
}

/// A node other than `node` that has built these inputs, for this app or for the app that its code was promoted from.
fn other_builder(
    view: &dyn View,
    node: NodeId,
    app: &Name,
    spec: &Spec,
    inputs: &Inputs,
) -> Result<Option<NodeId>, Fault> {
    let origin = spec.lineage.taken.as_ref().map(|taken| &taken.app);
    for app in std::iter::once(app).chain(origin) {
        if let Some(builder) = state::built_on(view, app, inputs)?
            && builder != node
        {
            return Ok(Some(builder));
        }
    }
    Ok(None)
}
