//! The state of one app, read into plain values for the scheduler and for assignments.

use crate::desired::Usage;
use crate::groups::{Group, Services};
use crate::schedules::{self, Scheduled};
use crate::stand_in::StandIn;
use onward_runner_drivers::InstanceId;
use onward_statemachine::deployments::addons;
use onward_statemachine::deployments::apps::{self, Name, ProcessName, Reserve, Scale};
use onward_statemachine::deployments::builds::{self, Inputs};
use onward_statemachine::deployments::data::{self, Backups, Data};
use onward_statemachine::deployments::instances::groups::{self, Obstacle};
use onward_statemachine::deployments::instances::{
    self, Instance, Kind, Ordinal, Reservation, Rollout, RolloutNumber, Scaling, Serving, State, Step,
};
use onward_statemachine::deployments::nodes::Requirements;
use onward_statemachine::deployments::{agents, jobs, releases};
use onward_statemachine::machines::registry::Selector;
use onward_statemachine::{Fault, Millis, NodeId, Revision, View};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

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
    pub(crate) requirements: Requirements,
    /// Whether an [outdated](agents::Agent::is_outdated) agent must not build or run it.
    pub(crate) needs_current_agent: bool,
    /// The same for an agent of 0.3.0.
    pub(crate) needs_level_13_agent: bool,
    /// Whether a deploy adds a volume, which must get the files that the running containers have at its path.
    pub(crate) adds_volume: bool,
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
    pub(crate) directories: data::Directories,
    /// Whether its WAL archive needs a new base to stay within its budget.
    pub(crate) needs_base: bool,
    /// Whether it is to start on data of another major version, which the add-on applier deploys.
    pub(crate) tries_version: bool,
    /// Whether it is the client of an external database, and so has no data of its own.
    pub(crate) is_external: bool,
    /// Whether the node of a restore or a move could not replay its WAL, or not start the app afterwards.
    pub(crate) is_destination_outdated: bool,
    /// For a service app, the add-on.
    pub(crate) addon: Option<Box<addons::Addon>>,
    pub(crate) member: Option<Box<Membership>>,
    /// Whether any job of it has ever been started.
    pub(crate) has_job_history: bool,
    pub(crate) backup: apps::Backup,
    /// The scheduled jobs of the serving release.
    pub(crate) scheduled: Arc<[Scheduled]>,
    /// Runs of jobs that have not ended, and where.
    pub(crate) runs: Vec<(jobs::Number, NodeId)>,
    /// The build that is said to be under way, its attempt, and where.
    pub(crate) building: Option<(builds::Number, u32, NodeId)>,
    pub(crate) rollout_batch: usize,
    pub(crate) reservations: BTreeMap<Ordinal, Reservation>,
    pub(crate) scale: Option<Scale>,
    pub(crate) scaling: Option<Scaling>,
    /// Whether the autoscaler's last decision is newer than the last rollout.
    pub(crate) is_scaling_up: bool,
    /// Where the last instance ran, if the app may sleep.
    pub(crate) slept_on: Option<NodeId>,
    /// The recorded reason why replicas are pending.
    pub(crate) pending: Option<String>,
    /// The task of each run that comes from a queue.
    pub(crate) attempts: BTreeMap<jobs::Number, jobs::TaskNumber>,
    pub(crate) backlogs: Vec<Backlog>,
    /// Whether it is a service that has exited successfully, and is not restarted.
    pub(crate) is_complete: bool,
    /// If it is a service.
    pub(crate) group: Option<Group>,
    /// If it is a group.
    pub(crate) services: Option<Services>,
    /// What its rollout waits for in its group.
    pub(crate) obstacle: Option<Obstacle>,
}

