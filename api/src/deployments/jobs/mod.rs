//! `/v1/apps/{app}/jobs` and `/v1/apps/{app}/runs`: the jobs of apps and their runs.

pub(crate) mod convert;
pub(crate) mod tasks;

use crate::convert::{ConvertFrom, shown, time};
use crate::deployments::{keep_awake, list_of, missing, one_of};
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::cursor::List as Cursors;
use crate::server::endpoints::endpoints;
use crate::server::params::{List, Read};
use crate::server::problem::codes;
use crate::server::request::{Call, Fresh, Params, Path};
use crate::wire::jobs::{Enqueued, Job, Jobs, Queue, Run, Started, TaskCount};
use crate::wire::latest::apps::Event;
use convert::{wire_job, wire_run};
use onward_access::AuthorizedView;
use onward_node::alarms::AppAlarm;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::jobs::{self, Number};
use onward_statemachine::deployments::{instances, releases};
use onward_statemachine::{Command, Fault, Reply, View, system};
use serde_json::Value;
use std::collections::BTreeMap;

const RUNS: Cursors = Cursors("runs");

codes!(jobs::Refusal {
    /// The app does not exist.
    AppNotFound => 404 "job_app_not_found",
    /// The app has no running replica to run jobs.
    NotServing => 409 "job_not_serving",
    /// The app's current release has no such job.
    NotFound => 404 "job_not_found",
    /// The job is already running.
    Running => 409 "job_running",
    /// The job run is not in progress.
    Stale => 409 "job_stale",
    /// An app's job runs cannot be removed until the app is deleted.
    Kept => 409 "job_kept",
    /// A task has too many arguments, or they are too large.
    Arguments => 400 "job_arguments",
    /// The job's queue is full.
    QueueFull => 409 "job_queue_full",
    /// The task does not exist.
    TaskNotFound => 404 "job_task_not_found",
    /// No available node matches the job's selector.
    NoNode => 409 "job_no_node",
});

endpoints! {
    tag "deployments";

    /// List the jobs of an app's serving release
    JOB_LIST => jobs_of,
        Named(Read, App), query<Read>, answer<Jobs>;

    /// Run a job now
    JOB_RUN => run,
        Named(Write, App), writes, answer<Started>;

    /// List an app's job runs, newest first
    RUN_LIST => runs_of,
        Named(Read, App), query<List>, list<Run>;

    /// Get a job run
    RUN_GET => run_of,
        Named(Read, App), query<Read>, answer<Run>;
}

/// A command's reply, as its own route would return it.
pub(crate) fn reply(reply: &jobs::Reply) -> Value {
    match *reply {
        jobs::Reply::Number(number) => shown(&Started { run: number.0 }),
        jobs::Reply::Task(number) => shown(&Enqueued { task: number.0 }),
        jobs::Reply::Count(tasks) => shown(&TaskCount { tasks }),
    }
}

fn tasks_event(app: Name, tasks: &[jobs::TaskNumber], step: &str, job: Option<String>) -> Event {
    Event::Tasks {
        app: app.0,
        tasks: tasks.iter().map(|task| task.0).collect(),
        step: step.to_owned(),
        job,
    }
}

impl ConvertFrom<jobs::Event> for Event {
    fn convert_from(event: jobs::Event) -> Self {
        match event {
            jobs::Event::Started {
                app,
                number,
                job,
                release,
                node,
                due,
            } => Event::JobStarted {
                app: app.0,
                run: number.0,
                job,
                release: release.0,
                node: node.0,
                due_at: due.map(time),
            },
            jobs::Event::Skipped { app, job, due } => Event::JobSkipped {
                app: app.0,
                job,
                due_at: time(due),
            },
            jobs::Event::Ended { app, number, failure } => Event::JobEnded {
                app: app.0,
                run: number.0,
                reason: failure,
            },
            jobs::Event::TaskStarted {
                app,
                number,
                job,
                release,
                node,
                ..
            } => Event::JobStarted {
                app: app.0,
                run: number.0,
                job,
                release: release.0,
                node: node.0,
                due_at: None,
            },
            jobs::Event::Enqueued { app, task, job, .. } => tasks_event(app, &[task], "queued", Some(job)),
            jobs::Event::AttemptEnded {
                app,
                task,
                state: jobs::TaskState::Waiting { .. },
                ..
            } => tasks_event(app, &[task], "retried", None),
            jobs::Event::AttemptEnded { app, task, state, .. } => {
                tasks_event(app, &[task], tasks::state_name(state), None)
            }
            jobs::Event::TasksRetried { app, job, tasks } => tasks_event(app, &tasks, "retried", Some(job)),
            jobs::Event::TasksCanceled { app, job, tasks } => tasks_event(app, &tasks, "canceled", Some(job)),
            jobs::Event::Forgotten { app } => Event::JobsForgotten { app: app.0 },
        }
    }
}

