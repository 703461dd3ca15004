//! Rotates large logs, and removes the sources, builds and data that nothing needs.

use crate::data::AppData;
use crate::disk_space::DiskSpace;
use crate::failure::show_error;
use crate::jobs::{remove_old_runs, run_files};
use crate::logs::REQUESTS;
use crate::{Link, Settings};
use onward_node::{CallError, Live, Tasks};
use onward_runner_drivers::Registry;
use onward_runner_git::Git;
use onward_runner_host::data::Store;
use onward_runner_host::permissions::CACHES;
use onward_statemachine::deployments::apps::Name;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::time::Instant;

const NAME: &str = "cleanup";
/// How often logs are checked.
const LOGS: Duration = Duration::from_secs(30);
/// How often sources and builds are checked.
const FILES: Duration = Duration::from_secs(600);

pub(crate) struct Cleanup {
    pub(crate) link: Arc<dyn Link>,
    pub(crate) drivers: Arc<Registry>,
    pub(crate) git: Arc<Git>,
    pub(crate) disk_space: Arc<DiskSpace>,
    pub(crate) store: Store,
    pub(crate) data: Arc<AppData>,
    pub(crate) settings: Live<Settings>,
    pub(crate) directory: PathBuf,
    pub(crate) team_uids: RangeInclusive<u32>,
}

/// The teams that have apps.
fn team_numbers(assignment: &crate::Assignment) -> BTreeSet<u32> {
    let entries = assignment.catalog.values();
    entries
        .filter_map(|entry| Some(entry.isolation.as_ref()?.number))
        .collect()
}

impl Cleanup {
    pub(crate) async fn run(&self, tasks: &Tasks) {
        let task = tasks.add(NAME, Vec::new());
        let mut remove_at = Instant::now() + FILES;
        let mut teams = BTreeSet::new();
        loop {
            task.set("rotating large logs");
            self.drivers.rotate_logs().await;
            match self.disk_space.reclaim().await {
                Ok(images) => task.set_alarms(self.disk_space.alarm(images).await),
                Err(error) => show_error(&task, NAME, format!("cannot free disk space: {error}")),
            }
            if let Err(error) = self.data.remove_previews().await {
                let error = format!("cannot remove the data of a deleted preview (will retry): {error}");
                show_error(&task, NAME, error);
            }
            let store = self.store.clone();
            let expired = tokio::task::spawn_blocking(move || store.expire_databases(SystemTime::now()));
            if let Ok(Err(error)) = expired.await {
                let error = format!("cannot delete the saved databases of replicas (will retry): {error}");
                show_error(&task, NAME, error);
            }
            // The files of a deleted team must not wait for the next round.
            let former = std::mem::replace(&mut teams, team_numbers(&self.link.assignment()));
            if Instant::now() >= remove_at || !former.is_subset(&teams) {
                remove_at = Instant::now() + FILES;
                task.set("removing unused sources and builds");
                if let Err(error) = self.remove_unneeded().await {
                    show_error(&task, NAME, error);
                }
            }
            task.set("waiting");
            tokio::time::sleep(LOGS).await;
        }
    }

    /// Every app gets a directory, but the cluster knows only those with data. This removes the others of teams without apps.
    fn remove_empty_data_directories(&self, teams: &BTreeSet<u32>) {
        let is_left =
            |uid: u32| self.team_uids.contains(&uid) && !teams.contains(&(uid - self.team_uids.start()));
        let assignment = self.link.assignment();
        for entry in std::fs::read_dir(self.store.directory())
            .into_iter()
            .flatten()
            .flatten()
        {
            let app = Name(entry.file_name().to_string_lossy().into_owned());
            if !assignment.catalog.contains_key(&app) && entry.metadata().is_ok_and(|it| is_left(it.uid())) {
                // This fails unless it is empty.
                let _ = std::fs::remove_dir(entry.path());
            }
        }
    }

    pub(crate) async fn remove_unneeded(&self) -> Result<(), CallError> {
        let kept = self.settings.get().builds_kept;
        // Listed first, so that a job that starts meanwhile keeps its files.
        let run_files = run_files(&self.directory).await;
        let retention = self.link.retention(kept).await.map_err(|error| {
            CallError::Transient(format!(
                "cannot remove unused sources and builds (will retry): {error}"
            ))
        })?;
        remove_old_runs(&self.directory, run_files, &retention).await;
        for name in [CACHES, REQUESTS, crate::mounts::DIRECTORY] {
            retain_apps(&self.directory.join(name), &retention.apps).await;
        }
        let teams = team_numbers(&*self.link.confirmed_assignment().await?);
        self.remove_empty_data_directories(&teams);
        self.git.keep_only(&retention.repositories, &teams).await;
        let directory = self.directory.clone();
        let remove =
            move || onward_runner_host::private_tmp::remove_others(&directory, |it| teams.contains(&it));
        // A failed removal is retried later.
        let _ = tokio::task::spawn_blocking(remove).await;
        self.disk_space.remove_builds(kept).await.map_err(|error| {
            CallError::Transient(format!("cannot remove unused images (will retry): {error}"))
        })?;
        Ok(())
    }
}

/// Removes the entries of a folder that are named after none of these apps.
async fn retain_apps(folder: &Path, apps: &BTreeSet<Name>) {
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        let path = entry.path();
        if !path
            .file_stem()
            .is_some_and(|app| apps.contains(&Name(app.to_string_lossy().into_owned())))
        {
            // A failed removal is retried later.
            let _ = if path.is_dir() {
                tokio::fs::remove_dir_all(path).await
            } else {
                tokio::fs::remove_file(path).await
            };
        }
    }
}
