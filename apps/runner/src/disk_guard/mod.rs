//! Keeps apps, jobs and builds from filling a disk, and teams within their disk quotas.
//!
//! The guard polls, so it works on any file system. It measures directories only while a file system is close to its reserve, and
//! those of teams with a quota. In a shortage it stops the writer that has grown most, and leaves the others running.

mod growth;
mod kernel;
mod survey;
mod writers;

pub(crate) use writers::{Writer, Writers, stop_when};

use crate::failure::show_error;
use crate::{Assignment, Link, Report, Settings, TeamPolicy};
use growth::Baseline;
use kernel::KernelLimits;
use onward_node::alarms::HostAlarm;
use onward_node::{DiskReport, FileSystemUsage, Live, Task, Tasks};
use onward_runner_builds::Images;
use onward_runner_drivers::{InstanceId, Registry};
use onward_runner_host::data::Store;
use onward_runner_host::disk::{FileSystem, Space};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::nodes::DISKS_FEATURE_LEVEL;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use survey::{Entry, Survey};
use tokio::time::{Instant, sleep, timeout};
use writers::Block;

const NAME: &str = "disk guard";
const INTERVAL: Duration = Duration::from_secs(1);
/// The interval while a file system is filling up.
const FAST_INTERVAL: Duration = Duration::from_millis(250);
/// A file system counts as filling up if it would reach its reserve within this many passes.
const LOOKAHEAD: u64 = 40;
/// Otherwise, the guard pauses this many times as long as it has measured.
const PAUSE_FACTOR: u32 = 20;
/// How long the guard waits for the container runtime or the leader, either of which a full disk may have stalled.
const PATIENCE: Duration = Duration::from_secs(2);
const RUNTIME_INTERVAL: Duration = Duration::from_secs(60);
const STOP_GRACE: Duration = Duration::from_millis(500);
/// How long the alarm about a stopped app stays after the shortage.
const ALARM_TIME: Duration = Duration::from_secs(60);
const MIB: u64 = 1 << 20;
/// On a small disk, less would stop an app for its ordinary work.
const ALLOWANCE_MIN: u64 = 4 * MIB;
const ALLOWANCE_INODES_MIN: u64 = 100;

/// What can run out.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Resource {
    Device(u64),
    Quota(String),
}

impl Resource {
    fn entries<'a>(&self, survey: &'a Survey) -> Vec<(&'a PathBuf, &'a Entry)> {
        let is_charged = |(_, entry): &(_, &Entry)| match self {
            Resource::Device(device) => entry.device == *device,
            Resource::Quota(team) => entry.team == *team,
        };
        survey.iter().filter(is_charged).collect()
    }
}

struct Shortage {
    /// Completes "stopped, because".
    reason: String,
    /// How much all writers together may still grow.
    allowance: Space,
}

struct Disk {
    path: PathBuf,
    now: FileSystem,
    reserve: Space,
    is_short: bool,
    is_filling: bool,
}

/// An app that the guard has stopped.
struct Stopped {
    resource: Resource,
    block: Block,
    /// When its shortage was last seen.
    short_at: Instant,
}

#[derive(Default)]
struct State {
    disks: BTreeMap<u64, Disk>,
    data_device: Option<u64>,
    runtime_directory: Option<(Option<PathBuf>, Instant)>,
    baselines: BTreeMap<Resource, Baseline>,
    stopped: BTreeMap<Name, Stopped>,
    next_survey: Option<Instant>,
    survey: Survey,
    reported_full: Option<bool>,
    kernel: KernelLimits,
}

pub(crate) struct DiskGuard {
    pub(crate) link: Arc<dyn Link>,
    pub(crate) drivers: Arc<Registry>,
    pub(crate) images: Images,
    pub(crate) store: Store,
    pub(crate) directory: PathBuf,
    /// Whether the file system of `directory` has a Raft log.
    pub(crate) is_server: bool,
    pub(crate) first_uid: u32,
    pub(crate) settings: Live<Settings>,
    pub(crate) policy: Live<TeamPolicy>,
    pub(crate) writers: Arc<Writers>,
    pub(crate) report: Live<DiskReport>,
}

