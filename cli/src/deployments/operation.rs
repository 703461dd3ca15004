//! `onward operation`, and the progress display of all commands that begin one.

use super::reason::with_quoted;
use crate::shell::{
    Cell, Details, Failure, Result, Session, Table, Tone, age, commands, count, exact, examples, lasted,
    printable,
};
use clap::Args;
use onward_api_client::client::Consistency;
use onward_api_client::wire::Stamped;
use onward_api_client::wire::operations::Operation;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long one step lasts before the command prints a hint about the delay.
const HINT_AFTER: Duration = Duration::from_secs(30);

commands! {
    /// Commands on operations.
    Command by run {
        /// List running and recent operations, newest first
        #[command(visible_alias = "ls", after_help = examples!["operation list", "operation list shop --state failed"])]
        List(List) => list,
        /// Show the step or the outcome of an operation
        #[command(alias = "show", after_help = examples!["operation get 12", "operation get 12 -o json"])]
        Get(Which) => get,
        /// Wait for an operation, and fail unless it succeeds
        #[command(after_help = examples!["operation wait 12", "operation wait 12 --timeout 10m"])]
        Wait(Which) => wait,
        /// Cancel an operation, and wait until it has reverted its unfinished steps
        #[command(after_help = examples!["operation cancel 12", "operation cancel 12 --yes"])]
        Cancel(Cancel) => cancel,
    }
}

#[derive(Debug, Args)]
pub struct List {
    /// Only list the operations of this app and of its add-ons
    app: Option<String>,
    /// Only list operations in this state
    #[arg(long, value_parser = ["running", "succeeded", "failed", "canceled", "superseded"])]
    state: Option<String>,
    /// Maximum number of items to list
    #[arg(long, value_name = "COUNT", default_value_t = 50)]
    limit: usize,
}

#[derive(Debug, Args)]
pub struct Which {
    /// The ID of the operation
    id: u64,
}

