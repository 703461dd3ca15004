//! `Data.fs`, the file of ZODB's FileStorage: import, export and inspection.

use super::{blobs, live};
use crate::files::offload;
use crate::shell::{
    Details, Failure, Result, Session, Table, count, examples, may_write, progress, size, temporary_for,
};
use clap::Args;
use onward_api_client::client::Progress;
use onward_zodb::filestorage::{self, Summary, summarize};
use serde::Serialize;
use std::fs::File;
use std::io::{self, BufReader, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Arguments of `object import`.
#[derive(Debug, Args)]
#[command(after_help = examples![
    "object import Data.fs",
    "object import Data.fs --blobs blobstorage",
    "object import Data.fs --storage main   run again to resume an interrupted import",
    "object import Data.fs --blobs blobstorage --follow   copy a database that is still in use",
    "object import Data.fs --blobs blobstorage --finish   import the rest after stopping its server",
])]
pub struct Import {
    /// A ZODB FileStorage file, usually `Data.fs`
    file: PathBuf,
    /// The storage to import into; created if it does not exist
    #[arg(long, value_name = "NAME", default_value = "1")]
    storage: String,
    /// The blob directory, if the database has one
    #[arg(long, value_name = "DIR")]
    blobs: Option<PathBuf>,
    /// Exit with status 0 even if blobs are missing
    #[arg(long)]
    without_blobs: bool,
    /// Import while the old server still writes, and keep importing its new transactions until interrupted
    #[arg(long)]
    follow: bool,
    /// Complete an import that was started with --follow, once the old server has stopped. Reads only the new transactions
    #[arg(long, conflicts_with = "follow")]
    finish: bool,
}

/// Arguments of `object export`.
#[derive(Debug, Args)]
#[command(after_help = examples!["object export Data.fs", "object export main.fs --storage main --force", "object export before.fs --at 1200   omit the transactions after that revision"])]
pub struct Export {
    /// The file to write
    file: PathBuf,
    /// The storage to export
    #[arg(long, value_name = "NAME", default_value = "1")]
    storage: String,
    /// The directory to write blobs to
    #[arg(long, value_name = "DIR")]
    blobs: Option<PathBuf>,
    /// Exit with status 0 even if blobs are missing
    #[arg(long)]
    without_blobs: bool,
    /// Overwrite an existing file
    #[arg(long)]
    force: bool,
}

/// Arguments of `object verify`.
#[derive(Debug, Args)]
#[command(after_help = examples!["object verify Data.fs"])]
pub struct Verify {
    /// A ZODB FileStorage file, usually `Data.fs`
    file: PathBuf,
}

/// Arguments of `object classes`.
#[derive(Debug, Args)]
#[command(after_help = examples!["object classes Data.fs", "object classes Data.fs -o json"])]
pub struct Classes {
    /// A ZODB FileStorage file, usually `Data.fs`
    file: PathBuf,
}

pub(super) fn failed(path: &Path, error: impl std::fmt::Display) -> Failure {
    Failure::Refused(format!("{}: {error}", path.display()))
}

pub(super) async fn import(
    session: &mut Session<'_>,
    Import {
        file,
        storage,
        blobs,
        without_blobs,
        follow,
        finish,
    }: Import,
) -> Result {
    if follow || finish {
        let options = live::Options {
            file,
            storage,
            blobs,
            without_blobs,
        };
        return if follow {
            live::follow(session, options).await
        } else {
            live::finish(session, options).await
        };
    }
    let progress = Arc::new(Progress::default());
    let client = session.client.clone();
    let importing = async {
        match blobs {
            Some(_) => client.storage_import_unfinished(&storage, &file, &progress).await,
            None => client.storage_import(&storage, &file, &progress).await,
        }
    };
    let done = progress::shown(session.output, &progress, importing).await?;
    let damage = done.value.damage.clone();
    let blobs = match blobs {
        Some(folder) => {
            let counts = blobs::import(session, &storage, &folder).await?;
            if damage.is_none() {
                end_import(session, &storage).await?;
            }
            counts
        }
        None => (0, 0),
    };
    session.output.done(&done, |done| {
        let imported = &done.value;
        let skipped = match imported.skipped {
            0 => String::new(),
            skipped => format!("; skipped {skipped} already imported"),
        };
        let blobs = match blobs {
            (0, 0) => String::new(),
            (sent, 0) => format!(" and {}", count(sent, "blob")),
            (sent, foreign) => format!(
                " and {} (skipped {foreign} with no matching object)",
                count(sent, "blob")
            ),
        };
        format!(
            "imported {} with {}{blobs} into storage `{storage}`{skipped}",
            count(imported.transactions, "transaction"),
            count(imported.records, "record"),
        )
    })?;
    if let Some(damage) = damage {
        return Err(failed(
            &file,
            format!(
                "the file is corrupt, so only the transactions before the damage were imported: {damage}. If there were any, the storage stays read-only: import an intact file to resume, or /dev/null to allow writes. If its server is still running, use --follow"
            ),
        ));
    }
    // A pipe cannot be read again.
    if without_blobs || !file.is_file() {
        return Ok(());
    }
    check_imported_blobs(session, &file, &storage).await
}

/// Fails unless the storage has every blob that the file refers to.
pub(super) async fn check_imported_blobs(session: &mut Session<'_>, file: &Path, storage: &str) -> Result {
    let wanted = look_at(file).await?.blobs;
    let remedy =
        "run a plain import again with `--blobs DIR`, where DIR is the original storage's `blob-dir`";
    check_blobs(file, blobs::missing(session, storage, &wanted).await?, remedy)
}

