//! The container driver: an instance is a container, which outlives this node's process and the engine's.
//!
//! The name of a container says which instance it is, so that an engine makes it once; its labels say which node's it is.
//! Containers without these labels are never touched. Each app or group has a network of its own. Its instances listen there, where
//! only this machine reaches them.
//!
//! The state of containers is polled from the engine and cached: an engine that is silent for a while ends nothing. The
//! folder of an instance has its output, and a record, so that the same holds when the node starts.

mod created_files;
pub mod declared;
mod driver;
mod engine;
mod exec;
mod networks;
mod options;
mod output;
pub(crate) mod shell;
mod start;
mod unsaved_files;
mod volumes;

pub use engine::{Engine, EngineError};
pub use options::Setup;
pub use start::Contained;
pub use volumes::{close_forgotten, export};

use crate::tracker::Tracker;
use crate::{DriverError, Handle, HealthCheck, InstanceId, Status};
use bollard::models::ContainerState;
use bollard::query_parameters::{RemoveContainerOptionsBuilder, StopContainerOptionsBuilder};
use ipnet::Ipv4Net;
use onward_node::Live;
use onward_runner_host::data::{Store, UnsavedFiles};
use onward_runner_host::files::write_durably;
use onward_runner_host::instance::instances_in;
use onward_runner_host::logs::with_output;
use onward_runner_host::processes::{self, Pid};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::Process;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The label with the scope of a node and the id of an instance.
const INSTANCE: &str = "onward.instance";
/// The label with the scope alone.
const SCOPE: &str = "onward.node";
const RECORD: &str = "container.json";
/// The polling intervals: while the engine runs something, and otherwise.
const LOOK: Duration = Duration::from_millis(500);
const LOOK_IDLE: Duration = Duration::from_secs(10);
/// The time beyond a container's grace period that an engine may take to stop it.
const STOP: Duration = Duration::from_secs(30);

/// Runs instances as containers of the engine on this machine.
#[derive(Clone)]
pub struct ContainerDriver {
    shared: Arc<Shared>,
}

struct Shared {
    engine: Engine,
    /// The folder of instances, shared with the process driver.
    folder: PathBuf,
    data: Store,
    /// `CLUSTER/NODE/`.
    scope: String,
    seen: Mutex<BTreeMap<InstanceId, ObservedContainer>>,
    tracker: Tracker,
    gateways: Live<BTreeMap<Name, Ipv4Net>>,
    build_network: Live<Option<Ipv4Net>>,
    redirects_names: Live<Option<bool>>,
    /// Held while `gateways` is brought up to date.
    listing: tokio::sync::Mutex<()>,
    /// Held while a network is made.
    making: tokio::sync::Mutex<()>,
    /// By network, shared while a container joins it. The engine would let a network go whose containers have not started yet.
    joining: Mutex<BTreeMap<Name, Arc<tokio::sync::RwLock<()>>>>,
    /// Held while a volume is created, which several containers may need.
    filling: tokio::sync::Mutex<()>,
    /// Whether the last poll of the engine has failed.
    was_silent: AtomicBool,
}

/// The last observed state of a container.
#[derive(Debug, Clone)]
struct ObservedContainer {
    status: Status,
    /// Whether its output is being copied.
    followed: bool,
    /// Whether the engine says that it fails its HEALTHCHECK.
    is_unhealthy: bool,
}

/// The stored record of an instance.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Record {
    /// The engine.
    host: String,
    container: String,
    scope: String,
    /// The container's address, once it runs.
    address: Option<(String, u16)>,
    pid: u32,
    start_ticks: u64,
    /// How it ended, once it has.
    ended: Option<String>,
    /// That of its image, if it counts.
    #[serde(default)]
    check: Option<HealthCheck>,
    #[serde(default)]
    group: Option<Name>,
    /// The boot of the host in which it started.
    #[serde(default)]
    boot: Option<String>,
}

impl Record {
    fn read(home: &Path) -> Option<Record> {
        serde_json::from_slice(&std::fs::read(home.join(RECORD)).ok()?).ok()
    }

