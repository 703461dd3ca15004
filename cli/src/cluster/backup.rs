//! `onward cluster backup`: the whole state into one file.
//!
//! The file gets its final name once it is complete, checked and synced; until then it is `FILE.part`, which the next
//! backup to the same name overwrites.

mod files;

use crate::deployments::backup_files;
use crate::shell::platform;
use crate::shell::{Cell, Details, Failure, Result, Session, Tone, age, count, may_write, size};
use clap::Args;
use onward_api_client::backup::Summary;
use onward_api_client::client::{Client, Consistency, Download, Error, Paging};
use onward_api_client::wire::backup::{Backups, KnownTo, Schedule};
use onward_api_client::wire::latest::apps::App;
use onward_api_client::wire::{Stamped, Time};
use serde::Serialize;
use std::fs::{File, TryLockError};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Arguments of `onward cluster backup`.
#[derive(Debug, Args)]
pub struct Backup {
    /// The file to write, or `-` for standard output
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Overwrite an existing file
    #[arg(long)]
    force: bool,
    /// Complete the backup even if some stored files are not available from any reachable server
    #[arg(long)]
    allow_missing_files: bool,
}

/// The summary of a finished backup.
#[derive(Debug, Serialize)]
struct Done {
    file: String,
    bytes: u64,
    rows: u64,
    revision: u64,
    state_hash: String,
    format: u32,
    feature_level: u32,
    cluster_id: String,
    cluster_name: String,
    node: u64,
    /// The number of file contents stored beside the backup.
    files: usize,
    /// The digests of the file contents that could not be read.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    missing_files: Vec<String>,
    /// The apps whose data is not in the backup.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    apps_without_backup: Vec<String>,
    /// The apps whose databases could not archive their latest writes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    apps_with_unarchived_writes: Vec<String>,
    took_ms: u64,
}

/// The age of each app's backup costs a request.
const APPS_NAMED_MAX: usize = 20;
/// How often the progress is drawn.
const DRAW_INTERVAL: Duration = Duration::from_millis(100);

async fn begin(session: &Session<'_>) -> Result<Download> {
    let needs_majority = session.client.consistency() == Consistency::Linearizable;
    session
        .client
        .backup()
        .await
        .map_err(|error| match Failure::from(error) {
            Failure::Unreachable(message) if needs_majority && !message.contains("--consistency") => {
                Failure::Unreachable(message + "; if the cluster has lost quorum, add `--consistency local`")
            }
            failure => failure,
        })
}

/// Writes a backup.
pub(crate) async fn run(session: &mut Session<'_>, arguments: Backup) -> Result {
    let begun = Instant::now();
    if arguments.file.as_os_str() == "-" {
        let mut download = begin(session).await?;
        session.output.warn_of_readers();
        while let Some(piece) = download.next().await? {
            session.output.bytes(&piece)?;
        }
        let files = download.files().count() as u64;
        let apps = download.apps_without_backup();
        warn_of_unarchived_writes(session, &download);
        let summary = download.finish()?;
        warn_of_app_data(session, &apps).await;
        session
            .output
            .message(&format!("backed up revision {}", summary.header.revision));
        if files > 0 {
            session.output.message(&format!(
                "the backup omits the contents of {}; to include file contents, back up to a file instead \
                 of standard output",
                count(files, "file")
            ));
        }
        return Ok(());
    }
    let mut target = Target::open(&arguments.file, arguments.force)?;
    let mut download = begin(session).await?;
    let mut drawn = None;
    while let Some(piece) = download.next().await? {
        target.write(&piece)?;
        if session.output.animated() && drawn.is_none_or(|drawn: Instant| drawn.elapsed() >= DRAW_INTERVAL) {
            drawn = Some(Instant::now());
            let line = progress(&download, begun.elapsed());
            session.output.redraw(&line);
        }
    }
    if drawn.is_some() {
        session.output.redraw("");
    }
    let files: Vec<_> = download.files().collect();
    let apps_without_backup = download.apps_without_backup();
    let apps_with_unarchived_writes = warn_of_unarchived_writes(session, &download);
    let summary = download.finish()?;
    // Store the files first, so that a backup under its final name is complete.
    let missing_files = files::store(session, &arguments, &summary.header, &files).await?;
    target.finish()?;
    files::finish(&arguments, &summary.header)?;
    warn_of_app_data(session, &apps_without_backup).await;
    let stored = files.len() - missing_files.len();
    let done = Done {
        missing_files,
        apps_without_backup,
        apps_with_unarchived_writes,
        ..done(&arguments.file, summary, stored, begun.elapsed())
    };
    session.output.show(&done, |done| {
        Details::default()
            .field("file", &done.file)
            .field("revision", done.revision)
            .field("cluster", format!("{} ({})", done.cluster_name, done.cluster_id))
            .field("rows", done.rows)
            .field("size", size(done.bytes))
            .field("state hash", &done.state_hash)
            .field("files copied", done.files)
            .field("taken from", format!("node {}", done.node))
    })
}