/// The alarms for scheduled jobs and queued tasks that failed, since no user watches them.
pub(crate) fn alarms(view: &dyn View, app: &Name, row: &apps::App) -> Result<Vec<AppAlarm>, Fault> {
    let failed = jobs::failing(view, app, row)?.into_iter();
    let mut alarms = Vec::from_iter(failed.map(|(job, run)| AppAlarm::JobFailed {
        app: app.clone(),
        job,
        run: run.0,
    }));
    for (job, queue) in jobs::queues(view, app)?.jobs {
        // The tasks of a job that was removed cannot be retried.
        if !queue.failed.is_empty() && current_jobs(view, app, row.spec.clone())?.contains_key(&job) {
            alarms.push(AppAlarm::TasksFailed {
                app: app.clone(),
                job,
                count: queue.failed.len(),
            });
        }
    }
    Ok(alarms)
}

async fn jobs_of(app: App, Path(name): Path<String>, Params(read): Params<Read>) -> Answer {
    let name = Name(name);
    let seen = app
        .read(read.fresh, |view| match apps::get(view, &name)? {
            Some(row) => found(view, &name, row.spec).map(Some),
            None => Ok(None),
        })
        .await?;
    seen.or_else(|| missing(&name))?.answer()
}

/// The jobs of the release that serves; before the first deploy, those that are declared.
fn current_jobs(
    view: &dyn View,
    app: &Name,
    declared: apps::Spec,
) -> Result<BTreeMap<String, jobs::Job>, Fault> {
    let serving = instances::serving(view, app)?.unwrap_or_default();
    let active = serving.active.last().map(|active| active.release);
    let release = match active.or(serving.release) {
        Some(number) => releases::get(view, app, number)?,
        None => None,
    };
    Ok(release.map_or(declared.jobs, |release| release.spec.jobs))
}

fn found(view: &dyn View, app: &Name, declared: apps::Spec) -> Result<Jobs, Fault> {
    let jobs = current_jobs(view, app, declared)?;
    let times = jobs::times(view, app)?;
    let queues = jobs::queues(view, app)?;
    let runs = jobs::list(view, app, None, usize::MAX)?.items;
    let now = time(system::clock(view)?.now);
    let job = |(name, job): (String, jobs::Job)| {
        let last = runs.iter().find(|(_, run)| run.job == name);
        let last = last.map(|(number, run)| wire_run(app, *number, run.clone()));
        let queue = queues.jobs.get(&name).map(|queue| Queue {
            waiting: queue.waiting.into(),
            running: queue.running.len() as u64,
            failed: queue.failed.len() as u64,
            succeeded: queue.succeeded_total,
        });
        Job {
            queue,
            ..wire_job(name, job, &times, last, now)
        }
    };
    Ok(Jobs {
        jobs: jobs.into_iter().map(job).collect(),
    })
}

async fn run(app: App, Path((name, job)): Path<(String, String)>, call: Call) -> Answer {
    let name = Name(name);
    let is_declared = |view: &AuthorizedView<'_>| {
        let Some(row) = apps::get(view, &name)? else {
            return Ok(false);
        };
        Ok(found(view, &name, row.spec)?.jobs.iter().any(|it| it.job == job))
    };
    let _awake = if app.read(Fresh::default(), is_declared).await?.value {
        keep_awake(&app, &name, format!("`onward job run` for job `{job}`")).await?
    } else {
        None
    };
    propose(
        &app,
        call,
        jobs::Command::Start {
            app: name,
            job,
            due: None,
        },
    )
    .await
}

async fn propose(app: &App, call: Call, command: jobs::Command) -> Answer {
    let done = app.propose(call, Command::Jobs(command)).await?;
    match &done.reply {
        Reply::Jobs(reply) => done.answer_with(&self::reply(reply)),
        _ => done.answer(),
    }
}

async fn runs_of(app: App, Path(name): Path<String>, Params(which): Params<List>) -> Answer {
    let name = Name(name);
    list_of(&app, RUNS, &name, which, |view, before, limit| {
        let listing = jobs::list(view, &name, before.map(Number), limit)?;
        let rows = listing.items.into_iter();
        let rows = rows.map(|(number, row)| wire_run(&name, number, row));
        Ok((rows.collect(), listing.next.map(|number| number.0)))
    })
    .await
}

async fn run_of(app: App, Path(of): Path<(String, String)>, Params(read): Params<Read>) -> Answer {
    one_of(&app, "run", of, read.fresh, |view, name, number| {
        let number = Number(number);
        Ok(jobs::get(view, name, number)?.map(|row| wire_run(name, number, row)))
    })
    .await
}
