//! Runs jobs.
//!
//! A run has two files: its output, which exists from the start, and its result. After a restart, the node therefore reports what
//! happened and runs nothing twice.

use crate::commands::{Commands, shell};
use crate::{AssignedTask, Assignment, DataLocation, Link, Report, Retention};
use onward_node::CallError;
use onward_runner_host::files::write_durably;
use onward_runner_host::logs::with_output;
use onward_statemachine::Revision;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::jobs;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Where the runs of this node are kept.
pub(crate) fn output_of(folder: &Path, app: &Name, number: jobs::Number, created: Revision) -> PathBuf {
    folder
        .join(crate::logs::JOBS)
        .join(&app.0)
        .join(format!("{number}@{created}.log"))
}

fn end_of(output: &Path) -> PathBuf {
    output.with_extension("end")
}

/// Whether a task's arguments are appended to a command: it does not refer to them, and its last word belongs to a simple
/// command. After an operator, the first argument would be run as a program.
fn takes_arguments(command: &str) -> bool {
    let unquoted = String::from_iter(command.split('\'').step_by(2));
    let refers = ["$@", "$*", "$1", "${@", "${*", "${1"]
        .iter()
        .any(|it| unquoted.contains(it));
    let last_word = command.rsplit([' ', '\t', ';']).next().unwrap_or_default();
    !refers
        && !unquoted.contains(['\n', '#'])
        && !command.ends_with([';', '&', '|', '(', ')', '<', '>', '\\'])
        && !["done", "fi", "esac", "}"].contains(&last_word)
}

/// The command line of a run. The arguments of a task reach the shell as positional parameters, never as text.
///
/// The shell replaces the driver's `DATA_DIR`, because only the shell knows the temporary directory of a container.
fn words(job: &str, command: &str, task: Option<&AssignedTask>, data: JobData) -> Vec<String> {
    let data_dir = match data {
        JobData::Shared => "",
        JobData::Temporary => "export DATA_DIR=\"${TMPDIR:-/tmp}\"; ",
        JobData::Unavailable => "export DATA_DIR=/dev/null/the-data-is-on-another-node; ",
    };
    let Some(AssignedTask {
        number,
        attempt,
        arguments,
    }) = task
    else {
        return shell(&format!("{data_dir}{command}"));
    };
    let command = command.trim_end();
    let appended = if takes_arguments(command) { " \"$@\"" } else { "" };
    let mut words = shell(&format!(
        "{data_dir}export ONWARD_TASK={number} ONWARD_ATTEMPT={attempt}; {command}{appended}"
    ));
    words.push(job.to_owned());
    words.extend(arguments.iter().cloned());
    words
}

/// What a job gets as `$DATA_DIR`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobData {
    /// The app's data directory.
    Shared,
    /// The app has no data, and a file in its directory would move it to this node.
    Temporary,
    /// A path that cannot exist, so that a job which needs the app's data fails.
    Unavailable,
}

impl JobData {
    pub fn of(assignment: &Assignment, app: &Name, job: &jobs::Job) -> Self {
        let has_replicas = assignment
            .apps
            .get(app)
            .is_some_and(|it| !it.instances.is_empty());
        match assignment.data(assignment.data_owner(app)) {
            DataLocation::Here(_) => JobData::Shared,
            DataLocation::Nowhere if job.queue.selector.is_none() || has_replicas => JobData::Shared,
            DataLocation::Nowhere => JobData::Temporary,
            DataLocation::OtherNode | DataLocation::Lost(_) => JobData::Unavailable,
        }
    }
}

pub(crate) struct Jobs {
    pub(crate) link: Arc<dyn Link>,
    pub(crate) commands: Arc<Commands>,
    pub(crate) directory: PathBuf,
}

