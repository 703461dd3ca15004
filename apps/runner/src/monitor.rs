//! Monitors the replicas on this node: what they use, and whether they hang.
//!
//! A replica hangs if its health check fails, or if it uses no CPU time while it is paused or has a backlog of connections. Only
//! apps with `health.http_path` are probed: others may treat an empty connection as an attack.

use crate::backups::Frozen;
use crate::environment::Environment;
use crate::exposure::Exposure;
use crate::failure::show_error;
use crate::platform::Platform;
use crate::team_limits::TeamLimits;
use crate::{AssignedApp, Assignment, Link, LocalIngress, Report, Settings, health};
use onward_node::{CallError, Live, Task, Tasks, differences};
use onward_runner_drivers::{Handle, InstanceId, Registry, Stats};
use onward_statemachine::deployments;
use onward_statemachine::deployments::apps::{Name, Probe, Spec};
use onward_statemachine::deployments::instances::{Instance, State};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const NAME: &str = "health of apps";
const INTERVAL: Duration = Duration::from_secs(2);
/// How long a process may be paused.
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// The time between two successful health checks.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// What an app uses on this node.
#[derive(Debug, Clone, Copy, Default)]
pub struct Usage {
    pub memory_bytes: u64,
    /// Since the node started.
    pub cpu_ms: u64,
}

/// A started instance during one pass.
struct Replica<'a> {
    handle: Handle,
    row: &'a Instance,
    spec: Spec,
    in_rollout: bool,
}

/// What earlier passes saw of an instance.
struct History {
    cpu_ms: u64,
    /// Whether it used no CPU time between the last two passes.
    is_idle: bool,
    healthy_at: Instant,
    probed_at: Instant,
}

/// What is wrong with an instance, and for how long that is tolerated.
type Symptom = (String, Duration);

impl Replica<'_> {
    fn hang_timeout(&self) -> Option<Duration> {
        (self.spec.hung_after_s > 0).then(|| Duration::from_secs(self.spec.hung_after_s.into()))
    }

    /// No replica is probed during a rollout: if all are overloaded, they must not be taken out together.
    async fn probe(&self, domain: Option<&str>) -> Option<Symptom> {
        if !self.row.process_name.is_web() || self.spec.health.probe == Probe::Tcp || self.in_rollout {
            return None;
        }
        let timeout = self.hang_timeout()?;
        let target = health::Target::new(
            &self.handle.id().app,
            self.row.process.as_ref()?,
            &self.spec,
            domain,
        );
        let unhealthy = health::ask(&target, &self.spec.health).await.err()?;
        Some((format!("is unresponsive: {}", unhealthy.reason), timeout))
    }
}

fn replicas(assignment: &Assignment) -> Vec<Replica<'_>> {
    let mut replicas = Vec::new();
    for app in assignment.apps.values() {
        for (id, row) in &app.instances {
            if let Some(process) = &row.process {
                replicas.push(Replica {
                    handle: Handle::from_stored(id.clone(), process.clone()),
                    row,
                    spec: app.running_as(id.release),
                    in_rollout: app.rollout.is_some(),
                });
            }
        }
    }
    replicas
}

/// Narrows assignments to the apps that have processes. A static site has none between its builds and jobs.
#[derive(Default)]
struct Watched {
    all: Arc<BTreeMap<Name, Arc<AssignedApp>>>,
    with_processes: Arc<BTreeMap<Name, Arc<AssignedApp>>>,
}

impl Watched {
    fn narrow(&mut self, assignment: &Assignment) -> Assignment {
        let has_processes = |app: &&Arc<AssignedApp>| {
            let is_site = |id: &InstanceId| app.release(id.release).is_some_and(|it| it.spec.site.is_some());
            app.step.is_some()
                || !app.jobs.is_empty()
                || !app
                    .instances
                    .iter()
                    .all(|(id, row)| row.process_name.is_web() && is_site(id))
        };
        for (name, app) in differences(&self.all, &assignment.apps) {
            let apps = Arc::make_mut(&mut self.with_processes);
            match app.filter(has_processes) {
                Some(app) => apps.insert(name.clone(), Arc::clone(app)),
                None => apps.remove(name),
            };
        }
        self.all = Arc::clone(&assignment.apps);
        Assignment {
            apps: Arc::clone(&self.with_processes),
            ..assignment.clone()
        }
    }
}