impl DiskGuard {
    pub(crate) async fn run(&self, tasks: &Tasks) {
        let task = tasks.add(NAME, Vec::new());
        let mut state = State::default();
        loop {
            self.pass(&task, &mut state).await;
            let is_filling = state.disks.values().any(|disk| disk.is_filling);
            sleep(if is_filling { FAST_INTERVAL } else { INTERVAL }).await;
        }
    }

    async fn pass(&self, task: &Task, state: &mut State) {
        let (assignment, policy) = (self.link.assignment(), self.policy.get());
        self.measure_disks(state).await;
        let devices = state.disks.keys().copied().collect();
        state
            .kernel
            .update(devices, &assignment, &policy, self.first_uid)
            .await;
        let is_filling = state.disks.values().any(|disk| disk.is_filling);
        let is_due = is_filling || state.next_survey.is_none_or(|next| Instant::now() >= next);
        if is_due {
            let began = Instant::now();
            state.survey = self.survey(state, &assignment, &policy).await;
            state.next_survey = Some(Instant::now() + began.elapsed() * PAUSE_FACTOR);
        }
        let mut usage: BTreeMap<String, u64> = BTreeMap::new();
        for entry in state
            .survey
            .values()
            .filter(|it| policy.disk_mib_of(&it.team).is_some())
        {
            *usage.entry(entry.team.clone()).or_default() += entry.space.bytes;
        }
        let mut shortages = BTreeMap::new();
        let mut alarms = Vec::new();
        for (device, disk) in state.disks.iter().filter(|(_, disk)| disk.is_short) {
            shortages.insert(Resource::Device(*device), disk.shortage());
            alarms.push(disk.alarm(&state.survey));
        }
        let mut over_quota = BTreeMap::new();
        for (team, bytes) in &usage {
            if let Some(limit_mib) = policy
                .disk_mib_of(team)
                .filter(|mib| *bytes > mib.saturating_mul(MIB))
            {
                let shortage = quota_shortage(team, limit_mib);
                over_quota.insert(team.clone(), shortage.reason.clone());
                shortages.insert(Resource::Quota(team.clone()), shortage);
                alarms.push(HostAlarm::TeamOutOfDisk {
                    team: team.clone(),
                    limit_mib,
                });
            }
        }
        self.writers.over_quota.set(over_quota);
        if is_due {
            self.enforce(state, &assignment, &shortages, usage.keys()).await;
        }
        alarms.extend(
            state
                .stopped
                .iter()
                .map(|(app, stopped)| HostAlarm::WriterStopped {
                    app: app.clone(),
                    reason: stopped.block.reason.clone(),
                }),
        );
        task.set_alarms(alarms);
        task.set(if shortages.is_empty() {
            "there is enough space"
        } else {
            "space is short"
        });
        self.report.set(DiskReport {
            file_systems: state
                .disks
                .values()
                .map(|disk| disk.usage(&state.kernel, state.data_device))
                .collect(),
            team_bytes: usage,
        });
        let is_full = state.disks.values().any(|disk| disk.is_short);
        if assignment.feature_level >= DISKS_FEATURE_LEVEL && state.reported_full != Some(is_full) {
            match timeout(PATIENCE, self.link.report(Report::Disk { is_full })).await {
                Ok(Ok(_)) => state.reported_full = Some(is_full),
                Ok(Err(error)) => show_error(task, NAME, error),
                Err(_) => state.reported_full = None,
            }
        }
    }

