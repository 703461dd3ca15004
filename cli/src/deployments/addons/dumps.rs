//! `onward addon export`, `import` and `copy`: dumps through the add-on's hook.

use super::{Target, hook};
use crate::deployments::{backup_files, backups};
use crate::files::put;
use crate::shell::{Failure, Result, Session, may_write, private_temporary_for, size};
use clap::Args;
use onward_api_client::client::{CommandInput, CommandOutput, WhichInstance};
use onward_api_client::wire::app_data::CheckpointStep;
use serde::Serialize;
use std::fs::File;
use std::io::{self, Seek, Write};
use std::path::{Path, PathBuf};
use std::pin::pin;
use tokio::io::AsyncReadExt;

const CHUNK_BYTES: usize = 16 << 10;
/// How a hook's message ends if it rejects a dump.
const UNCHANGED: &str = "nothing was changed";

/// Arguments of `addon export`.
#[derive(Debug, Args)]
pub struct Export {
    #[command(flatten)]
    target: Target,
    /// The local file to write [default: standard output]
    file: Option<PathBuf>,
    /// Overwrite an existing file
    #[arg(long)]
    force: bool,
}

/// Arguments of `addon import`.
#[derive(Debug, Args)]
pub struct Import {
    #[command(flatten)]
    target: Target,
    /// The dump to import; `-` reads all of standard input before importing
    file: PathBuf,
    #[command(flatten)]
    options: ReplaceOptions,
}

/// The options of commands that replace an add-on's data.
#[derive(Debug, Args)]
struct ReplaceOptions {
    /// Do not back up the data that is replaced
    #[arg(long)]
    no_backup: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

/// Arguments of `addon copy`.
#[derive(Debug, Args)]
pub struct CopyData {
    /// The app whose data to copy
    from_app: String,
    /// The app whose data to replace
    to_app: String,
    /// The type of add-on, such as postgres, mariadb, redis or mongodb
    kind: String,
    #[command(flatten)]
    options: ReplaceOptions,
}

/// The result of an export, import or copy.
#[derive(Serialize)]
struct Transferred<'a> {
    app: &'a str,
    addon: &'a str,
    size: u64,
}

fn report(session: &mut Session<'_>, target: &Target, bytes: u64, message: &str) -> Result {
    let result = Transferred {
        app: &target.app,
        addon: &target.kind,
        size: bytes,
    };
    session
        .output
        .done(&result, |_| format!("{message} ({})", size(bytes)))
}

pub(super) async fn export(session: &mut Session<'_>, Export { target, file, force }: Export) -> Result {
    let Some(path) = file.filter(|file| file != Path::new("-")) else {
        if session.output.terminal() {
            return Err(Failure::usage(
                "refusing to print a dump to the terminal; specify a file, or redirect standard output",
            ));
        }
        session.output.warn_of_readers();
        dump(session, &target, None).await?;
        return Ok(());
    };
    may_write(&path, force)?;
    let failed = |error: io::Error| Failure::Refused(format!("{}: {error}", path.display()));
    let mut part = private_temporary_for(&path).map_err(failed)?;
    let bytes = dump(session, &target, Some(part.as_file_mut())).await?;
    part.as_file().sync_all().map_err(failed)?;
    part.persist(&path).map_err(|error| failed(error.error))?;
    report(session, &target, bytes, &format!("saved {}", path.display()))
}