/// Lets clients write, by importing an empty file.
pub(super) async fn end_import(session: &mut Session<'_>, storage: &str) -> Result {
    let nothing = Path::new("/dev/null");
    session
        .client
        .storage_import(storage, nothing, &Arc::default())
        .await?;
    Ok(())
}

/// Fails where revisions are left without their blobs.
fn check_blobs(file: &Path, missing: u64, remedy: &str) -> Result {
    match missing {
        0 => Ok(()),
        _ => Err(failed(
            file,
            format!(
                "{} missing; {remedy}, or pass `--without-blobs` to ignore missing blobs",
                count(missing, "blob")
            ),
        )),
    }
}

#[derive(Debug, Serialize)]
struct Exported {
    file: String,
    size: u64,
    blobs: Option<u64>,
}

pub(super) async fn export(
    session: &mut Session<'_>,
    Export {
        file,
        storage,
        blobs,
        without_blobs,
        force,
    }: Export,
) -> Result {
    may_write(&file, force)?;
    let mut export = session.client.storage_export(&storage).await?;
    let mut part = temporary_for(&file).map_err(|error| failed(&file, error))?;
    let mut written = 0;
    loop {
        let piece = match export.next().await {
            Ok(Some(piece)) => piece,
            Ok(None) => break,
            Err(error) => return Err(offload::explain(session, error.into()).await),
        };
        part.write_all(&piece).map_err(|error| failed(&file, error))?;
        written += piece.len() as u64;
        if session.output.animated() {
            session.output.redraw(&format!("  {}", size(written)));
        }
    }
    if session.output.animated() {
        session.output.redraw("");
    }
    part.persist(&file).map_err(|error| failed(&file, error.error))?;
    // Like the records, the blobs come from the present state: an earlier revision lists some that a pack has removed since.
    session.client = session.client.clone().as_of(None);
    let summary = if blobs.is_some() || !without_blobs {
        Some(look_at(&file).await?)
    } else {
        None
    };
    let exported = Exported {
        file: file.display().to_string(),
        size: written,
        blobs: match blobs.zip(summary.as_ref()) {
            Some((folder, summary)) => {
                Some(blobs::export(session, &storage, summary.last.tid, &folder).await?)
            }
            None => None,
        },
    };
    session.output.done(&exported, |exported| {
        let blobs = exported
            .blobs
            .map(|blobs| format!(" and {}", count(blobs, "blob")));
        format!(
            "exported {} ({}){}",
            exported.file,
            size(exported.size),
            blobs.unwrap_or_default()
        )
    })?;
    let Some(Summary { blobs: wanted, .. }) = summary.filter(|_| !without_blobs) else {
        return Ok(());
    };
    match exported.blobs {
        None => check_blobs(
            &file,
            wanted.len() as u64,
            "export again with `--blobs DIR --force`",
        ),
        Some(_) => {
            let remedy = "add the blobs to the storage with `onward object import --blobs` first";
            check_blobs(&file, blobs::missing(session, &storage, &wanted).await?, remedy)
        }
    }
}

/// The result of verifying a file.
#[derive(Debug, Serialize)]
struct Verified {
    transactions: usize,
    records: usize,
    objects: usize,
    first: Option<String>,
    /// The last whole transaction, and where it ends.
    last: String,
    end: u64,
    damage: Option<String>,
}

/// Reads a whole file.
async fn look_at(file: &Path) -> Result<Summary> {
    let opened = File::open(file).map_err(|error| failed(file, error))?;
    let read = move || summarize(BufReader::with_capacity(1 << 20, opened));
    let summary = tokio::task::spawn_blocking(read).await;
    let summary = summary
        .map_err(io::Error::other)
        .map_err(|error| failed(file, error))?;
    summary.map_err(|error| failed(file, error))
}

/// The space used by the revisions of a class.
#[derive(Debug, Serialize)]
struct Class {
    class: String,
    revisions: usize,
    bytes: u64,
}

pub(super) async fn classes(session: &mut Session<'_>, Classes { file }: Classes) -> Result {
    let summary = look_at(&file).await?;
    let class = |class: filestorage::Class| Class {
        class: class.name,
        revisions: class.revisions,
        bytes: class.bytes,
    };
    let classes: Vec<Class> = summary.classes.into_iter().map(class).collect();
    session.output.show(&classes, |classes| {
        let mut table = Table::new(&["CLASS", "REVISIONS", "SIZE"], &[]);
        for Class {
            class,
            revisions,
            bytes,
        } in classes
        {
            table.push(vec![
                class.into(),
                (*revisions as u64).into(),
                size(*bytes).into(),
            ]);
        }
        table
    })?;
    match summary.damage {
        Some(damage) => Err(failed(&file, damage)),
        None => Ok(()),
    }
}

pub(super) async fn verify(session: &mut Session<'_>, Verify { file }: Verify) -> Result {
    let summary = look_at(&file).await?;
    let verified = Verified {
        transactions: summary.transactions,
        records: summary.records,
        objects: summary.objects,
        first: summary.first_tid.map(|tid| format!("{tid:016x}")),
        last: format!("{:016x}", summary.last.tid),
        end: summary.last.end,
        damage: summary.damage.as_ref().map(ToString::to_string),
    };
    session.output.show(&verified, |verified| {
        Details::default()
            .field("transactions", verified.transactions as u64)
            .field("records", verified.records as u64)
            .field("objects", verified.objects as u64)
            .field("first", verified.first.clone().unwrap_or_default())
            .field("last", &verified.last)
            .field("ends at byte", verified.end)
            .field(
                "damage",
                verified.damage.clone().unwrap_or_else(|| "none".to_owned()),
            )
    })?;
    match summary.damage {
        Some(damage) => Err(failed(&file, damage)),
        None => Ok(()),
    }
}