/// The place of an app in a replicated database.
#[derive(Debug, Clone)]
pub(crate) struct Membership {
    pub(crate) id: addons::Id,
    pub(crate) group: addons::replication::Group,
    /// The node of each member that has data.
    pub(crate) homes: BTreeMap<Name, NodeId>,
    /// The members that have no data, and no primary to clone.
    pub(crate) empty: Vec<Name>,
    /// The nodes that the other members have, or are getting.
    pub(crate) taken: BTreeSet<NodeId>,
    /// Whether an earlier member needs a node too. Two that are placed in the same pass could get the same one.
    pub(crate) must_wait: bool,
    /// Whether this is the service app, and the primary takes its backups.
    pub(crate) has_stand_in: bool,
    /// Whether that primary also runs its other hooks.
    pub(crate) has_acting_primary: bool,
    /// Set for that primary.
    pub(crate) stands_in: Option<StandIn>,
}

impl Membership {
    fn read(view: &dyn View, app: &Name) -> Result<Option<Box<Self>>, Fault> {
        let Some((id, group)) = addons::replication::working_group(view, app)? else {
            return Ok(None);
        };
        let mut homes = BTreeMap::new();
        let mut empty = Vec::new();
        for member in &group.members {
            if addons::replication::is_empty(view, &group, member)? {
                empty.push(member.clone());
            }
            homes.extend(data::get(view, member)?.map(|data| (member.clone(), data.node)));
        }
        let mut must_wait = false;
        for earlier in group.members.iter().take_while(|it| *it != app) {
            must_wait |=
                !homes.contains_key(earlier) && apps::get(view, earlier)?.is_some_and(|row| row.running);
        }
        let taken = data::nodes_of_other_members(view, &group, app)?;
        let stand_in = StandIn::read(view, &group)?;
        Ok(Some(Box::new(Membership {
            has_stand_in: stand_in.is_some() && app == group.service(),
            has_acting_primary: stand_in.is_some() && addons::replication::acting_member(view, app)? != *app,
            stands_in: stand_in.filter(|it| it.member == *app),
            id,
            group,
            homes,
            empty,
            taken,
            must_wait,
        })))
    }
}

/// The tasks of a job that its limits allow to start next.
#[derive(Debug, Clone)]
pub(crate) struct Backlog {
    pub(crate) job: String,
    pub(crate) selector: Option<Selector>,
    /// Each with its earliest start, in that order.
    pub(crate) next: Vec<(Millis, jobs::TaskNumber)>,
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
    pub(crate) reserve: Reserve,
}

impl Demand {
    /// What this many replicas add to a node.
    pub(crate) fn usage(&self, count: usize) -> Usage {
        Usage {
            instances: count,
            limits_mib: u64::from(self.memory_mib) * count as u64,
            reserved: self.reserve.times(count as u32),
            ..Usage::default()
        }
    }
}

impl Default for Demand {
    fn default() -> Self {
        Demand {
            name: ProcessName::default(),
            replicas: 1,
            every_node: false,
            single: false,
            memory_mib: 0,
            reserve: Reserve::default(),
        }
    }
}

impl App {
    pub(crate) fn admits(&self, work: data::Work) -> bool {
        data::Activity::of(&self.directories, &self.backups).admits(work)
    }

