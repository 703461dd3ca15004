//! Commands that run once in a release, and whose output is kept: jobs, and the command before its first instance.
//!
//! A run has two files: its output, which is there as soon as it was begun, and how it ended. So a node that starts again
//! reports what it did, and does nothing twice.

use super::act::{ActError, Failure, Worker};
use crate::commands::Running;
use crate::driver::process::{LOG_BYTES_MAX, write_durably};
use crate::driver::{Exec, ExecTarget, Program};
use crate::logs::{rotate, with_output};
use crate::user::User;
use chrono_tz::Tz;
use croner::Cron;
use onward_node::{CommandEvent, CommandOutput};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::jobs::{self, Number};
use onward_statemachine::deployments::{apps, releases};
use onward_statemachine::{Command, Fault, Millis, Revision, View};
use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// How much is written to a log before its size is looked at.
const LOOK_BYTES: u64 = 1 << 20;

/// How long the command before a release may run. Until it exits, the app cannot be deployed.
const BEFORE_TIME: Duration = Duration::from_secs(3600);

/// A job with a schedule, as the leader tracks it.
#[derive(Debug)]
pub(crate) struct Scheduled {
    pub(crate) job: String,
    schedule: Cron,
    zone: Tz,
    /// The time up to which due runs were handled.
    since: Millis,
    /// When it is due next, in ms, once that is known: nothing has to be computed before.
    next: AtomicU64,
}

/// The jobs of an app with a schedule that this node understands.
pub(super) fn scheduled(
    view: &dyn View,
    app: &Name,
    release: releases::Number,
) -> Result<Vec<Scheduled>, Fault> {
    let Some(release) = releases::get(view, app, release)? else {
        return Ok(Vec::new());
    };
    if release.spec.jobs.is_empty() {
        return Ok(Vec::new());
    }
    let times = jobs::times(view, app)?;
    let created = release.created_at;
    let found = release.spec.jobs.into_iter().filter_map(|(job, declared)| {
        let zone = declared.timezone.as_deref().map_or(Ok(Tz::UTC), Tz::from_str);
        Some(Scheduled {
            schedule: Cron::from_str(&declared.schedule?).ok()?,
            zone: zone.ok()?,
            since: times.due.get(&job).copied().unwrap_or(created),
            next: AtomicU64::new(0),
            job,
        })
    });
    Ok(found.collect())
}

impl Scheduled {
    /// The job's last due time, if that is not handled yet, and its next due time.
    pub(super) fn due(&self, now: Millis) -> (Option<Millis>, Option<Millis>) {
        let next = Millis(self.next.load(Ordering::Relaxed));
        if now < next {
            return (None, Some(next));
        }
        let at = |at: Millis| chrono::DateTime::from_timestamp_millis(at.0.try_into().ok()?);
        let ms = |time: chrono::DateTime<Tz>| Some(Millis(time.timestamp_millis().try_into().ok()?));
        let Some(now) = at(now).map(|now| now.with_timezone(&self.zone)) else {
            return (None, None);
        };
        let last = self
            .schedule
            .find_previous_occurrence(&now, true)
            .ok()
            .and_then(ms);
        let next = self.schedule.find_next_occurrence(&now, false).ok().and_then(ms);
        let due = last.filter(|last| *last > self.since);
        if let (None, Some(next)) = (due, next) {
            self.next.store(next.0, Ordering::Relaxed);
        }
        (due, next)
    }
}

/// Where the runs of this node are kept.
pub(crate) fn output_of(folder: &Path, app: &Name, number: Number, created: Revision) -> PathBuf {
    folder
        .join("jobs")
        .join(&app.0)
        .join(format!("{number}@{created}.log"))
}

fn end_of(output: &Path) -> PathBuf {
    output.with_extension("end")
}

