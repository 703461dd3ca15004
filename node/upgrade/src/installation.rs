//! The releases that are installed in a node's data directory, and the choice among them at startup.
//!
//! `releases/ID/onward` is the binary of the upgrade `ID`, and `releases/state.json` records which binary to run. The
//! packaged binary reads that file to launch newer releases, so its fields may only be added to.

use crate::version_in;
use onward_statemachine::Revision;
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

/// How many consecutive starts of an unconfirmed release may end in a crash.
const STARTS_MAX: u32 = 3;
/// The variables that the packaged binary sets for a release: the ID of its upgrade, and the packaged binary's path.
const UPGRADE_VARIABLE: &str = "ONWARD_UPGRADE";
const LAUNCHER_VARIABLE: &str = "ONWARD_LAUNCHER";

/// The running binary.
#[derive(Debug, Clone)]
pub struct Process {
    /// As `onward --version` prints it.
    pub version: &'static str,
    /// The upgrade that installed it; `None` for the packaged binary.
    pub(crate) upgrade: Option<Revision>,
    launcher: PathBuf,
}

impl Process {
    /// Call this early: the path of a binary is lost once a package upgrade has replaced the file.
    pub fn current(version: &'static str) -> Process {
        let launcher = std::env::var_os(LAUNCHER_VARIABLE).map(PathBuf::from);
        Process {
            version,
            upgrade: std::env::var(UPGRADE_VARIABLE)
                .ok()
                .and_then(|id| id.parse().ok())
                .map(Revision),
            launcher: launcher
                .or_else(|| std::env::current_exe().ok())
                .unwrap_or_default(),
        }
    }

    /// Replaces this process with the packaged binary, which chooses the release again. Returns only on failure.
    pub fn restart(&self, arguments: &[OsString]) -> io::Error {
        let mut launcher = Command::new(&self.launcher);
        launcher
            .args(arguments)
            .env_remove(UPGRADE_VARIABLE)
            .env_remove(LAUNCHER_VARIABLE);
        launcher.exec()
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct State {
    /// The version of the packaged binary, for noticing a package upgrade.
    pub(crate) package: String,
    pub(crate) confirmed: Option<Installed>,
    /// An unconfirmed release, which takes precedence.
    pub(crate) trial: Option<Trial>,
    pub(crate) failure: Option<Failure>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Installed {
    pub(crate) upgrade: Revision,
    pub(crate) version: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Trial {
    pub(crate) release: Installed,
    /// The attempt that a failure is reported for.
    pub(crate) ordered: Revision,
    /// The starts since the release last ran for a while or was stopped in order.
    pub(crate) starts: u32,
    /// By when it must have reached the cluster, in Unix time; `None` once it has.
    pub(crate) deadline: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Failure {
    pub(crate) ordered: Revision,
    pub(crate) problem: String,
}

impl State {
    /// Decides which release to start at `now`, and counts the start.
    fn choose(&mut self, package: &str, now: u64) -> Option<Installed> {
        if let Some(trial) = &mut self.trial {
            if trial.deadline.is_some_and(|deadline| now >= deadline) {
                self.fall_back("did not reach the cluster in time");
            } else if trial.starts >= STARTS_MAX {
                self.fall_back(&format!("exited {STARTS_MAX} times shortly after starting"));
            } else {
                trial.starts += 1;
                return Some(trial.release.clone());
            }
        }
        if self.package != package {
            package.clone_into(&mut self.package);
            self.confirmed
                .take_if(|release| version_in(&release.version) <= version_in(package));
        }
        self.confirmed.clone()
    }

    fn fall_back(&mut self, reason: &str) {
        if let Some(Trial { release, ordered, .. }) = self.trial.take() {
            let problem = format!(
                "release {} {reason}, so the node returned to its previous version",
                release.version
            );
            tracing::error!("{problem}");
            self.failure = Some(Failure { ordered, problem });
        }
    }
}

pub(crate) fn unix_time() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

/// Its methods block.
#[derive(Debug, Clone)]
pub struct Installation {
    directory: PathBuf,
}

impl Installation {
    pub fn new(data_dir: &Path) -> Self {
        let data_dir = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_owned());
        Installation {
            directory: data_dir.join("releases"),
        }
    }

    /// In the packaged binary, replaces this process with the installed release. Returns if there is none to run.
    pub fn launch(&self, process: &Process, arguments: &[OsString]) -> io::Result<()> {
        let Ok(metadata) = fs::metadata(self.state_file()) else {
            return Ok(());
        };
        if process.upgrade.is_some() {
            return Ok(());
        }
        // Otherwise root would execute a binary that the server's user can replace.
        if metadata.uid() != nix::unistd::geteuid().as_raw() {
            tracing::warn!(directory = %self.directory.display(), "ignoring the installed releases, which belong to another user");
            return Ok(());
        }
        let mut state = self.read()?;
        loop {
            let now = unix_time();
            let chosen = state.choose(process.version, now);
            if let Err(error) = self.write(&state) {
                tracing::warn!(%error, "cannot record the start of a release");
            }
            let Some(release) = chosen else {
                return Ok(());
            };
            // The alarm survives the exec, and kills a release that hangs.
            if let Some(deadline) = state.trial.as_ref().and_then(|trial| trial.deadline) {
                nix::unistd::alarm::set(u32::try_from(deadline - now).unwrap_or(u32::MAX));
            }
            let binary = self.binary(release.upgrade);
            tracing::info!(version = release.version, binary = %binary.display(), "starting the installed release");
            let error = Command::new(&binary)
                .args(arguments)
                .env(UPGRADE_VARIABLE, release.upgrade.0.to_string())
                .env(LAUNCHER_VARIABLE, &process.launcher)
                .exec();
            nix::unistd::alarm::cancel();
            if state.trial.is_some() {
                state.fall_back(&format!("cannot be executed ({error})"));
            } else {
                tracing::error!(binary = %binary.display(), %error, "cannot execute the installed release; starting the packaged version");
                state.confirmed = None;
            }
        }
    }

    /// Records that this start of the node has not ended in a crash.
    pub fn record_stable(&self) {
        let recorded = self.update(|state| {
            if let Some(trial) = &mut state.trial {
                trial.starts = 0;
            }
        });
        if let Err(error) = recorded {
            tracing::warn!(%error, "cannot record that the release is stable");
        }
    }

    pub(crate) fn binary(&self, upgrade: Revision) -> PathBuf {
        self.directory.join(upgrade.0.to_string()).join("onward")
    }

    fn state_file(&self) -> PathBuf {
        self.directory.join("state.json")
    }

    pub(crate) fn read(&self) -> io::Result<State> {
        let path = self.state_file();
        let parsed = match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(State::default()),
            read => read.and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)),
        };
        parsed.map_err(|error| {
            let path = path.display();
            io::Error::other(format!(
                "cannot read {path}: {error}; delete it to run the packaged version"
            ))
        })
    }

    /// Returns the new state.
    pub(crate) fn update(&self, change: impl FnOnce(&mut State)) -> io::Result<State> {
        let old = self.read()?;
        let mut state = old.clone();
        change(&mut state);
        if state != old {
            self.write(&state)?;
        }
        Ok(state)
    }

    fn write(&self, state: &State) -> io::Result<()> {
        let partial = self.directory.join("state.json.partial");
        let mut file = File::create(&partial)?;
        file.write_all(&serde_json::to_vec_pretty(state)?)?;
        file.sync_all()?;
        fs::rename(partial, self.state_file())?;
        File::open(&self.directory)?.sync_all()
    }

    /// Copies the binary of an upgrade into place, durably.
    pub(crate) fn copy_binary(&self, upgrade: Revision, source: &Path) -> io::Result<PathBuf> {
        let binary = self.binary(upgrade);
        let directory = binary.with_file_name("");
        fs::create_dir_all(&directory)?;
        let mut file = File::options()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o700)
            .open(&binary)?;
        io::copy(&mut File::open(source)?, &mut file)?;
        file.sync_all()?;
        for directory in directory.ancestors().take(3) {
            File::open(directory)?.sync_all()?;
        }
        Ok(binary)
    }

