//! `onward app data`: the copies of an app's data on the nodes.

use super::backups::{self, Which};
use crate::shell::{Cell, Failure, Result, Session, Table, Tone, age, commands, examples, printable, size};
use clap::Args;
use onward_api_client::client::{Consistency, DataRequest, Planned};
use onward_api_client::wire::app_data::DataCopy;
use onward_api_client::wire::{Nothing, Stamped};
use std::time::{Duration, Instant};

/// How much of an ID the table shows.
pub(super) const ID_CHARS: usize = 8;
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// How long `delete` waits for the node by default.
const DELETE_TIMEOUT: Duration = Duration::from_secs(30);

commands! {
    /// Commands on the copies of an app's data.
    Command by run {
        /// List all copies of an app's data, on all nodes
        #[command(visible_alias = "ls", after_help = examples!["app data list shop", "app data list shop -o json"])]
        List(Which) => list,
        /// Switch an app to another copy of its data
        ///
        /// The app restarts on the node that has the copy. Its present data is kept as another copy.
        #[command(after_help = examples!["app data use shop 3f9c21d7"])]
        Use(Use) => use_copy,
        /// Permanently delete a copy that the app does not use
        #[command(visible_alias = "rm", after_help = examples!["app data delete shop 3f9c21d7"])]
        Delete(Selection) => delete,
        /// End the alarms about an app's data that need no repair
        ///
        /// These are alarms about a failover, a failed backup or restore, unexpected copies, databases outside of $DATA_DIR, and
        /// a directory that the app itself has emptied. Nothing is deleted.
        #[command(visible_alias = "ack", after_help = examples!["app data acknowledge shop"])]
        Acknowledge(Which) => acknowledge,
    }
}

