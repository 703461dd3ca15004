//! Loads a dump into a running database, at most once.
//!
//! The hook is expected to fail without changing anything. If it reports that it has left an external database incomplete, the
//! backup from before is loaded instead.

use super::host::HookInput;
use super::operations::{HookExit, Operations, propose};
use onward_node::applier::Pass;
use onward_node::{CallError, CommandInput, Input};

use onward_statemachine::Revision;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{
    self, DirectoryCommand, Load, LoadOutcome, LoadSource, LoadStep,
};
use std::io;
use std::time::Duration;
use tokio::io::AsyncReadExt;

/// The exit status of a hook's `restore` that has failed after it changed the database.
const INCOMPLETE: i32 = 70;
/// The exit status of a `restore` that has changed nothing.
const REJECTED: i32 = 65;
/// Loads the uploaded file `$1`, which is deleted once it is closed.
const IMPORT: &str = r#"[ -f "$1" ] || { echo 'the uploaded dump is gone; nothing was changed' >&2; exit 65; }
exec <"$1"; rm -f -- "$1"; exec ./hook restore"#;
const TIMEOUT: Duration = Duration::from_secs(12 * 3600);
const CHUNK_BYTES: usize = 16 << 10;
/// How often the result is proposed. If it is lost, the restore counts as interrupted.
const REPORTS_MAX: usize = 6;

/// Sends a file as a command's input. After a read error the input stays open, so that a part never passes for the whole.
pub(super) async fn send(file: Option<HookInput>, input: &mut dyn CommandInput) -> io::Result<()> {
    if let Some(mut file) = file {
        let mut chunk = vec![0; CHUNK_BYTES];
        while let count @ 1.. = file.read(&mut chunk).await? {
            input.send(Input::Bytes(chunk[..count].to_vec())).await;
        }
    }
    input.send(Input::End).await;
    Ok(())
}

impl Operations {
    pub(super) async fn load(&self, pass: &Pass, app: &Name, since: Revision) -> Result<(), CallError> {
        let directories = pass.read(|view| data::directories(view, app));
        let Some(load) = directories.load().filter(|it| it.since == since) else {
            return Ok(());
        };
        let (outcome, details) = self.load_once(pass, app, load).await?;
        let finish = DirectoryCommand::FinishLoad {
            since,
            outcome,
            details,
        }
        .on(app);
        for _ in 1..REPORTS_MAX {
            if propose(pass, finish.clone()).await.is_ok() {
                return Ok(());
            }
        }
        propose(pass, finish).await
    }

    async fn load_once(
        &self,
        pass: &Pass,
        app: &Name,
        load: &Load,
    ) -> Result<(LoadOutcome, String), CallError> {
        if load.step == LoadStep::Started {
            return Ok((LoadOutcome::Interrupted, String::new()));
        }
        let (words, input) = match &load.source {
            LoadSource::File(path) => (vec!["/bin/sh", "-c", IMPORT, "sh", path], None),
            LoadSource::Upgrade => return Ok((LoadOutcome::Expired, String::new())),
            LoadSource::Backup(number) => match self.dump(pass, app, *number).await {
                Ok(dump) => (vec!["./hook", "restore"], Some(dump)),
                Err(error) => return Ok((LoadOutcome::Unreadable, error.to_string())),
            },
        };
        propose(pass, DirectoryCommand::StartLoad { since: load.since }.on(app)).await?;
        let Some(exit) = self.run_to_end(pass, app, &words, input).await else {
            return Ok((LoadOutcome::Interrupted, String::new()));
        };
        let outcome = match (exit.status, load.saved) {
            (0, _) => {
                return Ok((
                    LoadOutcome::Loaded,
                    String::from_utf8_lossy(&exit.errors).into_owned(),
                ));
            }
            (REJECTED, _) => LoadOutcome::Rejected,
            (INCOMPLETE, Some(saved)) if self.revert(pass, app, saved).await => LoadOutcome::Reverted,
            _ => LoadOutcome::Failed,
        };
        Ok((outcome, exit.describe()))
    }

    /// `None` if the hook was interrupted.
    pub(super) async fn run_to_end(
        &self,
        pass: &Pass,
        app: &Name,
        words: &[&str],
        input: Option<HookInput>,
    ) -> Option<HookExit> {
        let ran = tokio::time::timeout(TIMEOUT, self.run_hook(pass, app, words, input)).await;
        ran.ok()?.ok().filter(|exit| exit.status < 128)
    }

    async fn revert(&self, pass: &Pass, app: &Name, saved: u64) -> bool {
        let Ok(dump) = self.dump(pass, app, saved).await else {
            return false;
        };
        let exit = self
            .run_to_end(pass, app, &["./hook", "restore"], Some(dump))
            .await;
        exit.is_some_and(|exit| exit.status == 0)
    }

    pub(super) async fn dump(&self, pass: &Pass, app: &Name, number: u64) -> io::Result<HookInput> {
        let backups = pass.read(|view| data::backups(view, app));
        let read = match backups.get(number) {
            Some(backup) => self.host.dump(backup.digest).await,
            None => Err(io::Error::other("it was deleted")),
        };
        read.map_err(|error| io::Error::new(error.kind(), format!("cannot read backup {number}: {error}")))
    }
}
