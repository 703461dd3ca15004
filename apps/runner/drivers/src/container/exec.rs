//! Commands in containers, with an attached client: in an instance's container, or in one of their own.

use super::start::START;
use super::{ContainerDriver, Engine};
use crate::{DriverError, Exec, ExecTarget, Program};
use bollard::container::LogOutput;
use bollard::exec::{StartExecOptions, StartExecResults};
use bollard::models::{ContainerCreateBody, ExecConfig};
use bollard::query_parameters::{
    AttachContainerOptionsBuilder, InspectImageOptions, RemoveContainerOptionsBuilder,
    ResizeContainerTTYOptionsBuilder, ResizeExecOptionsBuilder, StartContainerOptions,
};
use futures::{Stream, StreamExt};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use onward_node::{CommandEvent, Input, RunningCommand, Terminal};
use onward_runner_host::data::UnsavedFiles;
use onward_runner_host::pipe::{Ends, pipe};
use onward_runner_host::processes;
use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use uuid::Uuid;

/// The label of a container that was made for one command.
const COMMAND: &str = "onward.command";
/// The variable that marks the processes of a command beside an instance.
const MARK: &str = "ONWARD_EXEC";
/// How long a command may take to exit after its output has ended.
const END: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(20);

/// The containers that this process made for commands.
static OWN: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// The exec or container that runs a command.
enum Runs {
    /// An exec in the container of an instance. Its processes have the mark in their environment.
    Beside { id: String, mark: String },
    /// A container, with the directory in which to keep the files that it creates.
    Alone(String, Option<PathBuf>),
}

type Output = Pin<Box<dyn Stream<Item = Result<LogOutput, bollard::errors::Error>> + Send>>;
type Keyboard = Pin<Box<dyn AsyncWrite + Send>>;

impl ContainerDriver {
    /// Starts a command in the container of an instance, or in a new one.
    pub(super) async fn attach(&self, exec: Exec) -> Result<RunningCommand, DriverError> {
        let app = exec.target.app().clone();
        let terminal = exec.terminal;
        let (runs, output, input) = match exec.target {
            ExecTarget::Beside(id) => self.beside(&self.name(&id), exec.words, terminal).await?,
            ExecTarget::Alone {
                app,
                release,
                program: Program::Image(order),
                env,
            } => {
                let image = self
                    .shared
                    .engine
                    .ask("cannot inspect the image", async |docker| {
                        docker
                            .inspect_image(&order.image, None::<InspectImageOptions>)
                            .await
                    });
                let config = super::options::overridden(
                    image.await?.config.unwrap_or_default(),
                    &order.container.options,
                );
                let _joining = self.joining(order.owner(&app)).read_owned().await;
                let body = self.body(&app, release, (&order, &env), &config).await?;
                let words = if exec.words.is_empty() {
                    body.entrypoint.clone()
                } else {
                    Some(order.command(&config, exec.words))
                };
                let name = self.make(body, words, terminal).await?;
                self.give_data(&app, &order, &name, &config).await;
                let begun = self.begin(&name).await;
                if begun.is_err() {
                    remove(&self.shared.engine, &name).await;
                }
                let (output, input) = begun?;
                (Runs::Alone(name, exec.unsaved_files), output, input)
            }
            ExecTarget::Alone { program, .. } => return Err(DriverError::Unsupported(program.kind())),
        };
        let (running, ends) = pipe();
        let engine = self.shared.engine.clone();
        self.shared.tracker.command_started(app, runs.pid(&engine).await);
        if let Some(size) = terminal {
            runs.resize(&engine, size).await;
        }
        tokio::spawn(watch(engine, runs, output, input, ends));
        Ok(running)
    }

    async fn beside(
        &self,
        container: &str,
        words: Vec<String>,
        terminal: Option<Terminal>,
    ) -> Result<(Runs, Output, Keyboard), DriverError> {
        let engine = &self.shared.engine;
        let mark = format!("{MARK}={}{}", self.shared.scope, Uuid::new_v4());
        let mut env = vec![mark.clone()];
        env.extend(terminal.map(|_| "TERM=xterm-256color".to_owned()));
        let config = ExecConfig {
            attach_stdin: Some(true),
            attach_stdout: Some(true),
            attach_stderr: Some(true),
            tty: Some(terminal.is_some()),
            env: Some(env),
            cmd: Some(words),
            ..ExecConfig::default()
        };
        let made = engine.ask(
            format!("cannot create an exec session in container {container}"),
            async |docker| docker.create_exec(container, config).await,
        );
        let id = made.await?.id;
        let options = StartExecOptions {
            detach: false,
            tty: terminal.is_some(),
            output_capacity: None,
        };
        let started = engine.ask(
            format!("cannot start the command in container {container}"),
            async |docker| docker.start_exec(&id, Some(options)).await,
        );
        match started.await? {
            StartExecResults::Attached { output, input } => Ok((Runs::Beside { id, mark }, output, input)),
            StartExecResults::Detached => unreachable!("a detached exec session was not requested"),
        }
    }