    /// Deletes the binaries that are neither selected nor running.
    pub(crate) fn remove_unused(&self, state: &State, running: Option<Revision>) -> io::Result<()> {
        let selected = state
            .confirmed
            .iter()
            .chain(state.trial.iter().map(|trial| &trial.release));
        let used: Vec<Revision> = selected.map(|release| release.upgrade).chain(running).collect();
        for entry in fs::read_dir(&self.directory).into_iter().flatten().flatten() {
            let upgrade = entry.file_name().to_str().and_then(|name| name.parse().ok());
            if upgrade.is_some_and(|upgrade| !used.contains(&Revision(upgrade))) {
                fs::remove_dir_all(entry.path())?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PACKAGE: &str = "1.0.0 (commit a)";

    fn installed(upgrade: u64, version: &str) -> Installed {
        Installed {
            upgrade: Revision(upgrade),
            version: version.to_owned(),
        }
    }

    fn with_trial() -> State {
        State {
            package: PACKAGE.to_owned(),
            confirmed: Some(installed(5, "1.1.0")),
            trial: Some(Trial {
                release: installed(9, "1.2.0"),
                ordered: Revision(10),
                starts: 0,
                deadline: Some(100),
            }),
            failure: None,
        }
    }

    #[test]
    fn a_release_that_crashes_or_hangs_is_replaced_by_the_confirmed_one() {
        let mut state = with_trial();
        let chosen = [1, 2, 3, 4].map(|now| state.choose(PACKAGE, now).expect("a release").upgrade.0);
        assert_eq!(chosen, [9, 9, 9, 5]);
        assert!(
            state
                .failure
                .expect("a failure")
                .problem
                .contains("exited 3 times")
        );

        let mut state = with_trial();
        let chosen = [1, 100].map(|now| state.choose(PACKAGE, now).expect("a release").upgrade.0);
        assert_eq!(chosen, [9, 5]);
        assert!(state.failure.expect("a failure").problem.contains("in time"));
    }

    #[test]
    fn a_new_package_takes_over_unless_it_is_older() {
        let choose = |release: &str, package: &str| {
            let mut state = State {
                confirmed: Some(installed(5, release)),
                trial: None,
                ..with_trial()
            };
            state.choose(package, 0).is_some()
        };
        assert!(choose("0.9.0", PACKAGE), "a downgrade stays in effect");
        assert!(choose("1.1.0", "1.0.1 (commit b)"));
        assert!(!choose("1.1.0", "1.1.0 (commit b)"));
    }

    #[test]
    fn only_unused_binaries_are_deleted() {
        let data_dir = tempfile::tempdir().expect("a directory");
        let installation = Installation::new(data_dir.path());
        let source = data_dir.path().join("source");
        fs::write(&source, "binary").expect("written");
        let upgrades = [3, 4, 5, 9].map(Revision);
        for upgrade in upgrades {
            installation.copy_binary(upgrade, &source).expect("copied");
        }
        installation
            .remove_unused(&with_trial(), Some(Revision(4)))
            .expect("removed");
        assert_eq!(
            upgrades.map(|upgrade| installation.binary(upgrade).exists()),
            [false, true, true, true]
        );
    }
}