    pub(crate) fn process(&self, name: &ProcessName) -> Cow<'_, Demand> {
        match self.processes.iter().find(|process| process.name == *name) {
            Some(process) => Cow::Borrowed(process),
            None => Cow::Owned(Demand {
                name: name.clone(),
                ..Demand::default()
            }),
        }
    }

    /// The node that has its data, and so must run it.
    pub(crate) fn home(&self) -> Option<NodeId> {
        match &self.group {
            Some(group) => group.home,
            None => self.data.as_ref().map(|data| data.node),
        }
    }

    /// Whether a replica is about to serve.
    pub(crate) fn is_starting(&self) -> bool {
        self.rollout.as_ref().is_some_and(|(_, it)| {
            it.failures == 0 && matches!(it.step, Step::Starting | Step::Checking | Step::Switching)
        })
    }

    /// Whether it is a database member that does not run. Its files may be outdated, so they make no backup.
    pub(crate) fn is_idle_member(&self) -> bool {
        self.member.is_some() && self.serving.active.is_empty() && !self.backups.holds_app()
    }

    pub(crate) fn has_stand_in(&self) -> bool {
        self.member.as_ref().is_some_and(|it| it.has_stand_in)
    }

    pub(crate) fn has_acting_primary(&self) -> bool {
        self.member.as_ref().is_some_and(|it| it.has_acting_primary)
    }

    /// The service app's backup that this member is to take. A request for its own directory comes first.
    pub(crate) fn foreign_backup(&self) -> Option<(Revision, &apps::Backup)> {
        let stand_in = self.member.as_ref()?.stands_in.as_ref()?;
        let is_free = self.admits(data::Work::Maintenance);
        Some((stand_in.asked.filter(|_| is_free)?, &stand_in.backup))
    }

    /// Whether nothing can be using its data.
    pub(crate) fn is_idle(&self) -> bool {
        self.live.is_empty() && self.runs.is_empty() && self.services.as_ref().is_none_or(|it| it.are_idle)
    }

    /// Whether a replica serves, or for a group, every service.
    pub(crate) fn serves(&self) -> bool {
        self.services
            .as_ref()
            .map_or(!self.serving.active.is_empty(), |it| it.all_serve)
    }

    pub(crate) fn may_sleep(&self) -> bool {
        self.scale.is_some_and(|scale| scale.may_sleep())
    }

    pub(crate) fn is_asleep(&self) -> bool {
        self.may_sleep() && self.scaling.as_ref().is_some_and(|scaling| scaling.replicas == 0)
    }

    /// Whether the rollout replaces this instance.
    pub(crate) fn is_leaving(&self, id: &InstanceId, row: &Instance) -> bool {
        let Some((number, rollout)) = self.rollout.as_ref().filter(|_| row.state == State::Active) else {
            return false;
        };
        match &rollout.kind {
            Kind::Add { .. } => false,
            Kind::Fill { replaces, .. } => *replaces == Some(id.ordinal),
            Kind::Replace { replaces, .. } => replaces.contains(&id.ordinal),
            Kind::Deploy { .. } | Kind::Rollback | Kind::Restart { .. } => row.rollout != *number,
        }
    }

    pub(crate) fn reserved_by(&self, ordinal: Ordinal) -> Reserve {
        self.reservations
            .get(&ordinal)
            .map(Reservation::amount)
            .unwrap_or_default()
    }

    /// The reservation that the rollout will make on its node, once the build is done.
    pub(crate) fn promised(&self) -> Option<(NodeId, Reserve)> {
        let (number, rollout) = self
            .rollout
            .as_ref()
            .filter(|(_, rollout)| rollout.instance.is_none())?;
        let node = rollout
            .node
            .filter(|_| self.delegation.is_none_or(|it| !it.is_running(*number, rollout)))?;
        Some((node, self.process(&self.next).reserve))
    }

    /// The nodes that may have work for the app.
    pub(crate) fn nodes(&self) -> BTreeSet<NodeId> {
        let mut nodes = BTreeSet::from_iter(self.live.iter().map(|(_, row)| row.node));
        nodes.extend(self.runs.iter().map(|(_, node)| *node));
        nodes.extend(self.rollout.as_ref().and_then(|(_, rollout)| rollout.node));
        nodes.extend(self.building.map(|(_, _, node)| node));
        nodes.extend(self.home());
        nodes.extend(
            self.backups
                .restoring
                .as_ref()
                .and_then(|restoring| restoring.node),
        );
        nodes
    }
}

