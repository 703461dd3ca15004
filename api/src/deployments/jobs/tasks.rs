//! `/v1/apps/{app}/tasks`: the work queues of jobs.

use crate::convert::time;
use crate::deployments::{list_of, one_of};
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::cursor::List as Cursors;
use crate::server::endpoints::endpoints;
use crate::server::params::{List, Page, Read, query};
use crate::server::problem::QUERY_INVALID;
use crate::server::request::{Call, Fresh, Json, MaybeJson, Params, Path};
use crate::wire::jobs::{CancelTasks, Enqueue, Enqueued, RetryTasks, Task, TaskCount};
use onward_node::{Metric, Reading};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::jobs::{self, Command, Selection, TaskNumber, TaskState};

const TASKS: Cursors = Cursors("tasks");
const STATES: [&str; 4] = ["waiting", "running", "succeeded", "failed"];

endpoints! {
    tag "deployments";
    /// Add a task to a job's queue
    JOB_ENQUEUE => enqueue, Named(Write, App), writes, body<Enqueue>, answer<Enqueued>;
    /// Queue a job's failed tasks again
    JOB_RETRY => retry, Named(Write, App), writes, body<RetryTasks>, answer<TaskCount>;
    /// Remove tasks from a job's queue
    JOB_CANCEL => cancel, Named(Write, App), writes, body<CancelTasks>, answer<TaskCount>;
    /// List an app's tasks, newest first
    TASK_LIST => list, Named(Read, App), query<Which>, list<Task>;
    /// Get a task
    TASK_GET => get, Named(Read, App), query<Read>, answer<Task>;
}

query! {
    Which {
        /// Only return the tasks of this job.
        job: Option<String>,
        /// Only return tasks in this state: `waiting`, `running`, `succeeded` or `failed`.
        state: Option<String>,
        fresh: Fresh,
        page: Page,
    }
}

pub(super) fn state_name(state: TaskState) -> &'static str {
    match state {
        TaskState::Waiting { .. } => "waiting",
        TaskState::Running => "running",
        TaskState::Succeeded => "succeeded",
        TaskState::Failed => "failed",
    }
}

fn wire_task(app: &Name, number: TaskNumber, task: jobs::Task) -> Task {
    Task {
        app: app.0.clone(),
        task: number.0,
        job: task.job,
        args: task.arguments,
        state: state_name(task.state).to_owned(),
        attempts: task.attempts,
        run: task.run.map(|run| run.0),
        reason: task.failure,
        enqueued_at: time(task.enqueued_at),
        due_at: match task.state {
            TaskState::Waiting { due } => Some(time(due)),
            _ => None,
        },
    }
}

async fn enqueue(
    app: App,
    Path((name, job)): Path<(String, String)>,
    call: Call,
    MaybeJson(Enqueue { args }): MaybeJson<Enqueue>,
) -> Answer {
    super::propose(
        &app,
        call,
        Command::Enqueue {
            app: Name(name),
            job,
            arguments: args,
        },
    )
    .await
}

async fn retry(
    app: App,
    Path((name, job)): Path<(String, String)>,
    call: Call,
    MaybeJson(RetryTasks { task }): MaybeJson<RetryTasks>,
) -> Answer {
    super::propose(
        &app,
        call,
        Command::Retry {
            app: Name(name),
            job,
            task: task.map(TaskNumber),
        },
    )
    .await
}

async fn cancel(
    app: App,
    Path((name, job)): Path<(String, String)>,
    call: Call,
    Json(cancel): Json<CancelTasks>,
) -> Answer {
    let which = match cancel {
        CancelTasks {
            task: Some(task),
            waiting: false,
            failed: false,
        } => Selection::Task(TaskNumber(task)),
        CancelTasks {
            task: None,
            waiting: true,
            failed: false,
        } => Selection::Waiting,
        CancelTasks {
            task: None,
            waiting: false,
            failed: true,
        } => Selection::Failed,
        _ => {
            return Err(crate::wire::Invalid::new(
                "task",
                "set exactly one of `task`, `waiting` and `failed`",
            )
            .into());
        }
    };
    super::propose(
        &app,
        call,
        Command::Cancel {
            app: Name(name),
            job,
            which,
        },
    )
    .await
}

async fn list(app: App, Path(name): Path<String>, Params(which): Params<Which>) -> Answer {
    let Which {
        job,
        state,
        fresh,
        page,
    } = which;
    if state
        .as_ref()
        .is_some_and(|state| !STATES.contains(&state.as_str()))
    {
        return Err(QUERY_INVALID.because(format!(
            "query parameter `state` must be one of {}",
            STATES.join(", ")
        )));
    }
    let name = Name(name);
    let is_wanted = |task: &Task| {
        job.as_ref().is_none_or(|job| *job == task.job)
            && state.as_ref().is_none_or(|state| *state == task.state)
    };
    list_of(&app, TASKS, &name, List { fresh, page }, |view, before, limit| {
        let mut found = Vec::new();
        let mut before = before.map(TaskNumber);
        loop {
            let listing = jobs::tasks(view, &name, before, limit)?;
            for (number, row) in listing.items {
                if found.len() == limit {
                    return Ok((found, Some(number.0 + 1)));
                }
                found.extend(Some(wire_task(&name, number, row)).filter(is_wanted));
            }
            before = listing.next;
            if before.is_none() {
                return Ok((found, None));
            }
        }
    })
    .await
}

async fn get(app: App, Path(of): Path<(String, String)>, Params(read): Params<Read>) -> Answer {
    one_of(&app, "task", of, read.fresh, |view, name, number| {
        let number = TaskNumber(number);
        Ok(jobs::task(view, name, number)?.map(|row| wire_task(name, number, row)))
    })
    .await
}

pub(crate) fn metrics(app: &App) -> Vec<Metric> {
    let mut metrics = Vec::new();
    for (name, queues) in app.dependencies.reader.read(jobs::all_queues) {
        for (job, queue) in queues.jobs {
            let counts = [
                ("waiting", queue.waiting as usize),
                ("running", queue.running.len()),
                ("failed", queue.failed.len()),
            ];
            metrics.extend(counts.map(|(state, count)| {
                Metric::new(
                    "onward_job_tasks",
                    "Tasks in a job's queue, by state.",
                    Reading::Gauge(count as u64),
                )
                .labelled("app", &name)
                .labelled("job", &job)
                .labelled("state", &state)
            }));
        }
    }
    metrics
}
