//! Routes calls to the driver that owns an instance.
//!
//! The owner is chosen by capability when the instance starts. After a restart, each driver lists its own instances. A directory
//! that no driver claims, left by an interrupted start or a stopped site, is still listed so that the runner removes it.

use crate::shutdown::HALTED;
use crate::{
    Activity, Connections, Driver, DriverError, Exec, ExecTarget, Handle, HealthCheck, InstanceId, Order,
    Paused, ProgramKind, Stats, Status, WITH_CLUSTER, local,
};
use futures::stream::{self, BoxStream, StreamExt};
use onward_node::{Piece, RunningCommand, Start};
use onward_runner_host::data::AddedVolumes;
use onward_runner_host::instance::instances_in;
use onward_runner_host::limits::AppLimits;
use onward_runner_host::logs::{TAIL_BYTES, with_tail};
use onward_statemachine::deployments::apps::Name;
use std::collections::{BTreeMap, BTreeSet};
use std::future::{pending, ready};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{OnceCell, RwLock};

/// How often [`Registry::wait`] checks the status, in case it missed an exit event.
const RECHECK: Duration = Duration::from_millis(500);
/// How many lines are searched for output to quote, since blank lines are skipped.
const TAIL_LINES: u64 = 500;
/// Bounds that search, since an app may write faster than the node reads.
const TAIL_PIECES_MAX: usize = 256;

/// The drivers of a node. Undocumented methods forward to the [`Driver`] method of the same name.
pub struct Registry {
    /// Contains the directories of instances.
    directory: PathBuf,
    drivers: Vec<Arc<dyn Driver>>,
    /// Indexes into `drivers`.
    owners: Mutex<BTreeMap<InstanceId, usize>>,
    recovered: OnceCell<()>,
    /// For each app, shared while a command starts, and exclusive while its commands are paused.
    gates: Mutex<BTreeMap<Name, Arc<RwLock<()>>>>,
}

impl Registry {
    pub fn new(directory: PathBuf, drivers: Vec<Arc<dyn Driver>>) -> Self {
        Registry {
            directory,
            drivers,
            owners: Mutex::default(),
            recovered: OnceCell::new(),
            gates: Mutex::default(),
        }
    }

    fn owners(&self) -> MutexGuard<'_, BTreeMap<InstanceId, usize>> {
        self.owners.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Every call waits for this, so that recovery cannot kill a new command and no running instance appears absent.
    async fn recover(&self) {
        let recover = || async {
            for driver in &self.drivers {
                driver.recover().await;
            }
            self.discover().await;
        };
        self.recovered.get_or_init(recover).await;
    }

    /// Lists the instances of all drivers and records their owners.
    async fn discover(&self) -> BTreeSet<InstanceId> {
        let mut all = BTreeSet::new();
        for (index, driver) in self.drivers.iter().enumerate() {
            for id in driver.instances().await {
                self.owners().entry(id.clone()).or_insert(index);
                all.insert(id);
            }
        }
        all
    }

    async fn owner(&self, id: &InstanceId) -> Option<&dyn Driver> {
        self.recover().await;
        self.owners().get(id).map(|index| &*self.drivers[*index])
    }

    /// Groups handles by the index of their owner.
    async fn by_owner(&self, handles: &[Handle]) -> BTreeMap<usize, Vec<Handle>> {
        self.recover().await;
        let mut groups: BTreeMap<usize, Vec<Handle>> = BTreeMap::new();
        for handle in handles {
            if let Some(index) = self.owners().get(handle.id()) {
                groups.entry(*index).or_default().push(handle.clone());
            }
        }
        groups
    }

    /// Also selects an unavailable driver, whose own error explains what is missing.
    fn select(&self, kind: ProgramKind) -> Result<usize, DriverError> {
        let index = self
            .drivers
            .iter()
            .position(|driver| driver.capabilities().program == kind);
        index.ok_or(DriverError::Unsupported(kind))
    }

    /// Whether new instances of this kind may be placed on this node.
    pub fn can_run(&self, kind: ProgramKind) -> bool {
        self.select(kind)
            .is_ok_and(|index| self.drivers[index].capabilities().is_available)
    }

    /// Does the background work of all drivers. Never returns.
    pub async fn run(&self) {
        self.recover().await;
        futures::future::join_all(self.drivers.iter().map(|driver| driver.run())).await;
        pending::<()>().await;
    }

    pub async fn rotate_logs(&self) {
        self.recover().await;
        let has_output = |index: usize| self.drivers[index].capabilities().program != ProgramKind::Site;
        let ids = Vec::from_iter(
            self.owners()
                .iter()
                .filter(|(_, index)| has_output(**index))
                .map(|(id, _)| id.clone()),
        );
        local::rotate_logs(&self.directory, ids).await;
    }

