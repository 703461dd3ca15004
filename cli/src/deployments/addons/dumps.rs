//! `onward addon export`, `import` and `copy`: dumps through the add-on's hook.

use super::{Target, bucket, hook, lifecycle};
use crate::deployments::declare::is_too_old;
use crate::deployments::reason::with_quoted;
use crate::deployments::{backup_files, backups, exec, operation, replica};
use crate::files::put;
use crate::shell::{Failure, Result, Session, may_write, printable, private_temporary_for, size};
use clap::Args;
use onward_api_client::client::{CommandOutput, DataRequest, WhichInstance};
use onward_api_client::wire::addons::AddonOptions;
use onward_api_client::wire::app_data::LoadDump;
use serde::Serialize;
use std::fs::File;
use std::io::{self, Seek, Write};
use std::path::{Path, PathBuf};

/// Stores standard input in the replica and prints its path. An earlier upload that was never loaded is deleted.
const UPLOAD: &str = r#"prefix=${TMPDIR:-/tmp}/onward-import
rm -f "$prefix".*
file=$(mktemp "$prefix.XXXXXXXXXX") || exit
cat >"$file" || { rm -f "$file"; exit 1; }
printf %s "$file""#;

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
    /// The dump to import, or for a bucket a directory or a tar archive; `-` reads all of standard input before importing
    file: PathBuf,
    /// Put this before the key of each file that is uploaded to a bucket, such as media/
    #[arg(long)]
    prefix: Option<String>,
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
    let bytes = save_dump(session, &target, &path).await?;
    report(session, &target, bytes, &format!("saved {}", path.display()))
}

/// Returns the size of the dump.
pub(crate) async fn save_dump(session: &mut Session<'_>, target: &Target, path: &Path) -> Result<u64> {
    let failed = |error: io::Error| Failure::Refused(format!("{}: {error}", path.display()));
    let mut part = private_temporary_for(path).map_err(failed)?;
    let bytes = dump(session, target, Some(part.as_file_mut())).await?;
    part.as_file().sync_all().map_err(failed)?;
    part.persist(path).map_err(|error| failed(error.error))?;
    Ok(bytes)
}