pub(super) async fn import(
    session: &mut Session<'_>,
    Import {
        target,
        file,
        options,
    }: Import,
) -> Result {
    let name = crate::documents::name(&file);
    let invalid = |reason: &str| Failure::usage(format!("cannot import {name}: {reason}"));
    target.get(&session.client).await?;
    let source = if file == Path::new("-") {
        put::input()?.reopen()
    } else {
        File::open(&file)
    };
    let mut source = source.map_err(|error| invalid(&error.to_string()))?;
    let metadata = source.metadata().map_err(|error| invalid(&error.to_string()))?;
    if metadata.is_dir() {
        return Err(invalid("it is a directory"));
    }
    if metadata.is_file() && metadata.len() == 0 {
        return Err(invalid("it is empty"));
    }
    if metadata.is_file() {
        let unpacked = backup_files::addon_dump(&source);
        source = unpacked
            .map_err(|error| invalid(&error.to_string()))?
            .unwrap_or(source);
        source.rewind().map_err(|error| invalid(&error.to_string()))?;
    }
    session
        .output
        .confirm(&format!("replace all data in {target} with {name}"), options.yes)?;
    let bytes = restore(session, &target, source, &options).await?;
    report(session, &target, bytes, &format!("imported {name} into {target}"))
}

pub(super) async fn copy(session: &mut Session<'_>, arguments: CopyData) -> Result {
    let CopyData {
        from_app,
        to_app,
        kind,
        options,
    } = arguments;
    if from_app == to_app {
        return Err(Failure::usage(format!(
            "cannot copy from app `{from_app}` to itself; specify two different apps"
        )));
    }
    let [from, to] = [from_app, to_app].map(|app| Target {
        app,
        kind: kind.clone(),
    });
    from.get(&session.client).await?;
    to.get(&session.client).await?;
    let what = format!("replace all data in {to} with the data of app {}", from.app);
    session.output.confirm(&what, options.yes)?;
    // The destination is changed only once the dump is known to be complete.
    let failed =
        |error: io::Error| Failure::Refused(format!("cannot buffer the dump in a temporary file: {error}"));
    let mut spool = tempfile::tempfile().map_err(failed)?;
    dump(session, &from, Some(&mut spool)).await?;
    spool.rewind().map_err(failed)?;
    let bytes = restore(session, &to, spool, &options).await?;
    report(session, &to, bytes, &format!("copied {from} to app {}", to.app))
}

/// Writes a dump to a file or to standard output, and returns its size.
async fn dump(session: &mut Session<'_>, target: &Target, mut file: Option<&mut File>) -> Result<u64> {
    let service = target.running_service_app(session).await?;
    session.output.message(&format!("exporting {target}"));
    let which = WhichInstance::default();
    let (mut input, mut command) = session
        .client
        .app_exec(&service, &which, hook("dump"), None)
        .await?;
    input.end().await?;
    let mut bytes = 0;
    loop {
        match command.next().await? {
            CommandOutput::Output(chunk) => {
                bytes += chunk.len() as u64;
                match &mut file {
                    Some(file) => file
                        .write_all(&chunk)
                        .map_err(|error| Failure::Refused(format!("cannot save the dump: {error}")))?,
                    None => session.output.bytes(&chunk)?,
                }
            }
            CommandOutput::Errors(chunk) => session.output.error_bytes(&chunk),
            CommandOutput::Exited(0) => return Ok(bytes),
            CommandOutput::Exited(status) => {
                return Err(Failure::Refused(format!(
                    "cannot export {target}: the dump command exited with status {status}"
                )));
            }
        }
    }
}

/// Backs up the data that an import is about to replace, and returns the backup's number.
async fn save_present_data(session: &mut Session<'_>, target: &Target, service: &str) -> Result<Option<u64>> {
    // A server that has only just started has not reported its directory yet.
    if session.client.app_get(service).await?.value.data.is_none() {
        return Ok(None);
    }
    let taken = backups::take(session, service).await.map_err(|failure| {
        Failure::Refused(format!(
            "cannot back up {target} before the import, so {UNCHANGED}: {failure}; to import anyway, pass `--no-backup`"
        ))
    })?;
    let saved = taken.value.backups.first().map(|it| it.backup);
    if let Some(saved) = saved {
        let Target { app, kind } = target;
        session.output.message(&format!(
            "saved the present data as backup {saved}; to return to it after the import, run \
             `onward addon restore {app} {kind} {saved}`"
        ));
    }
    Ok(saved)
}

