//! The directory in which this computer stores the keys and the progress of a site.

use crate::shell::platform;
use crate::shell::{Environment, Failure, Result, write_private};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

const STATE_FILE: &str = "site.json";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Location {
    pub(super) region: String,
    pub(super) endpoint: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct State {
    pub(super) location: Location,
    /// Random. The server proves its SSH host key with it.
    pub(super) nonce: String,
    /// The networks that may reach SSH and the API.
    pub(super) allow: Vec<String>,
    pub(super) server: ServerOptions,
    /// Recorded once they exist, so that a run with another account's credentials is noticed.
    pub(super) security_group: Option<String>,
    pub(super) instance: Option<String>,
    /// The fingerprint of the cluster's CA, once `onward init` has run.
    pub(super) fingerprint: Option<String>,
    pub(super) is_started: bool,
    pub(super) is_being_destroyed: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ServerOptions {
    pub(super) image: String,
    pub(super) instance_type: String,
    pub(super) disk_gib: u32,
    /// `None` lets EC2 choose a default subnet in a zone that has the instance type.
    pub(super) subnet: Option<String>,
    pub(super) vpc: String,
    pub(super) ssh_user: String,
    pub(super) setup: String,
}

pub(super) struct Directory {
    path: PathBuf,
    /// Keeps a second command for the same site from running concurrently.
    _lock: File,
}

fn failed(path: &Path, error: &io::Error) -> Failure {
    Failure::usage(format!("cannot use {}: {error}", path.display()))
}

impl Directory {
    pub(super) fn open(environment: &Environment, site: &str) -> Result<Self> {
        let settings = environment
            .settings
            .as_ref()
            .ok_or_else(|| Failure::usage("cannot store the site's keys: HOME is not set"))?;
        let path = settings.join("onward/cloud").join(site);
        let created = platform::create_private_directory(&path);
        let lock = created
            .and_then(|()| platform::directory_lock(&path))
            .map_err(|error| failed(&path, &error))?;
        if lock.try_lock().is_err() {
            return Err(Failure::usage(format!(
                "another `onward cloud` command is working on site `{site}`"
            )));
        }
        Ok(Directory { path, _lock: lock })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn load(&self) -> Result<Option<State>> {
        let file = self.path.join(STATE_FILE);
        match std::fs::read(&file) {
            Ok(json) => serde_json::from_slice(&json).map_err(|error| failed(&file, &error.into())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(failed(&file, &error)),
        }
    }

    pub(super) fn save(&self, state: &State) -> Result {
        self.write(
            STATE_FILE,
            &serde_json::to_string_pretty(state).map_err(io::Error::from)?,
        )
    }

    pub(super) fn write(&self, name: &str, text: &str) -> Result {
        let file = self.path.join(name);
        write_private(&file, text.as_bytes()).map_err(|error| failed(&file, &error))
    }

    /// Removes all files except `kept`.
    pub(super) fn clear(&self, kept: &str) -> Result {
        let remove = || {
            for entry in std::fs::read_dir(&self.path)? {
                let entry = entry?;
                if entry.file_name() != kept {
                    std::fs::remove_file(entry.path())?;
                }
            }
            Ok(())
        };
        remove().map_err(|error| failed(&self.path, &error))
    }
}

impl Drop for Directory {
    /// Succeeds only if the directory is empty.
    fn drop(&mut self) {
        let _ = std::fs::remove_dir(&self.path);
    }
}
