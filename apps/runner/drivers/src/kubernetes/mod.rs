//! The Kubernetes driver: an instance is a pod that never restarts (docs/design/scheduling.md).
//!
//! Kubernetes has all state that matters, so another server can take over at any time. The driver lists and watches the pods with
//! its scope label, and touches no other object. The directory of an instance has only a copy of its log, and how it ended.

mod admission;
mod client;
mod driver;
mod exec;
mod lifecycle;
mod login;
mod objects;
mod output;
mod pod;
mod sweep;
mod watch;

pub use client::{ApiError, Client};
pub use login::{Verified, verify};
pub use objects::claim_name;

use crate::tracker::Tracker;
use crate::{Handle, InstanceId};
use ipnet::IpNet;
use onward_node::{BoxFuture, CallError, Live};
use onward_runner_host::instance::instances_in;
use onward_statemachine::deployments::agents::kubernetes::KubernetesCluster;
use onward_statemachine::deployments::apps::{Name, Reserve};
use pod::Pod;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use tokio::sync::{Notify, RwLock};
use tokio_util::sync::CancellationToken;

/// The exit reason of an instance whose pod was deleted, which is not a crash of its app.
pub const POD_DELETED: &str = "its pod was deleted or evicted";
/// The file with the exit reason of an instance.
const ENDED: &str = "pod.ended";

/// What a pod needs in addition to the specification of a container.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PodOptions {
    pub team: String,
    /// Whether clients connect to it.
    pub is_web: bool,
    /// Whether its successor must not start while it may still run.
    pub is_single: bool,
    /// Whether the app's volume claim must exist already.
    pub has_data: bool,
    pub stop_grace_ms: u64,
    pub reserve: Reserve,
}

/// An image as a pod pulls it.
pub struct PodImage {
    /// `REGISTRY/NAME@DIGEST`, or any other name that the cluster can pull.
    pub reference: String,
    /// The OCI image configuration.
    pub config: Vec<u8>,
    /// The password for the registry.
    pub password: String,
}

pub trait PodImages: Send + Sync + 'static {
    /// Looks up the image of a [`Contained`](crate::container::Contained).
    fn find<'a>(&'a self, app: &'a Name, image: &'a str) -> BoxFuture<'a, Result<PodImage, CallError>>;
}

pub struct Config {
    pub client: Client,
    pub cluster: KubernetesCluster,
    pub images: Arc<dyn PodImages>,
    /// The addresses of Onward's nodes, which may connect to pods.
    pub nodes: Live<BTreeSet<IpNet>>,
    /// Contains the directories of instances.
    pub directory: PathBuf,
    /// Ends the driver's tasks and the commands that it runs. Pods keep running.
    pub stop: CancellationToken,
}

/// Runs instances as pods in one namespace.
#[derive(Clone)]
pub struct KubernetesDriver(Arc<Shared>);

struct Shared {
    config: Config,
    observed: tokio::sync::watch::Sender<Observed>,
    tracker: Tracker,
    /// Why the pods cannot be watched, if they cannot.
    error: Live<Option<String>>,
    /// The pods that this driver has created for commands.
    commands: Mutex<BTreeSet<String>>,
    /// Shared while the objects of a pod are created, and exclusive while unused objects are deleted.
    creating: RwLock<()>,
    sweep_due: Notify,
}

#[derive(Default)]
struct Observed {
    /// The resource version from which to watch; `None` if the pods must be listed first.
    version: Option<String>,
    pods: BTreeMap<String, Pod>,
    /// The instances whose pods have started or ended.
    instances: BTreeMap<InstanceId, Instance>,
}

#[derive(Default)]
struct Instance {
    handle: Option<Handle>,
    /// How its pod ended.
    ending: Option<String>,
    /// The same with its last output, once that is copied. Only then does it count as exited.
    ended: Option<String>,
}

impl KubernetesDriver {
    pub fn new(config: Config) -> Self {
        let mut observed = Observed::default();
        for id in instances_in(&config.directory) {
            if let Ok(reason) = std::fs::read_to_string(id.home(&config.directory).join(ENDED)) {
                observed.instances.entry(id).or_default().ended = Some(reason);
            }
        }
        KubernetesDriver(Arc::new(Shared {
            config,
            observed: tokio::sync::watch::Sender::new(observed),
            tracker: Tracker::new(),
            error: Live::default(),
            commands: Mutex::default(),
            creating: RwLock::default(),
            sweep_due: Notify::new(),
        }))
    }

    /// Why the driver cannot watch its pods at the moment, if it cannot.
    pub fn error(&self) -> Option<String> {
        Option::clone(&self.0.error.get())
    }

    /// Whether the driver has a current list of its pods.
    pub fn has_listed(&self) -> bool {
        self.look(|observed| observed.version.is_some())
    }

    fn client(&self) -> &Client {
        &self.0.config.client
    }

    fn cluster(&self) -> &KubernetesCluster {
        &self.0.config.cluster
    }

    fn home(&self, id: &InstanceId) -> PathBuf {
        id.home(&self.0.config.directory)
    }

    fn pod_name(&self, id: &InstanceId) -> String {
        objects::instance_name(self.cluster(), id)
    }

    fn look<T>(&self, read: impl FnOnce(&Observed) -> T) -> T {
        read(&self.0.observed.borrow())
    }

    /// Waits until `find` returns a value.
    async fn until<T>(&self, find: impl Fn(&Observed) -> Option<T>) -> T {
        let mut changes = self.0.observed.subscribe();
        loop {
            if let Some(found) = find(&changes.borrow_and_update()) {
                return found;
            }
            // This cannot fail while `self` holds the sender.
            let _ = changes.changed().await;
        }
    }

    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        tokio::spawn(
            self.0
                .config
                .stop
                .clone()
                .run_until_cancelled_owned(Box::pin(work)),
        );
    }
}