pub(crate) struct Monitor {
    pub(crate) link: Arc<dyn Link>,
    pub(crate) drivers: Arc<Registry>,
    pub(crate) ingress: Arc<dyn LocalIngress>,
    pub(crate) environment: Arc<Environment>,
    pub(crate) settings: Live<Settings>,
    pub(crate) frozen: Frozen,
    pub(crate) platform: Arc<dyn Platform>,
    pub(crate) usage: Live<BTreeMap<Name, Usage>>,
}

impl Monitor {
    pub(crate) async fn run(&self, tasks: &Tasks) {
        let task = tasks.add(NAME, Vec::new());
        let mut histories = BTreeMap::new();
        let mut limits = TeamLimits::default();
        let mut exposure = Exposure::default();
        let mut watched = Watched::default();
        loop {
            let assignment = watched.narrow(&self.link.assignment());
            let mut alarms = Vec::new();
            if self.platform.isolates_apps() {
                alarms.extend(
                    limits
                        .pass(&assignment, &self.environment.teams.cgroups, &self.drivers)
                        .await,
                );
            }
            // Without access control, the ingress protects nothing.
            if self.environment.users.requires_access() {
                alarms.extend(exposure.pass(&assignment, &self.drivers).await);
            }
            task.set_alarms(alarms);
            match self
                .pass(&task, &watched.narrow(&self.link.assignment()), &mut histories)
                .await
            {
                Ok(()) if histories.is_empty() => task.set("no replicas to monitor"),
                Ok(()) if histories.len() == 1 => task.set("monitoring 1 replica"),
                Ok(()) => task.set(format!("monitoring {} replicas", histories.len())),
                Err(error) => {
                    show_error(&task, NAME, error);
                    task.set("waiting to retry");
                }
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    async fn pass(
        &self,
        task: &Task,
        assignment: &Assignment,
        histories: &mut BTreeMap<InstanceId, History>,
    ) -> Result<(), CallError> {
        let replicas = replicas(assignment);
        if replicas.is_empty() {
            self.account(assignment, &BTreeMap::new(), histories);
            return Ok(());
        }
        if let Err(error) = self.refresh_names(assignment).await {
            show_error(
                task,
                NAME,
                format!("cannot write the hosts file for internal app names: {error}"),
            );
        }
        let frozen = self.frozen.get();
        let mut handles: Vec<Handle> = replicas.iter().map(|it| it.handle.clone()).collect();
        let stats = self.drivers.stats(&handles).await;
        self.account(assignment, &stats, histories);
        handles.retain(|handle| histories[handle.id()].is_idle && stats[handle.id()].process_count > 0);
        let connections = self.drivers.connections(&handles).await;
        let domain = self.ingress.domain();
        let mut checks = Vec::new();
        for replica in &replicas {
            let id = replica.handle.id();
            let history = &histories[id];
            let mut symptom = None;
            let mut is_probed = false;
            if assignment.feature_level >= deployments::PROCESSES_FEATURE_LEVEL
                && replica.row.state == State::Active
                && stats[id].process_count > 0
                && !frozen.contains(replica.spec.data_owner(&id.app))
            {
                let has_backlog = connections.get(id).is_some_and(|it| it.has_backlog);
                symptom = self
                    .symptom(replica, &stats[id], history.is_idle, has_backlog)
                    .await;
                is_probed = symptom.is_none()
                    && (history.probed_at > history.healthy_at
                        || history.probed_at.elapsed() >= PROBE_INTERVAL);
            }
            let domain = domain.as_deref();
            checks.push(async move {
                if is_probed {
                    symptom = replica.probe(domain).await;
                }
                (replica, is_probed, symptom)
            });
        }
        for (replica, was_probed, symptom) in futures::future::join_all(checks).await {
            let id = replica.handle.id().clone();
            let history = histories.get_mut(&id).expect("every replica has stats");
            let now = Instant::now();
            if was_probed {
                history.probed_at = now;
            }
            match symptom {
                None => history.healthy_at = now,
                Some((why, tolerated)) if now - history.healthy_at >= tolerated => {
                    history.healthy_at = now;
                    // The last replica stays in service while its replacement starts.
                    if !(replica.in_rollout && replica.row.reason.is_some()) {
                        let reason = format!("instance {} ({}) {why}", id.ordinal, replica.row.process_name);
                        self.link.report(Report::InstanceUnhealthy { id, reason }).await?;
                    }
                }
                Some(_) => {}
            }
        }
        Ok(())
    }

    /// Shows new apps, and changes to the machine's own names, to running processes.
    async fn refresh_names(&self, assignment: &Assignment) -> Result<(), CallError> {
        let names = &self.environment.names;
        for app in names.outdated(assignment) {
            let user = self.environment.user(app).await?;
            names
                .write(assignment, app, &user)
                .map_err(CallError::transient)?;
        }
        Ok(())
    }

    /// Adds up what the instances use, and updates their histories.
    fn account(
        &self,
        assignment: &Assignment,
        stats: &BTreeMap<InstanceId, Stats>,
        histories: &mut BTreeMap<InstanceId, History>,
    ) {
        let mut usage = BTreeMap::clone(&self.usage.get());
        usage.retain(|app, sum| sum.cpu_ms > 0 && assignment.catalog.contains_key(app));
        for sum in usage.values_mut() {
            sum.memory_bytes = 0;
        }
        histories.retain(|id, _| stats.contains_key(id));
        let now = Instant::now();
        for (id, stats) in stats {
            let history = histories.entry(id.clone()).or_insert(History {
                cpu_ms: 0,
                is_idle: false,
                healthy_at: now,
                probed_at: now,
            });
            let sum = usage.entry(id.app.clone()).or_default();
            sum.memory_bytes += stats.memory_bytes;
            sum.cpu_ms += stats.cpu_ms.saturating_sub(history.cpu_ms);
            history.is_idle = stats.cpu_ms == history.cpu_ms;
            history.cpu_ms = stats.cpu_ms;
        }
        self.usage.set(usage);
    }

    /// Whether the runtime has run a replica's check since it passed Onward's. After a slow start, its verdict is older than that.
    async fn has_been_checked_again(&self, Replica { handle, row, .. }: &Replica<'_>) -> bool {
        let serving = Duration::from_millis(self.link.now().since(row.active_from.unwrap_or_default()));
        let check = self.drivers.health_check(handle.id()).await;
        check.is_none_or(|it| serving > it.interval + it.timeout.min(it.interval) + INTERVAL)
    }

    /// What is visible without a probe.
    async fn symptom(
        &self,
        replica: &Replica<'_>,
        stats: &Stats,
        is_idle: bool,
        has_backlog: bool,
    ) -> Option<Symptom> {
        let Replica {
            handle, row, spec, ..
        } = replica;
        let limits = self.settings.get().limits;
        let declared_mib = spec.process(&row.process_name).memory_mib;
        if let Some(why) = self
            .drivers
            .exceeded_limit(handle, stats, limits, declared_mib)
            .await
        {
            return Some((why, Duration::ZERO));
        }
        let timeout = replica.hang_timeout()?;
        if is_idle && stats.is_paused {
            return Some((
                "is unresponsive: the process was suspended by a signal".to_owned(),
                PAUSE_MAX.min(timeout),
            ));
        }
        if replica.in_rollout {
            return None;
        }
        if is_idle && has_backlog {
            return Some((
                "is unresponsive: the process is idle and is not accepting connections".to_owned(),
                timeout,
            ));
        }
        // An image's HEALTHCHECK has its own retries.
        let fails_image_check = row.process_name.is_web()
            && spec.health.probe == Probe::Tcp
            && self.drivers.is_unhealthy(handle.id()).await
            && self.has_been_checked_again(replica).await;
        fails_image_check.then(|| {
            (
                format!("is failing {}", health::command_name(spec)),
                Duration::ZERO,
            )
        })
    }
}
