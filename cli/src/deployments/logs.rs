//! `onward logs`: the output of apps and their builds, from whichever node they are on.

use crate::shell::{Failure, Result, Session, unreadable};
use clap::Args;
use onward_api::client::{Logs as Parts, WhichLogs};
use onward_api::wire::rollouts::LogPart;
use serde::Serialize;
use std::pin::pin;

/// Arguments of `logs`.
#[derive(Debug, Args)]
pub struct Logs {
    /// The name of the app
    app: String,
    /// Follow the output, also across restarts and releases, until Ctrl-C
    #[arg(short, long)]
    follow: bool,
    /// The number of lines before the end to start with; `all` prints all that is kept
    #[arg(short = 'n', long, value_name = "COUNT", default_value = "100", value_parser = lines)]
    lines: String,
    /// Print the output of this build
    #[arg(long, value_name = "NUMBER", conflicts_with_all = ["instance", "previous"])]
    build: Option<u64>,
    /// Print the output of this run of a job
    #[arg(long, value_name = "NUMBER", conflicts_with_all = ["build", "instance", "previous"])]
    run: Option<u64>,
    /// Print the output of this instance
    #[arg(long, value_name = "NUMBER", conflicts_with = "previous")]
    instance: Option<u64>,
    /// Print the output of the instance that ended last, as after a crash
    #[arg(short, long)]
    previous: bool,
}

fn lines(text: &str) -> std::result::Result<String, String> {
    if text == "all" || text.parse::<u64>().is_ok() {
        return Ok(text.to_owned());
    }
    Err("it is a whole number, or `all`".to_owned())
}

/// One log line, as structured output.
#[derive(Debug, Serialize)]
struct Line<'a> {
    app: &'a str,
    #[serde(flatten)]
    part: LogPart,
}

/// Prints the output of an app.
pub(crate) async fn run(session: &mut Session<'_>, arguments: Logs) -> Result {
    let which = WhichLogs {
        follow: arguments.follow,
        lines: Some(arguments.lines),
        instance: arguments.instance,
        build: arguments.build,
        previous: arguments.previous,
        run: arguments.run,
    };
    watch(session, &arguments.app, which).await
}

/// Prints the selected output of an app, until it ends or the reader is gone.
pub(super) async fn watch(session: &mut Session<'_>, app: &str, which: WhichLogs) -> Result {
    let follow = which.follow;
    let mut logs = session.client.app_logs(app, which).await?;
    let mut printer = Printer::new(app);
    let printed = print(session, &mut logs, &mut printer, follow).await;
    printer.end(session)?;
    match printed?.as_slice() {
        [] => Ok(()),
        missing => Err(Failure::Unreachable(format!(
            "some of the log is missing: {}",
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
            part = logs.next() => part?,
            _ = &mut interrupted, if follow => None,
            () = &mut closed => None,
        };
        let Some(part) = part else {
            return Ok(missing);
        };
        match &part.problem {
            Some(problem) if follow => session.output.message(&format!("{problem}; still trying")),
            Some(problem) => missing.push(problem.clone()),
            None => printer.print(session, &part)?,
        }
    }
}

/// Prints log parts, and names their source whenever it changes.
struct Printer<'a> {
    app: &'a str,
    /// The source of the last printed part, without its content.
    speaker: Option<LogPart>,
    /// The incomplete last line, buffered for structured output.
    begun: Vec<u8>,
    /// Whether the last line of human-readable output ended with a newline.
    whole: bool,
}

impl<'a> Printer<'a> {
    fn new(app: &'a str) -> Self {
        Printer {
            app,
            speaker: None,
            begun: Vec::new(),
            whole: true,
        }
    }

    fn print(&mut self, session: &mut Session<'_>, part: &LogPart) -> Result {
        let bytes = part.bytes().map_err(|invalid| unreadable(&invalid))?;
        let speaker = LogPart {
            release: part.release,
            instance: part.instance,
            build: part.build,
            run: part.run,
            node: part.node,
            ..LogPart::default()
        };
        if self.speaker.as_ref() != Some(&speaker) {
            self.end(session)?;
            let who = who(&speaker);
            session.output.message(&format!("==> {}: {who} <==", self.app));
            self.speaker = Some(speaker);
        }
        if session.output.structured() {
            let mut lines = bytes.split(|byte| *byte == b'\n');
            // The bytes after the last newline begin the next line.
            let begun = lines.next_back().unwrap_or_default();
            for line in lines {
                self.begun.extend_from_slice(line);
                let line = std::mem::take(&mut self.begun);
                self.line(session, line)?;
            }
            self.begun.extend_from_slice(begun);
        } else if !bytes.is_empty() {
            self.whole = bytes.ends_with(b"\n");
            session.output.log(&bytes)?;
        }
        if let Some(ended) = &part.ended {
            self.end(session)?;
            let who = who(part);
            session
                .output
                .message(&format!("{}: {who} ended: {ended}", self.app));
        }
        Ok(())
    }

    fn line(&self, session: &mut Session<'_>, line: Vec<u8>) -> Result {
        let mut part = self.speaker.clone().unwrap_or_default();
        part.write(line);
        let line = Line { app: self.app, part };
        session.output.item(&line, |_| String::new())
    }

    /// Finishes an incomplete line before anything else is printed.
    fn end(&mut self, session: &mut Session<'_>) -> Result {
        if !self.begun.is_empty() {
            let begun = std::mem::take(&mut self.begun);
            self.line(session, begun)?;
        }
        session.output.end_log(std::mem::replace(&mut self.whole, true))
    }
}

/// `release 2, instance 5 on node 1`
fn who(part: &LogPart) -> String {
    let named = [
        ("release", part.release),
        ("instance", part.instance),
        ("build", part.build),
        ("run", part.run),
    ];
    let named = named
        .iter()
        .filter_map(|(what, number)| Some(format!("{what} {}", (*number)?)));
    let node = part
        .node
        .map_or_else(String::new, |node| format!(" on node {node}"));
    format!("{}{node}", named.collect::<Vec<_>>().join(", "))
}
