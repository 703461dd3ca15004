//! Reads the desired state from the log, and the observed state from this node.

use super::act::Worker;
use super::plan::{App, Demand, Desired, InstanceRecord, Observed, Takes};
use crate::config::DriverKind;
use crate::data::DataReport;
use crate::driver::{InstanceId, Status};
use onward_node::applier::Pass;
use onward_node::{ClusterStatus, Freshness, ReadError};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::{self, State};
use onward_statemachine::deployments::nodes::Offer;
use onward_statemachine::deployments::{apps, builds, data, jobs, nodes};
use onward_statemachine::{Fault, NodeId, Revision, View, deployments, system};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// How often the machine is searched for instances that the log does not have.
const SEARCH: Duration = Duration::from_secs(10);
/// How long to wait for the latest state to be confirmed before such a search counts.
const CONFIRM: Duration = Duration::from_secs(5);
/// How often to check whether apps have written persistent data.
const LOOK: Duration = Duration::from_secs(1);
const PAGE: usize = 512;

#[derive(Debug, Default)]
pub(super) struct Observer {
    desired: Desired,
    seen: Option<Revision>,
    searched: Option<Instant>,
    looked: Option<Instant>,
    /// The instances that drain, and since when this node knows.
    draining: BTreeMap<InstanceId, Instant>,
}

impl Observer {
    /// The last change to deployments that was seen.
    pub(super) fn seen(&self) -> Option<Revision> {
        self.seen
    }

    /// Looks at the log, where it changed, and at this node.
    pub(super) async fn observe(&mut self, worker: &Worker, pass: &Pass) -> (&Desired, Observed) {
        let found = self.search(worker).await;
        self.read(worker);
        let news = self.news(worker);
        let status = worker.cluster.status();
        // The search may have outlasted the term in which the pass began.
        let (leads, now) = (pass.leads() && status.term == pass.status.term, Instant::now());
        let live = || self.desired.apps.values().flat_map(|app| &app.live);
        let draining = live().filter(|(_, instance)| instance.state == State::Draining);
        let since_when = |id| *self.draining.get(id).unwrap_or(&now);
        self.draining = draining.map(|(id, _)| (id.clone(), since_when(id))).collect();
        let mine =
            live().filter(|(_, instance)| instance.node == worker.node && instance.state == State::Active);
        let observed = Observed {
            node: worker.node,
            now: worker.proposer.now(),
            leads,
            contacts: contacts(&status, pass.led_for.unwrap_or_default().as_millis() as u64),
            lost_after_ms: worker.leases.lost_after().as_millis() as u64,
            draining_ms: self
                .draining
                .iter()
                .map(|(id, since)| (id.clone(), since.elapsed().as_millis() as u64))
                .collect(),
            statuses: mine
                .map(|(id, _)| (id.clone(), worker.driver.status(id)))
                .collect(),
            offer: (worker.reader.read(system::gate).feature_level >= deployments::FEATURE_LEVEL)
                .then(|| offer(worker)),
            news,
            found,
        };
        (&self.desired, observed)
    }

    /// Changes to the data on this machine that the log does not have yet.
    fn news(&mut self, worker: &Worker) -> BTreeMap<Name, DataReport> {
        let known = worker.reader.read(system::gate).feature_level >= data::FEATURE_LEVEL;
        if !known || self.looked.is_some_and(|at| at.elapsed() < LOOK) {
            return BTreeMap::new();
        }
        self.looked = Some(Instant::now());
        let apps = self
            .desired
            .apps
            .iter()
            .filter(|(_, app)| !app.backups.holds_app());
        let apps = apps.map(|(name, app)| (name, app.data.as_ref()));
        worker.data.news(worker.node, apps)
    }

    fn read(&mut self, worker: &Worker) {
        let seen = self.seen;
        let fresh = worker.reader.read(|view| {
            let changed = onward_statemachine::deployments::changed(view)?;
            match seen == Some(changed) {
                true => Ok(None),
                false => desired(view).map(|desired| Some((changed, desired))),
            }
        });
        if let Some((changed, desired)) = fresh {
            self.seen = Some(changed);
            self.desired = desired;
        }
    }

