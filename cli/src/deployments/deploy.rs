//! `onward deploy`, `rollback` and `rollout`: starting rollouts and inspecting them.

use super::follow::{Wait, follow, serving};
use super::reason::{brief, failures_view};
use super::tables::{named, short};
use super::upload;
use crate::shell::{Cell, Details, Failure, Result, Session, Table, Tone, age, commands, exact, examples};
use clap::Args;
use onward_api::wire::Stamped;
use onward_api::wire::Time;
use onward_api::wire::rollouts::{Kind, Queued, Rollout};
use std::path::PathBuf;

/// Arguments of `deploy`.
#[derive(Debug, Args)]
pub struct Deploy {
    /// The name of the app; or a folder that is named as the app, such as `.`, whose files are deployed
    app: String,
    /// Upload the files in this folder, without what `.gitignore` leaves out, or this tar archive, and deploy them
    #[arg(long, value_name = "FOLDER", conflicts_with_all = ["reference", "cancel"])]
    from: Option<PathBuf>,
    /// The branch, tag or commit to deploy, by default the one that the app declares
    #[arg(long = "ref", value_name = "REF")]
    reference: Option<String>,
    /// Cancel the current rollout instead; the release that serves continues to serve
    #[arg(long, conflicts_with_all = ["reference", "no_wait"])]
    cancel: bool,
    /// Replace one copy, and wait for `--resume`, or for `--cancel`
    #[arg(long, conflicts_with_all = ["cancel", "resume"])]
    first: bool,
    /// Go on with the rollout that waits after its first copy
    #[arg(long, conflicts_with_all = ["reference", "from", "cancel"])]
    resume: bool,
    #[command(flatten)]
    wait: Wait,
}

/// Arguments of `rollback`.
#[derive(Debug, Args)]
pub struct Rollback {
    /// The name of the app
    app: String,
    /// The number of the release, by default the one that served before
    release: Option<u64>,
    #[command(flatten)]
    wait: Wait,
}

commands! {
    /// Commands on rollouts.
    Command by run {
        /// List the rollouts of an app, newest first
        #[command(visible_alias = "ls", after_help = examples!["rollout list hello", "rollout list hello -o wide"])]
        List(List) => list,
        /// Show a rollout and its steps
        #[command(after_help = examples!["rollout get hello 4", "rollout get hello 4 -o json"])]
        Get(Get) => get,
    }
}

/// Arguments of `rollout list`.
#[derive(Debug, Args)]
pub struct List {
    /// The name of the app
    app: String,
    /// The most items to list
    #[arg(long, value_name = "COUNT")]
    limit: Option<usize>,
}

/// Arguments of `rollout get`.
#[derive(Debug, Args)]
pub struct Get {
    /// The name of the app
    app: String,
    /// The number of the rollout, by default the newest
    rollout: Option<u64>,
}

/// Asks for a deploy and follows it.
pub(crate) async fn deploy(session: &mut Session<'_>, arguments: Deploy) -> Result {
    let Deploy {
        app,
        from,
        reference,
        cancel,
        first,
        resume,
        wait,
    } = arguments;
    let (app, from) = match from {
        None if upload::is_folder(&app) => (upload::named_as(&app)?, Some(PathBuf::from(app))),
        from => (app, from),
    };
    if cancel {
        return self::cancel(session, &app).await;
    }
    if resume {
        let rollout = pause(session, &app, false).await?;
        let nothing = || {
            Failure::Refused(format!(
                "no rollout of app `{app}` is under way: there is none to resume"
            ))
        };
        return follow(session, &app, rollout.ok_or_else(nothing)?, &wait).await;
    }
    if first {
        pause(session, &app, true).await?;
    }
    let reference = match from {
        Some(folder) if reference.is_none() => Some(upload::upload(session, &app, &folder).await?),
        Some(_) => return Err(Failure::usage("a folder is deployed as it is: leave out --ref")),
        None => reference,
    };
    let queued = session.client.app_deploy(&app, reference.as_deref()).await?;
    follow(session, &app, queued, &wait).await
}

/// Sets whether deploys of an app pause after their first copy, and returns the current rollout.
async fn pause(session: &Session<'_>, app: &str, paused: bool) -> Result<Option<Stamped<Queued>>> {
    let mut found = session.client.app_get(app).await?;
    let (spec, mut revision) = (&mut found.value.spec, found.revision);
    if spec.paused != paused {
        spec.paused = paused;
        let done = session
            .client
            .app_set(app, spec, Some(found.value.modified))
            .await?;
        revision = done.revision;
    }
    let value = found.value.serving.rollout.map(|rollout| Queued { rollout });
    Ok(value.map(|value| Stamped {
        value,
        revision,
        age_ms: None,
    }))
}

