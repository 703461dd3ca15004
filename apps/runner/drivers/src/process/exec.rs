//! Commands as processes of this machine, with an attached client: in a terminal, or with plain pipes.
//!
//! Such a command ends when its client detaches, when the instance that it runs beside ends, and with this node's
//! process: leftovers are found by their mark when the node starts again.

use super::prepare::Layout;
use super::{ProcessDriver, signal};
use crate::{DriverError, Exec, ExecTarget, InstanceId, Program, Status};
use nix::sys::signal::Signal;
use onward_node::{CommandEvent, Input, RunningCommand, Terminal};
use onward_runner_host::data::{AddedVolumes, UnsavedFiles, copy_replaced_files, move_replaced_files};
use onward_runner_host::environment;
use onward_runner_host::files::remove_tree;
use onward_runner_host::launch::{self, Launch};
use onward_runner_host::marks::{COMMAND as MARK, Mark, Scan};
use onward_runner_host::pipe::{Ends, pipe};
use onward_runner_host::processes;
use onward_runner_host::user::User;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::releases;
use pty_process::{OwnedWritePty, Size};
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::mpsc;
use uuid::Uuid;

/// The name prefix of the folders of commands that run without an instance.
const FOLDER: &str = "run-";
/// How long a command may take to end after its terminal was hung up.
const HANG_UP: Duration = Duration::from_secs(2);
/// How often to check the instance that a command runs beside.
const LOOK: Duration = Duration::from_millis(500);
/// How long to wait for the last output: the command's background processes may hold it open.
const LAST_OUTPUT: Duration = Duration::from_secs(1);
/// How long a slow reader may take for the output that is still in the pipes after those processes were killed.
const DRAIN: Duration = Duration::from_secs(5);
/// The byte that ends the input of a terminal: Ctrl-D.
const END_OF_TRANSMISSION: u8 = 4;

/// The folder and environment of a command.
struct Surroundings {
    folder: PathBuf,
    env: BTreeMap<OsString, OsString>,
    /// Removed after the command.
    scratch: Option<PathBuf>,
    /// Where the files that the command has created in `scratch` are kept.
    unsaved_files: Option<PathBuf>,
    /// The command ends with this process.
    beside: Option<processes::Pid>,
}

/// Where input goes.
enum Keyboard {
    Pipe(Option<ChildStdin>),
    Terminal(OwnedWritePty),
}

impl Keyboard {
    async fn take(&mut self, input: Input) -> std::io::Result<()> {
        match (self, input) {
            (Keyboard::Pipe(Some(pipe)), Input::Bytes(bytes)) => {
                pipe.write_all(&bytes).await?;
                pipe.flush().await
            }
            (Keyboard::Pipe(pipe), Input::End) => {
                *pipe = None;
                Ok(())
            }
            (Keyboard::Terminal(terminal), Input::Bytes(bytes)) => terminal.write_all(&bytes).await,
            (Keyboard::Terminal(terminal), Input::End) => terminal.write_all(&[END_OF_TRANSMISSION]).await,
            (Keyboard::Terminal(terminal), Input::Resize(size)) => {
                terminal.resize(size_of(size)).map_err(std::io::Error::other)
            }
            (Keyboard::Pipe(_), _) => Ok(()),
        }
    }
}

fn size_of(terminal: Terminal) -> Size {
    Size::new(terminal.rows, terminal.columns)
}

type Output = Box<dyn AsyncRead + Send + Unpin>;
type Outputs = Vec<(Output, Kind)>;

impl ProcessDriver {
    /// Starts a command beside the processes of an instance, or in a folder of its own.
    pub(super) async fn attach(&self, exec: Exec) -> Result<RunningCommand, DriverError> {
        let app = exec.target.app().clone();
        let mark = format!("{}{}", self.scope, Uuid::new_v4());
        let mut found = match exec.target {
            ExecTarget::Beside(id) => self.beside(&id)?,
            ExecTarget::Alone {
                app,
                release,
                program:
                    Program::Tree {
                        tree,
                        path,
                        volumes,
                        files,
                        ..
                    },
                env,
            } => {
                self.alone(&app, release, (&tree, volumes, files), &path, env, &exec.user)
                    .await?
            }
            ExecTarget::Alone {
                app,
                release,
                program: Program::Site { tree, .. },
                env,
            } => {
                self.alone(
                    &app,
                    release,
                    (&tree, BTreeMap::new(), BTreeMap::new()),
                    &[],
                    env,
                    &exec.user,
                )
                .await?
            }
            ExecTarget::Alone { program, .. } => return Err(DriverError::Unsupported(program.kind())),
        };
        found.unsaved_files = exec.unsaved_files;
        let program = exec.words.first().map_or("", String::as_str);
        let path = found.env.get(OsStr::new("PATH")).cloned();
        let path = path.unwrap_or_else(environment::path);
        if !environment::has_program(program, &path, &found.folder) {
            found.clear().await;
            let missing = std::io::Error::new(
                std::io::ErrorKind::NotFound,
                "command not found; to run a shell command line, use `sh -c`",
            );
            return Err(DriverError::io(format!("cannot start `{program}`"))(missing));
        }
        let launch = Launch::new(&exec.user, &found.env);
        let mut words = launch.words.iter().chain(&exec.words);
        let mut command = environment::program(words.next().map_or("", String::as_str));
        command
            .args(words)
            .current_dir(&found.folder)
            .env_clear()
            .envs(&launch.env)
            .env(MARK, &mark)
            .kill_on_drop(true);
        let spawned = spawn(command, exec.terminal, &exec.user);
        let (child, keyboard, outputs) = match spawned {
            Ok(spawned) => spawned,
            Err(error) => {
                found.clear().await;
                return Err(DriverError::io(format!("cannot start `{program}`"))(error));
            }
        };
        self.tracker.command_started(app, child.id());
        let (running, ends) = pipe();
        tokio::spawn(watch(child, keyboard, outputs, ends, found, mark));
        Ok(running)
    }

