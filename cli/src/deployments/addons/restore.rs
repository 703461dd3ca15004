//! `onward addon restore`.

use super::{POLL_INTERVAL, START_TIMEOUT, Target, bucket, copies, lifecycle};
use crate::deployments::declare::has_code;
use crate::deployments::{backups, create, plan, replica};
use crate::shell::{Failure, Result, Session, exact, moment, printable};
use clap::Args;
use onward_api_client::client::{DataRequest, Error, Planned};
use onward_api_client::wire::addons::RestoreCopy;
use onward_api_client::wire::app_data::{Recover, RecoverablePeriod};
use onward_api_client::wire::operations::Receipt;
use onward_api_client::wire::{Stamped, Time};
use std::time::{Duration, Instant};

/// How long the latest writes of a running database may take to reach the archive.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(45);

/// Arguments of `addon restore`.
#[derive(Debug, Args)]
pub struct Restore {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    options: backups::RestoreOptions,
    /// Return PostgreSQL or a bucket to this time: 15m (ago), 14:30, 2026-01-31T14:30:00Z, or `latest` for the last archived write
    #[arg(long, value_name = "TIME", value_parser = point, group = "origin", conflicts_with_all = ["backup", "undo"])]
    to: Option<Point>,
    /// Restore this copy of a PostgreSQL database, from `onward addon copies`; the copy itself is kept
    #[arg(long, group = "origin", conflicts_with_all = ["backup", "undo", "node", "dry_run"])]
    copy: Option<String>,
    /// Recover into the add-on of this other app, which is created if necessary, and leave the original as it is
    // Clap waives `requires` if the required argument conflicts with one that is present.
    #[arg(long, value_name = "OTHER_APP", requires = "origin", conflicts_with_all = ["backup", "undo", "dry_run"])]
    into: Option<String>,
}

/// `None` for the last archived write.
#[derive(Debug, Clone, Copy)]
struct Point(Option<Time>);

fn point(text: &str) -> std::result::Result<Point, String> {
    if text == "latest" {
        return Ok(Point(None));
    }
    moment(text).map(|time| Point(Some(Time(time.to_utc()))))
}

/// Restores an add-on from one of its backups.
pub(crate) async fn restore_backup(
    session: &mut Session<'_>,
    app: String,
    kind: String,
    options: backups::RestoreOptions,
) -> Result {
    let target = Target { app, kind };
    restore(
        session,
        Restore {
            target,
            options,
            to: None,
            copy: None,
            into: None,
        },
    )
    .await
}

/// The kind can also name a database and the bucket, as in `postgres,s3`.
pub(super) async fn restore(session: &mut Session<'_>, mut arguments: Restore) -> Result {
    let Restore {
        target,
        options,
        to,
        copy,
        into,
    } = &mut arguments;
    if into.as_ref() == Some(&target.app) {
        return Err(Failure::Refused(format!(
            "`--into` needs another app; to replace the data in {target}, omit it"
        )));
    }
    let database = match target.kind.split_once(',') {
        Some((database, bucket::KIND) | (bucket::KIND, database)) => Some(database.to_owned()),
        Some(_) => {
            return Err(Failure::usage(
                "only a database and `s3` can be restored together",
            ));
        }
        None if target.is_bucket(session).await? => None,
        None => return restore_database(session, arguments, None).await,
    };
    let bucket_of = |app: &String| Target {
        app: app.clone(),
        kind: bucket::KIND.to_owned(),
    };
    let (source, destination) = (
        bucket_of(&target.app),
        bucket_of(into.as_ref().unwrap_or(&target.app)),
    );
    let (time, yes) = (to.and_then(|it| it.0), options.yes);
    let is_copy = into.is_some() && database.is_none();
    if options.needs_directory() || copy.is_some() || !(options.undo || time.is_some() || is_copy) {
        return Err(Failure::usage(
            "a bucket is restored with `--to TIME`, optionally `--into` another app, or with `--undo`",
        ));
    }
    match (database, time) {
        (None, _) if options.undo => bucket::undo(session, &source, yes).await,
        (None, _) => bucket::restore(session, &source, &destination, time, yes).await,
        (Some(kind), Some(time)) => {
            bucket::check_time(session, &source, time).await?;
            target.kind = kind;
            restore_database(session, arguments, Some((source, destination))).await
        }
        (Some(kind), None) => {
            target.kind = kind;
            restore_database(session, arguments, None).await?;
            bucket::undo(session, &source, yes).await
        }
    }
}

