//! The container driver: an instance is a container, which outlives this node's process and the engine's.
//!
//! The name of a container says which instance it is, so that an engine makes it once; its labels say which node's it is.
//! Containers without these labels are never touched. Each app has a network of its own. Its instances listen there, where
//! only this machine reaches them.
//!
//! The state of containers is polled from the engine and cached: an engine that is silent for a while ends nothing. The
//! folder of an instance has its output, and a handle, so that the same holds when the node starts.

mod build;
mod context;
mod declared;
mod engine;
mod exec;
mod ignore;
mod images;
mod networks;
mod output;
mod start;
mod volumes;

pub(crate) use build::Order as ImageOrder;
pub(crate) use context::Dockerfile;
pub use declared::HealthCheck;
pub(crate) use engine::Engine;
pub use engine::EngineError;
pub(crate) use images::Images;
pub use start::Contained;

use super::process::{kept, write_durably};
use super::{DriverError, InstanceId, Status, procfs};
use crate::data::Store;
use crate::logs::with_output;
use bollard::models::ContainerState;
use bollard::query_parameters::{RemoveContainerOptionsBuilder, StopContainerOptionsBuilder};
use ipnet::Ipv4Net;
use onward_node::Live;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::Process;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The label with the scope of a node and the id of an instance.
const INSTANCE: &str = "onward.instance";
/// The label with the scope alone.
const SCOPE: &str = "onward.node";
const HANDLE: &str = "container.json";
/// The polling intervals: while the engine runs something, and otherwise.
const LOOK: Duration = Duration::from_millis(500);
const LOOK_IDLE: Duration = Duration::from_secs(10);
/// The time beyond a container's grace period that an engine may take to stop it.
const STOP: Duration = Duration::from_secs(30);

/// Runs instances as containers of the engine on this machine.
#[derive(Clone)]
pub(crate) struct ContainerDriver {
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
    gateways: Live<Vec<Ipv4Net>>,
    /// Held while `gateways` is brought up to date.
    listing: tokio::sync::Mutex<()>,
    /// Held while a network is made.
    making: tokio::sync::Mutex<()>,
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
struct Handle {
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
}

impl Handle {
    fn read(home: &Path) -> Option<Handle> {
        serde_json::from_slice(&std::fs::read(home.join(HANDLE)).ok()?).ok()
    }

    fn write(&self, home: &Path) -> Result<(), DriverError> {
        let text = serde_json::to_vec(self).expect("a handle has nothing that JSON refuses");
        write_durably(&home.join(HANDLE), &text).map_err(DriverError::io(format!(
            "writing the handle of {}",
            self.container
        )))
    }

