//! `onward logs`: the output of apps and their builds, from whichever node they are on.

mod printer;

use super::compose::{service_name, services};
use crate::shell::MORE;
use crate::shell::{Failure, Result, Session, moment};
use chrono::{DateTime, Local};
use clap::Args;
use futures::stream::{self, BoxStream, StreamExt};
use onward_api_client::client::{Consistency, Error, LogFilter, Logs as Source, WhichLogs};
use onward_api_client::wire::Time;
use onward_api_client::wire::latest::apps::App;
use onward_api_client::wire::rollouts::LogPart;
use printer::{Printer, Style};
use regex::bytes::Regex;
use std::pin::pin;

type Parts = BoxStream<'static, std::result::Result<LogPart, Error>>;

/// Arguments of `logs`.
#[derive(Debug, Args)]
pub struct Logs {
    /// The name of the app
    app: String,
    #[command(flatten)]
    options: LogOptions,
}

/// Which logs to print, and how.
#[derive(Debug, Args)]
pub struct LogOptions {
    /// Stream the logs across restarts and releases until you press Ctrl-C
    #[arg(short, long)]
    follow: bool,
    /// The number of recent lines to show, or `all` for all retained lines [default: 100, or all with `--grep` or `--build`]
    #[arg(short = 'n', long, visible_alias = "tail", value_name = "COUNT", value_parser = lines)]
    lines: Option<String>,
    /// Show logs since this time (such as 2h, 14:30 or yesterday), including logs of instances that have exited
    #[arg(long, value_name = "WHEN", value_parser = moment, conflicts_with_all = ["lines", "build", "run"])]
    since: Option<DateTime<Local>>,
    /// Show only lines that match this regular expression
    #[arg(long, value_name = "PATTERN")]
    grep: Option<Regex>,
    /// Show only the logs of this process
    #[arg(long, value_name = "NAME", conflicts_with_all = ["build", "run", "requests"], help_heading = MORE)]
    process: Option<String>,
    /// Print the ingress access log; requires `log_requests` to be enabled for the app
    #[arg(long, conflicts_with_all = ["build", "run", "instance", "previous"])]
    requests: bool,
    /// Prefix each line with its timestamp and replica (the default on a terminal or with multiple replicas)
    #[arg(short, long, help_heading = MORE)]
    timestamps: bool,
    /// Print lines unmodified, without prefixes
    #[arg(long, conflicts_with = "timestamps", help_heading = MORE)]
    raw: bool,
    /// Print the logs of this build
    #[arg(long, value_name = "NUMBER", conflicts_with_all = ["instance", "previous"])]
    build: Option<u64>,
    /// Print the logs of this job run
    #[arg(long, value_name = "NUMBER", conflicts_with_all = ["build", "instance", "previous"], help_heading = MORE)]
    run: Option<u64>,
    /// Print the logs of this instance
    #[arg(long, value_name = "NUMBER", conflicts_with = "previous", help_heading = MORE)]
    instance: Option<u64>,
    /// Print the logs of the most recently exited instance, for example after a crash
    #[arg(short, long)]
    previous: bool,
}

fn lines(text: &str) -> std::result::Result<String, String> {
    if text == "all" || text.parse::<u64>().is_ok() {
        return Ok(text.to_owned());
    }
    Err("expected a number of lines or `all`".to_owned())
}

/// Prints the output of an app.
pub(crate) async fn run(session: &mut Session<'_>, Logs { app, options }: Logs) -> Result {
    run_for(session, app, options).await
}