/// `old` is an earlier state of the app, which saves reading again what cannot change.
pub(crate) fn app(view: &dyn View, name: &Name, row: &apps::App, old: Option<&App>) -> Result<App, Fault> {
    let serving = instances::serving(view, name)?.unwrap_or_default();
    let backups = data::backups(view, name)?;
    let group = Group::read(view, &row.spec)?;
    let is_held = backups.holds_app() || group.as_ref().is_some_and(|it| it.holds_services);
    let mut app = App {
        is_complete: group.is_some() && instances::is_complete(view, name)?,
        group,
        services: Services::read(view, name, &row.spec, &serving)?,
        running: row.running && !row.deleting && !is_held,
        backups,
        directories: data::directories(view, name)?,
        addon: match addons::served_by(view, name)? {
            Some(id) => addons::get(view, &id)?.map(Box::new),
            None => None,
        },
        member: Membership::read(view, name)?,
        is_external: data::is_external(view, name)?,
        backup: row.spec.backup.clone(),
        deleting: row.deleting,
        data: data::get(view, name)?,
        delegation: instances::delegation(view, name)?,
        paused: row.spec.paused,
        selector: row.spec.placement.selector(),
        spread: row.spec.placement.spread.clone(),
        rollout_batch: row.spec.rollout_batch as usize,
        scale: row.spec.scale,
        scaling: instances::scaling(view, name)?,
        pending: instances::pending(view, name)?,

        ..App::default()
    };
    if app.addon.is_some() {
        app.needs_base = data::needs_base(&data::archive(view, name)?, &app.directories, &app.backups);
        app.tries_version = matches!(app.directories.operation, Some(data::Operation::Trial { .. }))
            && data::versions(view, name)?.change().is_some();
    }
    read_instances(view, name, &serving, old, &mut app)?;
    if let Some(number) = serving.rollout
        && let Some(rollout) = instances::rollout(view, name, number)?
    {
        app.built_on = rollout_built_on(view, name, &rollout)?;
        app.next = instances::next_process(view, name, number, &rollout)?;
        app.obstacle = groups::obstacle(view, name, &row.spec, &rollout)?;
        app.rollout = Some((number, rollout));
    }
    if app.scaling.is_some() {
        let last = instances::rollout(view, name, serving.last_rollout)?.map(|rollout| rollout.requested_at);
        app.is_scaling_up = app.scaling.as_ref().map(|scaling| scaling.since) >= last;
    }
    read_jobs(view, name, &serving, &mut app)?;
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
    app.requirements = Requirements::of(&spec.as_declared(&row.spec));
    app.is_contained = spec.is_contained() || spec.is_group();
    let deployed = spec.clone();
    app.serving = serving;
    read_agent_needs(view, name, &deployed, &mut app)?;
    Ok(app)
}

/// What an outdated agent cannot do for the app. `next` is the spec that a deploy would release.
fn read_agent_needs(view: &dyn View, name: &Name, next: &apps::Spec, app: &mut App) -> Result<(), Fault> {
    let spec_of = |number| match number {
        Some(number) => Ok::<_, Fault>(releases::get(view, name, number)?.map(|release| release.spec)),
        None => Ok(None),
    };
    let rollout = app.rollout.as_ref().map(|(_, rollout)| rollout);
    // What is declared but not deployed must not keep a release from restarting.
    let released = match rollout {
        Some(it) if matches!(it.kind, Kind::Deploy { .. }) => {
            let has_new = |old: apps::Spec| {
                let mut paths = next.container.volumes.values();
                old.is_contained() && paths.any(|path| !old.container.volumes.values().any(|it| it == path))
            };
            app.adds_volume = spec_of(app.serving.release)?.is_some_and(has_new);
            None
        }
        _ => spec_of(rollout.map_or(app.serving.release, |it| it.release))?,
    };
    let started = released.as_ref().unwrap_or(next);
    app.needs_current_agent = started.needs_current_agent() || crate::addons::archives(started);
    app.needs_level_13_agent = started.needs_level_13_agent();
    // An outdated agent cannot find the primary of a replicated database.
    let own = addons::of_app(view, name)?.into_iter().map(|(id, _)| id);
    for id in own.chain(addons::shared_with(view, name)?.into_iter().map(|(id, _)| id)) {
        app.needs_current_agent |= addons::replication::get(view, &id)?.is_some_and(|it| it.group.is_some());
    }
    if let Some(node) = app.backups.restoring.as_ref().and_then(|it| it.node)
        && (app.needs_current_agent || app.directories.replay.is_some())
    {
        app.is_destination_outdated = agents::get(view, node)?.is_some_and(|it| it.is_outdated());
    }
    Ok(())
}