fn warn_of_unarchived_writes(session: &mut Session<'_>, download: &Download) -> Vec<String> {
    let apps = download.apps_with_unarchived_writes();
    for app in &apps {
        session.output.message(&format!(
            "warning: this backup may lack the latest writes of the database of app `{app}`, which could not archive its WAL; \
             see `onward alarm list`"
        ));
    }
    apps
}

async fn warn_of_app_data(session: &mut Session<'_>, apps: &[String]) {
    // The backup is complete even if the caller may not list apps.
    let listed = session.client.app_list(Paging::default()).await;
    let mut dated = listed.map(|listed| listed.value.items).unwrap_or_default();
    dated.retain(|app| app.data.is_some() && !apps.contains(&app.name));
    if !dated.is_empty() {
        let mut note = "note: this backup has the data of apps and add-ons only as of their own last backups; to include \
                        newer data, run `onward app backup APP` or `onward addon backup APP TYPE` first"
            .to_owned();
        for App { name, .. } in dated.iter().take(APPS_NAMED_MAX) {
            let Ok(found) = backup_files::find(session, name, None).await else {
                continue;
            };
            let age = age(found.made_at, session.now);
            note += &format!("\n  {name}: backup {}, taken {age} ago", found.backup);
            if session
                .client
                .app_backups(name)
                .await
                .is_ok_and(|it| !it.value.recoverable.is_empty())
            {
                note += ", and the archived WAL since";
            }
        }
        if dated.len() > APPS_NAMED_MAX {
            note += &format!("\n  and {} more", dated.len() - APPS_NAMED_MAX);
        }
        session.output.message(&note);
    }
    for app in apps {
        session.output.message(&format!(
            "warning: this backup does not include the data of app `{app}`; run `onward app backup {app}`, then back up \
             the cluster again"
        ));
    }
}

/// The scheduled backups as reported by the leader, which takes them.
pub(crate) async fn scheduled_backups(client: &Client) -> std::result::Result<Stamped<Backups>, Error> {
    if client.consistency() == Consistency::Local {
        return client.backups().await;
    }
    match client.backups_as_leader_sees().await {
        // A server of an earlier release answers for itself alone.
        Err(Error::Refused(problem)) if problem.code == "query_invalid" => client.backups().await,
        answer => answer,
    }
}

pub(crate) async fn show(session: &mut Session<'_>, (): ()) -> Result {
    let answer = scheduled_backups(&session.client).await?;
    let now = session.now;
    let color = session.output.color();
    session.output.show(&answer, |answer| {
        let whose = match &answer.value.known_to {
            None => "the node that responded".to_owned(),
            Some(KnownTo { node, leads: true }) => format!("node {node} (leader)"),
            Some(KnownTo { node, .. }) => format!("node {node} (not the leader, so it does not run backups)"),
        };
        match &answer.value.schedule {
            None => format!("no backups are scheduled on {whose}; see `onward settings explain backup`\n"),
            Some(schedule) => scheduled(schedule, now).field("reported by", whose).render(color),
        }
    })
}

