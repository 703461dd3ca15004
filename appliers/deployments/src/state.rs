//! The state of deployments, read into plain values for the scheduler and for assignments.

use crate::schedules::{self, Scheduled};
use onward_runner_drivers::InstanceId;
use onward_statemachine::deployments::agents::{self, Agent};
use onward_statemachine::deployments::apps::{self, Name, ProcessName};
use onward_statemachine::deployments::builds::{self, Inputs};
use onward_statemachine::deployments::data::{self, Backups, Data};
use onward_statemachine::deployments::instances::{self, Instance, Rollout, RolloutNumber, Serving};
use onward_statemachine::deployments::jobs;
use onward_statemachine::deployments::nodes::{self, NodeProfile};
use onward_statemachine::machines::registry::Selector;
use onward_statemachine::{Fault, NodeId, View};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const PAGE: usize = 512;

/// An app's state in the log.
#[derive(Debug, Clone, Default)]
pub(crate) struct App {
    /// Whether it is declared, should run, and is not held still for its data.
    pub(crate) running: bool,
    /// Whether it is being deleted.
    pub(crate) deleting: bool,
    pub(crate) serving: Serving,
    /// The labels that its nodes have to have.
    pub(crate) selector: Selector,
    /// The label over whose values its copies are spread.
    pub(crate) spread: Option<String>,
    /// The kind of runtime that it needs from its node.
    pub(crate) runtime: Runtime,
    pub(crate) is_contained: bool,
    /// Its processes, `web` first: those of the release that is rolled out, or else of the one that serves.
    pub(crate) processes: Vec<Demand>,
    /// The process of which its rollout starts a copy next.
    pub(crate) next: ProcessName,
    /// Whether its deploys wait once the first copy has switched.
    pub(crate) paused: bool,
    /// The rollout that is not finished.
    pub(crate) rollout: Option<(RolloutNumber, Rollout)>,
    /// Instances that have not ended.
    pub(crate) live: Vec<(InstanceId, Instance)>,
    /// Where the build of the rollout was made.
    pub(crate) built_on: Option<NodeId>,
    /// Its last build for a node that may not build.
    pub(crate) delegation: Option<instances::Delegation>,
    /// Where its data are, if it has any.
    pub(crate) data: Option<Data>,
    pub(crate) backups: Backups,
    /// Whether any job of it has ever been started.
    pub(crate) has_job_history: bool,
    pub(crate) backup: apps::Backup,
    /// The scheduled jobs of the serving release.
    pub(crate) scheduled: Arc<[Scheduled]>,
    /// Runs of jobs that have not ended, and where.
    pub(crate) runs: Vec<(jobs::Number, NodeId)>,
    /// The build that is said to be under way, its attempt, and where.
    pub(crate) building: Option<(builds::Number, u32, NodeId)>,
}

/// How a process is to run.
#[derive(Debug, Clone)]
pub(crate) struct Demand {
    pub(crate) name: ProcessName,
    pub(crate) replicas: usize,
    pub(crate) every_node: bool,
    /// Whether two instances of it never run at once.
    pub(crate) single: bool,
    /// The memory that a copy may have; 0 where that is not limited.
    pub(crate) memory_mib: u32,
}

impl Default for Demand {
    fn default() -> Self {
        Demand {
            name: ProcessName::default(),
            replicas: 1,
            every_node: false,
            single: false,
            memory_mib: 0,
        }
    }
}

impl App {
    pub(crate) fn process(&self, name: &ProcessName) -> Demand {
        let found = self
            .processes
            .iter()
            .find(|process| process.name == *name)
            .cloned();
        found.unwrap_or_else(|| Demand {
            name: name.clone(),
            ..Demand::default()
        })
    }
}

/// The kind of runtime that an app needs from its node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Runtime {
    /// The node serves its files.
    Static,
    #[default]
    Process,
    Container,
    /// Either, depending on what a deploy detects.
    Undetected,
}

impl Runtime {
    fn of(spec: &apps::Spec) -> Self {
        if spec.needs_detection() {
            Runtime::Undetected
        } else if spec.is_contained() && spec.site.is_none() {
            Runtime::Container
        } else if spec.runs_processes() {
            Runtime::Process
        } else {
            Runtime::Static
        }
    }
}

/// All that the log desires.
#[derive(Debug, Clone, Default)]
pub(crate) struct Desired {
    pub(crate) apps: BTreeMap<Name, App>,
    /// Drained nodes, which are to run no apps.
    pub(crate) drained: BTreeSet<NodeId>,
    /// The profiles of the nodes.
    pub(crate) profiles: BTreeMap<NodeId, NodeProfile>,
    pub(crate) agents: BTreeMap<NodeId, Agent>,
}