#[derive(Debug, Args)]
pub struct Cancel {
    /// The ID of the operation
    id: u64,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

/// The subject, with its kind unless it is an app.
fn name(operation: &Operation) -> String {
    let app = operation
        .addon
        .as_deref()
        .or(operation.subject.strip_prefix("app/"));
    printable(app.unwrap_or(&operation.subject))
}

/// The subject with its kind.
fn subject(operation: &Operation) -> String {
    let addon = operation.addon.as_ref().map(|it| format!("addon/{it}"));
    addon.unwrap_or_else(|| operation.subject.clone())
}

fn title(operation: &Operation) -> String {
    let Operation { id, kind, .. } = operation;
    if kind == "site_switch" {
        return format!("the move of app data to the new site (operation {id})");
    }
    format!(
        "the {} of `{}` (operation {id})",
        printable(kind),
        name(operation)
    )
}

fn step(operation: &Operation) -> Option<String> {
    let backup = operation
        .backup
        .map_or("the data".to_owned(), |it| format!("backup {it}"));
    Some(match (operation.step.as_deref()?, operation.node) {
        ("queued", _) => "waiting for the backup in progress".to_owned(),
        ("saving", _) if operation.kind == "backup" => "backup in progress".to_owned(),
        ("saving", _) if operation.kind == "move" => "stopping the app and copying its data".to_owned(),
        ("saving", _) => "backing up the present data".to_owned(),
        ("verifying", _) => format!("verifying {backup}"),
        ("unpacking", None) => "stopping the app and selecting a node".to_owned(),
        ("unpacking", Some(node)) => format!("restoring {backup} on node {node} once the app has stopped"),
        ("switching", _) => "switching data directories".to_owned(),
        ("starting", Some(node)) => format!("starting the app on node {node}"),
        ("awaiting_start", _) => format!(
            "waiting for `onward app start {}` to load the dump",
            name(operation)
        ),
        ("reverting", _) => "returning to the previous data".to_owned(),
        ("loading", _) => format!("loading {backup}"),
        ("moving", _) => format!(
            "moving app data; {} left",
            count(operation.remaining.unwrap_or(0), "app")
        ),
        ("deleting", _) => "deleting everything that the team owns".to_owned(),
        (other, _) => printable(other),
    })
}

fn state(operation: &Operation) -> Cell {
    let tone = match operation.state.as_str() {
        "succeeded" => Tone::Good,
        "failed" => Tone::Bad,
        _ => Tone::Fair,
    };
    Cell::toned(&operation.state, tone)
}

fn duration(operation: &Operation) -> Option<String> {
    let duration = operation.ended_at?.0 - operation.began_at.0;
    Some(lasted(duration.num_milliseconds().unsigned_abs()))
}

async fn list(
    session: &mut Session<'_>,
    List {
        app,
        state: wanted,
        limit,
    }: List,
) -> Result {
    let now = session.now;
    if let Some(app) = &app {
        // A misspelled name must not look like an app without operations.
        session.client.app_get(app).await?;
    }
    let found = session
        .list(Some(limit), async |client, page| {
            client
                .operation_list(app.as_deref(), wanted.as_deref(), page)
                .await
        })
        .await?;
    session.output.show(&found, |found| {
        let mut table = Table::new(
            &[
                "ID", "KIND", "SUBJECT", "STATE", "AGE", "DURATION", "ACTOR", "DETAILS",
            ],
            &["BACKUP", "NODE"],
        );
        for it in &found.items {
            let details = it.details.as_deref().and_then(|text| text.lines().next());
            table.push(vec![
                Cell::from(it.id),
                Cell::from(&it.kind),
                Cell::from(subject(it)),
                state(it),
                Cell::from(age(it.began_at, now)),
                Cell::maybe(duration(it)),
                Cell::from(&it.actor),
                Cell::maybe(step(it).or(details.map(str::to_owned))),
                Cell::maybe(it.backup),
                Cell::maybe(it.node),
            ]);
        }
        table
    })
}

async fn get(session: &mut Session<'_>, Which { id }: Which) -> Result {
    let found = session.client.operation_get(id).await?;
    session.output.show(&found, |Stamped { value: it, .. }| {
        Details::default()
            .field("operation", it.id)
            .field("kind", &it.kind)
            .field("subject", subject(it))
            .field("actor", &it.actor)
            .field("state", state(it))
            .field("step", Cell::maybe(step(it)))
            .field("began", exact(it.began_at))
            .field("duration", Cell::maybe(duration(it)))
            .field("backup", Cell::maybe(it.backup))
            .field("node", Cell::maybe(it.node))
            .field("details", Cell::maybe(it.details.as_ref()))
    })
}

async fn wait(session: &mut Session<'_>, Which { id }: Which) -> Result {
    let revision = session.client.operation_get(id).await?.revision;
    let found = follow(session, id, revision, session.timeout).await?;
    check(&found.value)?;
    if let Some(step) = step(&found.value) {
        return Err(Failure::Unknown(format!("{} is {step}", title(&found.value))));
    }
    session
        .output
        .done(&found, |found| format!("{} succeeded", title(&found.value)))
}

async fn cancel(session: &mut Session<'_>, Cancel { id, yes }: Cancel) -> Result {
    let found = session.client.operation_get(id).await?.value;
    if found.state == "running" {
        session
            .output
            .confirm(&format!("cancel {}", title(&found)), yes)?;
    }
    cancel_and_wait(session, id).await
}

pub(super) async fn cancel_and_wait(session: &mut Session<'_>, id: u64) -> Result {
    let revision = session.client.operation_cancel(id).await?.revision;
    let found = follow(session, id, revision, None).await?;
    if found.value.state != "canceled" {
        check(&found.value)?;
        return Err(Failure::Refused(format!(
            "{} finished before it could be canceled",
            title(&found.value)
        )));
    }
    session.output.done(&found, |found| {
        let effect = match found.value.kind.as_str() {
            "backup" | "verification" => "",
            "evacuation" | "removal" => {
                "; a move in progress continues, and the node stays drained until `onward node resume`"
            }
            "site_switch" => "; the sites stay switched, and the remaining data stays on the old site",
            "purge" => "; the team is active again, without what was already deleted",
            _ => "; the app restarts on its previous data",
        };
        format!("canceled {}{effect}", title(&found.value))
    })
}

pub(crate) fn continues(id: u64) -> String {
    format!(
        "operation {id} continues; follow it with `onward operation wait {id}`, or run `onward operation cancel {id}`"
    )
}

/// Shows each step until the operation has ended, or awaits a user. It exists at `revision`.
pub(crate) async fn follow(
    session: &mut Session<'_>,
    id: u64,
    revision: u64,
    timeout: Option<Duration>,
) -> Result<Stamped<Operation>> {
    let client = session
        .client
        .clone()
        .with_consistency(Consistency::AtLeast(revision));
    let continues = continues(id);
    session
        .interrupt
        .explain(Some(format!("interrupted; {continues}")));
    let started = Instant::now();
    let mut shown = None;
    let mut hint_at = None;
    loop {
        let found = match client.operation_get(id).await {
            Ok(found) => found,
            Err(error) if error.is_not_found() => return Err(error.into()),
            Err(error) => {
                return Err(Failure::from(error).and(&format!("\n{continues}")));
            }
        };
        let Some(step) = step(&found.value).filter(|_| found.value.step.as_deref() != Some("awaiting_start"))
        else {
            session.interrupt.explain(None);
            return Ok(found);
        };
        let line = format!("{}: {step}", name(&found.value));
        if shown.as_ref() != Some(&line) {
            session.output.step(&line);
            shown = Some(line);
            hint_at = Some(Instant::now() + HINT_AFTER);
        } else if hint_at.take_if(|at| *at < Instant::now()).is_some() {
            session.output.message(&format!(
                "{line}; still waiting for operation {id}. If a node is down, this continues once it returns or counts as \
                 lost: see `onward alarm list`"
            ));
        }
        if timeout.is_some_and(|timeout| started.elapsed() > timeout) {
            return Err(Failure::Unknown(format!("timed out; {continues}")));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Fails if the operation has ended without success.
pub(crate) fn check(operation: &Operation) -> Result {
    let reason = match operation.state.as_str() {
        "running" | "succeeded" => return Ok(()),
        "canceled" => "it was canceled".to_owned(),
        "superseded" => format!(
            "a later request has ended it; see `onward operation list {}`",
            name(operation)
        ),
        state => with_quoted(operation.details.as_deref().unwrap_or(state)),
    };
    Err(Failure::Refused(format!(
        "{} did not succeed: {reason}",
        title(operation)
    )))
}