impl Worker {
    /// Runs a job, or finds that it ran, and reports how it ended.
    pub(super) async fn run_job(&self, app: &Name, number: Number) -> Result<(), ActError> {
        let found = self.reader.read(|view| {
            let Some(run) = jobs::get(view, app, number)?.filter(|run| run.end.is_none()) else {
                return Ok(None);
            };
            let release = releases::get(view, app, run.release)?;
            Ok(release.map(|release| (run, release)))
        });
        let Some((run, release)) = found else {
            return Ok(());
        };
        let output = output_of(&self.folder, app, number, run.created);
        let end = end_of(&output);
        let failure = match fs::read_to_string(&end) {
            Ok(reason) => Some(reason).filter(|reason| !reason.is_empty()),
            Err(_) => {
                let failure = match begin(&output) {
                    Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                        Some(with_output("its node was started anew while it ran", &output))
                    }
                    Err(error) => Some(format!("writing {}: {error}", output.display())),
                    Ok(()) => match release.spec.jobs.get(&run.job) {
                        Some(job) => {
                            let limit = job
                                .timeout_s
                                .map_or(Duration::MAX, |s| Duration::from_secs(s.into()));
                            let ran = self.run_in(app, run.release, &job.run, &output);
                            match tokio::time::timeout(limit, ran).await {
                                Ok(ran) => ran.err().map(|failure| failure.reason),
                                // The run ended with the process that watched it.
                                Err(_) => {
                                    let how =
                                        format!("it ran longer than {} s, and was ended", limit.as_secs());
                                    Some(with_output(&how, &output))
                                }
                            }
                        }
                        None => Some("its release has no such job".to_owned()),
                    },
                };
                let written = write_durably(&end, failure.as_deref().unwrap_or_default().as_bytes());
                if let Err(error) = written {
                    tracing::warn!(%error, file = %end.display(), "how a job ended cannot be kept");
                }
                failure
            }
        };
        let command = jobs::Command::Finish {
            app: app.clone(),
            number,
            failure,
        };
        self.propose(Command::Jobs(command)).await.map(|_| ())
    }

    /// Runs shell text with all that an instance of a release has. Its output is added to `output`.
    async fn run_in(
        &self,
        app: &Name,
        number: releases::Number,
        text: &str,
        output: &Path,
    ) -> Result<(), Failure> {
        let (release, program) = self.program_of(app, number).await?;
        self.run_once(app, number, &release.spec, program, text, output)
            .await
    }

    /// Runs the app's command that precedes the first instance of a new release.
    pub(super) async fn prepare_release(
        &self,
        app: &Name,
        spec: &apps::Spec,
        program: Program,
        output: &Path,
    ) -> Result<(), Failure> {
        let Some(text) = spec.before() else { return Ok(()) };
        let newest = self.reader.read(|view| releases::newest(view, app));
        let number = newest.map_or(releases::Number(0), |(number, _)| number).next();
        // A full disk fails no deploy here.
        let log = OpenOptions::new().create(true).append(true).open(output);
        let _ = log.and_then(|mut log| log.write_all(b"running the release command\n"));
        let running = self.run_once(app, number, spec, program, text, output);
        let ran = tokio::time::timeout(BEFORE_TIME, running)
            .await
            .unwrap_or_else(|_| {
                let how = format!("it ran longer than {} minutes", BEFORE_TIME.as_secs() / 60);
                Err(Failure {
                    reason: with_output(&how, output),
                    permanent: true,
                })
            });
        ran.map_err(|failure| Failure {
            reason: format!("the command before the release failed: {}", failure.reason),
            ..failure
        })
    }

    async fn run_once(
        &self,
        app: &Name,
        number: releases::Number,
        spec: &apps::Spec,
        program: Program,
        text: &str,
        output: &Path,
    ) -> Result<(), Failure> {
        let (env, user) = self
            .surroundings((spec, &program), format!("app/{app}/{number}"), None)
            .await?;
        let place = ExecTarget::Alone {
            app: app.clone(),
            release: number,
            program,
            env,
        };
        self.run_text(place, user, text, output).await
    }

    /// Runs shell text, whose output is added to `output`.
    async fn run_text(
        &self,
        place: ExecTarget,
        user: User,
        text: &str,
        output: &Path,
    ) -> Result<(), Failure> {
        self.run_words(
            place,
            user,
            ["/bin/sh", "-c", text].map(str::to_owned).to_vec(),
            output,
        )
        .await
    }

    pub(super) async fn run_words(
        &self,
        place: ExecTarget,
        user: User,
        words: Vec<String>,
        output: &Path,
    ) -> Result<(), Failure> {
        let exec = Exec {
            place,
            words,
            terminal: None,
            user,
        };
        let failed = |reason: String| Failure {
            reason,
            permanent: false,
        };
        let running = self.driver.exec(exec).await;
        let running = running.map_err(|error| failed(error.to_string()))?;
        match keep(running, output).await {
            0 => Ok(()),
            status => Err(Failure {
                reason: with_output(&crate::driver::exit(status), output),
                permanent: true,
            }),
        }
    }

    /// Removes the files of runs that the log no longer has.
    pub(super) async fn forget_runs(&self) {
        let kept = self.reader.read(|view| {
            let mut kept = BTreeSet::new();
            for (app, _) in apps::list(view, None, usize::MAX)?.items {
                for (number, run) in jobs::list(view, &app, None, usize::MAX)?.items {
                    kept.insert(output_of(&self.folder, &app, number, run.created));
                }
            }
            Ok(kept)
        });
        let folder = self.folder.join("jobs");
        let removed = tokio::task::spawn_blocking(move || {
            let entries = |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten();
            for app in entries(&folder) {
                for file in entries(&app.path()) {
                    if !kept.contains(&file.path().with_extension("log")) {
                        // A failed removal is retried later.
                        let _ = fs::remove_file(file.path());
                    }
                }
                // The app's folder is removed with its last file.
                let _ = fs::remove_dir(app.path());
            }
        });
        let _ = removed.await;
    }
}

