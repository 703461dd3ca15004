//! The I/O that [`AppData`](super::AppData) needs, and its implementation for this machine.

use crate::Call;
use onward_node::CallError;
use onward_runner_drivers::{InstanceId, stop_kept};
use onward_runner_host::data::{Content, LocalDirectory, Marker, Store, measure};
use onward_runner_host::instance::instances_in;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::Observation;
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// How long a report may spend on measuring directories. An app may be waiting to start.
const MEASURE_TIME: Duration = Duration::from_secs(1);

/// The data directories of one machine. The methods without a comment are those of [`Store`].
pub trait Disk: Send + Sync + 'static {
    /// Starts work that calls the other methods, and may block for long.
    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>);
    /// A new ID for a directory.
    fn new_id(&self) -> Uuid;
    /// Fills in the usage of these directories.
    fn measure(&self, directories: &mut [Observation]);
    /// Kills the matching replicas without a grace period, including those that the assignment no longer has.
    fn kill_replicas<'a>(&'a self, matches: &'a (dyn Fn(&InstanceId) -> bool + Sync)) -> Call<'a, ()>;
    /// Writes the marker of a directory, unless it has this one.
    fn mark(&self, directory: &mut LocalDirectory, marker: Marker) -> io::Result<()>;

    fn id(&self) -> io::Result<Uuid>;
    fn of(&self, app: &Name) -> PathBuf;
    fn holds(&self, app: &Name) -> io::Result<bool>;
    fn directories(&self, app: &Name) -> io::Result<Vec<LocalDirectory>>;
    fn all_directories(&self) -> io::Result<BTreeMap<Name, Option<Vec<LocalDirectory>>>>;
    fn install(&self, app: &Name, directory: &mut LocalDirectory, generation: u64) -> io::Result<()>;
    fn set_aside(&self, app: &Name, directory: &mut LocalDirectory) -> io::Result<()>;
    fn delete(&self, directory: &LocalDirectory) -> io::Result<()>;
    fn mark_group(&self, group: &Name) -> io::Result<()>;
    fn content(&self, app: &Name) -> Content;
    fn set_content(&self, app: &Name, content: Content) -> io::Result<()>;
    fn previews(&self) -> Vec<Name>;
    fn note_preview(&self, app: &Name, is_preview: bool) -> io::Result<()>;
    fn remove_preview(&self, app: &Name) -> io::Result<()>;
}

pub(super) async fn blocking<T: Send + 'static>(
    disk: &Arc<dyn Disk>,
    work: impl FnOnce(&dyn Disk) -> io::Result<T> + Send + 'static,
) -> Result<T, CallError> {
    let (sender, result) = tokio::sync::oneshot::channel();
    let own = Arc::clone(disk);
    disk.spawn_blocking(Box::new(move || drop(sender.send(work(&*own)))));
    result
        .await
        .map_err(CallError::transient)?
        .map_err(CallError::transient)
}

pub(crate) struct LocalDisk {
    pub(crate) store: Store,
    /// The directory with the records of this node's instances.
    pub(crate) instances: PathBuf,
}

impl Disk for LocalDisk {
    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>) {
        tokio::task::spawn_blocking(work);
    }

    fn new_id(&self) -> Uuid {
        Uuid::new_v4()
    }

    fn measure(&self, directories: &mut [Observation]) {
        let deadline = Instant::now() + MEASURE_TIME;
        for directory in directories {
            directory.usage = measure(directory.path.as_ref(), deadline);
        }
    }

    fn kill_replicas<'a>(&'a self, matches: &'a (dyn Fn(&InstanceId) -> bool + Sync)) -> Call<'a, ()> {
        Box::pin(async move {
            let instances = self.instances.clone();
            let listed = tokio::task::spawn_blocking(move || instances_in(&instances)).await;
            let replicas = listed
                .map_err(CallError::transient)?
                .into_iter()
                .filter(matches)
                .collect();
            stop_kept(&self.instances, replicas, Duration::ZERO)
                .await
                .map_err(CallError::transient)
        })
    }

    fn mark(&self, directory: &mut LocalDirectory, marker: Marker) -> io::Result<()> {
        directory.mark(marker)
    }

    fn id(&self) -> io::Result<Uuid> {
        self.store.id()
    }

    fn of(&self, app: &Name) -> PathBuf {
        self.store.of(app)
    }

    fn holds(&self, app: &Name) -> io::Result<bool> {
        self.store.holds(app)
    }

    fn directories(&self, app: &Name) -> io::Result<Vec<LocalDirectory>> {
        self.store.directories(app)
    }

    fn all_directories(&self) -> io::Result<BTreeMap<Name, Option<Vec<LocalDirectory>>>> {
        self.store.all_directories()
    }

    fn install(&self, app: &Name, directory: &mut LocalDirectory, generation: u64) -> io::Result<()> {
        self.store.install(app, directory, generation)
    }

    fn set_aside(&self, app: &Name, directory: &mut LocalDirectory) -> io::Result<()> {
        self.store.set_aside(app, directory)
    }

    fn delete(&self, directory: &LocalDirectory) -> io::Result<()> {
        self.store.delete(directory)
    }

    fn mark_group(&self, group: &Name) -> io::Result<()> {
        self.store.mark_group(group)
    }

    fn content(&self, app: &Name) -> Content {
        self.store.content(app)
    }

    fn set_content(&self, app: &Name, content: Content) -> io::Result<()> {
        self.store.set_content(app, content)
    }

    fn previews(&self) -> Vec<Name> {
        self.store.previews()
    }

    fn note_preview(&self, app: &Name, is_preview: bool) -> io::Result<()> {
        self.store.note_preview(app, is_preview)
    }

    fn remove_preview(&self, app: &Name) -> io::Result<()> {
        self.store.remove_preview(app)
    }
}
