//! Preparing the start of an instance: its folder and that of its app are made, and a former member's instances of the
//! app are stopped, since two must not write the same data.

use super::{POLL, ProcessDriver, signal};
use crate::{DriverError, InstanceId, Order, Status, local};
use nix::sys::signal::Signal;
use onward_node::Unsealed;
use onward_runner_host::data::{Store, move_replaced_files};
use onward_runner_host::files::{copy_tree, remove_tree, write_below};
use onward_runner_host::instance::instances_in;
use onward_runner_host::marks::Scan;
use onward_runner_host::processes;
use onward_runner_host::user::User;
use onward_statemachine::deployments::apps::Name;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// How long an instance of a former member of this machine may take to end.
const PREDECESSOR_GRACE: Duration = Duration::from_secs(10);

/// What a replica or a command starts with.
pub(super) struct Layout<'a> {
    pub(super) tree: &'a Path,
    pub(super) volumes: &'a BTreeMap<String, String>,
    pub(super) files: &'a BTreeMap<String, Unsealed>,
    /// The build that existing volumes follow.
    pub(super) build: Option<&'a str>,
}

impl Layout<'_> {
    /// Creates the working directory, `$HOME` and `$TMPDIR` in `home`.
    pub(super) fn create(&self, home: &Path, store: &Store, app: &Name, user: &User) -> std::io::Result<()> {
        let directories = ["app", "home", "tmp"].map(|name| home.join(name));
        // The node may have crashed just after it started a replica here.
        move_replaced_files(home)?;
        copy_tree(self.tree, &directories[0])?;
        directories.iter().try_for_each(std::fs::create_dir_all)?;
        for (path, content) in self.files {
            write_below(&directories[0], path, &content.0)?;
        }
        for (name, path) in self.volumes {
            store.link_volume(app, user, name, (home, path), self.build)?;
        }
        directories.iter().try_for_each(|it| user.give(it))
    }
}

impl ProcessDriver {
    /// Gives an instance that was never started its copy of the tree, and removes the copies of earlier instances, but for the
    /// last one.
    pub(super) async fn prepare(
        &self,
        order: &Order,
        tree: &Path,
        volumes: BTreeMap<String, String>,
        files: BTreeMap<String, Unsealed>,
    ) -> Result<(), DriverError> {
        if self.record(&order.id).is_some_and(|record| record.pid.is_some()) {
            return Ok(());
        }
        self.end_predecessors(&order.id.app).await;
        let home = self.home(&order.id);
        let source = tree.to_owned();
        let mut ended: Vec<InstanceId> = instances_in(&self.folder);
        ended.retain(|id| id.app == order.id.app && matches!(self.current_status(id), Status::Exited { .. }));
        ended.sort_by_key(|id| id.created);
        ended.pop();
        let (user, instances) = (order.user.clone(), self.folder.clone());
        let store = self.data.clone();
        let app = order.id.app.clone();
        let copied = tokio::task::spawn_blocking(move || {
            for id in &ended {
                clear(&store, &instances, id);
            }
            let build = source.file_name().unwrap_or_default().to_string_lossy();
            let layout = Layout {
                tree: &source,
                volumes: &volumes,
                files: &files,
                build: Some(&build),
            };
            user.make_way(&instances, &home)?;
            layout.create(&home, &store, &app, &user)
        });
        copied
            .await
            .unwrap_or_else(|error| Err(std::io::Error::other(error)))
            .map_err(DriverError::io(format!(
                "cannot copy the app's files from {} to start instance {}",
                tree.display(),
                order.id
            )))
    }

    /// The data folder of an app. An app is started even if its folder cannot be made: many apps need none, and the others
    /// name it when they fail.
    pub(super) fn data_folder(&self, app: &Name, user: &User) -> PathBuf {
        let folder = self.data.of(app);
        if let Err(error) = self.data.make_reachable(app, user) {
            tracing::warn!(
                %app, %error, folder = %folder.display(),
                "cannot create the app's data directory (DATA_DIR); set `data_dir` in `[apps]` to a \
                 writable directory"
            );
        }
        folder
    }

    /// Stops the instances of an app that a former member of this machine left running. The machine joined anew and still has
    /// the app's data, which two instances must not write.
    async fn end_predecessors(&self, app: &Name) {
        let data = self.data.of(app);
        let give_up = Instant::now() + PREDECESSOR_GRACE;
        let mut asked = false;
        loop {
            // This member's own instances stay, and so do programs that an operator runs on the data.
            let mut left = Scan::shared()
                .await
                .unwrap_or_default()
                .instances_outside(&self.scope);
            left.retain(|found| {
                let environment = processes::environment(found.process.pid).unwrap_or_default();
                environment
                    .get(OsStr::new("DATA_DIR"))
                    .is_some_and(|it| *it == data)
            });
            if left.is_empty() {
                return;
            }
            let late = Instant::now() >= give_up;
            if !asked || late {
                tracing::warn!(%app, "stopping an app instance left running by a previous Onward node on this host");
                signal(&left, if late { Signal::SIGKILL } else { Signal::SIGTERM });
                asked = true;
            }
            if late {
                return;
            }
            tokio::time::sleep(POLL).await;
        }
    }
}

/// Removes all that an ended instance wrote, except for its databases, its log and how it ended. Returns whether the databases
/// are safe; if not, nothing is removed.
pub(super) fn clear(store: &Store, instances: &Path, id: &InstanceId) -> bool {
    if let Err(error) = local::save_databases(store, instances, id, &id.app) {
        tracing::warn!(%error, instance = %id, "cannot save the databases in the directory of a stopped instance");
        return false;
    }
    let home = id.home(instances);
    for name in ["app", "app.new", "home", "tmp"] {
        if let Err(error) = remove_tree(&home.join(name)) {
            tracing::warn!(%error, folder = %home.display(), "cannot remove the temporary files of a stopped instance");
        }
    }
    true
}