    /// Makes a container for one command; answers with its name.
    async fn make(
        &self,
        body: ContainerCreateBody,
        words: Option<Vec<String>>,
        terminal: Option<Terminal>,
    ) -> Result<String, DriverError> {
        let name = format!("onward-command-{}", Uuid::new_v4());
        let mut env = body.env.clone().unwrap_or_default();
        env.extend(terminal.map(|_| "TERM=xterm-256color".to_owned()));
        let body = ContainerCreateBody {
            entrypoint: words,
            env: Some(env),
            labels: Some(HashMap::from([(COMMAND.to_owned(), self.shared.scope.clone())])),
            tty: Some(terminal.is_some()),
            open_stdin: Some(true),
            stdin_once: Some(true),
            attach_stdin: Some(true),
            attach_stdout: Some(true),
            attach_stderr: Some(true),
            ..body
        };
        OWN.lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(name.clone());
        self.make_container(&name, body).await?;
        Ok(name)
    }

    async fn begin(&self, name: &str) -> Result<(Output, Keyboard), DriverError> {
        let engine = &self.shared.engine;
        let options = AttachContainerOptionsBuilder::default()
            .stdin(true)
            .stdout(true)
            .stderr(true)
            .stream(true)
            .build();
        let attached = engine.ask(format!("cannot attach to container {name}"), async |docker| {
            docker.attach_container(name, Some(options)).await
        });
        let attached = attached.await?;
        engine
            .ask_within(START, "cannot start the command", async |docker| {
                docker.start_container(name, None::<StartContainerOptions>).await
            })
            .await?;
        Ok((attached.output, attached.input))
    }

    /// Ends the commands beside instances that an earlier process of this node left behind.
    pub(super) fn end_execs(&self) {
        end_marked(&format!("{MARK}={}", self.shared.scope));
    }

    /// Removes the containers of commands that an earlier process of this node left behind.
    pub(super) async fn end_unwatched(&self) -> Result<(), DriverError> {
        let label = format!("{COMMAND}={}", self.shared.scope);
        for container in self.shared.engine.labelled(&label).await? {
            let names = container.names.unwrap_or_default();
            let Some(name) = names.first().map(|name| name.trim_start_matches('/')) else {
                continue;
            };
            let own = OWN.lock().unwrap_or_else(PoisonError::into_inner).contains(name);
            if !own {
                remove(&self.shared.engine, name).await;
            }
        }
        Ok(())
    }
}

/// Removes a container, which may run.
async fn remove(engine: &Engine, name: &str) {
    let options = RemoveContainerOptionsBuilder::default()
        .v(true)
        .force(true)
        .build();
    let removed = engine.ask(format!("cannot remove container {name}"), async |docker| {
        docker.remove_container(name, Some(options)).await
    });
    match removed.await {
        Err(error) if !error.is_missing() => {
            tracing::warn!(%error, "cannot remove the container of a one-off command");
        }
        _ => {
            OWN.lock().unwrap_or_else(PoisonError::into_inner).remove(name);
        }
    }
}

/// Kills the marked processes of this machine, as far as this node may: an engine cannot end an exec. The process ids
/// that an engine reports may be those of another machine.
fn end_marked(mark: &str) {
    for found in processes::marked(mark) {
        let pid = Pid::from_raw(found.process.pid.cast_signed());
        // It may have ended meanwhile.
        let _ = kill(pid, Signal::SIGKILL);
    }
}

/// Docker attaches to an exec session before it starts the command, so this waits for that.
async fn exec_pid(engine: &Engine, id: &str) -> Option<i64> {
    let deadline = tokio::time::Instant::now() + START;
    loop {
        let inspect = async |docker: bollard::Docker| docker.inspect_exec(id).await;
        let found = engine
            .ask("cannot inspect the exec session", inspect)
            .await
            .ok()?;
        let pid = found.pid.filter(|pid| *pid != 0);
        let has_exited = found.running != Some(true) && found.exit_code.is_some();
        if pid.is_some() || has_exited || tokio::time::Instant::now() > deadline {
            return pid;
        }
        tokio::time::sleep(POLL).await;
    }
}

