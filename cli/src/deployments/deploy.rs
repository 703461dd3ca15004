//! `onward deploy`, `rollback` and `rollout`: starting rollouts and inspecting them.

use super::declare::differences;
use super::follow::{Wait, follow, serving};
use super::reason::{brief, failures_view};
use super::tables::{named, short};
use super::{create, source_manifest, upload};
use crate::shell::{Cell, Details, Failure, Result, Session, Table, Tone, age, commands, exact, examples};
use clap::Args;
use onward_api_client::client::{Consistency, Paging};
use onward_api_client::wire::Time;
use onward_api_client::wire::latest::apps::{App, Set};
use onward_api_client::wire::rollouts::{AppCancel, AppDeploy, Kind, NewRelease, Queued, Rollout};
use onward_api_client::wire::{self, Batch, Stamped};
use serde_json::json;
use std::path::{Path, PathBuf};

/// Arguments of `deploy`.
#[derive(Debug, Args)]
pub struct Deploy {
    /// The name of the app, or a directory (such as `.`) to deploy to the app of the same name. Multiple apps are
    /// deployed in order
    #[arg(required = true, value_name = "APP")]
    apps: Vec<String>,
    /// Upload and deploy this directory or tar archive; files in a directory that match `.gitignore` are skipped
    #[arg(long, aliases = ["dir", "path"], value_name = "DIR", conflicts_with_all = ["reference", "cancel"])]
    from: Option<PathBuf>,
    /// The branch, tag or commit to deploy [default: the app's configured ref]
    #[arg(long = "ref", aliases = ["branch", "tag", "commit"], value_name = "REF")]
    reference: Option<String>,
    /// Cancel the rollout in progress; the current release keeps serving
    #[arg(long, conflicts_with_all = ["reference", "no_wait"])]
    cancel: bool,
    /// Rebuild without caches, even if this source was already built
    #[arg(long, conflicts_with_all = ["cancel", "resume"])]
    rebuild: bool,
    /// Update one replica, then pause until `--resume` or `--cancel`
    #[arg(long = "canary", alias = "first", conflicts_with_all = ["cancel", "resume"])]
    first: bool,
    /// Resume a rollout that was paused after its first replica
    #[arg(long, conflicts_with_all = ["reference", "from", "cancel"])]
    resume: bool,
    #[command(flatten)]
    wait: Wait,
}

/// Arguments of `promote`.
#[derive(Debug, Args)]
pub struct Promote {
    /// The app whose build to promote
    from: String,
    /// The target app, which runs the build with its own settings
    to: String,
    /// The release of the source app to promote [default: the current release]
    #[arg(long, value_name = "NUMBER")]
    release: Option<u64>,
    #[command(flatten)]
    wait: Wait,
}

/// Arguments of `rollback`.
#[derive(Debug, Args)]
pub struct Rollback {
    /// The name of the app
    app: String,
    /// The release number to roll back to [default: the previously live release]
    #[arg(value_parser = release_number)]
    release: Option<u64>,
    #[command(flatten)]
    wait: Wait,
}

/// Heroku writes a release as `v12`.
fn release_number(text: &str) -> std::result::Result<u64, &'static str> {
    let number = text.strip_prefix('v').unwrap_or(text).parse();
    number.map_err(|_| "expected a release number from `onward app deploys APP`; to deploy a commit, run `onward deploy APP --ref COMMIT`")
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
    /// Maximum number of items to list
    #[arg(long, value_name = "COUNT")]
    limit: Option<usize>,
}

/// Arguments of `rollout get`.
#[derive(Debug, Args)]
pub struct Get {
    /// The name of the app
    app: String,
    /// The rollout number [default: the latest rollout]
    rollout: Option<u64>,
}

/// Asks for deploys and follows them.
pub(crate) async fn deploy(session: &mut Session<'_>, arguments: Deploy) -> Result {
    // `deploy shop .` would also deploy the directory to another app, which it would create.
    if let [app, folder] = &arguments.apps[..]
        && !upload::is_folder(app)
        && upload::is_folder(folder)
        && create::find(session, &upload::named_as(folder)?)
            .await?
            .is_none_or(|other| other.spec.archive.is_none())
    {
        return Err(Failure::usage(format!(
            "to deploy a directory to app {app}, run `onward deploy {app} --from {folder}`"
        )));
    }
    for app in &arguments.apps {
        match &arguments.from {
            None if upload::is_folder(app) => {
                deploy_one(session, &upload::named_as(app)?, Some(Path::new(app)), &arguments).await?;
            }
            from => deploy_one(session, app, from.as_deref(), &arguments).await?,
        }
    }
    Ok(())
}