pub(super) async fn import(
    session: &mut Session<'_>,
    Import {
        target,
        file,
        prefix,
        options,
    }: Import,
) -> Result {
    let name = crate::documents::name(&file);
    let invalid = |reason: &str| Failure::usage(format!("cannot import {name}: {reason}"));
    if target.get(&session.client).await?.bucket.is_some() {
        return import_files(session, &target, &file, &prefix.unwrap_or_default(), options.yes).await;
    }
    if prefix.is_some() {
        return Err(Failure::usage("`--prefix` applies only to a bucket"));
    }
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

async fn import_files(
    session: &mut Session<'_>,
    target: &Target,
    source: &Path,
    prefix: &str,
    yes: bool,
) -> Result {
    if prefix.starts_with('/') || !(prefix.is_empty() || prefix.ends_with('/')) {
        return Err(Failure::usage(
            "a prefix must end with a slash and not begin with one, as in `media/`",
        ));
    }
    let name = crate::documents::name(source);
    if target
        .get(&session.client)
        .await?
        .bucket
        .is_some_and(|it| it.objects > 0)
    {
        let what = format!("upload {name} to {target}, replacing the objects that have the same keys");
        session.output.confirm(&what, yes)?;
    }
    let input = (source == Path::new("-")).then(put::input).transpose()?;
    let source = input.as_ref().map_or(source, |it| it.path());
    let imported = bucket::import(session, target, source, prefix, true).await?;
    session.output.done(&imported, |it| {
        format!(
            "imported {name} into {target} ({} uploaded, {} unchanged)",
            it.uploaded, it.unchanged
        )
    })
}

/// Adds an add-on unless it exists, and imports a dump unless it has had an import. Returns whether it did.
pub(crate) async fn create_from_dump(
    session: &mut Session<'_>,
    app: &str,
    kind: &str,
    options: Option<&AddonOptions>,
    dump: &Path,
) -> Result<bool> {
    let target = Target {
        app: app.to_owned(),
        kind: kind.to_owned(),
    };
    let existing = target.find(&session.client).await?;
    if let Some(service) = existing
        .as_ref()
        .filter(|it| it.value.bucket.is_none())
        .and_then(|it| it.value.service_app.as_ref())
        && session
            .client
            .app_backups(service)
            .await
            .is_ok_and(|it| it.value.last_import.is_some_and(|it| it.loaded))
    {
        return Ok(false);
    }
    lifecycle::create_quietly(session, &target, options).await?;
    if target.is_bucket(session).await? {
        return bucket::import(session, &target, dump, "", false)
            .await
            .map(|_| true);
    }
    let source =
        File::open(dump).map_err(|error| Failure::Refused(format!("{}: {error}", dump.display())))?;
    let options = ReplaceOptions {
        no_backup: existing.is_none(),
        yes: true,
    };
    restore(session, &target, source, &options).await.map(|_| true)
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
    if to.get(&session.client).await?.bucket.is_some() {
        return bucket::restore(session, &from, &to, None, options.yes).await;
    }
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
    if target.is_bucket(session).await? {
        return bucket::export(session, target, file).await;
    }
    let service = target.running_primary(session).await?;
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

/// Replaces an add-on's data with a dump, and returns the number of bytes sent. Only the upload depends on this process.
async fn restore(
    session: &mut Session<'_>,
    target: &Target,
    source: File,
    options: &ReplaceOptions,
) -> Result<u64> {
    let service = target.running_service_app(session).await?;
    session.output.message(&format!("importing into {target}"));
    let acting = target.get(&session.client).await?.acting_member;
    let (path, bytes) = replica::run(
        session,
        acting.as_ref().unwrap_or(&service),
        &["/bin/sh", "-c", UPLOAD],
        Some(source),
    )
    .await
    .map_err(|failure| Failure::Refused(format!("cannot upload the dump: {failure}; nothing was changed")))?;
    let mut dump = LoadDump::default();
    (dump.path, dump.no_backup) = (path, options.no_backup);
    let requested = match session
        .client
        .operation_begin(&service, DataRequest::Load(&dump))
        .await
    {
        Err(error) if is_too_old(&error) => {
            return load_directly(session, &service, dump).await.map(|()| bytes);
        }
        requested => requested?,
    };
    if let Some(id) = requested.value.operation {
        operation::follow(session, id, requested.revision, None).await?;
    }
    let requested = requested.revision;
    let after = backups::wait(session, &service, requested).await?.value;
    let imported = match after.last_import {
        Some(imported) if imported.revision == requested => imported,
        Some(later) if later.revision > requested => {
            return Err(Failure::Unknown(format!(
                "another import into {target} has followed this one"
            )));
        }
        _ => {
            return Err(Failure::Refused(format!(
                "the import into {target} did not start, so nothing was changed: {}\nto import without a backup of the \
                 present data, pass `--no-backup`",
                with_quoted(after.failure.as_deref().unwrap_or("it was canceled"))
            )));
        }
    };
    if !imported.loaded {
        let message = format!("cannot import into {target}: {}", with_quoted(&imported.details));
        return Err(if imported.unchanged {
            Failure::Refused(message)
        } else {
            Failure::Unknown(message)
        });
    }
    for line in imported.details.lines() {
        session.output.message(&printable(line));
    }
    if let Some(saved) = after.undo_backup {
        let Target { app, kind } = target;
        session.output.message(&format!(
            "saved the previous data as backup {saved}; to return to it, run `onward addon restore {app} {kind} --undo`"
        ));
    }
    Ok(bytes)
}

/// For a cluster below feature level 12.
async fn load_directly(session: &mut Session<'_>, service: &str, dump: LoadDump) -> Result {
    if !dump.no_backup {
        backups::take(session, service, false).await?;
    }
    let words = [
        "/bin/sh",
        "-c",
        r#"exec <"$1"; rm "$1"; exec ./hook restore"#,
        "sh",
        &dump.path,
    ];
    exec::attach(session, service, words.map(str::to_owned).to_vec(), true).await
}