/// Makes a backup the target of `addon restore --undo`, and protects it from retention. This precedes the import, which
/// may complete even if this process is killed.
async fn checkpoint(session: &mut Session<'_>, service: &str, saved: Option<u64>) {
    // A cluster below feature level 12 refuses this.
    let recorded = session
        .client
        .app_data_checkpoint(service, CheckpointStep::Set, saved)
        .await;
    if let (Err(error), Some(saved)) = (recorded, saved) {
        session.output.message(&format!(
            "warning: later backups may replace backup {saved}: {error}"
        ));
    }
}

/// Replaces an add-on's data with a dump, and returns the number of bytes sent.
async fn restore(
    session: &mut Session<'_>,
    target: &Target,
    source: File,
    options: &ReplaceOptions,
) -> Result<u64> {
    const INCOMPLETE: &str = "the add-on's data may be incomplete";
    let service = target.running_service_app(session).await?;
    // `checkpoint` warns if the cluster refuses checkpoints.
    let prepared = session
        .client
        .app_data_checkpoint(&service, CheckpointStep::Prepare, None)
        .await;
    let saved = if options.no_backup {
        None
    } else {
        save_present_data(session, target, &service).await?
    };
    checkpoint(session, &service, saved).await;
    session.output.message(&format!("importing into {target}"));
    let which = WhichInstance::default();
    let (mut input, mut command) = session
        .client
        .app_exec(&service, &which, hook("restore"), None)
        .await?;
    let mut bytes = 0;
    let mut is_unchanged = false;
    let status = {
        let mut sending = pin!(send(source, &mut input, &mut bytes));
        // A hook whose output is not read stops reading its input.
        let mut receiving = pin!(async {
            loop {
                match command.next().await {
                    Ok(CommandOutput::Output(chunk) | CommandOutput::Errors(chunk)) => {
                        session.output.error_bytes(&chunk);
                        is_unchanged = chunk.trim_ascii_end().ends_with(UNCHANGED.as_bytes());
                    }
                    Ok(CommandOutput::Exited(status)) => return Ok(status),
                    Err(error) => return Err(Failure::Unknown(format!("{error}; {INCOMPLETE}"))),
                }
            }
        });
        tokio::select! {
            status = &mut receiving => status,
            sent = &mut sending => match sent {
                Ok(()) => receiving.await,
                Err(error) => Err(Failure::Unknown(format!("cannot read the dump: {error}; {INCOMPLETE}"))),
            }
        }
    };
    // A rejected dump must leave the backups and the target of an undo as they were.
    if prepared.is_ok() && is_unchanged && matches!(status, Ok(1..)) {
        // If this fails, the data is still the same as in the backup that an undo restores.
        let withdrawn = session
            .client
            .app_data_checkpoint(&service, CheckpointStep::Withdraw, saved)
            .await;
        if let (Ok(_), Some(saved)) = (withdrawn, saved) {
            session
                .output
                .message(&format!("deleted backup {saved}, which is not needed"));
        }
    }
    let status = status?;
    if status != 0 {
        let effect = if is_unchanged { UNCHANGED } else { INCOMPLETE };
        return Err(Failure::Refused(format!(
            "cannot import into {target}: the restore command exited with status {status}; {effect}"
        )));
    }
    Ok(bytes)
}

/// Sends a file as a command's input. After a read error the input stays open, so that the command cannot mistake a
/// partial dump for a complete one. Connection errors are left to the receiving half to report.
async fn send(source: File, input: &mut CommandInput, bytes: &mut u64) -> io::Result<()> {
    let mut source = tokio::fs::File::from_std(source);
    let mut buffer = vec![0; CHUNK_BYTES];
    loop {
        let count = source.read(&mut buffer).await?;
        if count == 0 {
            let _ = input.end().await;
            return Ok(());
        }
        if input.write(buffer[..count].to_vec()).await.is_err() {
            return Ok(());
        }
        *bytes += count as u64;
    }
}