async fn deploy_one(session: &mut Session<'_>, app: &str, from: Option<&Path>, arguments: &Deploy) -> Result {
    if arguments.cancel {
        return cancel(session, app).await;
    }
    if arguments.resume {
        let rollout = resume(session, app).await?;
        let nothing = || Failure::Refused(format!("cannot resume: app `{app}` has no rollout in progress"));
        return follow(session, app, rollout.ok_or_else(nothing)?, &arguments.wait).await;
    }
    let mut reference = match (from, arguments.reference.clone()) {
        (Some(folder), None) => Some(upload::upload(session, app, folder).await?),
        (Some(_), Some(_)) => return Err(Failure::usage("--ref cannot be used when deploying a directory")),
        (None, reference) => reference,
    };
    let is_named = reference.is_some();
    if from.is_none() {
        reference = source_manifest::apply_upstream(session, app, reference.clone())
            .await?
            .or(reference);
    }
    let queued = if arguments.rebuild {
        let mut new = NewRelease::default();
        if arguments.first {
            let mut found = session.client.app_get(app).await?.value;
            found.spec.paused = true;
            new.spec = Some(Box::new(found.spec));
            new.expect_revision = Some(found.modified);
        }
        (new.rebuild, new.reference) = (true, reference);
        session.client.app_release(app, &new).await?
    } else if arguments.first {
        let found = session.client.app_get(app).await?.value;
        let deploy = wire::Command::AppDeploy(AppDeploy {
            app: found.name.clone(),
            reference,
        });
        rollout_of(session, vec![set_paused(found, true), deploy]).await?
    } else {
        session.client.app_deploy(app, reference.as_deref()).await?
    };
    let mut hint = String::new();
    if !is_named && let Ok(found) = session.client.app_get(app).await {
        if runs_older_code(session, &found.value).await {
            tell_left_out(session, &found.value);
        }
        if upload::awaits_first_push(&found.value) {
            hint = format!("\nto deploy a directory without Git, run `onward deploy {app} --from DIR`");
        }
    }
    follow(session, app, queued, &arguments.wait)
        .await
        .map_err(|failure| failure.and(&hint))
}

/// Whether the app's live code was first released before the code that was last rolled back.
async fn runs_older_code(session: &Session<'_>, app: &App) -> bool {
    let Some(rolled_back) = app.rolled_back.last() else {
        return false;
    };
    let Ok(newest_first) = session.client.release_list(&app.name, Paging::default()).await else {
        return true;
    };
    let releases = newest_first.value.items;
    let live = releases.iter().find(|it| Some(it.release) == app.serving.release);
    let mut earlier = releases.iter().skip_while(|it| it.commit != *rolled_back);
    live.is_some_and(|live| earlier.any(|it| it.commit == live.commit))
}

/// Says what a deploy that names no ref does not take.
fn tell_left_out(
    session: &mut Session<'_>,
    App {
        name,
        spec,
        rolled_back,
        ..
    }: &App,
) {
    if let Some(last) = rolled_back.last() {
        let reference = if spec.image.is_some() {
            format!("sha256:{last}")
        } else {
            last.clone()
        };
        session.output.message(&format!(
            "{name}: version {} was rolled back and will be skipped (use `--ref {reference}` to deploy it \
             anyway); the app keeps its current code unless a newer version is available",
            short(last)
        ));
    }
}

/// Has an app run the build of another, and follows that.
pub(crate) async fn promote(
    session: &mut Session<'_>,
    Promote {
        from,
        to,
        release,
        wait,
    }: Promote,
) -> Result {
    let mut new = NewRelease::default();
    (new.from, new.release) = (Some(from), release);
    let queued = session.client.app_release(&to, &new).await?;
    follow(session, &to, queued, &wait).await
}

