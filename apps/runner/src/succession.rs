//! Keeps the files on a node from passing to another team with an app's name, or with a team's user ID.

use crate::logs::{BUILDS, REQUESTS, request_log};
use crate::{Assignment, CatalogEntry, Link};
use onward_runner_host::files::remove_tree;
use onward_runner_host::permissions::CACHES;
use onward_runner_host::private_tmp;
use onward_runner_host::team_users::Team;
use onward_statemachine::Revision;
use onward_statemachine::deployments::apps::Name;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

const FILE: &str = "owners.json";
/// The least time between two looks at all apps.
const INTERVAL: Duration = Duration::from_secs(1);

/// The teams for which this node has written its files. The team `default` has no entries.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct Owners {
    /// The number of each app's team.
    apps: BTreeMap<Name, u32>,
    /// The name of the team with each number. Two restores of one backup give out the same numbers.
    teams: BTreeMap<u32, String>,
}

/// Where a node has the files of apps.
#[derive(Clone)]
pub(crate) struct Locations {
    pub(crate) directory: PathBuf,
    pub(crate) data: PathBuf,
    pub(crate) first_uid: u32,
}

pub(crate) struct Succession {
    link: Arc<dyn Link>,
    locations: Locations,
    /// The catalog that the files were last made to match.
    settled: Mutex<Option<Arc<BTreeMap<Name, CatalogEntry>>>>,
}

impl Succession {
    pub(crate) fn new(link: Arc<dyn Link>, locations: Locations) -> Self {
        Succession {
            link,
            locations,
            settled: Mutex::default(),
        }
    }

    /// Follows the assignment, because the ingress writes request logs without asking.
    pub(crate) async fn run(&self) {
        loop {
            let seen = self.link.assignment().revision;
            // The next user of the files reports the error.
            if self.settle().await.is_ok() {
                self.link.changed(seen).await;
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// Removes what former owners have left. This precedes every use of files that are named after an app.
    pub(crate) async fn settle(&self) -> io::Result<()> {
        let mut settled = self.settled.lock().await;
        let assignment = self.link.assignment();
        let is_current = settled
            .as_ref()
            .is_some_and(|it| Arc::ptr_eq(it, &assignment.catalog));
        // An agent has no catalog until it has connected.
        if is_current || assignment.revision == Revision(0) {
            return Ok(());
        }
        let (locations, catalog) = (self.locations.clone(), Arc::clone(&assignment.catalog));
        tokio::task::spawn_blocking(move || locations.settle(&assignment)).await??;
        *settled = Some(catalog);
        Ok(())
    }
}

impl Locations {
    fn settle(&self, assignment: &Assignment) -> io::Result<()> {
        let file = self.directory.join(FILE);
        let before: Option<Owners> = match fs::read(&file) {
            Ok(json) => Some(serde_json::from_slice(&json).unwrap_or_default()),
            // The files from before this record belong to the present owners.
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        };
        let mut owners = before.clone().unwrap_or_default();
        for (app, entry) in assignment.catalog.iter() {
            let number = entry.isolation.as_ref().map(|team| team.number);
            if let Some(Team { name, number, .. }) = &entry.isolation
                && owners
                    .teams
                    .insert(*number, name.clone())
                    .is_some_and(|former| former != *name)
            {
                self.take_from_user(*number)?;
                for (app, _) in owners.apps.iter().filter(|(_, of)| *of == number) {
                    self.remove_files_of(app)?;
                }
            }
            let former = match number {
                Some(number) => owners.apps.insert(app.clone(), number),
                None => owners.apps.remove(app),
            };
            if former != number && before.is_some() {
                self.remove_files_of(app)?;
            }
        }
        let has_files =
            |app: &Name| self.cache_of(app).exists() || request_log(&self.directory, app).exists();
        owners
            .apps
            .retain(|app, _| assignment.catalog.contains_key(app) || has_files(app));
        if before.as_ref() != Some(&owners) {
            fs::create_dir_all(&self.directory)?;
            let new = file.with_extension("new");
            fs::write(&new, serde_json::to_vec(&owners)?)?;
            fs::File::open(&new)?.sync_all()?;
            fs::rename(&new, &file)?;
        }
        Ok(())
    }

    fn cache_of(&self, app: &Name) -> PathBuf {
        self.directory.join(CACHES).join(&app.0)
    }

    fn remove_files_of(&self, app: &Name) -> io::Result<()> {
        // A log has several files, which differ in their extensions.
        let prefix = format!("{app}.");
        for entry in fs::read_dir(self.directory.join(REQUESTS))
            .into_iter()
            .flatten()
            .flatten()
        {
            if entry.file_name().to_string_lossy().starts_with(&prefix) {
                fs::remove_file(entry.path())?;
            }
        }
        remove_tree(&self.cache_of(app))
    }

    /// Data directories are never deleted unasked, so the node's own user takes them. Only their owner can enter them.
    fn take_from_user(&self, number: u32) -> io::Result<()> {
        remove_tree(&private_tmp::directory(&self.directory, number))?;
        let own = fs::metadata(&self.directory)?;
        for parent in [&self.data, &self.directory.join(BUILDS)] {
            for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
                if Some(entry.metadata()?.uid()) == self.first_uid.checked_add(number) {
                    lchown(entry.path(), Some(own.uid()), Some(own.gid()))?;
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assignment(apps: &[(&str, Option<(&str, u32)>)]) -> Assignment {
        let entry = |team: Option<(&str, u32)>| CatalogEntry {
            isolation: team.map(|(name, number)| Team {
                name: name.to_owned(),
                number,
                limits: Default::default(),
            }),
            ..CatalogEntry::default()
        };
        let catalog = apps
            .iter()
            .map(|(app, team)| (Name((*app).to_owned()), entry(*team)));
        Assignment {
            catalog: Arc::new(catalog.collect()),
            ..Assignment::default()
        }
    }

    #[test]
    fn files_stay_only_while_an_app_has_the_same_owner() {
        let (red, green) = (Some(("red", 0)), Some(("green", 1)));
        let red_again = Some(("red", 2));
        let same_number = Some(("blue", 0));
        for (first, second, is_kept) in [
            (red, red, true),
            (None, None, true),
            (red, green, false),
            (red, red_again, false),
            (red, same_number, false),
            (red, None, false),
            (None, red, false),
        ] {
            let scratch = tempfile::tempdir().unwrap();
            let locations = Locations {
                directory: scratch.path().join("apps"),
                data: scratch.path().join("data"),
                first_uid: 70_000,
            };
            let shop = Name("shop".to_owned());
            let files = [
                locations.cache_of(&shop).join("note"),
                request_log(&locations.directory, &shop),
            ];
            for file in &files {
                fs::create_dir_all(file.parent().unwrap()).unwrap();
                fs::write(file, "of the first").unwrap();
            }
            // The first look adopts the files, and a deletion alone removes none.
            for apps in [&[("shop", first)][..], &[]] {
                locations.settle(&assignment(apps)).unwrap();
                assert!(files.iter().all(|file| file.exists()));
            }
            locations.settle(&assignment(&[("shop", second)])).unwrap();
            assert_eq!(
                files.map(|file| file.exists()),
                [is_kept; 2],
                "{first:?} to {second:?}"
            );
        }
    }
}
