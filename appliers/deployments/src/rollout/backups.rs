//! Making backups of the data of apps, and putting them back.

use super::act::{ActError, Failure, Worker};
use super::backup_quota::BackupQuota;
use crate::driver::usage::{Machine, Usage};
use crate::driver::{ExecTarget, InstanceId};
use crate::limits::check_depth;
use crate::{logs, snapshot, vitals};
use nix::sys::signal::Signal;
use onward_node::Freshness;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::data::{self, BackupCommand, Backups};
use onward_statemachine::deployments::instances::{self, Process};
use onward_statemachine::{Command, Revision, files};
use std::collections::BTreeSet;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The folder in `$DATA_DIR` that the commands of an app write its backup to, and read it from.
const DUMP: &str = "backup";
/// How long such a command may take.
const COMMAND_TIME: Duration = Duration::from_secs(12 * 3600);
/// Runs the command `$1` so that a pipeline fails if any part of it fails; `$2` has more options for the shell. The `/bin/sh` of
/// Debian 12 and Ubuntu 24.04 has no `pipefail`. Without any shell that has it, only commands without a pipe can be trusted.
const PIPEFAIL: &str = r#"
for shell in /bin/sh '/bin/bash --posix' '/bin/busybox sh'; do
    if $shell -c 'set -o pipefail' 2>/dev/null; then exec $shell $2 -o pipefail -c "$1"; fi
done
case $1 in *[!\|]\|[!\|]*)
    echo 'cannot detect failures in a pipeline: no shell supports pipefail; install bash, or remove the pipe' >&2
    exit 1
esac
exec /bin/sh $2 -c "$1"
"#;

/// The apps that stand still for a backup.
#[derive(Clone, Default)]
pub(crate) struct Frozen(Arc<Mutex<BTreeSet<Name>>>);

/// Lets an app go on when it is dropped.
struct Thaw(Frozen, Name, Vec<Usage>);

impl Frozen {
    fn lock(&self) -> MutexGuard<'_, BTreeSet<Name>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn get(&self) -> BTreeSet<Name> {
        self.lock().clone()
    }

    fn freeze(&self, app: &Name, instances: &[Process]) -> io::Result<Thaw> {
        self.lock().insert(app.clone());
        let mut thaw = Thaw(self.clone(), app.clone(), Vec::new());
        // The second round finds what was started during the first.
        for _ in 0..2 {
            let machine = Machine::read();
            for usage in instances.iter().map(|process| machine.usage(process)) {
                thaw.2.push(usage.clone());
                let stopped = usage.signal(Signal::SIGSTOP);
                stopped
                    .map_err(|error| io::Error::other(format!("its processes cannot be stopped: {error}")))?;
            }
            // A write that is under way ends first.
            std::thread::sleep(Duration::from_millis(50));
        }
        Ok(thaw)
    }
}

impl Drop for Thaw {
    fn drop(&mut self) {
        for usage in &self.2 {
            let _ = usage.signal(Signal::SIGCONT);
        }
        self.0.lock().remove(&self.1);
    }
}

/// A file that is removed when it is dropped.
pub(super) struct Passing(pub(super) PathBuf);

impl Drop for Passing {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
        // Left by the rotation of a long output.
        let _ = std::fs::remove_file(logs::aside(&self.0));
    }
}

fn report(app: &Name, command: BackupCommand) -> Command {
    Command::AppData(data::Command::Backups {
        app: app.clone(),
        command,
    })
}

/// The time of the latest change to a file below `directory`. Empty files do not count: a redirection leaves one behind if the dump
/// wrote nothing.
fn latest_change(directory: &Path, depth: usize) -> io::Result<Option<(i64, i64)>> {
    check_depth(depth)?;
    let mut latest = None;
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        let Ok(metadata) = entry.metadata() else { continue };
        if metadata.is_dir() {
            latest = latest.max(latest_change(&entry.path(), depth + 1)?);
        } else if metadata.len() > 0 {
            // Unlike the modification time, `cp -p` and `mv` cannot preserve this one.
            latest = latest.max(Some((metadata.ctime(), metadata.ctime_nsec())));
        }
    }
    Ok(latest)
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, String> {
    let done = tokio::task::spawn_blocking(work).await;
    done.unwrap_or_else(|error| Err(io::Error::other(error)))
        .map_err(|error| error.to_string())
}