    async fn measure_disks(&self, state: &mut State) {
        if state
            .runtime_directory
            .as_ref()
            .is_none_or(|(_, at)| at.elapsed() > RUNTIME_INTERVAL)
        {
            let directory = timeout(PATIENCE, self.images.folder()).await.ok().flatten();
            // The runtime may be on another machine.
            state.runtime_directory = Some((directory.filter(|it| it.exists()), Instant::now()));
        }
        let runtime = state
            .runtime_directory
            .as_ref()
            .and_then(|(directory, _)| directory.clone());
        let paths = [self.directory.clone(), self.store.directory().to_owned()]
            .into_iter()
            .chain(runtime);
        let paths = Vec::from_iter(paths);
        let measure = move || {
            Vec::from_iter(
                paths
                    .into_iter()
                    .filter_map(|it| Some((FileSystem::of(&it)?, it))),
            )
        };
        let measured = tokio::task::spawn_blocking(measure).await.unwrap_or_default();
        let earlier = std::mem::take(&mut state.disks);
        for (now, path) in measured {
            if path == self.store.directory() {
                state.data_device = Some(now.device);
            }
            let has_log = self.is_server && path == self.directory;
            let reserve = reserve(now.total, has_log, self.settings.get().disk_reserve_mib);
            let disk = Disk::new(path, now, reserve, earlier.get(&now.device));
            state.disks.entry(now.device).or_insert(disk);
        }
    }

    async fn survey(&self, state: &State, assignment: &Arc<Assignment>, policy: &Arc<TeamPolicy>) -> Survey {
        let is_whole = state.disks.values().any(|disk| disk.is_filling || disk.is_short);
        if !is_whole && !policy.has_disk_quotas() {
            return Survey::new();
        }
        let policy = Arc::clone(policy);
        let is_wanted = move |team: &str| is_whole || policy.disk_mib_of(team).is_some();
        let mut survey = Survey::new();
        let runtime = state
            .runtime_directory
            .as_ref()
            .and_then(|(directory, _)| directory.as_ref());
        let runtime = runtime.and_then(|directory| Some((directory, FileSystem::of(directory)?)));
        if let Some((directory, disk)) = runtime {
            for id in assignment.apps.values().flat_map(|app| app.instances.keys()) {
                let team = assignment.team_name(&id.app);
                if is_wanted(team)
                    && let Ok(Some(bytes)) = timeout(PATIENCE, self.drivers.layer_bytes(id)).await
                {
                    let entry = Entry {
                        writer: Writer::App(id.app.clone()),
                        team: team.to_owned(),
                        device: disk.device,
                        space: Space { bytes, inodes: 0 },
                    };
                    survey.insert(directory.join(id.to_string()), entry);
                }
            }
        }
        let (directory, store, first_uid) = (self.directory.clone(), self.store.clone(), self.first_uid);
        let assignment = Arc::clone(assignment);
        let measure = move || survey::survey(&directory, &store, &assignment, first_uid, is_wanted);
        survey.extend(tokio::task::spawn_blocking(measure).await.unwrap_or_default());
        if let Some((directory, disk)) = runtime.filter(|_| is_whole) {
            let explained = survey.values().filter(|it| it.device == disk.device);
            let entry = Entry {
                writer: Writer::ImageBuilds,
                team: String::new(),
                device: disk.device,
                space: disk
                    .total
                    .minus(disk.free)
                    .minus(explained.map(|it| it.space).sum()),
            };
            survey.insert(directory.clone(), entry);
        }
        survey
    }