    pub async fn start(&self, order: Order) -> Result<Status, DriverError> {
        self.recover().await;
        let id = order.id.clone();
        let index = self.select(order.program.kind())?;
        // Recorded first, so that a cancelled start can be stopped.
        self.owners().insert(id.clone(), index);
        let driver = &self.drivers[index];
        let started = driver.start(order).await;
        // An instance that nobody lists would never be forgotten.
        if started.is_err() && !driver.instances().await.contains(&id) {
            self.owners().remove(&id);
        }
        started
    }

    pub async fn status(&self, id: &InstanceId) -> Status {
        let Some(driver) = self.owner(id).await else {
            return Status::Absent;
        };
        match driver.status(id).await {
            Status::Exited { .. } if id.home(&self.directory).join(HALTED).exists() => Status::Exited {
                reason: WITH_CLUSTER.to_owned(),
            },
            status => status,
        }
    }

    pub async fn stop(&self, id: &InstanceId, grace: Duration) -> Result<(), DriverError> {
        if self.owner(id).await.is_none() {
            // Success promises that nothing is running, so it must not rely on an old listing.
            self.discover().await;
        }
        match self.owner(id).await {
            Some(driver) => driver.stop(id, grace).await,
            None => Ok(()),
        }
    }

    /// Tells the next `stop` which paths of the instance to keep.
    pub fn note_added_volumes(&self, id: &InstanceId, added: &AddedVolumes) -> std::io::Result<()> {
        added.write(&id.home(&self.directory))
    }

    /// Whether the stop of an instance has added the files of earlier instances to a volume.
    pub fn has_recovered(&self, id: &InstanceId, volume: &str) -> bool {
        AddedVolumes::has_recovered(&id.home(&self.directory), volume)
    }

    /// Tells the next `stop` to copy the files that the instance has created to `destination`.
    pub fn request_unsaved_files(&self, id: &InstanceId, destination: &std::path::Path) {
        onward_runner_host::data::UnsavedFiles::request(&id.home(&self.directory), destination);
    }

    pub async fn forget(&self, id: &InstanceId) {
        match self.owner(id).await {
            Some(driver) => driver.forget(id).await,
            None => local::remove_directory(&self.directory, id).await,
        }
        self.owners().remove(id);
    }

    /// Every instance that a driver owns or that has a directory, in order.
    pub async fn instances(&self) -> Vec<InstanceId> {
        self.recover().await;
        let mut all = self.discover().await;
        let directory = self.directory.clone();
        all.extend(local::blocking(move || instances_in(&directory)).await);
        all.into_iter().collect()
    }

