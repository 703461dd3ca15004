//! Runs commands in the environment of an app: for users, jobs, releases, backups and health checks.

use crate::assignment::CatalogEntry;
use crate::disk_guard::stop_when;
use crate::environment::{Environment, Workload};
use crate::failure::Failure;
use crate::programs::Programs;
use crate::{AssignedRelease, Link, unsaved_files};
use onward_node::{AppCommand, CallError, CommandEvent, RunningCommand, Within};
use onward_runner_drivers::{DriverError, Exec, ExecTarget, InstanceId, Program, Registry, Status};
use onward_runner_host::logs::{LOG_BYTES_MAX, Marking, rotate, with_output, with_output_after};
use onward_runner_host::processes::exit;
use onward_runner_host::user::User;
use onward_statemachine::deployments::apps::{Name, Spec};
use onward_statemachine::deployments::releases;
use std::fs::OpenOptions;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// How much is written to a log before its size is looked at.
const LOOK_BYTES: u64 = 1 << 20;

/// How long the command before a release may run. Until it exits, the app cannot be deployed.
const BEFORE_TIME: Duration = Duration::from_secs(3600);

const RESTORE_CHECK_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) const RELEASE_COMMAND: &str = "the release command";

/// The exit status after SIGKILL.
const KILLED: i32 = 137;

/// The command line that runs shell text.
pub(crate) fn shell(text: &str) -> Vec<String> {
    ["/bin/sh", "-c", text].map(str::to_owned).to_vec()
}

/// Resolves when a move or a restore takes an app's data. Replicas are stopped for that, but they do not include one-off commands.
async fn restore_begun(link: Arc<dyn Link>, app: Name) -> String {
    let is_restoring = |entry: &CatalogEntry| entry.is_restoring && !entry.serves_addon;
    while !link.assignment().catalog.get(&app).is_some_and(is_restoring) {
        tokio::time::sleep(RESTORE_CHECK_INTERVAL).await;
    }
    "the app's data is being moved or restored".to_owned()
}

pub(crate) struct Commands {
    pub(crate) drivers: Arc<Registry>,
    pub(crate) programs: Arc<Programs>,
    pub(crate) environment: Arc<Environment>,
}

impl Commands {
    /// Starts a command with an attached client.
    pub(crate) async fn attach(
        &self,
        command: AppCommand,
        release: Option<&AssignedRelease>,
    ) -> Result<RunningCommand, CallError> {
        let app = command.app;
        let data_owner = match (&command.within, release) {
            (Within::Release(_), Some(assigned)) => Some(assigned.release.spec.data_owner(&app).clone()),
            _ => None,
        };
        let (target, user) = match command.within {
            Within::Instance {
                release,
                ordinal,
                created,
            } => {
                let id = InstanceId {
                    app: app.clone(),
                    release,
                    ordinal,
                    created,
                };
                match self.drivers.status(&id).await {
                    Status::Running(_) => {
                        let assignment = self.environment.link.assignment();
                        let running = assignment.apps.get(&id.app).and_then(|app| app.release(release));
                        let workload = match running {
                            Some(it) if it.spec.site.is_some() => Workload::Files,
                            Some(it) if it.spec.is_contained() => Workload::Container,
                            _ => Workload::Process,
                        };
                        let user = self.environment.admit(&id.app, workload).await?;
                        (ExecTarget::Beside(id), user)
                    }
                    Status::Exited { reason } => {
                        return Err(CallError::Permanent(format!(
                            "instance {ordinal} is no longer running: {reason}"
                        )));
                    }
                    Status::Absent => {
                        return Err(CallError::Permanent(format!(
                            "instance {ordinal} is not running on this node"
                        )));
                    }
                }
            }
            Within::Release(number) => {
                let assigned = release.ok_or_else(|| Failure::release_gone(number))?;
                if assigned.release.spec.is_group() {
                    return Err(CallError::Permanent(format!(
                        "app `{app}` is a group; run the command in one of its services"
                    )));
                }
                let program = self.programs.of_release(&app, assigned).await?;
                self.standalone(&app, number, &assigned.release.spec, program)
                    .await?
            }
        };
        let exec = Exec {
            target,
            words: command.words,
            terminal: command.terminal,
            user,
            unsaved_files: None,
        };
        let running = self.drivers.exec(exec).await.map_err(|error| match error {
            DriverError::Gone { .. } | DriverError::NoProcess => CallError::permanent(error),
            _ => CallError::transient(error),
        })?;
        let running = self.environment.writers.command(&app, running);
        Ok(match data_owner {
            Some(owner) => stop_when(
                running,
                Box::pin(restore_begun(self.environment.link.clone(), owner)),
            ),
            None => running,
        })
    }