    async fn enforce(
        &self,
        state: &mut State,
        assignment: &Assignment,
        shortages: &BTreeMap<Resource, Shortage>,
        teams: impl Iterator<Item = &String>,
    ) {
        let active = self.active_writers(assignment);
        let devices = state.disks.keys().copied().map(Resource::Device);
        let resources = Vec::from_iter(devices.chain(teams.cloned().map(Resource::Quota)));
        state.baselines.retain(|resource, _| resources.contains(resource));
        let mut replicas = Vec::new();
        for resource in resources {
            let entries = resource.entries(&state.survey);
            let baseline = state.baselines.entry(resource.clone()).or_default();
            let Some(Shortage { reason, allowance }) = shortages.get(&resource) else {
                *baseline = Baseline::of(&entries);
                continue;
            };
            let Some(culprit) = baseline.culprit(&entries, &active, *allowance) else {
                continue;
            };
            tracing::warn!(writer = ?culprit, reason, "stopping a writer");
            let mut reason = reason.clone();
            if matches!(culprit, Writer::Tmp(_)) {
                reason.push_str(" (the new files are in the team's /tmp)");
            }
            let apps = match culprit {
                Writer::App(app) => {
                    let services = assignment
                        .users_of(&app)
                        .map(|(name, _)| name.clone())
                        .filter(|name| *name != app);
                    services.chain([app.clone()]).collect()
                }
                Writer::Tmp(team) => users_of_tmp(assignment, &active, &team),
                Writer::Builds(_) | Writer::ImageBuilds => {
                    self.writers.stop(&culprit, &reason);
                    continue;
                }
            };
            // Commands go first. If a replica is the writer, the app is the culprit again soon.
            let commands = apps
                .iter()
                .filter(|app| self.writers.stop(&Writer::App((*app).clone()), &reason));
            let with_commands = Vec::from_iter(commands.cloned());
            let has_replicas = with_commands.is_empty();
            for app in if has_replicas { apps } else { with_commands } {
                let was_stopped = self.writers.check_replica(&app).is_err();
                let stopped = Stopped {
                    resource: resource.clone(),
                    block: Block {
                        reason: reason.clone(),
                        has_replicas: has_replicas || was_stopped,
                    },
                    short_at: Instant::now(),
                };
                if let Some(assigned) = assignment.apps.get(&app).filter(|_| has_replicas) {
                    replicas.extend(assigned.instances.keys().map(|id| (id, reason.clone())));
                }
                state.stopped.insert(app, stopped);
            }
        }
        let mut blocked = BTreeMap::new();
        state.stopped.retain(|app, stopped| {
            if shortages.contains_key(&stopped.resource) {
                stopped.short_at = Instant::now();
                blocked.insert(app.clone(), stopped.block.clone());
            }
            stopped.short_at.elapsed() < ALARM_TIME && assignment.catalog.contains_key(app)
        });
        self.writers.blocked.set(blocked);
        futures::future::join_all(replicas.iter().map(|(id, reason)| self.stop_replica(id, reason))).await;
    }

    /// What can be stopped. A restore is the node's own work.
    fn active_writers(&self, assignment: &Assignment) -> BTreeSet<Writer> {
        let mut active = BTreeSet::from_iter(self.writers.with_work());
        for (name, app) in assignment.apps.iter() {
            let is_restoring = assignment.catalog.get(name).is_some_and(|it| it.is_restoring);
            if !app.instances.is_empty() && app.declared.site.is_none() && !is_restoring {
                active.insert(Writer::App(name.clone()));
            }
            if active.contains(&Writer::App(name.clone())) {
                active.insert(Writer::App(assignment.data_owner(name).clone()));
            }
        }
        let teams = active.iter().filter_map(|writer| match writer {
            Writer::App(app) => Some(Writer::Tmp(assignment.team_name(app).to_owned())),
            _ => None,
        });
        active.extend(Vec::from_iter(teams));
        active
    }

    async fn stop_replica(&self, id: &InstanceId, reason: &str) {
        self.drivers
            .append_log(id, &format!("\nonward: stopped, because {reason}\n"))
            .await;
        if let Err(error) = self.drivers.stop(id, STOP_GRACE).await {
            tracing::warn!(instance = %id, %error, "cannot stop a replica that fills the disk");
        }
    }
}

/// The active apps that can write to a team's `/tmp`.
fn users_of_tmp(assignment: &Assignment, active: &BTreeSet<Writer>, team: &str) -> Vec<Name> {
    let apps = active.iter().filter_map(|writer| match writer {
        Writer::App(app) => Some(app),
        _ => None,
    });
    let is_contained = |app: &Name| assignment.apps.get(app).is_some_and(|it| it.is_contained);
    apps.filter(|app| assignment.team_name(app) == team && !is_contained(app))
        .cloned()
        .collect()
}