    /// The folder and environment of an instance's processes.
    fn beside(&self, id: &InstanceId) -> Result<Surroundings, DriverError> {
        let Status::Running(handle) = self.current_status(id) else {
            return Err(DriverError::Gone { id: id.clone() });
        };
        let environ = processes::environment(handle.pid().pid).map_err(DriverError::io(format!(
            "cannot read the environment of instance {id}"
        )))?;
        let mut env = launch::restored(environ);
        // Otherwise the instance would not have ended before the command has.
        env.remove(OsStr::new(super::MARK));
        Ok(Surroundings {
            folder: self.work_folder(id),
            env,
            scratch: None,
            unsaved_files: None,
            beside: Some(handle.pid()),
        })
    }

    /// A private copy of the tree, and the environment that an instance would get.
    async fn alone(
        &self,
        app: &Name,
        release: releases::Number,
        (tree, volumes, files): (
            &Path,
            BTreeMap<String, String>,
            BTreeMap<String, onward_node::Unsealed>,
        ),
        path: &[PathBuf],
        env: BTreeMap<String, String>,
        user: &User,
    ) -> Result<Surroundings, DriverError> {
        let scratch = self
            .folder
            .join(&app.0)
            .join(format!("{FOLDER}{}", Uuid::new_v4()));
        let [folder, home, tmp] = ["app", "home", "tmp"].map(|name| scratch.join(name));
        let mut all: BTreeMap<OsString, OsString> = BTreeMap::new();
        let mut set = |name: &str, value: OsString| all.insert(name.into(), value);
        set("PATH", environment::path());
        set("LANG", "C.UTF-8".into());
        set("HOME", home.clone().into());
        set("TMPDIR", tmp.clone().into());
        let data = self.data_folder(app, user);
        let mut env = super::with_path(env, path, &folder);
        environment::expand_data_dir(&mut env, &data.to_string_lossy());
        set("DATA_DIR", data.into());
        for (name, value) in env {
            set(&name, value.into());
        }
        set("HOST", "127.0.0.1".into());
        // A command that listens gets a free port.
        set("PORT", "0".into());
        set("ONWARD_APP", app.0.clone().into());
        set("ONWARD_RELEASE", release.to_string().into());
        let found = Surroundings {
            folder: folder.clone(),
            env: all,
            scratch: Some(scratch.clone()),
            unsaved_files: None,
            beside: None,
        };
        let (store, app) = (self.data.clone(), app.clone());
        let (source, user, instances) = (tree.to_owned(), user.clone(), self.folder.clone());
        let made = tokio::task::spawn_blocking(move || {
            user.make_way(&instances, &scratch)?;
            copy_replaced_files(&instances, &app)?;
            let layout = Layout {
                tree: &source,
                volumes: &volumes,
                files: &files,
                build: None,
            };
            layout.create(&scratch, &store, &app, &user)?;
            AddedVolumes::note_start(&scratch);
            Ok(())
        });
        let made = made
            .await
            .unwrap_or_else(|error| Err(std::io::Error::other(error)));
        if let Err(error) = made {
            found.clear().await;
            return Err(DriverError::io(format!(
                "cannot copy the app's files from {} to run a one-off command",
                tree.display()
            ))(error));
        }
        Ok(found)
    }

    /// Ends the commands that an earlier process of this node left behind, and removes their folders.
    pub(super) fn end_marked(&self) {
        signal(
            &processes::marked(&format!("{MARK}={}", self.scope)),
            Signal::SIGKILL,
        );
        let entries = |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten();
        for app in entries(&self.folder) {
            for entry in entries(&app.path()) {
                if entry.file_name().to_string_lossy().starts_with(FOLDER) {
                    // A failed removal is retried at the next start.
                    let _ = remove_tree(&entry.path());
                }
            }
        }
    }
}

impl Surroundings {
    async fn clear(&self) {
        let Some(scratch) = self.scratch.clone() else {
            return;
        };
        let unsaved = self.unsaved_files.clone().map(UnsavedFiles::of_command);
        let removed = tokio::task::spawn_blocking(move || {
            // After a failure, the file is kept with the others.
            let moved = move_replaced_files(&scratch);
            if let Some(mut files) = unsaved {
                files.add_of_processes(&scratch);
                files.finish();
            }
            remove_tree(&scratch)?;
            // The app's folder is removed with its last entry.
            let _ = scratch.parent().map(fs::remove_dir);
            moved
        });
        if let Ok(Err(error)) = removed.await {
            tracing::warn!(%error, "cannot remove the working directory of a finished command");
        }
    }
}