    /// A private copy of what a new instance of a release would have.
    async fn standalone(
        &self,
        app: &Name,
        release: releases::Number,
        spec: &Spec,
        mut program: Program,
    ) -> Result<(ExecTarget, User), Failure> {
        let reader = format!("app/{app}/{release}");
        let (mut env, user) = self
            .environment
            .of_program(app, spec, None, &program, reader)
            .await?;
        self.programs
            .set_up((app, release), spec, &mut program, &mut env)
            .await?;
        Ok((
            ExecTarget::Alone {
                app: app.clone(),
                release,
                program,
                env,
            },
            user,
        ))
    }

    /// Runs a command with all that an instance of a release has. Its output is added to `output`.
    pub(crate) async fn run_in_release(
        &self,
        app: &Name,
        number: releases::Number,
        assigned: &AssignedRelease,
        words: Vec<String>,
        output: &Path,
    ) -> Result<(), Failure> {
        let program = self.programs.of_release(app, assigned).await?;
        self.run_once(
            (app, number),
            &assigned.release.spec,
            program,
            words,
            output,
            None,
        )
        .await
    }

    /// Runs the app's command that precedes the first instance of a new release. Returns a warning if it has created files.
    pub(crate) async fn run_release_command(
        &self,
        app: &Name,
        number: releases::Number,
        spec: &Spec,
        program: Program,
        text: &str,
        output: &Path,
    ) -> Result<Option<String>, Failure> {
        // A full disk fails no deploy here.
        let log = OpenOptions::new().create(true).append(true).open(output);
        let what = if spec.is_one_off() {
            "the one-off service"
        } else {
            RELEASE_COMMAND
        };
        let _ = log.and_then(|mut log| writeln!(log, "running {what}"));
        // Without words, a container runs its own command.
        let words = if text.is_empty() { Vec::new() } else { shell(text) };
        let label = format!("{app}.release-{number}@{}", self.environment.link.now().0);
        let unsaved = self
            .programs
            .mounts
            .store
            .unsaved_of_command(spec.data_owner(app), &label);
        let running = self.run_once((app, number), spec, program, words, output, Some(unsaved.clone()));
        let ran = tokio::time::timeout(BEFORE_TIME, running)
            .await
            .unwrap_or_else(|_| {
                let how = format!("timed out after {} minutes", BEFORE_TIME.as_secs() / 60);
                Err(Failure {
                    reason: with_output(&how, output),
                    permanent: true,
                })
            });
        ran.map_err(|failure| Failure {
            reason: format!("{what} failed: {}", failure.reason),
            ..failure
        })?;
        Ok(unsaved_files::warning(what, app, spec, &unsaved))
    }

    async fn run_once(
        &self,
        (app, number): (&Name, releases::Number),
        spec: &Spec,
        program: Program,
        words: Vec<String>,
        output: &Path,
        unsaved_files: Option<PathBuf>,
    ) -> Result<(), Failure> {
        self.environment.writers.check_job(app)?;
        let (target, user) = self.standalone(app, number, spec, program).await?;
        let running = self.start(target, user, words, unsaved_files).await?;
        finish(self.environment.writers.command(app, running), output).await
    }

    async fn start(
        &self,
        target: ExecTarget,
        user: User,
        words: Vec<String>,
        unsaved_files: Option<PathBuf>,
    ) -> Result<RunningCommand, Failure> {
        let exec = Exec {
            target,
            words,
            terminal: None,
            user,
            unsaved_files,
        };
        self.drivers.exec(exec).await.map_err(Failure::transient)
    }

    /// Runs one of the node's own commands to its end, and appends what it prints to `output`.
    pub(crate) async fn run(
        &self,
        target: ExecTarget,
        user: User,
        words: Vec<String>,
        output: &Path,
    ) -> Result<(), Failure> {
        finish(self.start(target, user, words, None).await?, output).await
    }
}

async fn finish(running: RunningCommand, output: &Path) -> Result<(), Failure> {
    let _marking = Marking::start(output);
    // A build's log also has the output of earlier release commands.
    let earlier = std::fs::metadata(output).map_or(0, |it| it.len());
    match keep(running, output).await {
        0 => Ok(()),
        status => {
            let hint = if status == KILLED {
                ", which usually means that it exceeded a memory limit"
            } else {
                ""
            };
            Err(Failure {
                reason: with_output_after(&format!("{}{hint}", exit(status)), output, earlier),
                permanent: true,
            })
        }
    }
}

/// Keeps the output of a command, of which the last part counts; answers with its exit status.
async fn keep(mut running: RunningCommand, output: &Path) -> i32 {
    // A job gets no input.
    drop(running.input);
    let mut log = OpenOptions::new().create(true).append(true).open(output);
    let mut written = 0;
    while let Some(event) = running.output.next().await {
        let bytes = match event {
            CommandEvent::Output(bytes) | CommandEvent::Errors(bytes) => bytes,
            CommandEvent::Ended(status) => return status,
        };
        // A full disk ends no job.
        let _ = log.as_mut().map(|log| log.write_all(&bytes));
        written += bytes.len() as u64;
        if written > LOOK_BYTES {
            written = 0;
            let _ = rotate(output, LOG_BYTES_MAX);
        }
    }
    -1
}