/// Reads everything that deployments desire.
pub(crate) fn desired(view: &dyn View) -> Result<Desired, Fault> {
    let drained = nodes::drained(view)?.into_keys().collect();
    let mut desired = Desired {
        drained,
        profiles: nodes::places(view)?,
        agents: agents::list(view)?,
        ..Desired::default()
    };
    let mut after = None;
    loop {
        let page = apps::list(view, after.as_ref(), PAGE)?;
        for (name, row) in page.items {
            let app = app(view, &name, &row)?;
            desired.apps.insert(name, app);
        }
        match page.next {
            Some(next) => after = Some(next),
            None => return Ok(desired),
        }
    }
}

pub(crate) fn app(view: &dyn View, name: &Name, row: &apps::App) -> Result<App, Fault> {
    let serving = instances::serving(view, name)?.unwrap_or_default();
    let backups = data::backups(view, name)?;
    let mut app = App {
        running: row.running && !row.deleting && !backups.holds_app(),
        backups,
        backup: row.spec.backup.clone(),
        deleting: row.deleting,
        data: data::get(view, name)?,
        delegation: instances::delegation(view, name)?,
        paused: row.spec.paused,
        selector: row.spec.placement.selector(),
        spread: row.spec.placement.spread.clone(),

        ..App::default()
    };
    for (release, ordinal) in &serving.live {
        if let Some(instance) = instances::instance(view, name, *release, *ordinal)? {
            let id = InstanceId {
                app: name.clone(),
                release: *release,
                ordinal: *ordinal,
                created: instance.created,
            };
            app.live.push((id, instance));
        }
    }
    if let Some(number) = serving.rollout
        && let Some(rollout) = instances::rollout(view, name, number)?
    {
        app.built_on = rollout_built_on(view, name, &rollout)?;
        app.next = instances::next_process(view, name, number, &rollout)?;
        app.rollout = Some((number, rollout));
    }
    if let Some(active) = serving.active.last() {
        app.scheduled = schedules::scheduled(view, name, active.release)?.into();
    }
    let times = jobs::times(view, name)?;
    app.has_job_history = times != jobs::Times::default();
    for number in times.running.into_values() {
        if let Some(run) = jobs::get(view, name, number)? {
            app.runs.push((number, run.node));
        }
    }
    let newest = builds::newest(view, name)?;
    app.building = newest.and_then(|(number, build)| match build.state {
        builds::State::Running { node } => Some((number, build.attempt, node)),
        _ => None,
    });
    let release = app
        .rollout
        .as_ref()
        .map_or(serving.release, |(_, rollout)| rollout.release);
    let running = instances::running_as(view, name, release)?;
    app.processes = processes(&running, &serving);
    // Only a deploy or a release knows how a detected app runs.
    let spec = match app.rollout.as_ref().map(|(_, rollout)| &rollout.kind) {
        _ if !row.spec.detect => &row.spec,
        Some(instances::Kind::Deploy { spec: Some(spec), .. }) => spec,
        _ => &running,
    };
    app.runtime = Runtime::of(spec);
    app.is_contained = spec.is_contained();
    app.serving = serving;
    Ok(app)
}

fn processes(spec: &apps::Spec, serving: &instances::Serving) -> Vec<Demand> {
    let wanted = |name| {
        let process = spec.process(&name);
        Demand {
            replicas: instances::wanted(spec, serving, &name),
            every_node: process.every_node,
            single: process.is_single(),
            memory_mib: process.memory_mib.unwrap_or(0),
            name,
        }
    };
    spec.process_names().into_iter().map(wanted).collect()
}

/// Where the build of a rollout was made, for this app or for the one that it is taken from.
fn rollout_built_on(
    view: &dyn View,
    app: &Name,
    rollout: &instances::Rollout,
) -> Result<Option<NodeId>, Fault> {
    if let instances::Kind::Deploy { spec: Some(spec), .. } = &rollout.kind
        && let Some(taken) = &spec.lineage.taken
    {
        return built_on(view, &taken.app, &taken.inputs);
    }
    let build = rollout
        .build
        .map(|build| builds::get(view, app, build))
        .transpose()?;
    Ok(match build.flatten().map(|build| build.state) {
        Some(builds::State::Succeeded { node }) => Some(node),
        _ => None,
    })
}

/// The node on which the build of these inputs has succeeded.
pub(crate) fn built_on(view: &dyn View, app: &Name, inputs: &Inputs) -> Result<Option<NodeId>, Fault> {
    let number = builds::of_inputs(view, app, inputs)?;
    let row = number.map(|number| builds::get(view, app, number)).transpose()?;
    Ok(match row.flatten().map(|row| row.state) {
        Some(builds::State::Succeeded { node }) => Some(node),
        _ => None,
    })
}

/// The inputs of all builds of all apps.
pub(crate) fn build_inputs(view: &dyn View) -> Result<Vec<(Name, Inputs)>, Fault> {
    let mut all = Vec::new();
    for (app, _) in apps::list(view, None, usize::MAX)?.items {
        let rows = builds::list(view, &app, None, usize::MAX)?.items;
        all.extend(rows.into_iter().map(|(_, build)| (app.clone(), build.inputs)));
    }
    Ok(all)
}