fn read_instances(
    view: &dyn View,
    name: &Name,
    serving: &Serving,
    old: Option<&App>,
    app: &mut App,
) -> Result<(), Fault> {
    if serving.live.is_empty() && !app.may_sleep() {
        return Ok(());
    }
    let known = old.into_iter().flat_map(|old| {
        old.live
            .iter()
            .filter_map(|(id, _)| Some(((id.ordinal, id.created), old.reservations.get(&id.ordinal)?)))
    });
    let known = BTreeMap::from_iter(known);
    let mut reserves = BTreeMap::new();
    for ((_, release, ordinal), instance) in instances::instances(view, Some(name), None, usize::MAX)?.items {
        let is_last = instance.state == State::Draining || serving.ended.last() == Some(&(release, ordinal));
        if is_last && app.may_sleep() {
            app.slept_on = Some(instance.node);
        }
        if instance.state.is_end() {
            continue;
        }
        let is_reserved = match reserves.get(&release) {
            Some(known) => *known,
            None => releases::get(view, name, release)?.is_none_or(|row| !row.spec.reserve.is_empty()),
        };
        reserves.insert(release, is_reserved);
        if is_reserved {
            let reservation = match known.get(&(ordinal, instance.created)) {
                Some(&known) => Some(known.clone()),
                None => instances::reservation(view, instance.node, name, ordinal)?,
            };
            app.reservations.extend(reservation.map(|it| (ordinal, it)));
        }
        app.live.push((
            InstanceId {
                app: name.clone(),
                release,
                ordinal,
                created: instance.created,
            },
            instance,
        ));
    }
    Ok(())
}

fn read_jobs(view: &dyn View, name: &Name, serving: &Serving, app: &mut App) -> Result<(), Fault> {
    let asleep = serving.release.filter(|_| app.is_asleep());
    if let Some(release) = serving.active.last().map(|active| active.release).or(asleep) {
        app.scheduled = schedules::scheduled(view, name, release)?.into();
    }
    let times = jobs::times(view, name)?;
    let queues = jobs::queues(view, name)?;
    app.has_job_history = times != jobs::Times::default() || queues != jobs::Queues::default();
    for number in jobs::running(view, name)? {
        app.runs
            .extend(jobs::get(view, name, number)?.map(|run| (number, run.node)));
    }
    for (job, queue) in queues.jobs {
        app.attempts.extend(&queue.running);
        let Some(release) = serving.release.filter(|_| queue.waiting > 0) else {
            continue;
        };
        let Some(declared) =
            releases::get(view, name, release)?.and_then(|mut row| row.spec.jobs.remove(&job))
        else {
            continue;
        };
        let options = declared.queue;
        let running = queue.running.len() + usize::from(times.running.contains_key(&job));
        let mut free = (options.concurrency as usize).saturating_sub(running);
        if options.rate_per_minute.is_some() {
            free = free.min(1);
        }
        let next = jobs::waiting(view, name, &job, free)?.into_iter();
        app.backlogs.push(Backlog {
            next: next
                .map(|(due, task)| (due.max(queue.next_start(&options)), task))
                .collect(),
            selector: options
                .selector
                .map(|text| Selector::parse(&text).unwrap_or_default()),
            job,
        });
    }
    Ok(())
}

fn processes(spec: &apps::Spec, serving: &instances::Serving) -> Vec<Demand> {
    let wanted = |name| {
        let process = spec.process(&name);
        Demand {
            replicas: instances::wanted(spec, serving, &name),
            every_node: process.every_node,
            single: process.is_single(),
            memory_mib: process.memory_mib.unwrap_or(0),
            reserve: spec.reserve_of(&name),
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