pub(super) async fn run_for(session: &mut Session<'_>, app: String, arguments: LogOptions) -> Result {
    let LogOptions {
        follow,
        grep,
        process,
        ..
    } = arguments;
    let lines = if (grep.is_some() && !follow) || arguments.build.is_some() {
        "all"
    } else {
        "100"
    };
    let which = WhichLogs {
        follow,
        lines: arguments.lines.or(Some(lines.to_owned())),
        instance: arguments.instance,
        build: arguments.build,
        previous: arguments.previous,
        run: arguments.run,
    };
    let mut filter = LogFilter::default();
    (filter.since, filter.requests) = (
        arguments.since.map(|since| Time(since.to_utc())),
        arguments.requests,
    );
    let is_one = which.instance.is_some() || which.previous;
    // What any server knows is enough to choose the format.
    let local = session.client.clone().with_consistency(Consistency::Local);
    let found = local.app_get(&app).await.ok().map(|it| it.value);
    let has_several = found.as_ref().is_some_and(|it| !it.serving.others.is_empty());
    let group = found
        .filter(|it| !it.spec.services.is_empty() && which.instance.or(which.build).or(which.run).is_none());
    let is_marked = if arguments.raw || session.output.structured() {
        false
    } else if which.build.or(which.run).is_some() {
        arguments.timestamps
    } else {
        arguments.timestamps
            || session.output.terminal()
            || filter != LogFilter::default()
            || group.is_some()
            || !is_one && has_several
    };
    let logs = match group {
        Some(group) => of_services(session, &group, which, filter).await?,
        None => parts(session.client.app_logs_filtered(&app, which, filter).await?),
    };
    show(
        session,
        logs,
        Printer::new(
            &app,
            Style {
                is_marked,
                grep,
                process,
                follow,
            },
        ),
        follow,
    )
    .await
}

fn parts(source: Source) -> Parts {
    let next = async |mut source: Source| Ok(source.next().await?.map(|part| (part, source)));
    stream::try_unfold(source, next).boxed()
}

/// The logs of a group's services, each of which appears as a process.
async fn of_services(
    session: &Session<'_>,
    group: &App,
    which: WhichLogs,
    filter: LogFilter,
) -> Result<Parts> {
    let mut all = Vec::new();
    for app in services(session, group).await? {
        let source = match session
            .client
            .app_logs_filtered(&app.name, which.clone(), filter.clone())
            .await
        {
            // It has not run yet.
            Err(error) if error.is_not_found() => continue,
            source => source?,
        };
        let service = service_name(&app).to_owned();
        all.push(parts(source).map(move |part| {
            let mut part = part?;
            part.ended = part.ended.map(|how| format!("service `{service}`: {how}"));
            part.process = Some(service.clone());
            Ok(part)
        }));
    }
    Ok(stream::select_all(all).boxed())
}

/// Prints the selected output of an app as it was written.
pub(super) async fn watch(session: &mut Session<'_>, app: &str, which: WhichLogs) -> Result {
    let follow = which.follow;
    let logs = parts(session.client.app_logs(app, which).await?);
    show(
        session,
        logs,
        Printer::new(
            app,
            Style {
                follow,
                ..Style::default()
            },
        ),
        follow,
    )
    .await
}

/// Prints an output, until it ends or the reader is gone.
async fn show(session: &mut Session<'_>, mut logs: Parts, mut printer: Printer<'_>, follow: bool) -> Result {
    let printed = print(session, &mut logs, &mut printer, follow).await;
    printer.end(session)?;
    match printed?.as_slice() {
        [] => Ok(()),
        missing => Err(Failure::Unreachable(format!(
            "the log is incomplete: {}",
            missing.join("; ")
        ))),
    }
}

/// Prints a log until it ends, the user presses Ctrl-C, or the reader of the output is gone. Answers with why parts are
/// missing.
async fn print(
    session: &mut Session<'_>,
    logs: &mut Parts,
    printer: &mut Printer<'_>,
    follow: bool,
) -> Result<Vec<String>> {
    let mut missing = Vec::new();
    // One listener for the whole loop, so that a signal during printing is not lost.
    let mut interrupted = pin!(tokio::signal::ctrl_c());
    let mut closed = pin!(session.output.closed());
    loop {
        let part = tokio::select! {
            part = logs.next() => part.transpose()?,
            _ = &mut interrupted, if follow => None,
            () = &mut closed => None,
        };
        let Some(part) = part else {
            return Ok(missing);
        };
        match &part.problem {
            Some(problem) if follow => session.output.message(&format!("{problem}; retrying")),
            Some(problem) => missing.push(problem.clone()),
            None => printer.print(session, &part)?,
        }
    }
}