    fn write(&self, home: &Path) -> Result<(), DriverError> {
        let text = serde_json::to_vec(self).expect("a record has nothing that JSON refuses");
        write_durably(&home.join(RECORD), &text).map_err(DriverError::io(format!(
            "cannot write the state file for container {}",
            self.container
        )))
    }

    /// Whether the container is known to have exited, without asking the engine.
    fn has_exited(&self) -> bool {
        let process = Pid {
            pid: self.pid,
            start_ticks: self.start_ticks,
        };
        self.ended.is_some()
            || (self.host.starts_with("unix:") && self.start_ticks != 0 && !processes::lives(process))
    }

    fn status(&self, id: &InstanceId) -> Status {
        match (&self.ended, &self.address) {
            (Some(reason), _) => Status::Exited {
                reason: reason.clone(),
            },
            (None, Some((address, port))) => Status::Running(Handle::from_stored(
                id.clone(),
                Process {
                    address: address.clone(),
                    port: *port,
                    pid: self.pid,
                    start_ticks: self.start_ticks,
                },
            )),
            (None, None) => Status::Absent,
        }
    }
}

impl ContainerDriver {
    pub fn new(engine: Engine, folder: PathBuf, data: Store, scope: String) -> Self {
        let seen = instances_in(&folder).into_iter().filter_map(|id| {
            let status = Record::read(&id.home(&folder))?.status(&id);
            Some((
                id,
                ObservedContainer {
                    status,
                    followed: false,
                    is_unhealthy: false,
                },
            ))
        });
        ContainerDriver {
            shared: Arc::new(Shared {
                seen: Mutex::new(seen.collect()),
                tracker: Tracker::new(),
                gateways: Live::default(),
                build_network: Live::default(),
                redirects_names: Live::default(),
                listing: tokio::sync::Mutex::default(),
                making: tokio::sync::Mutex::default(),
                joining: Mutex::default(),
                filling: tokio::sync::Mutex::default(),
                was_silent: AtomicBool::new(false),
                engine,
                folder,
                data,
                scope,
            }),
        }
    }

    fn seen(&self) -> MutexGuard<'_, BTreeMap<InstanceId, ObservedContainer>> {
        self.shared.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn see(&self, id: &InstanceId, status: Status) {
        let mut seen = self.seen();
        self.shared.tracker.observe(id, &status);
        let followed = seen.get(id).is_some_and(|seen| seen.followed);
        seen.insert(
            id.clone(),
            ObservedContainer {
                status,
                followed,
                is_unhealthy: false,
            },
        );
    }

    fn home(&self, id: &InstanceId) -> PathBuf {
        id.home(&self.shared.folder)
    }

    /// The container name of an instance, which is unique in the engine.
    fn name(&self, id: &InstanceId) -> String {
        let scope = self.shared.scope.trim_end_matches('/').replace('/', "-");
        format!(
            "onward-{scope}-{}-{}-{}-{}",
            id.app, id.release, id.ordinal, id.created
        )
    }

    fn network(&self, app: &Name) -> String {
        let scope = self.shared.scope.trim_end_matches('/').replace('/', "-");
        format!("onward-{scope}-{app}")
    }

