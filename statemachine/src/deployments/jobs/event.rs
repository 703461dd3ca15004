use super::queue::{self, QUEUES, Task, TaskNumber, TaskState};
use super::types::*;
use crate::core::{Context, Fault, Millis, NodeId, Range, Txn, View};
use crate::deployments::apps::Name;
use crate::deployments::releases;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// A node is to run a job.
    Started {
        app: Name,
        number: Number,
        job: String,
        release: releases::Number,
        node: NodeId,
        due: Option<Millis>,
    },
    /// A job was due while it still ran.
    Skipped { app: Name, job: String, due: Millis },
    /// A run ended.
    Ended {
        app: Name,
        number: Number,
        failure: Option<String>,
    },
    /// All runs of an app were forgotten.
    Forgotten { app: Name },
    Enqueued {
        app: Name,
        task: TaskNumber,
        job: String,
        arguments: Vec<String>,
    },
    /// A node is to make an attempt at a task, as the run `number`.
    TaskStarted {
        app: Name,
        task: TaskNumber,
        number: Number,
        job: String,
        release: releases::Number,
        node: NodeId,
    },
    /// The state of a task after one of its runs has ended.
    AttemptEnded {
        app: Name,
        task: TaskNumber,
        state: TaskState,
        failure: Option<String>,
    },
    TasksRetried {
        app: Name,
        job: String,
        tasks: Vec<TaskNumber>,
    },
    TasksCanceled {
        app: Name,
        job: String,
        tasks: Vec<TaskNumber>,
    },
}

impl Event {
    /// The app that the event is about.
    pub fn app(&self) -> &Name {
        match self {
            Event::Started { app, .. }
            | Event::Skipped { app, .. }
            | Event::Ended { app, .. }
            | Event::Enqueued { app, .. }
            | Event::TaskStarted { app, .. }
            | Event::AttemptEnded { app, .. }
            | Event::TasksRetried { app, .. }
            | Event::TasksCanceled { app, .. }
            | Event::Forgotten { app } => app,
        }
    }
}

/// Forgets long-removed jobs: an app never has this many at a time.
fn forget_oldest(times: &mut Times) {
    while times.due.len() > 2 * JOBS_MAX {
        let oldest = times.due.iter().min_by_key(|(_, due)| **due);
        let Some(oldest) = oldest.map(|(job, _)| job.clone()) else {
            return;
        };
        times.due.remove(&oldest);
    }
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    crate::deployments::touch(txn, ctx);
    let mut times = times(txn, event.app())?;
    match event {
        Event::Started {
            app,
            number,
            job,
            release,
            node,
            due,
        } => {
            add_run(txn, app, *number, &Run::new(ctx, job, *release, *node, *due))?;
            forget_kept_failure(txn, app, job, *number)?;
            times.last = *number;
            times.running.insert(job.clone(), *number);
            if let Some(due) = due {
                times.due.insert(job.clone(), *due);
            }
            forget_oldest(&mut times);
        }
        Event::TaskStarted {
            app,
            task,
            number,
            job,
            release,
            node,
        } => {
            add_run(txn, app, *number, &Run::new(ctx, job, *release, *node, None))?;
            times.last = *number;
            change_tasks(txn, ctx, app, &[*task], |row| {
                row.state = TaskState::Running;
                row.attempts += 1;
                row.run = Some(*number);
            })?;
        }
        Event::Enqueued {
            app,
            task,
            job,
            arguments,
        } => {
            let new = Task {
                job: job.clone(),
                arguments: arguments.clone(),
                state: TaskState::Waiting { due: ctx.now },
                attempts: 0,
                run: None,
                failure: None,
                enqueued_at: ctx.now,
            };
            queue::update(txn, ctx, app, &[*task], |row| *row = Some(new.clone()))?;
        }
        Event::AttemptEnded {
            app,
            task,
            state,
            failure,
        } => change_tasks(txn, ctx, app, &[*task], |row| {
            row.state = *state;
            row.failure.clone_from(failure);
        })?,
        Event::TasksRetried { app, tasks, .. } => change_tasks(txn, ctx, app, tasks, |row| {
            row.state = TaskState::Waiting { due: ctx.now };
            row.attempts = 0;
        })?,
        Event::TasksCanceled { app, tasks, .. } => queue::update(txn, ctx, app, tasks, |row| *row = None)?,
        Event::Skipped { job, due, .. } => {
            times.due.insert(job.clone(), *due);
        }
        Event::Ended { app, number, failure } => {
            let key = (app.clone(), *number);
            let mut run = RUNS.expect(txn, &key)?;
            times.running.retain(|_, running| running != number);
            run.end = Some(End {
                at: ctx.now,
                failure: failure.clone(),
            });
            run.modified = ctx.revision;
            if number.0 + RUNS_KEPT_MAX <= times.last.0 && !is_kept_failure(txn, app, &run)? {
                RUNS.delete(txn, &key);
            } else {
                RUNS.put(txn, &key, &run);
            }
        }
        Event::Forgotten { app } => {
            for (key, _) in RUNS.list(txn, &Range::within(app), usize::MAX)? {
                RUNS.delete(txn, &key);
            }
            TIMES.delete(txn, app);
            return queue::forget(txn, ctx, app);
        }
    }
    TIMES.put(txn, event.app(), &times);
    Ok(())
}

impl Run {
    fn new(ctx: &Context, job: &str, release: releases::Number, node: NodeId, due: Option<Millis>) -> Self {
        Run {
            job: job.to_owned(),
            release,
            node,
            due,
            started_at: ctx.now,
            end: None,
            created: ctx.revision,
            modified: ctx.revision,
        }
    }
}

/// Stores a new run, and deletes the oldest one unless it is still in progress.
fn add_run(txn: &mut Txn<'_>, app: &Name, number: Number, run: &Run) -> Result<(), Fault> {
    RUNS.put(txn, &(app.clone(), number), run);
    if let Some(old) = number.0.checked_sub(RUNS_KEPT_MAX).map(Number)
        && !running(txn, app)?.contains(&old)
        && let Some(row) = RUNS.get(txn, &(app.clone(), old))?
        && !is_kept_failure(txn, app, &row)?
    {
        RUNS.delete(txn, &(app.clone(), old));
    }
    Ok(())
}

/// Tasks must not displace the failed run of a schedule, and with it the alarm.
fn is_kept_failure(view: &dyn View, app: &Name, run: &Run) -> Result<bool, Fault> {
    let has_failed = run.end.as_ref().is_some_and(|end| end.failure.is_some());
    Ok(run.due.is_some() && has_failed && QUEUES.contains(view, app)?)
}

/// Deletes the runs of a job that were only kept as its last failure, now that it runs again.
fn forget_kept_failure(txn: &mut Txn<'_>, app: &Name, job: &str, newest: Number) -> Result<(), Fault> {
    if QUEUES.contains(txn, app)? {
        for (key, run) in RUNS.list(txn, &Range::within(app), usize::MAX)? {
            if key.1.0 + RUNS_KEPT_MAX <= newest.0 && run.job == job && run.end.is_some() {
                RUNS.delete(txn, &key);
            }
        }
    }
    Ok(())
}

fn change_tasks(
    txn: &mut Txn<'_>,
    ctx: &Context,
    app: &Name,
    tasks: &[TaskNumber],
    change: impl Fn(&mut Task),
) -> Result<(), Fault> {
    queue::update(txn, ctx, app, tasks, |row| row.iter_mut().for_each(&change))
}