/// A copy of an app's data.
#[derive(Debug, Args)]
pub struct Selection {
    /// The name of the app
    app: String,
    /// The ID of the copy, from `onward app data list`
    copy: String,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

/// Arguments of `app data use`.
#[derive(Debug, Args)]
pub struct Use {
    #[command(flatten)]
    selection: Selection,
    /// Show the steps and which writes would be lost, and change nothing
    #[arg(long)]
    dry_run: bool,
}

async fn list(session: &mut Session<'_>, Which { app }: Which) -> Result {
    let found = session.client.app_data_copies(&app).await?;
    let now = session.now;
    session.output.show_list(&found, &found.value.copies, |found| {
        let mut table = Table::new(
            &[
                "COPY",
                "STATE",
                "GENERATION",
                "NODE",
                "SIZE",
                "LAST WRITE",
                "PATH",
            ],
            &[],
        );
        for copy in &found.value.copies {
            let tone = match copy.state.as_str() {
                "current" => Tone::Good,
                "missing" | "empty" | "behind" | "unexpected" => Tone::Bad,
                _ => Tone::Fair,
            };
            let state = match &copy.version {
                Some(version) if copy.kept_by_upgrade => {
                    format!("{} (old data of version {version})", copy.state)
                }
                Some(version) => format!("{} (version {version})", copy.state),
                None => copy.state.clone(),
            };
            table.push(vec![
                Cell::maybe(copy.copy.get(..ID_CHARS)),
                Cell::toned(&state, tone),
                Cell::maybe((copy.generation > 0).then_some(copy.generation)),
                Cell::from(copy.node),
                Cell::maybe(copy.size.map(size)),
                Cell::maybe(copy.written_at.map(|at| format!("{} ago", age(at, now)))),
                Cell::from(&copy.path),
            ]);
        }
        table
    })?;
    for alarm in &found.value.alarms {
        session.output.message(&format!("alarm: {}", printable(alarm)));
    }
    Ok(())
}

/// The copy to describe in a prompt. The server refuses a prefix that matches none or several.
async fn find(session: &Session<'_>, app: &str, prefix: &str) -> Result<Option<DataCopy>> {
    let mut copies = session.client.app_data_copies(app).await?.value.copies;
    copies.retain(|copy| copy.copy.starts_with(prefix));
    Ok(copies.pop().filter(|_| copies.is_empty()))
}

async fn use_copy(session: &mut Session<'_>, Use { selection, dry_run }: Use) -> Result {
    let Selection { app, copy, yes } = selection;
    if dry_run {
        return super::plan::show(session, &app, Planned::Switch(&copy), None).await;
    }
    if let Some(found) = find(session, &app, &copy).await? {
        if found.state == "current" {
            return Err(Failure::Refused(format!("app `{app}` already uses this copy")));
        }
        if found.state == "behind" {
            return accept_older_data(session, &app, &copy, yes).await;
        }
        let what = format!(
            "stop app {app} and replace its data with {} on node {}",
            printable(&found.path),
            found.node
        );
        session.output.confirm(&what, yes)?;
    }
    let requested = session
        .client
        .operation_begin(&app, DataRequest::UseCopy(&copy))
        .await?;
    backups::arrive(session, &app, &requested).await
}

/// No directory changes, so there is no operation to follow.
async fn accept_older_data(session: &mut Session<'_>, app: &str, copy: &str, yes: bool) -> Result {
    let what = format!("start {app} without the writes that are only in its archive");
    session.output.confirm(&what, yes)?;
    let done = session
        .client
        .operation_begin(app, DataRequest::UseCopy(copy))
        .await?;
    session.output.done(&done, |_| {
        format!(
            "{app}: the database may now start on its older data; see `onward addon list`. The archived writes stay recoverable"
        )
    })
}

/// Returns once the node has deleted the copy.
pub(super) async fn delete_copy(
    session: &Session<'_>,
    app: &str,
    copy: &str,
    node: u64,
) -> Result<Stamped<Nothing>> {
    let requested = session.client.app_data_copy_delete(app, copy).await?;
    let client = session
        .client
        .clone()
        .with_consistency(Consistency::AtLeast(requested.revision));
    let deadline = Instant::now() + session.timeout.unwrap_or(DELETE_TIMEOUT);
    loop {
        let is_listed = match client.app_data_copies(app).await {
            Ok(found) => found.value.copies.iter().any(|it| it.copy.starts_with(copy)),
            // A deleted app is unknown once its last copy is gone.
            Err(error) if error.is_not_found() => false,
            Err(error) => return Err(error.into()),
        };
        if !is_listed {
            return Ok(requested);
        }
        if Instant::now() > deadline {
            return Err(Failure::Unknown(format!(
                "node {node} has not deleted the copy yet, and will do so as soon as it can; check with `onward app data \
                 list {app}`"
            )));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn delete(session: &mut Session<'_>, Selection { app, copy, yes }: Selection) -> Result {
    let mut node = 0;
    if let Some(found) = find(session, &app, &copy).await? {
        node = found.node;
        let what = format!("permanently delete {} on node {node}", printable(&found.path));
        session.output.confirm(&what, yes)?;
    }
    let requested = delete_copy(session, &app, &copy, node).await?;
    let is_server = session
        .client
        .cluster()
        .await?
        .value
        .members
        .iter()
        .any(|it| it.id == node);
    let nodes = session.client.node_list().await?.value.nodes;
    let has_left = !is_server && !nodes.iter().any(|it| it.node == node && it.agent.is_some());
    session.output.done(&requested, |_| {
        if has_left {
            format!("{app}: copy {copy} is no longer listed; node {node} has left the cluster, so the files remain on its disk")
        } else {
            format!("{app}: copy {copy} deleted")
        }
    })
}

async fn acknowledge(session: &mut Session<'_>, Which { app }: Which) -> Result {
    let done = session.client.app_data_acknowledge(&app).await?;
    let client = session
        .client
        .clone()
        .with_consistency(Consistency::AtLeast(done.revision));
    if let Some(alarm) = client.app_data_copies(&app).await?.value.alarms.first() {
        return Err(Failure::Refused(format!(
            "this alarm needs a repair, and remains: {}",
            printable(alarm)
        )));
    }
    session
        .output
        .done(&done, |_| format!("{app}: no alarms about its data remain"))
}