    fn status(&self) -> Status {
        match (&self.ended, &self.address) {
            (Some(reason), _) => Status::Exited {
                reason: reason.clone(),
            },
            (None, Some((address, port))) => Status::Running(Process {
                address: address.clone(),
                port: *port,
                pid: self.pid,
                start_ticks: self.start_ticks,
            }),
            (None, None) => Status::Absent,
        }
    }
}

impl ContainerDriver {
    pub(crate) fn new(engine: Engine, folder: PathBuf, data: Store, scope: String) -> Self {
        let seen = kept(&folder).into_iter().filter_map(|id| {
            let status = Handle::read(&id.home(&folder))?.status();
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
                gateways: Live::new(Vec::new()),
                listing: tokio::sync::Mutex::default(),
                making: tokio::sync::Mutex::default(),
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

    /// Whether an instance is, or was, a container.
    pub(crate) fn has(&self, id: &InstanceId) -> bool {
        self.seen().contains_key(id)
    }

    pub(crate) fn status(&self, id: &InstanceId) -> Status {
        self.seen()
            .get(id)
            .map_or(Status::Absent, |seen| seen.status.clone())
    }

    pub(crate) fn health_check(&self, id: &InstanceId) -> Option<HealthCheck> {
        Handle::read(&self.home(id))?.check
    }

    pub(crate) fn is_unhealthy(&self, id: &InstanceId) -> bool {
        let is_said = self.seen().get(id).is_some_and(|seen| seen.is_unhealthy);
        is_said && self.health_check(id).is_some()
    }

    pub(crate) fn known(&self) -> Vec<InstanceId> {
        self.seen().keys().cloned().collect()
    }

    /// The activity of a container's processes.
    pub(crate) fn activity(&self, id: &InstanceId) -> procfs::Activity {
        match self.status(id) {
            Status::Running(process) => procfs::activity_beside(process.pid),
            _ => procfs::Activity::default(),
        }
    }

    /// Stops a container, notes how it ended, and removes it.
    pub(crate) async fn stop(&self, id: &InstanceId, grace: Duration) -> Result<(), DriverError> {
        let (name, engine) = (self.name(id), &self.shared.engine);
        // The engine counts in seconds.
        let seconds = grace.as_millis().div_ceil(1000).min(i32::MAX as u128) as i32;
        let options = StopContainerOptionsBuilder::default().t(seconds).build();
        let what = format!("stopping {name}");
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
        }
        let options = RemoveContainerOptionsBuilder::default()
            .v(true)
            .force(true)
            .build();
        let removed = engine.ask(format!("removing {name}"), async |docker| {
            docker.remove_container(&name, Some(options)).await
        });
        match removed.await {
            Err(error) if !error.is_missing() && !error.is_conflict() => return Err(error.into()),
            _ => {}
        }
        // This fails while the app has other containers.
        let network = self.network(&id.app);
        let removed = engine.ask("removing a network", async |docker| {
            docker.remove_network(&network).await
        });
        if removed.await.is_ok() {
            // The next look makes up for one that fails.
            let _ = self.look_at_networks().await;
        }
        Ok(())
    }

    /// Forgets an instance whose folder is about to be removed.
    pub(crate) fn forget(&self, id: &InstanceId) {
        self.seen().remove(id);
    }

    /// Notes how a container ended, unless that is known.
    fn note_end(&self, id: &InstanceId, state: ContainerState) -> Result<(), DriverError> {
        let home = self.home(id);
        let Some(mut handle) = Handle::read(&home).filter(|handle| handle.ended.is_none()) else {
            return Ok(());
        };
        let how = match (state.oom_killed, state.exit_code) {
            (Some(true), _) => "it was ended since it took more memory than it may".to_owned(),
            (_, Some(code)) => super::exit(i32::try_from(code).unwrap_or(-1)),
            (_, None) => "its container is gone: removed from outside".to_owned(),
        };
        let how = match state.error.filter(|error| !error.is_empty()) {
            Some(error) => format!("{how} ({error})"),
            None => how,
        };
        handle.ended = Some(with_output(&how, &home.join("log")));
        handle.write(&home)?;
        self.see(id, handle.status());
        Ok(())
    }

    /// Keeps the observed state of this node's containers up to date, for as long as it is polled.
    pub(crate) async fn watch(&self) {
        // Before new commands can start.
        self.end_execs();
        let mut swept = false;
        loop {
            // An engine that is not there, or silent, is asked again.
            if self.shared.engine.host().is_some() {
                if !swept {
                    swept = self.end_unwatched().await.is_ok() && self.look_at_networks().await.is_ok();
                }
                if let Err(error) = self.look().await {
                    tracing::debug!(%error, "the container engine was not asked");
                }
            }
            let runs = |seen: &ObservedContainer| matches!(seen.status, Status::Running(_));
            let busy = self.seen().values().any(runs);
            tokio::time::sleep(if busy { LOOK } else { LOOK_IDLE }).await;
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
            match (self.status(id), state.as_str()) {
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
            if matches!(self.status(id), Status::Running(_)) {
                self.note_end(id, ContainerState::default())?;
            }
        }
        Ok(())
    }
}

/// Ends the containers of those of these instances that have a handle below `folder`.
pub(super) async fn stop_kept(
    folder: &Path,
    ids: Vec<InstanceId>,
    grace: Duration,
) -> Result<(), DriverError> {
    let stops = ids.into_iter().filter_map(|id| {
        let handle = Handle::read(&id.home(folder))?;
        let engine = Engine::new(Some(handle.host.clone()));
        let data = Store::new(PathBuf::new());
        let driver = ContainerDriver::new(engine, folder.to_owned(), data, handle.scope);
        Some(async move { driver.stop(&id, grace).await })
    });
    futures::future::try_join_all(stops).await.map(|_| ())
}