/// `buckets` are the source and the destination of a bucket that is to return to the same time.
async fn restore_database(
    session: &mut Session<'_>,
    Restore {
        target,
        options,
        to,
        copy,
        into,
    }: Restore,
    buckets: Option<(Target, Target)>,
) -> Result {
    let source = target.service_app(&session.client).await?;
    let is_other = into.is_some();
    if let Some(prefix) = copy {
        let copy = copies::find(session, &target, &prefix).await?;
        let (destination, service) = prepare(
            session,
            &target,
            into,
            &copies::describe(&target, &copy),
            options.yes,
        )
        .await?;
        let mut request = RestoreCopy::default();
        (request.copy, request.from) = (copy.copy, Some(source));
        let requested = begin(session, &service, DataRequest::RestoreCopy(&request), is_other).await??;
        backups::arrive(session, &service, &requested).await?;
        return wait_for_standbys(session, &destination).await;
    }
    if !is_other && !options.undo {
        super::warn_of_members(session, &source).await;
    }
    if options.dry_run {
        let Some(Point(to)) = to else {
            return backups::restore_own(session, source, options).await;
        };
        archive_until(session, &target, &source, to).await?;
        let node = options.node(session).await?;
        return plan::show(session, &source, Planned::Recovery(to), node).await;
    }
    let version = target.get(&session.client).await?.options.version;
    let Some(Point(to)) = to else {
        backups::restore_own(session, source, options).await?;
        report_version(session, &target, version).await;
        return wait_for_standbys(session, &target).await;
    };
    let periods = archive_until(session, &target, &source, to).await?;
    let Some(last) = periods.last() else {
        return Err(Failure::Refused(format!(
            "{target} has no recoverable period; that requires a managed PostgreSQL server with `--recovery-days`, and a backup since"
        )));
    };
    let time = exact(to.unwrap_or(last.until));
    let what = format!("the data of app {} as of {time}", target.app);
    let (destination, service) = prepare(session, &target, into, &what, options.yes).await?;
    if let Some((source, destination)) = &buckets
        && !bucket::create_like(session, source, destination).await?
    {
        session
            .output
            .confirm(&format!("also replace all objects in {destination}"), options.yes)?;
    }
    let mut recover = Recover::default();
    (recover.to, recover.from, recover.node) = (to, Some(source), options.node(session).await?);
    recover.with_bucket = buckets.is_some();
    match begin(session, &service, DataRequest::Recover(&recover), is_other).await? {
        Err(error) if has_code(&error, &["app_data_not_recoverable"]) => Err(Failure::Refused(format!(
            "cannot recover {target} to {}; specify a time {}",
            to.map_or("its latest state before its next backup".to_owned(), exact),
            Vec::from_iter(periods.iter().map(backups::describe_period)).join(", or ")
        ))),
        requested => {
            let requested = requested?;
            backups::arrive(session, &service, &requested).await?;
            if let Some((_, bucket)) = &buckets {
                let (_, message) = bucket::wait(session, bucket, requested.revision).await?;
                session.output.message(&message);
            }
            report_version(session, &target, version).await;
            wait_for_standbys(session, &destination).await
        }
    }
}