impl Worker {
    /// The backups of an app by the latest state: this node may not have seen yet what it reported itself.
    async fn backups(&self, app: &Name) -> Result<Backups, ActError> {
        self.reader.barrier(Freshness::Linearizable).await?;
        Ok(self.reader.read(|view| data::backups(view, app)))
    }

    /// Makes the backup that was asked for at this revision, and reports it.
    pub(super) async fn take_backup(&self, app: &Name, asked: Revision) -> Result<(), ActError> {
        let backups = self.backups(app).await?;
        if backups.asked != Some(asked) {
            return Ok(());
        }
        self.release_expired(app, &backups).await?;
        let made = match self.backed_up(app, asked).await {
            Ok(made) => self.refusal_of(made).await?.map_or(Ok(()), Err),
            Err(why) => Err(why),
        };
        if let Err(why) = made {
            let reason = format!("making a backup: {why}");
            self.propose(report(app, BackupCommand::Fail { asked, reason }))
                .await?;
        }
        Ok(())
    }

    /// Frees the quota that an app's expired backups use. The periodic cleanup is too slow for frequent backups.
    async fn release_expired(&self, app: &Name, backups: &Backups) -> Result<(), ActError> {
        let prefix = format!("{}{app}/", data::HOLDERS);
        for holder in self.reader.read(|view| files::holders(view, &prefix)) {
            if backups
                .kept
                .iter()
                .all(|backup| data::holder(app, backup.digest) != holder)
            {
                self.propose(Command::Files(files::Command::Release { holder }))
                    .await?;
            }
        }
        self.reader.barrier(Freshness::Linearizable).await?;
        Ok(())
    }

    /// Puts a backup among the files of the cluster, and returns the command that keeps it there.
    async fn backed_up(&self, app: &Name, asked: Revision) -> Result<Command, String> {
        if let Some(reason) = self.missing_data(app) {
            return Err(reason);
        }
        let (declared, serving, mut here) = self.reader.read(|view| {
            Ok((
                apps::get(view, app)?,
                instances::serving(view, app)?,
                vitals::watched(view, self.node, Some(app))?,
            ))
        });
        let serving = serving.unwrap_or_default();
        let beside = serving
            .web()
            .chain(&serving.active)
            .find_map(|active| here.iter().find(|it| it.id.ordinal == active.ordinal));
        let command = declared
            .and_then(|row| row.spec.backup.run)
            .zip(beside.map(|it| it.id.clone()));
        if let Some((command, id)) = &command {
            let text = format!("command -p mkdir -p \"$DATA_DIR/{DUMP}\"\n{command}");
            let changed_at = || {
                let directory = self.data.of(app).join(DUMP);
                blocking(move || latest_change(&directory, 0))
            };
            let earlier = changed_at().await?;
            let ran = self.run_beside(id, &text, "-e").await;
            let output = ran.map_err(|failure| format!("`backup.run` failed: {}", failure.reason))?;
            // The leftovers of an earlier run, which may have failed, are not a new backup.
            if changed_at().await? <= earlier {
                let output = output
                    .map(|lines| format!("; its last output:\n{lines}"))
                    .unwrap_or_default();
                return Err(format!(
                    "`backup.run` wrote nothing into $DATA_DIR/{DUMP}, or only empty files{output}"
                ));
            }
            here.clear();
        }
        let is_dump = command.is_some() || self.data.has_dump(app);
        let (name, folder, frozen) = (app.clone(), self.data.of(app), self.frozen.clone());
        let running: Vec<Process> = here.into_iter().map(|it| it.process).collect();
        let archive = Passing(self.passing_archive());
        let app_quota = self.limits.get().backup_bytes;
        let quota = self.reader.read(|view| BackupQuota::read(view, app, app_quota));
        let files_quota = quota.files_quota;
        let archive = blocking(move || {
            snapshot::pack(
                &folder,
                is_dump.then_some(DUMP),
                &archive.0,
                &|bytes| quota.check(bytes),
                || frozen.freeze(&name, &running),
            )?;
            Ok(archive)
        });
        let archive = archive.await?;
        let (digest, size) = self
            .files
            .add(&archive.0)
            .await
            .map_err(|error| error.to_string())?;
        let hold = files::Command::Hold {
            holder: data::holder(app, digest),
            digest,
            size,
            quota: files_quota,
        };
        let made = BackupCommand::Made {
            asked,
            digest,
            size,
            is_dump,
        };
        Ok(Command::Batch(vec![Command::Files(hold), report(app, made)]))
    }

