//! Restores a backup into a database on an external server, at most once.
//!
//! The database has no directory to switch back to. Its present data is backed up before, and the hook is expected to fail without
//! changing anything. If it reports that it could not, that backup is loaded instead.

use super::operations::{Operations, propose};
use onward_node::applier::Pass;
use onward_node::{CallError, CommandInput, Input};
use onward_runner_host::snapshot;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{self, DirectoryCommand, Operation};
use std::fs::File;
use std::io::{self, Seek};
use std::path::Path;
use std::time::Duration;
use tokio::io::AsyncReadExt;

/// The exit status of a hook's `restore` that has failed after it changed the database.
const INCOMPLETE: i32 = 70;
const TIMEOUT: Duration = Duration::from_secs(12 * 3600);
const CHUNK_BYTES: usize = 16 << 10;
/// How often the result is proposed. If it is lost, the restore counts as interrupted.
const REPORTS_MAX: usize = 6;

/// The failure of a load whose outcome is unknown.
pub(crate) fn interrupted(saved: u64) -> String {
    format!(
        "the restore was interrupted and is not retried; check the database, and if it is incomplete, restore backup \
         {saved}, which has its previous data"
    )
}

/// Sends a file as a command's input. After a read error the input stays open, so that a part never passes for the whole.
pub(super) async fn send(file: Option<File>, input: &mut dyn CommandInput) -> io::Result<()> {
    if let Some(file) = file {
        let mut file = tokio::fs::File::from_std(file);
        let mut chunk = vec![0; CHUNK_BYTES];
        while let count @ 1.. = file.read(&mut chunk).await? {
            input.send(Input::Bytes(chunk[..count].to_vec())).await;
        }
    }
    input.send(Input::End).await;
    Ok(())
}

impl Operations {
    pub(super) async fn load(&self, pass: &Pass, app: &Name, saved: u64) -> Result<(), CallError> {
        let operation = pass.read(|view| data::directories(view, app)).operation;
        let Some(Operation::Load {
            backup, is_started, ..
        }) = operation
        else {
            return Ok(());
        };
        let failure = if is_started {
            Some(interrupted(saved))
        } else {
            match self.dump(pass, app, backup).await {
                Ok(dump) => {
                    propose(pass, DirectoryCommand::StartLoad { saved }.on(app)).await?;
                    self.load_or_revert(pass, app, dump, saved).await.err()
                }
                Err(why) => Some(format!("{why}; nothing was changed")),
            }
        };
        let finish = DirectoryCommand::FinishLoad { saved, failure }.on(app);
        for _ in 1..REPORTS_MAX {
            if propose(pass, finish.clone()).await.is_ok() {
                return Ok(());
            }
        }
        propose(pass, finish).await
    }

    async fn load_or_revert(&self, pass: &Pass, app: &Name, dump: File, saved: u64) -> Result<(), String> {
        let restore = async |dump| {
            let ran = tokio::time::timeout(TIMEOUT, self.run_hook(pass, app, "restore", Some(dump))).await;
            ran.ok().and_then(Result::ok).ok_or_else(|| interrupted(saved))
        };
        let exit = restore(dump).await?;
        let outcome = match exit.status {
            0 => return Ok(()),
            INCOMPLETE => {
                let reverted = async { restore(self.dump(pass, app, saved).await?).await };
                if reverted.await.is_ok_and(|exit| exit.status == 0) {
                    format!("the database was returned to its previous data from backup {saved}")
                } else {
                    format!("the database is incomplete; restore backup {saved}, which has its previous data")
                }
            }
            // A signal has ended the hook.
            128.. => return Err(interrupted(saved)),
            _ => format!("it is not retried, and backup {saved} has the data from before"),
        };
        Err(format!(
            "the restore failed; {outcome}; the hook reported: {}",
            exit.describe()
        ))
    }

    /// The dump in a backup, in an unnamed temporary file.
    async fn dump(&self, pass: &Pass, app: &Name, number: u64) -> Result<File, String> {
        let failed = |error: &dyn std::fmt::Display| format!("cannot read backup {number}: {error}");
        let backups = pass.read(|view| data::backups(view, app));
        let backup = backups.get(number).ok_or_else(|| failed(&"it was deleted"))?;
        let archive = self
            .files
            .path(backup.digest)
            .await
            .map_err(|error| failed(&error))?;
        // The system's temporary directory is often in memory.
        let directory = self.scratch.clone();
        let extracted = tokio::task::spawn_blocking(move || {
            let mut dump = tempfile::tempfile_in(directory)?;
            snapshot::extract(&archive, Path::new("backup/dump"), &mut dump)?;
            dump.rewind().map(|()| dump)
        });
        let extracted = extracted.await.map_err(|error| failed(&error))?;
        extracted.map_err(|error| failed(&error))
    }
}