/// Lets the deploys of an app continue after their first replica, and returns the current rollout.
async fn resume(session: &Session<'_>, app: &str) -> Result<Option<Stamped<Queued>>> {
    let mut found = session.client.app_get(app).await?;
    let (spec, mut revision) = (&mut found.value.spec, found.revision);
    if spec.paused {
        spec.paused = false;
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

fn set_paused(mut app: App, paused: bool) -> wire::Command {
    app.spec.paused = paused;
    wire::Command::AppSetFull(Set {
        name: app.name,
        spec: app.spec,
        expect_revision: Some(app.modified),
    })
}

/// Applies commands in one revision, so that an interrupted client leaves no app paused. Returns the rollout that they concern.
async fn rollout_of(session: &Session<'_>, commands: Vec<wire::Command>) -> Result<Stamped<Queued>> {
    let Stamped {
        value,
        revision,
        age_ms,
    } = session.client.batch(&Batch { commands }).await?;
    let rollout = value.results.iter().find_map(|result| result["rollout"].as_u64());
    let rollout =
        rollout.ok_or_else(|| Failure::Refused("the server did not report a rollout".to_owned()))?;
    Ok(Stamped {
        value: Queued { rollout },
        revision,
        age_ms,
    })
}

/// Cancels the current rollout.
pub(crate) async fn cancel(session: &mut Session<'_>, app: &str) -> Result {
    let cancelled = match session.client.app_get(app).await {
        Ok(found) if found.value.spec.paused => {
            let cancel = wire::Command::AppCancel(AppCancel {
                app: found.value.name.clone(),
            });
            rollout_of(session, vec![cancel, set_paused(found.value, false)]).await?
        }
        _ => session.client.app_cancel(app).await?,
    };
    let serving = serving(session, app).await;
    session.output.message(
        "note: canceling keeps the app's source and configuration, so the next deploy uses them again",
    );
    session.output.done(&cancelled, |cancelled| {
        let number = cancelled.value.rollout;
        format!("{app}: rollout {number} canceled; {serving}")
    })
}

/// Asks for a rollback and follows it.
pub(crate) async fn rollback(session: &mut Session<'_>, arguments: Rollback) -> Result {
    let Rollback { app, release, wait } = arguments;
    let before = session.client.app_get(&app).await;
    let queued = session.client.app_rollback(&app, release).await?;
    let client = session
        .client
        .clone()
        .with_consistency(Consistency::AtLeast(queued.revision));
    if let (Ok(before), Ok(after)) = (before, client.app_get(&app).await) {
        if after.value.modified == queued.revision {
            let changes = differences(&json!(before.value.spec), &json!(after.value.spec));
            session
                .output
                .message(&format!("{app}: configuration restored: {}", changes.join(", ")));
        } else if after.value.needs_deploy {
            session.output.message(&format!(
                "{app}: the saved configuration is unchanged, and the next deploy applies it again"
            ));
        }
    }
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
                None => return Err(Failure::Refused(format!("app `{app}` has no rollouts"))),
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
        Kind::Restart { reason } => format!("restart: {}", brief(reason)),
    }
}

fn table(rollouts: &[Rollout], now: Time) -> Table {
    let mut table = Table::new(
        &[
            "ROLLOUT",
            "ACTION",
            "STEP",
            "RELEASE",
            "COMMIT",
            "FAILURES",
            "REQUESTED",
        ],
        &["NODE", "ATTEMPT", "BY", "REASON", "MODIFIED", "TIME"],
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
            Cell::from(exact(rollout.requested_at)),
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
        .field("commit", Cell::maybe(rollout.commit.as_deref().map(short)))
        .field("build", Cell::maybe(rollout.build))
        .field("release", Cell::maybe(rollout.release))
        .field("attempt", rollout.attempt)
        .field("failures", rollout.failures)
        .field(
            "next attempt",
            Cell::maybe(rollout.next_attempt_at.filter(|_| !rollout.ended).map(exact)),
        )
        .field("reason", Cell::maybe(rollout.reason.as_deref().map(brief)))
        .field("requested by", &rollout.requested_by)
        .field("requested at", exact(rollout.requested_at));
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
