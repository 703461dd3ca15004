//! `onward job`: the scheduled and queued jobs of apps.

use super::declare::{self, Rolling, Set};
use super::logs::watch;
use super::tasks;
use crate::shell::{Cell, Failure, Result, Session, Table, Tone, age, commands, exact, examples, shell_word};
use clap::Args;
use onward_api_client::client::WhichLogs;
use onward_api_client::wire::Time;
use onward_api_client::wire::jobs::{Job, Run};
use onward_formats::reason::without_output;

commands! {
    /// Commands on jobs.
    Command by run {
        /// List an app's jobs with their next run time (UTC), last result and queue
        #[command(visible_alias = "ls", after_help = examples!["job list hello"])]
        List(ListJobs) => list,
        /// Create a job, which runs a command on a schedule or on demand
        #[command(after_help = examples![
            "job create hello backup --schedule '0 3 * * *' -- ./backup.sh",
            "job create hello report -- './collect && ./report'   one argument is a shell command",
        ])]
        Create(Create) => create,
        /// Delete a job
        #[command(visible_alias = "rm", after_help = examples!["job delete hello backup"])]
        Delete(Delete) => delete,
        /// Run a job now and print its output
        #[command(after_help = examples!["job run hello backup", "job run hello backup --no-wait"])]
        Run(RunNow) => run_now,
        /// List an app's job runs, newest first
        #[command(after_help = examples!["job runs hello", "job runs hello --limit 5 -o wide"])]
        Runs(Runs) => runs,
        /// Add a task to a job's queue
        #[command(after_help = examples!["job enqueue hello convert -- 'talk 1.mov'", "job enqueue hello convert --wait -- intro.mov"])]
        Enqueue(tasks::Enqueue) => tasks::enqueue,
        /// List an app's queued, running and finished tasks, newest first
        #[command(after_help = examples!["job tasks hello", "job tasks hello convert --state failed"])]
        Tasks(tasks::Tasks) => tasks::list,
        /// Queue failed tasks again
        #[command(after_help = examples!["job retry hello convert", "job retry hello convert 17"])]
        Retry(tasks::Retry) => tasks::retry,
        /// Remove tasks from a job's queue
        #[command(after_help = examples!["job cancel hello convert 17", "job cancel hello convert --waiting"])]
        Cancel(tasks::Cancel) => tasks::cancel,
    }
}

/// Arguments of `job list`.
#[derive(Debug, Args)]
pub struct ListJobs {
    /// The name of the app
    app: String,
}

/// Arguments of `job create`.
#[derive(Debug, Args)]
pub struct Create {
    /// The name of the app
    app: String,
    /// The name of the job
    job: String,
    /// The cron schedule, in UTC [default: run only on demand]
    #[arg(long, alias = "cron", value_name = "CRON")]
    schedule: Option<String>,
    /// The command and its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
    #[command(flatten)]
    rolling: Rolling,
}

/// Arguments of `job delete`.
#[derive(Debug, Args)]
pub struct Delete {
    /// The name of the app
    app: String,
    /// The name of the job
    job: String,
    #[command(flatten)]
    rolling: Rolling,
}

async fn create(
    session: &mut Session<'_>,
    Create {
        app,
        job,
        schedule,
        command,
        rolling,
    }: Create,
) -> Result {
    if session
        .client
        .app_get(&app)
        .await?
        .value
        .spec
        .jobs
        .contains_key(&job)
    {
        return Err(Failure::Refused(format!(
            "app `{app}` already has a job `{job}`; to change it, run `onward app set {app} --job {job} SCHEDULE COMMAND`"
        )));
    }
    let command = match &command[..] {
        [script] => script.clone(),
        words => Vec::from_iter(words.iter().map(|word| shell_word(word))).join(" "),
    };
    let mut set = Set::of(app, rolling);
    set.job = vec![job, schedule.unwrap_or_default(), command];
    declare::set(session, set).await
}

async fn delete(session: &mut Session<'_>, Delete { app, job, rolling }: Delete) -> Result {
    if !session
        .client
        .app_get(&app)
        .await?
        .value
        .spec
        .jobs
        .contains_key(&job)
    {
        return Err(Failure::Refused(format!(
            "app `{app}` has no job `{job}`; see `onward job list {app}`"
        )));
    }
    let mut set = Set::of(app, rolling);
    set.unset = vec![format!("jobs.{job}")];
    declare::set(session, set).await
}