/// Cancels the current rollout.
pub(crate) async fn cancel(session: &mut Session<'_>, app: &str) -> Result {
    let cancelled = session.client.app_cancel(app).await?;
    pause(session, app, false).await?;
    let serving = serving(session, app).await;
    session.output.done(&cancelled, |cancelled| {
        let number = cancelled.value.rollout;
        format!("{app}: rollout {number} is cancelled; {serving}")
    })
}

/// Asks for a rollback and follows it.
pub(crate) async fn rollback(session: &mut Session<'_>, arguments: Rollback) -> Result {
    let Rollback { app, release, wait } = arguments;
    let queued = session.client.app_rollback(&app, release).await?;
    follow(session, &app, queued, &wait).await
}

async fn list(session: &mut Session<'_>, List { app, limit }: List) -> Result {
    let now = session.now;
    let rollouts = session
        .list(limit, async |client, page| client.rollout_list(&app, page).await)
        .await?;
    session
        .output
        .show(&rollouts, |rollouts| table(&rollouts.items, now))
}

async fn get(session: &mut Session<'_>, Get { app, rollout }: Get) -> Result {
    let number = match rollout {
        Some(number) => number,
        None => {
            let newest = session
                .list(Some(1), async |client, page| {
                    client.rollout_list(&app, page).await
                })
                .await?;
            match newest.items.first() {
                Some(rollout) => rollout.rollout,
                None => return Err(Failure::Refused(format!("app `{app}` has no rollout"))),
            }
        }
    };
    let rollout = session.client.rollout_get(&app, number).await?;
    if session.output.structured() {
        return session.output.show(&rollout, |_| String::new());
    }
    let mut failures = session
        .list(None, async |client, page| client.app_failures(&app, page).await)
        .await?;
    failures.items.retain(|failure| failure.rollout == number);
    let (wide, color) = (session.output.wide(), session.output.color());
    session.output.show(&rollout, |rollout| {
        let mut text = view(&rollout.value, color);
        if !failures.items.is_empty() {
            text.push('\n');
            text.push_str(&failures_view(&failures.items, wide, color));
        }
        text
    })
}

fn step_cell(rollout: &Rollout) -> Cell {
    let tone = match rollout.step.as_str() {
        "done" => Tone::Good,
        "failed" => Tone::Bad,
        "superseded" => Tone::Dim,
        _ => Tone::Fair,
    };
    Cell::toned(&rollout.step, tone)
}

fn what(kind: &Kind) -> String {
    match kind {
        Kind::Deploy { reference } => format!("deploy {}", named(reference)),
        Kind::Rollback {} => "rollback".to_owned(),
        Kind::Restart { .. } => "restart".to_owned(),
    }
}

fn table(rollouts: &[Rollout], now: Time) -> Table {
    let mut table = Table::new(
        &[
            "ROLLOUT", "WHAT", "STEP", "RELEASE", "COMMIT", "FAILURES", "ASKED",
        ],
        &["NODE", "ATTEMPT", "BY", "REASON", "MODIFIED"],
    );
    for rollout in rollouts {
        table.push(vec![
            Cell::from(rollout.rollout),
            Cell::from(what(&rollout.what)),
            step_cell(rollout),
            Cell::maybe(rollout.release),
            Cell::maybe(rollout.commit.as_deref().map(short)),
            Cell::from(rollout.failures),
            Cell::from(age(rollout.requested_at, now)),
            Cell::maybe(rollout.node),
            Cell::from(rollout.attempt),
            Cell::from(&rollout.requested_by),
            Cell::maybe(rollout.reason.as_deref().map(brief)),
            Cell::from(rollout.modified),
        ]);
    }
    table
}

fn view(rollout: &Rollout, color: bool) -> String {
    let details = Details::default()
        .field("app", &rollout.app)
        .field("rollout", rollout.rollout)
        .field("what", what(&rollout.what))
        .field("step", step_cell(rollout))
        .field("commit", Cell::maybe(rollout.commit.as_ref()))
        .field("build", Cell::maybe(rollout.build))
        .field("release", Cell::maybe(rollout.release))
        .field("attempt", rollout.attempt)
        .field("failures", rollout.failures)
        .field(
            "next attempt",
            Cell::maybe(rollout.next_attempt_at.filter(|_| !rollout.ended).map(exact)),
        )
        .field("reason", Cell::maybe(rollout.reason.as_deref().map(brief)))
        .field("asked by", &rollout.requested_by)
        .field("asked at", exact(rollout.requested_at));
    let mut steps = Table::new(&["STEP", "ATTEMPT", "NODE", "AT"], &[]);
    for passage in &rollout.trail {
        steps.push(vec![
            Cell::from(&passage.step),
            Cell::from(passage.attempt),
            Cell::maybe(passage.node),
            Cell::from(exact(passage.at)),
        ]);
    }
    format!("{}\n{}", details.render(color), steps.render(true, color))
}