    fn joining(&self, owner: &Name) -> Arc<tokio::sync::RwLock<()>> {
        let mut all = self.shared.joining.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, lock| Arc::strong_count(lock) > 1);
        Arc::clone(all.entry(owner.clone()).or_default())
    }

    fn current_status(&self, id: &InstanceId) -> Status {
        self.seen()
            .get(id)
            .map_or(Status::Absent, |seen| seen.status.clone())
    }

    fn data_owner(&self, id: &InstanceId) -> Name {
        Record::read(&self.home(id))
            .and_then(|record| record.group)
            .unwrap_or_else(|| id.app.clone())
    }

    fn known(&self) -> Vec<InstanceId> {
        self.seen().keys().cloned().collect()
    }

    /// Stops a container, notes how it ended, and removes it.
    async fn stop_container(&self, id: &InstanceId, grace: Duration) -> Result<(), DriverError> {
        let (name, engine) = (self.name(id), &self.shared.engine);
        // The engine counts in seconds.
        let seconds = grace.as_millis().div_ceil(1000).min(i32::MAX as u128) as i32;
        let options = StopContainerOptionsBuilder::default().t(seconds).build();
        let what = format!("cannot stop container {name}");
        let stopped = engine.ask_within(grace + STOP, what, async |docker| {
            docker.stop_container(&name, Some(options)).await
        });
        match stopped.await {
            Err(error) if !error.is_missing() && !error.is_conflict() => return Err(error.into()),
            _ => {}
        }
        if let Ok(Some(found)) = engine.container(&name).await {
            self.copy_rest(id).await;
            self.note_end(id, found.state.unwrap_or_default())?;
            let directory = found.config.and_then(|it| it.working_dir).unwrap_or_default();
            let mounts = found.mounts.unwrap_or_default();
            let kept = Box::pin(self.keep_added_volumes(id, &directory, &mounts))
                .await
                .map_err(DriverError::io(
                    "cannot move the replica's files to its new volume".to_owned(),
                ))?;
            if let Err(error) = Box::pin(self.save_databases(id, &kept)).await {
                let warning =
                    format!("onward: warning: cannot check the container for databases to keep: {error}\n");
                crate::local::append_log(&self.shared.folder, id, &warning).await;
            }
            if let Some(files) = UnsavedFiles::requested(&self.home(id)) {
                Box::pin(created_files::keep(engine, &name, files, &kept)).await;
            }
        }
        let options = RemoveContainerOptionsBuilder::default()
            .v(true)
            .force(true)
            .build();
        let removed = engine.ask(format!("cannot remove container {name}"), async |docker| {
            docker.remove_container(&name, Some(options)).await
        });
        match removed.await {
            Err(error) if !error.is_missing() && !error.is_conflict() => return Err(error.into()),
            _ => {}
        }
        let owner = self.data_owner(id);
        let Ok(_alone) = self.joining(&owner).try_write_owned() else {
            return Ok(());
        };
        // This fails while the app has other containers.
        let network = self.network(&owner);
        let removed = engine.ask("cannot remove the container network", async |docker| {
            docker.remove_network(&network).await
        });
        if removed.await.is_ok() {
            // The next look makes up for one that fails.
            let _ = self.look_at_networks().await;
        }
        Ok(())
    }

    /// Notes how a container ended, unless that is known.
    fn note_end(&self, id: &InstanceId, state: ContainerState) -> Result<(), DriverError> {
        let home = self.home(id);
        let Some(mut record) = Record::read(&home).filter(|record| record.ended.is_none()) else {
            return Ok(());
        };
        let how = match (state.oom_killed, state.exit_code) {
            (Some(true), _) => {
                "it was ended by the OOM killer because it exceeded its memory limit".to_owned()
            }
            // Programs exit with 0 when a shutdown stops them, although their work is not complete.
            (_, Some(0)) if record.boot.as_ref().is_some_and(|it| *it != processes::boot_id()) => {
                "the host was rebooted".to_owned()
            }
            (_, Some(0)) if self.shared.was_silent.load(Ordering::Relaxed) => {
                "it ended while the container runtime was unavailable".to_owned()
            }
            (_, Some(code)) => crate::exit(i32::try_from(code).unwrap_or(-1)),
            (_, None) => "the container was removed outside of Onward".to_owned(),
        };
        let how = match state.error.filter(|error| !error.is_empty()) {
            Some(error) => format!("{how} ({error})"),
            None => how,
        };
        record.ended = Some(with_output(&how, &home.join("log")));
        record.write(&home)?;
        self.see(id, record.status(id));
        Ok(())
    }

    /// Keeps the observed state of this node's containers up to date, for as long as it is polled.
    async fn watch(&self) {
        let mut swept = false;
        loop {
            // An engine that is not there, or silent, is asked again.
            if self.shared.engine.host().is_some() {
                if !swept {
                    swept = self.end_unwatched().await.is_ok() && self.look_at_networks().await.is_ok();
                }
                let looked = self.look().await;
                self.shared.was_silent.store(looked.is_err(), Ordering::Relaxed);
                if let Err(error) = looked {
                    tracing::debug!(%error, "cannot get the status of containers from the container runtime");
                }
            }
            // The first container ends the idle wait, so that its exit is noticed promptly.
            let _ = tokio::time::timeout(LOOK_IDLE - LOOK, self.shared.tracker.until_busy()).await;
            tokio::time::sleep(LOOK).await;
        }
    }

    async fn look(&self) -> Result<(), DriverError> {
        let before = self.known();
        let listed = self
            .shared
            .engine
            .labelled(&format!("{SCOPE}={}", self.shared.scope))
            .await?;
        let mut there = BTreeMap::new();
        for container in listed {
            let label = container.labels.and_then(|mut labels| labels.remove(INSTANCE));
            let id = label.and_then(|label| InstanceId::parse(label.strip_prefix(&self.shared.scope)?));
            if let Some(id) = id {
                if let Some(seen) = self.seen().get_mut(&id) {
                    seen.is_unhealthy = container
                        .status
                        .is_some_and(|status| status.ends_with("(unhealthy)"));
                }
                let state = container.state.map(|state| state.to_string());
                there.insert(id, state.unwrap_or_default());
            }
        }
        for (id, state) in &there {
            match (self.current_status(id), state.as_str()) {
                (Status::Running(_), "running") => self.follow(id),
                (Status::Running(_), "exited" | "dead") => {
                    if let Some(found) = self.shared.engine.container(&self.name(id)).await? {
                        self.copy_rest(id).await;
                        self.note_end(id, found.state.unwrap_or_default())?;
                    }
                }
                // A container whose folder the node lost, or that is being started.
                (Status::Absent, _) if !before.contains(id) => self.see(id, Status::Absent),
                _ => {}
            }
        }
        for id in before.iter().filter(|id| !there.contains_key(id)) {
            if matches!(self.current_status(id), Status::Running(_)) {
                self.note_end(id, ContainerState::default())?;
            }
        }
        Ok(())
    }
}

