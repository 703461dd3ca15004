//! The work queues of `onward job`.

use super::reason::brief;
use crate::shell::{Cell, Failure, Result, Session, Table, Tone, age, count, exact};
use clap::Args;
use onward_api_client::wire::Time;
use onward_api_client::wire::jobs::{CancelTasks, Task};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, Args)]
pub struct Job {
    /// The name of the app
    app: String,
    /// The name of the job
    job: String,
}

#[derive(Debug, Args)]
pub struct Enqueue {
    #[command(flatten)]
    of: Job,
    /// Wait until the task has succeeded, or has failed its last retry
    #[arg(long)]
    wait: bool,
    /// Arguments for the job's command; put `--` before them if one may start with a dash
    #[arg(value_name = "ARGS")]
    args: Vec<String>,
}

#[derive(Debug, Args)]
pub struct Tasks {
    /// The name of the app
    app: String,
    /// Only list the tasks of this job
    job: Option<String>,
    /// Only list tasks in this state
    #[arg(long, value_parser = ["waiting", "running", "succeeded", "failed"])]
    state: Option<String>,
    /// Maximum number of items to list
    #[arg(long, value_name = "COUNT")]
    limit: Option<usize>,
}

#[derive(Debug, Args)]
pub struct Retry {
    #[command(flatten)]
    of: Job,
    /// The number of the task [default: all failed tasks of the job]
    task: Option<u64>,
}

#[derive(Debug, Args)]
#[command(group(clap::ArgGroup::new("which").required(true).args(["task", "waiting", "failed"])))]
pub struct Cancel {
    #[command(flatten)]
    of: Job,
    /// The number of the task; a running task is stopped
    task: Option<u64>,
    /// Remove all waiting tasks
    #[arg(long)]
    waiting: bool,
    /// Remove all failed tasks
    #[arg(long)]
    failed: bool,
}

pub(super) async fn enqueue(
    session: &mut Session<'_>,
    Enqueue {
        of: Job { app, job },
        wait,
        args,
    }: Enqueue,
) -> Result {
    let queued = session.client.job_enqueue(&app, &job, args).await?;
    let number = queued.value.task;
    if !wait {
        return session.output.done(&queued, |_| {
            format!("job {job} of app {app}: task {number} queued")
        });
    }
    loop {
        let task = session.client.task_get(&app, number).await?;
        match task.value.state.as_str() {
            "succeeded" => {
                return session.output.done(&task, |_| {
                    format!("job {job} of app {app}: task {number} succeeded")
                });
            }
            "failed" => {
                let attempts = count(task.value.attempts.into(), "attempt");
                let reason = super::reason::with_quoted(&task.value.reason.unwrap_or_default());
                return Err(Failure::Refused(format!(
                    "task {number} failed after {attempts}: {reason}"
                )));
            }
            _ => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

pub(super) async fn list(
    session: &mut Session<'_>,
    Tasks {
        app,
        job,
        state,
        limit,
    }: Tasks,
) -> Result {
    let now = session.now;
    let tasks = session
        .list(limit, async |client, page| {
            client
                .task_list(&app, job.as_deref(), state.as_deref(), page)
                .await
        })
        .await?;
    if let Some(job) = job.filter(|_| tasks.items.is_empty())
        && !session
            .client
            .job_list(&app)
            .await?
            .value
            .jobs
            .iter()
            .any(|it| it.job == job)
    {
        return Err(Failure::Refused(format!(
            "app `{app}` has no job `{job}`; see `onward job list {app}`"
        )));
    }
    if tasks.items.iter().any(|task| task.state == "waiting")
        && let Some(reason) = session.client.app_get(&app).await?.value.pending
    {
        session.output.message(&format!("pending: {reason}"));
    }
    session.output.show(&tasks, |tasks| table(&tasks.items, now))
}

fn table(tasks: &[Task], now: Time) -> Table {
    let mut table = Table::new(
        &[
            "TASK", "JOB", "STATE", "ATTEMPTS", "QUEUED", "RUN", "ARGS", "REASON",
        ],
        &["DUE"],
    );
    for task in tasks {
        let tone = match task.state.as_str() {
            "failed" => Tone::Bad,
            "succeeded" => Tone::Good,
            _ => Tone::Fair,
        };
        table.push(vec![
            Cell::from(task.task),
            Cell::from(&task.job),
            Cell::toned(&task.state, tone),
            Cell::from(task.attempts),
            Cell::from(age(task.enqueued_at, now)),
            Cell::maybe(task.run),
            Cell::from(task.args.join(" ")),
            Cell::maybe(task.reason.as_deref().map(brief)),
            Cell::maybe(task.due_at.map(exact)),
        ]);
    }
    table
}

pub(super) async fn retry(
    session: &mut Session<'_>,
    Retry {
        of: Job { app, job },
        task,
    }: Retry,
) -> Result {
    let done = session.client.job_retry(&app, &job, task).await?;
    if let (Some(task), 0) = (task, done.value.tasks) {
        return Err(Failure::Refused(format!(
            "cannot retry task {task}: it has not failed"
        )));
    }
    session.output.done(&done, |done| {
        format!(
            "job {job} of app {app}: {} queued again",
            count(done.value.tasks, "failed task")
        )
    })
}

pub(super) async fn cancel(
    session: &mut Session<'_>,
    Cancel {
        of: Job { app, job },
        task,
        waiting,
        failed,
    }: Cancel,
) -> Result {
    let done = session
        .client
        .job_cancel(
            &app,
            &job,
            &CancelTasks {
                task,
                waiting,
                failed,
            },
        )
        .await?;
    if let (Some(task), 0) = (task, done.value.tasks) {
        return Err(Failure::Refused(format!(
            "cannot cancel task {task}: it has already succeeded"
        )));
    }
    session.output.done(&done, |done| {
        format!(
            "job {job} of app {app}: {} canceled",
            count(done.value.tasks, "task")
        )
    })
}