    /// Searches the machine. The findings count only against the latest state: this node may have been away, and not
    /// yet know of instances that it started itself.
    async fn search(&mut self, worker: &Worker) -> Vec<(InstanceId, InstanceRecord, Status)> {
        if self.searched.is_some_and(|at| at.elapsed() < SEARCH) {
            return Vec::new();
        }
        let ids = worker.driver.known();
        let node = worker.node;
        let confirming = async {
            if ids.is_empty() {
                return Ok(Vec::new());
            }
            worker.reader.barrier(Freshness::Linearizable).await?;
            let (revision, known) = worker.reader.read(|view| {
                let known = ids.iter().map(|id| known(view, node, id));
                Ok((
                    system::clock(view)?.revision,
                    known.collect::<Result<Vec<_>, _>>()?,
                ))
            });
            worker.reader.confirm_state(revision).await?;
            Ok::<_, ReadError>(known)
        };
        let Ok(Ok(known)) = tokio::time::timeout(CONFIRM, confirming).await else {
            return Vec::new();
        };
        self.searched = Some(Instant::now());
        let found = ids.into_iter().zip(known);
        found
            .map(|(id, known)| {
                let status = worker.driver.status(&id);
                (id, known, status)
            })
            .collect()
    }
}

fn known(view: &dyn View, node: NodeId, id: &InstanceId) -> Result<InstanceRecord, Fault> {
    let row = instances::instance(view, &id.app, id.release, id.ordinal)?;
    Ok(
        match row.filter(|row| row.created == id.created && row.node == node) {
            Some(row) if row.state.is_end() => InstanceRecord::Ended,
            Some(_) => InstanceRecord::Live,
            None => InstanceRecord::Unknown,
        },
    )
}

/// Reads everything that deployments desire.
fn desired(view: &dyn View) -> Result<Desired, Fault> {
    let drained = nodes::drained(view)?.into_keys().collect();
    let mut desired = Desired {
        drained,
        places: nodes::places(view)?,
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

fn app(view: &dyn View, name: &Name, row: &apps::App) -> Result<App, Fault> {
    let serving = instances::serving(view, name)?.unwrap_or_default();
    let backups = data::backups(view, name)?;
    let mut app = App {
        running: row.running && !row.deleting && !backups.holds_app(),
        backups,
        backup: row.spec.backup.clone(),
        deleting: row.deleting,
        data: data::get(view, name)?,
        paused: row.spec.paused,
        selector: row.spec.placement.selector(),
        spread: row.spec.placement.spread.clone(),
        takes: match row.spec.is_contained() && row.spec.site.is_none() {
            true => Takes::Container,
            false if row.spec.runs_processes() => Takes::Process,
            false => Takes::Nothing,
        },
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
        app.built_on = built_on(view, name, &rollout)?;
        app.next = instances::next_process(view, name, number, &rollout)?;
        app.rollout = Some((number, rollout));
    }
    if let Some(active) = serving.active.last() {
        app.scheduled = super::jobs::scheduled(view, name, active.release)?.into();
    }
    for number in jobs::times(view, name)?.running.into_values() {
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
    app.processes = processes(&instances::running_as(view, name, release)?, &serving);
    app.serving = serving;
    Ok(app)
}

fn processes(spec: &apps::Spec, serving: &instances::Serving) -> Vec<Demand> {
    let wanted = |name| {
        let process = spec.process(&name);
        Demand {
            copies: instances::wanted(spec, serving, &name),
            every_node: process.every_node,
            single: process.is_single(),
            memory_mib: process.memory_mib.unwrap_or(0),
            name,
        }
    };
    spec.process_names().into_iter().map(wanted).collect()
}

/// Where the build of a rollout was made, for this app or for the one that it is taken from.
fn built_on(view: &dyn View, app: &Name, rollout: &instances::Rollout) -> Result<Option<NodeId>, Fault> {
    if let instances::Kind::Deploy { spec: Some(spec), .. } = &rollout.kind
        && let Some(taken) = &spec.lineage.taken
    {
        return super::artifacts::built_on(view, &taken.app, &taken.inputs);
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

/// The resources that this node offers to apps.
fn offer(worker: &Worker) -> Offer {
    let info = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let total = info.lines().find_map(|line| line.strip_prefix("MemTotal:"));
    let kib = total.and_then(|total| total.trim().strip_suffix(" kB")?.parse::<u64>().ok());
    Offer {
        containers: worker.images.are_here(),
        processes: worker.runs != DriverKind::Docker,
        memory_mib: u32::try_from(kib.unwrap_or(0) / 1024).unwrap_or(u32::MAX),
    }
}

/// How long each member has been silent. A leader has not heard from anyone before it led.
fn contacts(status: &ClusterStatus, leads_ms: u64) -> BTreeMap<NodeId, u64> {
    let members = status.members.iter().map(|member| {
        let silent_ms = match member.last_contact_ms {
            _ if member.id == status.node => 0,
            Some(ms) => ms.min(leads_ms),
            None => leads_ms,
        };
        (member.id, silent_ms)
    });
    members.collect()
}