fn spawn(
    mut command: Command,
    terminal: Option<Terminal>,
    user: &User,
) -> std::io::Result<(Child, Keyboard, Outputs)> {
    let Some(size) = terminal else {
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0);
        let mut child = command.spawn()?;
        let input = child.stdin.take();
        let out = child
            .stdout
            .take()
            .map(|out| (Box::new(out) as Output, Kind::Output));
        let err = child
            .stderr
            .take()
            .map(|err| (Box::new(err) as Output, Kind::Errors));
        return Ok((child, Keyboard::Pipe(input), out.into_iter().chain(err).collect()));
    };
    let (terminal, other_end) = pty_process::open().map_err(std::io::Error::other)?;
    terminal.resize(size_of(size)).map_err(std::io::Error::other)?;
    user.give_file(&other_end)?;
    command.env("TERM", "xterm-256color");
    let child = pty_process::Command::from(command)
        .spawn(other_end)
        .map_err(unwrapped)?;
    let (screen, keyboard) = terminal.into_split();
    Ok((
        child,
        Keyboard::Terminal(keyboard),
        vec![(Box::new(screen), Kind::Output)],
    ))
}

fn unwrapped(error: pty_process::Error) -> std::io::Error {
    match error {
        pty_process::Error::Io(error) => error,
        other => std::io::Error::other(other),
    }
}

#[derive(Debug, Clone, Copy)]
enum Kind {
    Output,
    Errors,
}

/// Forwards one output until it ends.
async fn read(mut output: Output, kind: Kind, events: mpsc::Sender<CommandEvent>) {
    let mut buffer = vec![0; 16 << 10];
    // A terminal whose last program has ended answers with an error.
    while let Ok(count @ 1..) = output.read(&mut buffer).await {
        let bytes = buffer[..count].to_vec();
        let part = match kind {
            Kind::Output => CommandEvent::Output(bytes),
            Kind::Errors => CommandEvent::Errors(bytes),
        };
        if events.send(part).await.is_err() {
            return;
        }
    }
}

/// Supervises a command until it ends, then ends all that it started.
async fn watch(
    mut child: Child,
    mut keyboard: Keyboard,
    outputs: Outputs,
    ends: Ends,
    found: Surroundings,
    mark: String,
) {
    let Ends { mut input, events } = ends;
    let reads = outputs
        .into_iter()
        .map(|(output, kind)| tokio::spawn(read(output, kind, events.clone())));
    let mut reads = futures::future::join_all(reads.collect::<Vec<_>>());
    let writes = tokio::spawn(async move {
        while let Some(input) = input.recv().await {
            // A program need not read its input.
            let _ = keyboard.take(input).await;
        }
        // The input has ended. A terminal stays open until the command has ended, since closing would hang it up.
        if let Keyboard::Pipe(pipe) = &mut keyboard {
            *pipe = None;
        }
        keyboard
    });
    let unwanted = async {
        tokio::select! {
            () = events.closed() => {}
            () = ended(found.beside) => {}
        }
    };
    let status = tokio::select! {
        status = child.wait() => status,
        () = unwanted => {
            // A shell at a terminal heeds only the first, and what a daemon starts often only the second.
            let processes = marked(&mark).await;
            for hint in [Signal::SIGHUP, Signal::SIGTERM] {
                signal(&processes, hint);
            }
            match tokio::time::timeout(HANG_UP, child.wait()).await {
                Ok(status) => status,
                Err(_) => {
                    signal(&marked(&mark).await, Signal::SIGKILL);
                    child.start_kill().and(child.wait().await)
                }
            }
        }
    };
    let is_drained = tokio::time::timeout(LAST_OUTPUT, &mut reads).await.is_ok();
    signal(&marked(&mark).await, Signal::SIGKILL);
    if !is_drained {
        let _ = tokio::time::timeout(DRAIN, reads).await;
    }
    writes.abort();
    found.clear().await;
    let _ = events
        .send(CommandEvent::Ended(status.map_or(-1, exit_code)))
        .await;
}

/// The exit code as in shells: 128 plus the signal number, if a signal ended the program.
fn exit_code(status: std::process::ExitStatus) -> i32 {
    let signal = || status.signal().map(|signal| 128 + signal);
    status.code().or_else(signal).unwrap_or(-1)
}

async fn marked(mark: &str) -> Vec<processes::MarkedProcess> {
    let scan = Scan::shared().await.unwrap_or_default();
    scan.with(&[Mark::Command(mark.to_owned())])
}

/// Resolves when the instance has ended that a command runs beside.
async fn ended(beside: Option<processes::Pid>) {
    let Some(process) = beside else {
        return std::future::pending().await;
    };
    while processes::lives(process) {
        tokio::time::sleep(LOOK).await;
    }
}
