//! `onward exec` and `onward run`: commands in apps, attached to the local terminal.

use crate::shell::platform;
use crate::shell::{Failure, Result, Session};
use clap::Args;
use onward_api_client::client::{CommandInput, CommandOutput, WhichInstance};
use onward_api_client::wire::commands::TerminalSize;
use std::io::{self, IsTerminal, Read};
use tokio::sync::mpsc;

/// The default size for a terminal that reports none.
const SIZE: TerminalSize = TerminalSize {
    columns: 80,
    rows: 24,
};

/// The exit status after SIGKILL.
const KILLED: i32 = 137;

/// Arguments of `exec`.
#[derive(Debug, Args)]
pub struct Exec {
    /// The name of the app
    app: String,
    /// The instance to run the command in [default: the newest serving instance]
    #[arg(long, value_name = "NUMBER")]
    instance: Option<u64>,
    #[command(flatten)]
    what: What,
}

/// Arguments of `run`.
#[derive(Debug, Args)]
pub struct Run {
    /// The name of the app
    app: String,
    /// The release to run the command in [default: the current release]
    #[arg(long, value_name = "NUMBER")]
    release: Option<u64>,
    /// The ID or the name of the node to run the command on [default: a node that hosts the app]
    #[arg(long, value_name = "NODE")]
    node: Option<String>,
    #[command(flatten)]
    what: What,
}

#[derive(Debug, Args)]
struct What {
    /// Do not allocate a pseudo-terminal, even when run from a terminal
    #[arg(short = 'T', long = "no-tty", alias = "no-terminal")]
    no_terminal: bool,
    /// The command and its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

pub(crate) async fn exec(session: &mut Session<'_>, arguments: Exec) -> Result {
    let which = WhichInstance {
        instance: arguments.instance,
        ..WhichInstance::default()
    };
    execute(session, &arguments.app, &which, arguments.what).await
}

pub(crate) async fn run(session: &mut Session<'_>, arguments: Run) -> Result {
    let which = WhichInstance {
        new: true,
        release: arguments.release,
        node: super::node::resolve_optional(session, arguments.node.as_deref()).await?,
        ..WhichInstance::default()
    };
    execute(session, &arguments.app, &which, arguments.what).await
}

/// Runs a command in the newest serving instance of an app, as `onward exec` does.
pub(super) async fn attach(
    session: &mut Session<'_>,
    app: &str,
    command: Vec<String>,
    no_terminal: bool,
) -> Result {
    execute(
        session,
        app,
        &WhichInstance::default(),
        What { no_terminal, command },
    )
    .await
}

/// Runs a remote command to completion; this program ends with it.
async fn execute(session: &mut Session<'_>, app: &str, which: &WhichInstance, what: What) -> Result {
    let terminal = !what.no_terminal && io::stdin().is_terminal() && io::stdout().is_terminal();
    let started = session
        .client
        .app_exec(app, which, what.command, terminal.then(size));
    let (input, mut command) = started.await?;
    let raw = terminal.then(platform::TerminalMode::raw).flatten();
    let typing = tokio::spawn(hand_on(input, terminal));
    let status = loop {
        let said = command.next().await;
        match said? {
            CommandOutput::Output(bytes) => session.output.bytes(&bytes)?,
            CommandOutput::Errors(bytes) => session.output.error_bytes(&bytes),
            CommandOutput::Exited(status) => break status,
        }
    };
    typing.abort();
    drop(raw);
    if status == KILLED {
        session.output.message(&format!(
            "the command was killed (SIGKILL), usually by the OOM killer; check the memory limit with `onward app get {app}`"
        ));
    }
    match u8::try_from(status) {
        Ok(0) => Ok(()),
        Ok(status) => Err(Failure::Exited(status)),
        Err(_) => Err(Failure::Refused(
            "the command's exit status is unknown: its container or host is no longer available".to_owned(),
        )),
    }
}

/// Forwards standard input and the terminal size.
async fn hand_on(mut input: CommandInput, terminal: bool) {
    let (typed, mut keys) = mpsc::channel(1);
    // A separate thread: a read of standard input cannot be cancelled, and this program must not wait for it.
    std::thread::spawn(move || {
        let mut buffer = vec![0; 16 << 10];
        while let Ok(count @ 1..) = io::stdin().read(&mut buffer) {
            if typed.blocking_send(buffer[..count].to_vec()).is_err() {
                return;
            }
        }
    });
    let mut resized = terminal.then(platform::Resizes::listen).flatten();
    loop {
        let resize = async {
            match &mut resized {
                Some(resized) => resized.next().await,
                None => std::future::pending().await,
            }
        };
        let sent = tokio::select! {
            keys = keys.recv() => match keys {
                Some(keys) => input.write(keys).await,
                None => {
                    let _ = input.end().await;
                    // Keep the connection open for the command's remaining output.
                    std::future::pending().await
                }
            },
            () = resize => input.resize(size()).await,
        };
        if sent.is_err() {
            return;
        }
    }
}

/// The size of the terminal.
fn size() -> TerminalSize {
    let size = terminal_size::terminal_size_of(io::stdout());
    size.map_or(SIZE, |(width, height)| TerminalSize {
        columns: width.0,
        rows: height.0,
    })
}