    /// The exits of all drivers. The stream never ends.
    pub fn exits(&self) -> BoxStream<'static, InstanceId> {
        stream::select_all(self.drivers.iter().map(|driver| driver.exits()))
            .chain(stream::pending())
            .boxed()
    }

    /// Waits until an instance is not running, and returns its status.
    pub async fn wait(&self, id: &InstanceId) -> Status {
        let mut exits = self.exits().filter(|exited| ready(exited == id));
        loop {
            let status = self.status(id).await;
            if !matches!(status, Status::Running(_)) {
                return status;
            }
            let _ = tokio::time::timeout(RECHECK, exits.next()).await;
        }
    }

    pub async fn logs(&self, id: &InstanceId, start: Start) -> BoxStream<'static, Piece> {
        match self.owner(id).await {
            Some(driver) => driver.logs(id, start),
            None => local::logs(&self.directory, id, start),
        }
    }

    /// Appends the last output of an instance to the description of a failure.
    pub async fn with_output(&self, how: &str, id: &InstanceId) -> String {
        let mut pieces = self.logs(id, Start::Last(TAIL_LINES)).await.take(TAIL_PIECES_MAX);
        let mut tail = Vec::new();
        while let Some(piece) = pieces.next().await {
            tail.extend(piece.bytes);
            tail.drain(..tail.len().saturating_sub(TAIL_BYTES));
        }
        with_tail(how, &tail)
    }

    pub async fn append_log(&self, id: &InstanceId, text: &str) {
        if let Some(driver) = self.owner(id).await {
            driver.append_log(id, text).await;
        }
    }

    pub async fn exec(&self, exec: Exec) -> Result<RunningCommand, DriverError> {
        self.recover().await;
        let driver = match &exec.target {
            ExecTarget::Beside(id) => self
                .owner(id)
                .await
                .ok_or_else(|| DriverError::Gone { id: id.clone() })?,
            ExecTarget::Alone { program, .. } => {
                let kind = match program.kind() {
                    // The command runs in a copy of the site's tree.
                    ProgramKind::Site => ProgramKind::Tree,
                    kind => kind,
                };
                &*self.drivers[self.select(kind)?]
            }
        };
        if !driver.capabilities().exec {
            return Err(DriverError::NoProcess);
        }
        let _starting = self.gate(exec.target.app()).read_owned().await;
        driver.exec(exec).await
    }

    fn gate(&self, app: &Name) -> Arc<RwLock<()>> {
        let mut gates = self
            .gates
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        gates.retain(|_, gate| Arc::strong_count(gate) > 1);
        Arc::clone(gates.entry(app.clone()).or_default())
    }

    /// Pauses the commands of these apps, and holds back new ones, until the result is dropped.
    pub async fn pause_commands(&self, apps: &BTreeSet<Name>) -> Result<Paused, DriverError> {
        let (mut gates, mut processes) = (Vec::new(), Vec::new());
        for app in apps {
            gates.push(self.gate(app).write_owned().await);
            processes.extend(self.drivers.iter().flat_map(|driver| driver.commands(app)));
        }
        let paused = if processes.is_empty() {
            None
        } else {
            Some(crate::local::pause(processes).await?)
        };
        Ok(Paused::new((paused, gates)))
    }

    /// Has an entry for every handle, with zeros if the instance cannot be measured.
    pub async fn stats(&self, handles: &[Handle]) -> BTreeMap<InstanceId, Stats> {
        let mut all = defaults(handles);
        for (index, handles) in self.by_owner(handles).await {
            all.extend(self.drivers[index].stats(handles).await);
        }
        all
    }

    /// Has an entry for every handle.
    pub async fn connections(&self, handles: &[Handle]) -> BTreeMap<InstanceId, Connections> {
        let mut all = defaults(handles);
        for (index, handles) in self.by_owner(handles).await {
            all.extend(self.drivers[index].connections(handles).await);
        }
        all
    }

    pub async fn is_in_use(&self, handle: &Handle) -> bool {
        match self.owner(handle.id()).await {
            Some(driver) => driver.is_in_use(handle).await,
            None => false,
        }
    }

    /// Describes the limit that an instance exceeds, as the end of a sentence about the instance.
    pub async fn exceeded_limit(
        &self,
        handle: &Handle,
        stats: &Stats,
        limits: AppLimits,
        declared_mib: Option<u32>,
    ) -> Option<String> {
        let count = stats.process_count;
        if count > limits.pids as usize {
            return Some(format!(
                "has too many processes: {count} (maximum {}, set by `apps.pids_max`)",
                limits.pids
            ));
        }
        let mib = u64::from(limits.memory_for(declared_mib)?);
        let driver = self.owner(handle.id()).await?;
        if driver.capabilities().limits_memory || stats.memory_bytes >> 20 <= mib {
            return None;
        }
        let used = driver.exact_memory_bytes(handle).await? >> 20;
        (used > mib).then(|| format!("exceeded its memory limit: {used} MiB in use (maximum {mib} MiB)"))
    }

    pub async fn layer_bytes(&self, id: &InstanceId) -> Option<u64> {
        self.owner(id).await?.layer_bytes(id).await
    }

    pub async fn activity(&self, id: &InstanceId) -> Activity {
        match self.owner(id).await {
            Some(driver) => driver.activity(id).await,
            None => Activity::default(),
        }
    }

    pub async fn pause(&self, handles: &[Handle]) -> Result<Paused, DriverError> {
        let mut guards = Vec::new();
        for (index, handles) in self.by_owner(handles).await {
            guards.push(self.drivers[index].pause(handles).await?);
        }
        Ok(Paused::new(guards))
    }

    pub async fn resume(&self, handle: &Handle) {
        if let Some(driver) = self.owner(handle.id()).await {
            driver.resume(handle).await;
        }
    }

    pub async fn health_check(&self, id: &InstanceId) -> Option<HealthCheck> {
        self.owner(id).await?.health_check(id).await
    }

    pub async fn is_unhealthy(&self, id: &InstanceId) -> bool {
        match self.owner(id).await {
            Some(driver) => driver.is_unhealthy(id).await,
            None => false,
        }
    }
}

fn defaults<T: Default>(handles: &[Handle]) -> BTreeMap<InstanceId, T> {
    handles
        .iter()
        .map(|handle| (handle.id().clone(), T::default()))
        .collect()
}