/// Ends the containers of those of these instances that have a record below `folder`.
pub(super) async fn stop_kept(
    folder: &Path,
    ids: Vec<InstanceId>,
    grace: Duration,
) -> Result<(), DriverError> {
    let stops = ids.into_iter().filter_map(|id| {
        let record = Record::read(&id.home(folder))?;
        let engine = Engine::new(Some(record.host.clone()));
        let data = Store::new(PathBuf::new());
        let driver = ContainerDriver::new(engine, folder.to_owned(), data, record.scope.clone());
        Some(async move {
            match driver.stop_container(&id, grace).await {
                // An engine never restarts these containers.
                Err(DriverError::Engine(EngineError::Silent { .. })) if record.has_exited() => Ok(()),
                stopped => stopped,
            }
        })
    });
    futures::future::try_join_all(stops).await.map(|_| ())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn without_its_engine_a_container_counts_as_stopped_only_if_its_process_is_gone() {
        let directory = tempfile::tempdir().unwrap();
        let id = InstanceId::parse("web/1/3@103").unwrap();
        let home = id.home(directory.path());
        std::fs::create_dir_all(&home).unwrap();
        let own = processes::identify(std::process::id()).unwrap();
        for (start_ticks, is_stopped) in [(own.start_ticks, false), (0, false), (own.start_ticks + 1, true)] {
            let record = Record {
                host: format!("unix://{}/none", directory.path().display()),
                container: "web".to_owned(),
                scope: "cluster/1/".to_owned(),
                address: None,
                pid: own.pid,
                start_ticks,
                ended: None,
                check: None,
                group: None,
                boot: None,
            };
            record.write(&home).unwrap();
            let stopped = stop_kept(directory.path(), vec![id.clone()], Duration::ZERO).await;
            assert_eq!(stopped.is_ok(), is_stopped, "{stopped:?}");
        }
    }
}