impl Jobs {
    /// Runs a job, or finds that it ran, and reports how it ended.
    pub(crate) async fn run(&self, app: &Name, number: jobs::Number) -> Result<(), CallError> {
        let assignment = self.link.assignment();
        let found = assignment.apps.get(app).and_then(|assigned| {
            let run = assigned.jobs.get(&number)?;
            Some((
                run,
                assigned.releases.get(&run.release)?,
                assigned.tasks.get(&number),
            ))
        });
        let Some((run, assigned, task)) = found else {
            return Ok(());
        };
        let output = output_of(&self.directory, app, number, run.created);
        let end = end_of(&output);
        let failure = match fs::read_to_string(&end) {
            Ok(reason) => Some(reason).filter(|reason| !reason.is_empty()),
            Err(_) => {
                onward_runner_host::logs::label::write(&output, app, Some(run.release));
                let failure = match begin(&output) {
                    Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Some(with_output(
                        "the node restarted while the job was running",
                        &output,
                    )),
                    Err(error) => Some(format!("cannot write {}: {error}", output.display())),
                    Ok(()) => match assigned.release.spec.jobs.get(&run.job) {
                        Some(job) => {
                            let limit = job
                                .timeout_s
                                .map_or(Duration::MAX, |s| Duration::from_secs(s.into()));
                            let words = words(&run.job, &job.run, task, JobData::of(&assignment, app, job));
                            let ran =
                                self.commands
                                    .run_in_release(app, run.release, assigned, words, &output);
                            match tokio::time::timeout(limit, ran).await {
                                Ok(ran) => ran.err().map(|failure| failure.reason),
                                // The run ended with the process that watched it.
                                Err(_) => {
                                    let how = format!("timed out after {} s", limit.as_secs());
                                    Some(with_output(&how, &output))
                                }
                            }
                        }
                        None => Some("the job is not defined in this release".to_owned()),
                    },
                };
                let written = write_durably(&end, failure.as_deref().unwrap_or_default().as_bytes());
                if let Err(error) = written {
                    tracing::warn!(%error, file = %end.display(), "cannot save the job result");
                }
                failure
            }
        };
        let report = Report::JobFinished {
            app: app.clone(),
            run: number,
            failure,
        };
        self.link.report(report).await.map(drop)
    }
}

/// The files of all runs on this node.
pub(crate) async fn run_files(directory: &Path) -> Vec<PathBuf> {
    let jobs = directory.join("jobs");
    let entries = |path: PathBuf| {
        fs::read_dir(path)
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path())
    };
    let listed = tokio::task::spawn_blocking(move || entries(jobs).flat_map(entries).collect());
    listed.await.unwrap_or_default()
}

/// Removes those of `files` whose runs are not retained.
pub(crate) async fn remove_old_runs(directory: &Path, files: Vec<PathBuf>, retention: &Retention) {
    let kept: BTreeSet<_> = retention
        .runs
        .iter()
        .map(|(app, number, created)| output_of(directory, app, *number, *created))
        .collect();
    for file in files {
        if kept.contains(&file.with_extension("log")) {
            continue;
        }
        // A failed removal is retried later. The app's directory is removed with its last file.
        let _ = tokio::fs::remove_file(&file).await;
        if let Some(app) = file.parent() {
            let _ = tokio::fs::remove_dir(app).await;
        }
    }
}

/// Begins the output of a run, which no other run has.
fn begin(output: &Path) -> io::Result<()> {
    if let Some(folder) = output.parent() {
        fs::create_dir_all(folder)?;
    }
    File::create_new(output)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_appended_only_to_a_simple_command_that_does_not_use_them() {
        for command in [
            "./convert",
            "cd bin && ./convert -v",
            "awk '{print $1} # sum'",
            "./convert >log",
            "./convert ${MODE}",
        ] {
            assert!(takes_arguments(command), "{command}");
        }
        for command in [
            "./convert \"$1\"",
            "./convert;",
            "./prepare &",
            "./convert # fast",
            "a\nb",
            "for f in *; do a; done",
            "(a)",
        ] {
            assert!(!takes_arguments(command), "{command}");
        }
    }
}