impl Runs {
    /// Resizes the command's terminal. A command that has ended has none.
    async fn resize(&self, engine: &Engine, Terminal { columns, rows }: Terminal) {
        let (columns, rows) = (i32::from(columns), i32::from(rows));
        let resized = engine.ask("cannot resize the terminal", async |docker| match self {
            Runs::Beside { id, .. } => {
                let size = ResizeExecOptionsBuilder::default().h(rows).w(columns).build();
                docker.resize_exec(id, size).await
            }
            Runs::Alone(name, _) => {
                let size = ResizeContainerTTYOptionsBuilder::default()
                    .h(rows)
                    .w(columns)
                    .build();
                docker.resize_container_tty(name, size).await
            }
        });
        if let Err(error) = resized.await {
            tracing::debug!(%error, "terminal resize failed");
        }
    }

    /// The command's first process, while it runs.
    async fn pid(&self, engine: &Engine) -> Option<u32> {
        let pid = match self {
            Runs::Beside { id, .. } => exec_pid(engine, id).await,
            Runs::Alone(name, _) => engine.container(name).await.ok()??.state?.pid,
        };
        pid?.try_into().ok()
    }

    /// Whether the command runs, and its exit status.
    async fn state(&self, engine: &Engine) -> Option<(bool, i64)> {
        let (running, status) = match self {
            Runs::Beside { id, .. } => {
                let found = engine
                    .ask("cannot inspect the exec session", async |docker| {
                        docker.inspect_exec(id).await
                    })
                    .await
                    .ok()?;
                (found.running, found.exit_code)
            }
            Runs::Alone(name, _) => {
                let state = engine.container(name).await.ok()??.state.unwrap_or_default();
                (state.running, state.exit_code)
            }
        };
        Some((running.unwrap_or(false), status.unwrap_or(-1)))
    }

    /// Ends the command, if it runs; returns its exit status.
    async fn end(self, engine: &Engine, watched: bool) -> i32 {
        let give_up = tokio::time::Instant::now() + END;
        let mut status = -1;
        while let Some((running, code)) = self.state(engine).await {
            status = i32::try_from(code).unwrap_or(-1);
            if !running || tokio::time::Instant::now() > give_up {
                break;
            }
            match &self {
                _ if watched => {}
                Runs::Beside { mark, .. } => {
                    let mark = mark.clone();
                    let _ = tokio::task::spawn_blocking(move || end_marked(&mark)).await;
                }
                // It ends with its container.
                Runs::Alone(..) => break,
            }
            tokio::time::sleep(POLL).await;
        }
        if let Runs::Alone(name, unsaved_files) = &self {
            if let Some(files) = unsaved_files.clone().map(UnsavedFiles::of_command) {
                Box::pin(super::created_files::keep(engine, name, files, &[])).await;
            }
            remove(engine, name).await;
        }
        status
    }
}

/// Supervises a command until it ends.
async fn watch(engine: Engine, runs: Runs, mut output: Output, mut keyboard: Keyboard, ends: Ends) {
    let Ends { mut input, events } = ends;
    let reads = async {
        while let Some(Ok(part)) = output.next().await {
            let part = match part {
                LogOutput::StdErr { message } => CommandEvent::Errors(message.to_vec()),
                LogOutput::StdOut { message } | LogOutput::Console { message } => {
                    CommandEvent::Output(message.to_vec())
                }
                LogOutput::StdIn { .. } => continue,
            };
            if events.send(part).await.is_err() {
                return false;
            }
        }
        true
    };
    let writes = async {
        while let Some(input) = input.recv().await {
            // A program need not read its input.
            let _ = match input {
                Input::Bytes(bytes) => {
                    async { keyboard.write_all(&bytes).await.and(keyboard.flush().await) }.await
                }
                Input::End => keyboard.shutdown().await,
                Input::Resize(size) => {
                    runs.resize(&engine, size).await;
                    Ok(())
                }
            };
        }
        // The input has ended.
        let _ = keyboard.shutdown().await;
        std::future::pending::<()>().await;
    };
    let watched = tokio::select! {
        watched = reads => watched,
        () = writes => true,
        () = events.closed() => false,
    };
    let status = runs.end(&engine, watched).await;
    let _ = events.send(CommandEvent::Ended(status)).await;
}