fn scheduled(schedule: &Schedule, now: Time) -> Details {
    let newest = schedule.newest.as_ref();
    let failing = schedule
        .error
        .as_deref()
        .map(|error| Cell::toned(error, Tone::Bad));
    Details::default()
        .field("destination", &schedule.destination)
        .field("every", format!("{} s", schedule.interval_ms / 1000))
        .field("kept", format!("{} of {}", schedule.kept, schedule.keep))
        .field(
            "newest",
            Cell::maybe(newest.map(|newest| age(newest.taken_at, now))),
        )
        .field("revision", Cell::maybe(newest.map(|newest| newest.revision)))
        .field("name", Cell::maybe(newest.map(|newest| newest.name.clone())))
        .field("taken", schedule.taken)
        .field("failures", schedule.failures)
        .field("error", failing.unwrap_or_else(|| Cell::from("-")))
}

fn done(file: &Path, summary: Summary, files: usize, took: Duration) -> Done {
    let Summary {
        header,
        trailer,
        bytes,
    } = summary;
    Done {
        file: file.display().to_string(),
        bytes,
        rows: trailer.rows,
        revision: header.revision,
        state_hash: trailer.state_hash,
        format: onward_api_client::backup::VERSION,
        feature_level: header.feature_level,
        cluster_id: header.cluster_id.to_string(),
        cluster_name: header.cluster_name,
        node: header.node,
        files,
        missing_files: Vec::new(),
        apps_without_backup: Vec::new(),
        apps_with_unarchived_writes: Vec::new(),
        took_ms: took.as_millis() as u64,
    }
}

fn progress(download: &Download, elapsed: Duration) -> String {
    let rate = download.bytes() as f64 / elapsed.as_secs_f64().max(0.001);
    format!(
        "  revision {}: {}, {} ({}/s)",
        download.revision().unwrap_or_default(),
        count(download.rows(), "row"),
        size(download.bytes()),
        size(rate as u64)
    )
}

/// A file that gets its final name only once it is complete.
struct Target {
    file: File,
    part: PathBuf,
    path: PathBuf,
    whole: bool,
}

impl Target {
    fn open(path: &Path, force: bool) -> Result<Target> {
        may_write(path, force)?;
        let part = path.with_added_extension("part");
        let file = platform::private_options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&part);
        let file = file.map_err(|error| unwritable(&part, &error))?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(Failure::usage(format!(
                    "{}: another backup is already writing to this file",
                    part.display()
                )));
            }
            Err(TryLockError::Error(error)) => return Err(unwritable(&part, &error)),
        }
        // A partial file left by an earlier release may be readable by others.
        platform::set_mode(&part, 0o600)
            .and_then(|()| file.set_len(0))
            .map_err(|error| unwritable(&part, &error))?;
        Ok(Target {
            file,
            part,
            path: path.to_owned(),
            whole: false,
        })
    }

    fn write(&mut self, piece: &[u8]) -> Result {
        self.file
            .write_all(piece)
            .map_err(|error| unwritable(&self.part, &error))
    }

    /// Syncs the file and gives it its final name.
    fn finish(mut self) -> Result {
        self.file
            .sync_all()
            .map_err(|error| unwritable(&self.part, &error))?;
        std::fs::rename(&self.part, &self.path).map_err(|error| unwritable(&self.path, &error))?;
        self.whole = true;
        let dir = match self.path.parent() {
            Some(dir) if !dir.as_os_str().is_empty() => dir,
            _ => Path::new("."),
        };
        let synced = platform::sync_directory(dir);
        synced.map_err(|error| unwritable(dir, &error))
    }
}

impl Drop for Target {
    fn drop(&mut self) {
        if !self.whole {
            // If removal fails, the `.part` name keeps the file from being mistaken for a backup.
            let _ = std::fs::remove_file(&self.part);
        }
    }
}

fn unwritable(path: &Path, error: &std::io::Error) -> Failure {
    Failure::Refused(format!("{}: {error}; nothing was backed up", path.display()))
}
