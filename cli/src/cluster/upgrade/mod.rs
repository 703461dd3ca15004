//! `onward cluster upgrade`.

mod progress;

use crate::files::put;
use crate::shell::{Failure, Result, Session, commands, duration, examples, size};
use clap::Args;
use onward_api_client::wire::upgrades::Start;
use onward_upgrade_release::{Error, Manifest, Source};
use std::time::Duration;

/// Arguments of `cluster upgrade`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    /// The release directory or its `release.json`, as a path or URL
    #[arg(required = true)]
    release: Option<String>,
    /// How long the first server runs the release before the others follow. Defaults to the setting `upgrade.canary_s`
    #[arg(long, value_name = "TIME", value_parser = duration)]
    canary: Option<Duration>,
    /// How long each node may take to download and start the release. Defaults to 10 minutes
    #[arg(long, value_name = "TIME", value_parser = duration)]
    node_timeout: Option<Duration>,
    /// Accept a release that is older than the running version
    #[arg(long)]
    allow_downgrade: bool,
    /// Check the release's signature, files and compatibility without changing anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    wait: Wait,
}

#[derive(Debug, Args)]
pub struct Wait {
    /// Return immediately instead of showing the progress
    #[arg(long)]
    no_wait: bool,
}

#[derive(Debug, Args)]
pub struct Confirm {
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    wait: Wait,
}

commands! {
    /// Commands on the current upgrade.
    Command by run_command {
        /// Show the progress of the current or most recent upgrade
        #[command(after_help = examples!["cluster upgrade status", "cluster upgrade status -o json"])]
        Status(()) => status,
        /// Make the upgrade permanent: raise the feature level, and apply the release's manifest and boot assets
        #[command(after_help = examples!["cluster upgrade confirm", "cluster upgrade confirm --yes"])]
        Confirm(Confirm) => confirm,
        /// Return all nodes to the version that they ran before the upgrade
        #[command(after_help = examples!["cluster upgrade rollback"])]
        Rollback(Wait) => rollback,
        /// Retry a failed upgrade after you have fixed the cause
        #[command(after_help = examples!["cluster upgrade resume"])]
        Resume(Wait) => resume,
    }
}

fn invalid(Error(message): Error) -> Failure {
    Failure::usage(message)
}

pub(super) async fn run(session: &mut Session<'_>, arguments: Arguments) -> Result {
    if let Some(command) = arguments.command {
        return run_command(session, command).await;
    }
    let source = Source::parse(&arguments.release.unwrap_or_default()).map_err(invalid)?;
    let signed = source.signed().await.map_err(invalid)?;
    let manifest = Manifest::parse(&signed.manifest).map_err(invalid)?;
    let millis = |duration: Duration| duration.as_millis() as u64;
    let start = Start {
        manifest: signed.manifest,
        signature: signed.signature,
        canary_ms: arguments.canary.map(millis),
        node_timeout_ms: arguments.node_timeout.map(millis),
        allow_downgrade: arguments.allow_downgrade,
    };
    let checked = session.client.upgrade_check(&start).await?;
    let downloads = tempfile::tempdir()
        .map_err(|error| Failure::usage(format!("cannot create a temporary directory: {error}")))?;
    for file in manifest
        .files()
        .filter(|file| checked.value.missing.contains(&file.path))
    {
        let verb = if arguments.dry_run { "checking" } else { "copying" };
        session
            .output
            .message(&format!("{verb} {} ({})", file.path, size(file.size)));
        let local = source
            .fetch(file, &downloads.path().join("download"))
            .await
            .map_err(invalid)?;
        if !arguments.dry_run {
            put::put(session, &manifest.upload_name(file), &local, None).await?;
        }
    }
    drop(downloads);
    if arguments.dry_run {
        return session.output.done(&checked, |checked| {
            format!(
                "release {} is intact, has a trusted signature and is compatible with the cluster",
                checked.value.version
            )
        });
    }
    session.client.upgrade_start(&start).await?;
    progress::follow(session, &arguments.wait, &["upgraded", "confirmed"]).await
}

async fn status(session: &mut Session<'_>, (): ()) -> Result {
    let upgrade = session.client.upgrade_get().await?;
    progress::show(session, &upgrade)
}

async fn confirm(session: &mut Session<'_>, arguments: Confirm) -> Result {
    let upgrade = session.client.upgrade_get().await?.value;
    if upgrade.phase == "upgraded" {
        let question = format!(
            "confirm the upgrade to {}, which rules out a rollback",
            upgrade.version
        );
        session.output.confirm(&question, arguments.yes)?;
    }
    session.client.upgrade_confirm().await?;
    progress::follow(session, &arguments.wait, &["confirmed"]).await
}

async fn rollback(session: &mut Session<'_>, wait: Wait) -> Result {
    session.client.upgrade_rollback().await?;
    progress::follow(session, &wait, &["rolled_back"]).await
}

async fn resume(session: &mut Session<'_>, wait: Wait) -> Result {
    session.client.upgrade_resume().await?;
    progress::follow(session, &wait, &["upgraded", "confirmed"]).await
}