/// Returns the add-on that is to get `what`, and its service app. Creates that add-on like the source, or asks to replace its data.
async fn prepare(
    session: &mut Session<'_>,
    source: &Target,
    into: Option<String>,
    what: &str,
    yes: bool,
) -> Result<(Target, String)> {
    let destination = Target {
        app: into.unwrap_or(source.app.clone()),
        kind: source.kind.clone(),
    };
    if destination.find(&session.client).await?.is_some() {
        session
            .output
            .confirm(&format!("replace all data in {destination} with {what}"), yes)?;
    } else {
        let mut options = source.get(&session.client).await?.options;
        options.replicas = None;
        if create::find(session, &destination.app).await?.is_none() {
            create::create(session, &destination.app, None).await?;
        }
        session.output.message(&format!("creating {destination}"));
        lifecycle::create_quietly(session, &destination, Some(&options)).await?;
    }
    let service = destination.service_app(&session.client).await?;
    Ok((destination, service))
}

/// Begins a restore. With `may_wait`, it first waits for a backup in progress, such as the first one of a new add-on.
async fn begin(
    session: &mut Session<'_>,
    service: &str,
    request: DataRequest<'_>,
    may_wait: bool,
) -> Result<std::result::Result<Stamped<Receipt>, Error>> {
    let started = Instant::now();
    loop {
        match session.client.operation_begin(service, request).await {
            Err(error)
                if may_wait && has_code(&error, &["app_data_busy"]) && started.elapsed() < START_TIMEOUT =>
            {
                let listed = session.client.app_backups(service).await?;
                backups::wait(session, service, listed.revision).await?;
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            requested => return Ok(requested),
        }
    }
}

/// Data from before a major upgrade brings its version back.
async fn report_version(session: &mut Session<'_>, target: &Target, before: Option<String>) {
    let addon = target.get(&session.client).await.ok();
    if let Some(version) = addon
        .and_then(|it| it.options.version)
        .filter(|it| Some(it) != before.as_ref())
    {
        session.output.message(&format!(
            "{target} now runs version {}, which this data requires",
            printable(&version)
        ));
    }
}

/// A restored database runs alone at first, and restarts when it gets its new standbys.
async fn wait_for_standbys(session: &mut Session<'_>, target: &Target) -> Result {
    let started = Instant::now();
    let mut is_announced = false;
    while let Ok(addon) = target.get(&session.client).await {
        let is_starting = matches!(
            addon.health.as_deref(),
            Some("starting" | "restoring" | "degraded")
        );
        if addon.options.replicas.is_none_or(|count| count == 1) || !is_starting {
            break;
        }
        if addon.failure.is_some() || started.elapsed() > START_TIMEOUT {
            session.output.message(&format!(
                "warning: {target} has no standbys yet; see `onward addon list {}`",
                target.app
            ));
            break;
        }
        if !std::mem::replace(&mut is_announced, true) {
            session
                .output
                .message(&format!("creating new standbys for {target}"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Has a running server archive its latest writes if the recovery needs them, and returns the recoverable periods.
async fn archive_until(
    session: &mut Session<'_>,
    target: &Target,
    service: &str,
    to: Option<Time>,
) -> Result<Vec<RecoverablePeriod>> {
    let periods = async |session: &Session<'_>| {
        session
            .client
            .app_backups(service)
            .await
            .map(|it| it.value.recoverable)
    };
    let known = periods(session).await?;
    let addon = target.get(&session.client).await?;
    let is_running = matches!(addon.health.as_deref(), Some("healthy" | "degraded"));
    let server = super::members::primary(&addon).map_or(service, |primary| &primary.name);
    if !is_running
        || known
            .last()
            .is_none_or(|last| to.is_some_and(|to| to.0 <= last.until.0))
    {
        return Ok(known);
    }
    let archived = tokio::time::timeout(ARCHIVE_TIMEOUT, async {
        let (flushed_at, _) = replica::run(session, server, &["./hook", "flush"], None).await?;
        let flushed_at = flushed_at.trim().parse().unwrap_or(0);
        while periods(session)
            .await?
            .last()
            .is_some_and(|last| last.until.0.timestamp_millis() < flushed_at)
        {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok::<_, Failure>(())
    });
    if !matches!(archived.await, Ok(Ok(()))) {
        session
            .output
            .message("warning: the latest writes have not reached the archive; see `onward alarm list`");
    }
    Ok(periods(session).await?)
}