/// Arguments of `job run`.
#[derive(Debug, Args)]
pub struct RunNow {
    /// The name of the app
    app: String,
    /// The name of the job
    job: String,
    /// Do not wait for the job to finish
    #[arg(long)]
    no_wait: bool,
}

/// Arguments of `job runs`.
#[derive(Debug, Args)]
pub struct Runs {
    /// The name of the app
    app: String,
    /// Maximum number of items to list
    #[arg(long, value_name = "COUNT")]
    limit: Option<usize>,
}

async fn list(session: &mut Session<'_>, ListJobs { app }: ListJobs) -> Result {
    let now = session.now;
    let jobs = session.client.job_list(&app).await?;
    session
        .output
        .show_list(&jobs, &jobs.value.jobs, |jobs| table(&jobs.value.jobs, now))
}

fn table(jobs: &[Job], now: Time) -> Table {
    let mut table = Table::new(
        &[
            "JOB", "SCHEDULE", "NEXT", "LAST", "STATE", "WAITING", "RUNNING", "FAILED",
        ],
        &["SUCCEEDED", "COMMAND"],
    );
    for job in jobs {
        let queue = job.queue.clone().unwrap_or_default();
        table.push(vec![
            Cell::from(&job.job),
            Cell::maybe(job.schedule.as_ref()),
            Cell::maybe(job.next_at.map(exact)),
            Cell::maybe(job.last.as_ref().map(|run| age(run.started_at, now))),
            job.last.as_ref().map_or_else(|| Cell::from("never ran"), state),
            Cell::from(queue.waiting),
            Cell::from(queue.running + u64::from(job.running.is_some())),
            if queue.failed > 0 {
                Cell::toned(queue.failed, Tone::Bad)
            } else {
                Cell::from(queue.failed)
            },
            Cell::from(queue.succeeded),
            Cell::from(&job.run),
        ]);
    }
    table
}

fn state(run: &Run) -> Cell {
    let tone = match run.state.as_str() {
        "failed" => Tone::Bad,
        "running" => Tone::Fair,
        _ => Tone::Good,
    };
    Cell::toned(&run.state, tone)
}

async fn run_now(session: &mut Session<'_>, arguments: RunNow) -> Result {
    let RunNow { app, job, no_wait } = arguments;
    let started = session.client.job_run(&app, &job).await?;
    let run = started.value.run;
    if no_wait {
        return session
            .output
            .done(&started, |_| format!("job {job} of app {app}: run {run} started"));
    }
    let which = WhichLogs {
        follow: true,
        lines: Some("all".to_owned()),
        run: Some(run),
        ..WhichLogs::default()
    };
    watch(session, &app, which).await?;
    let ended = session.client.run_get(&app, run).await?.value;
    match ended.state.as_str() {
        "succeeded" => Ok(()),
        "running" => Err(Failure::Unknown(format!("job run {run} is still in progress"))),
        _ => {
            let reason = ended.reason.unwrap_or_default();
            // The job's output was just printed.
            let how = without_output(&reason);
            Err(Failure::Refused(format!("run {run} failed: {how}")))
        }
    }
}

async fn runs(session: &mut Session<'_>, Runs { app, limit }: Runs) -> Result {
    let now = session.now;
    let runs = session
        .list(limit, async |client, page| client.run_list(&app, page).await)
        .await?;
    session.output.show(&runs, |runs| {
        let mut table = Table::new(
            &["RUN", "JOB", "STATE", "STARTED", "NODE", "REASON"],
            &["RELEASE", "DUE", "FINISHED"],
        );
        for run in &runs.items {
            let reason = run.reason.as_deref().and_then(|reason| reason.lines().next());
            table.push(vec![
                Cell::from(run.run),
                Cell::from(&run.job),
                state(run),
                Cell::from(age(run.started_at, now)),
                Cell::from(run.node),
                Cell::maybe(reason),
                Cell::from(run.release),
                Cell::maybe(run.due_at.map(exact)),
                Cell::maybe(run.finished_at.map(exact)),
            ]);
        }
        table
    })
}