/// The free space below which a file system is short. Next to a Raft log, writers must stop before the server refuses writes.
fn reserve(total: Space, has_log: bool, set_mib: Option<u64>) -> Space {
    let bytes = match set_mib {
        Some(0) => return Space::default(),
        Some(mib) => mib.saturating_mul(MIB),
        None if has_log => onward_node::default_disk_reserve(total.bytes) / 2 * 3,
        None => (total.bytes / 10).min(1 << 30),
    };
    Space {
        bytes,
        inodes: (total.inodes / 5).min(200_000),
    }
}

fn quota_shortage(team: &str, limit_mib: u64) -> Shortage {
    Shortage {
        reason: format!(
            "team `{team}` has exceeded its disk quota ({limit_mib} MiB on each node); delete files with `onward run`, or ask an \
             operator for a higher quota"
        ),
        allowance: Space {
            bytes: (limit_mib / 20).clamp(1, 256) * MIB,
            inodes: u64::MAX,
        },
    }
}

impl Disk {
    fn new(path: PathBuf, now: FileSystem, reserve: Space, earlier: Option<&Disk>) -> Self {
        // The margin keeps a disk near its reserve from changing state in every pass.
        let limit = if earlier.is_some_and(|it| it.is_short) {
            reserve.scaled(9, 8)
        } else {
            reserve
        };
        let used = earlier.map(|it| it.now.free.minus(now.free)).unwrap_or_default();
        let expected = now.free.minus(used.scaled(LOOKAHEAD, 1));
        Disk {
            is_short: limit.exceeds(now.free),
            is_filling: used.exceeds(reserve.scaled(1, 1000)) && reserve.exceeds(expected),
            path,
            now,
            reserve,
        }
    }

    fn shortage(&self) -> Shortage {
        let lacks_inodes = self.now.free.inodes < self.reserve.scaled(9, 8).inodes;
        let what = if lacks_inodes {
            "nearly out of inodes"
        } else {
            "nearly full"
        };
        let mut allowance = self.reserve.scaled(1, 12);
        allowance.bytes = allowance.bytes.max(ALLOWANCE_MIN);
        allowance.inodes = allowance.inodes.max(ALLOWANCE_INODES_MIN);
        if self.now.total.inodes == 0 {
            allowance.inodes = u64::MAX;
        }
        Shortage {
            reason: format!(
                "the node's disk is {what}, and this was its largest writer; delete files with `onward run`, or \
                 old copies of the data with `onward app data delete`"
            ),
            allowance,
        }
    }

    fn alarm(&self, survey: &Survey) -> HostAlarm {
        let largest = survey
            .iter()
            .filter(|(_, it)| it.device == self.now.device && it.writer != Writer::ImageBuilds);
        let largest = largest
            .max_by_key(|(_, it)| it.space.bytes)
            .filter(|(_, it)| it.space.bytes >= MIB);
        HostAlarm::DiskNearlyFull {
            largest: largest.map(|(path, it)| (path.display().to_string(), it.space.bytes / MIB)),
            directory: self.path.display().to_string(),
            free_mib: self.now.free.bytes / MIB,
            free_inodes: (self.now.total.inodes > 0).then_some(self.now.free.inodes),
        }
    }

    fn usage(&self, kernel: &KernelLimits, data_device: Option<u64>) -> FileSystemUsage {
        FileSystemUsage {
            directory: self.path.display().to_string(),
            free_bytes: self.now.free.bytes,
            total_bytes: self.now.total.bytes,
            reserve_bytes: self.reserve.bytes,
            free_inodes: self.now.free.inodes,
            total_inodes: self.now.total.inodes,
            is_nearly_full: self.is_short,
            has_kernel_quotas: kernel.applies_to(self.now.device),
            has_app_data: data_device == Some(self.now.device),
        }
    }
}