    /// Puts a backup in the place of an app's data on this node, and reports that.
    pub(super) async fn load_backup(&self, app: &Name, since: Revision) -> Result<(), ActError> {
        let backups = self.backups(app).await?;
        let restoring = backups
            .restoring
            .as_ref()
            .filter(|it| it.since == since && !it.is_loaded);
        let Some(backup) = restoring.and_then(|it| backups.get(it.backup?)) else {
            return Ok(());
        };
        let loaded = async {
            if !self.data.is_restored(app, since) {
                self.put_back(app, backup, since).await?;
            }
            self.data.id().map_err(|error| error.to_string())
        };
        let command = match loaded.await {
            Ok(store) => {
                let path = self.data.of(app).to_string_lossy().into_owned();
                BackupCommand::Loaded {
                    since,
                    store,
                    node: self.node,
                    path,
                }
            }
            Err(why) => {
                let reason = format!("restoring backup {} on node {}: {why}", backup.number, self.node);
                BackupCommand::Fail { asked: since, reason }
            }
        };
        self.propose(report(app, command)).await.map(|_| ())
    }

    async fn put_back(&self, app: &Name, backup: &data::Backup, since: Revision) -> Result<(), String> {
        let archive = self
            .files
            .path(backup.digest)
            .await
            .map_err(|error| error.to_string())?;
        let new = self.data.scratch(app, &format!("restore.{since}"));
        let declared = self.reader.read(|view| apps::get(view, app));
        let put = async {
            let folder = new.clone();
            blocking(move || snapshot::unpack(&archive, &folder)).await?;
            // The user of apps may have another number here; those of an image have the same.
            if !declared.is_some_and(|row| row.spec.is_contained()) {
                let user = self.user().await.map_err(|failure| failure.reason)?;
                user.hand_over(&new).await.map_err(|error| error.to_string())?;
            }
            self.data
                .replace(app, &new, since, backup.is_dump)
                .map_err(|error| error.to_string())
        };
        let put = put.await;
        if put.is_err() {
            let _ = tokio::fs::remove_dir_all(&new).await;
        }
        put
    }

    /// Has an instance read the backup that its own command once wrote, before anybody reaches it.
    pub(super) async fn restore_dump(&self, id: &InstanceId) -> Result<(), Failure> {
        if !self.data.has_dump(&id.app) {
            return Ok(());
        }
        let failure = |reason| Failure {
            reason,
            permanent: false,
        };
        let declared = self.reader.read(|view| apps::get(view, &id.app));
        if let Some(command) = declared.and_then(|row| row.spec.backup.restore) {
            let ran = self.run_beside(id, &command, "+e").await;
            ran.map_err(|failed| failure(format!("`backup.restore` failed: {}", failed.reason)))?;
        }
        self.data
            .forget_dump(&id.app)
            .map_err(|error| failure(format!("noting that its data are restored: {error}")))
    }

    /// Runs a backup or restore command in a shell with this option and `pipefail`. Returns its last output, which is also added
    /// to the log of the instance.
    async fn run_beside(&self, id: &InstanceId, text: &str, option: &str) -> Result<Option<String>, Failure> {
        let output = Passing(self.passing_archive());
        let ran = self.run_words(
            ExecTarget::Beside(id.clone()),
            self.user_of_apps().await?,
            ["/bin/sh", "-c", PIPEFAIL, "sh", text, option]
                .map(str::to_owned)
                .to_vec(),
            &output.0,
        );
        let ran = tokio::time::timeout(COMMAND_TIME, ran).await;
        let last_lines = logs::quoted(&output.0);
        if let Some(lines) = &last_lines {
            let text: String = lines
                .lines()
                .map(|line| ["[backup] ", line, "\n"].concat())
                .collect();
            // The result of the command counts even if the log cannot be written.
            let log = std::fs::File::options()
                .append(true)
                .open(self.driver.log_file(id));
            let _ = log.and_then(|mut log| log.write_all(text.as_bytes()));
        }
        ran.map_err(|_| Failure {
            reason: "it ran for 12 hours, and was ended".to_owned(),
            permanent: true,
        })??;
        Ok(last_lines)
    }
}