/// Begins the output of a run, which no other run has.
fn begin(output: &Path) -> io::Result<()> {
    if let Some(folder) = output.parent() {
        fs::create_dir_all(folder)?;
    }
    File::create_new(output)?.sync_all()
}

/// Keeps the output of a command, of which the last part counts; answers with its exit status.
async fn keep(mut running: Running, output: &Path) -> i32 {
    // A job gets no input.
    drop(running.input);
    let mut log = OpenOptions::new().create(true).append(true).open(output);
    let mut written = 0;
    while let Some(said) = running.output.next().await {
        let bytes = match said {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_missed_is_due_once() {
        let at = |text: &str| {
            let time = chrono::DateTime::parse_from_rfc3339(text).expect("a time");
            Millis(time.timestamp_millis().try_into().expect("after 1970"))
        };
        let in_zone = |zone, since: &str| Scheduled {
            job: "backup".to_owned(),
            schedule: Cron::from_str("0 3 * * *").expect("a schedule"),
            zone,
            since: at(since),
            next: AtomicU64::new(0),
        };
        let nightly = |since: &str| in_zone(Tz::UTC, since);
        let tomorrow = Some(at("2030-05-11T03:00:00Z"));
        let now = at("2030-05-10T12:00:00Z");
        let last = at("2030-05-10T03:00:00Z");
        assert_eq!(nightly("2030-05-01T03:00:00Z").due(now), (Some(last), tomorrow));
        assert_eq!(nightly("2030-05-10T03:00:00Z").due(now), (None, tomorrow));
        // A job that is declared after its due time waits for the next one.
        assert_eq!(nightly("2030-05-10T11:00:00Z").due(now), (None, tomorrow));
        assert_eq!(nightly("2030-05-09T11:00:00Z").due(last).0, Some(last));
        let tokyo = in_zone(Tz::Asia__Tokyo, "2030-05-10T11:00:00Z");
        assert_eq!(tokyo.due(now), (None, Some(at("2030-05-10T18:00:00Z"))));
    }
}
