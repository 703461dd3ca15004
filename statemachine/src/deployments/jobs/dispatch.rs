//! Decides the commands of the work queues.

use super::Event;
use super::command::{Refusal, Reply, refuse};
use super::queue::*;
use super::types::*;
use crate::core::{Accepted, Context, Decision, Fault, NodeId, Stop, View};
use crate::deployments::apps::{self, Name};
use crate::deployments::{instances, releases};
use std::collections::BTreeSet;

/// The app's current release, and the options that it has for a job.
fn declared(
    view: &dyn View,
    app: &Name,
    job: &str,
) -> Result<(releases::Number, QueueOptions), Stop<Refusal>> {
    if apps::get(view, app)?.is_none_or(|row| row.deleting) {
        return refuse(Refusal::AppNotFound { app: app.clone() });
    }
    let Some(release) = instances::serving(view, app)?.and_then(|serving| serving.release) else {
        return refuse(Refusal::NotServing { app: app.clone() });
    };
    match releases::get(view, app, release)?.and_then(|mut row| row.spec.jobs.remove(job)) {
        Some(declared) => Ok((release, declared.queue)),
        None => refuse(Refusal::NotFound {
            app: app.clone(),
            release,
            job: job.to_owned(),
        }),
    }
}

pub(super) fn enqueue(
    view: &dyn View,
    app: &Name,
    job: &str,
    arguments: &[String],
) -> Decision<Event, Refusal, Reply> {
    declared(view, app, job)?;
    let bytes = arguments.iter().map(String::len).sum();
    if arguments.len() > ARGUMENTS_MAX
        || bytes > ARGUMENTS_BYTES_MAX
        || arguments.iter().any(|it| it.contains('\0'))
    {
        return refuse(Refusal::Arguments {
            count: arguments.len(),
            bytes,
        });
    }
    let queues = queues(view, app)?;
    let (app, job) = (app.clone(), job.to_owned());
    let waiting: u32 = queues.jobs.values().map(|queue| queue.waiting).sum();
    if waiting >= WAITING_MAX || queues.argument_bytes as usize + bytes > RETAINED_BYTES_MAX {
        return refuse(Refusal::QueueFull { app, job });
    }
    let task = queues.last.next();
    Ok(Accepted {
        events: vec![Event::Enqueued {
            app,
            task,
            job,
            arguments: arguments.to_vec(),
        }],
        reply: Some(Reply::Task(task)),
    })
}

/// Starts the tasks that are due. Checking the job's limits here keeps them valid even if two leaders propose.
pub(super) fn dispatch(
    view: &dyn View,
    ctx: &Context,
    app: &Name,
    job: &str,
    tasks: &[(TaskNumber, NodeId)],
) -> Decision<Event, Refusal, Reply> {
    let (release, options) = declared(view, app, job)?;
    let times = times(view, app)?;
    let mut queue = queues(view, app)?.jobs.remove(job).unwrap_or_default();
    let running = queue.running.len() + usize::from(times.running.contains_key(job));
    let mut number = times.last;
    let mut started = BTreeSet::new();
    let mut events = Vec::new();
    for &(task, node) in tasks {
        if running + started.len() >= options.concurrency as usize || queue.next_start(&options) > ctx.now {
            break;
        }
        let is_due =
            |row: Task| row.job == job && matches!(row.state, TaskState::Waiting { due } if due <= ctx.now);
        if super::task(view, app, task)?.is_some_and(is_due) && started.insert(task) {
            number = number.next();
            queue.last_start = ctx.now;
            events.push(Event::TaskStarted {
                app: app.clone(),
                task,
                number,
                job: job.to_owned(),
                release,
                node,
            });
        }
    }
    Ok(Accepted::events(events))
}

/// What the end of a run means for its task, if it has one.
pub(super) fn attempt_ended(
    view: &dyn View,
    ctx: &Context,
    app: &Name,
    (number, run): (Number, &Run),
    failure: Option<&String>,
) -> Result<Option<Event>, Fault> {
    let queue = queues(view, app)?.jobs.remove(&run.job).unwrap_or_default();
    let Some(&task) = queue.running.get(&number) else {
        return Ok(None);
    };
    let mut state = TaskState::Succeeded;
    if failure.is_some() {
        let job = releases::get(view, app, run.release)?.and_then(|mut row| row.spec.jobs.remove(&run.job));
        let attempts = TASKS.expect(view, &(app.clone(), task))?.attempts;
        let retry_at = job.and_then(|job| job.queue.retry_at(attempts, ctx.now));
        state = retry_at.map_or(TaskState::Failed, |due| TaskState::Waiting { due });
    }
    Ok(Some(Event::AttemptEnded {
        app: app.clone(),
        task,
        state,
        failure: failure.cloned(),
    }))
}

fn existing_queue(view: &dyn View, app: &Name, job: &str) -> Result<Queue, Stop<Refusal>> {
    match queues(view, app)?.jobs.remove(job) {
        Some(queue) => Ok(queue),
        None => declared(view, app, job).map(|_| Queue::default()),
    }
}

fn existing_task(view: &dyn View, app: &Name, job: &str, task: TaskNumber) -> Result<Task, Stop<Refusal>> {
    match super::task(view, app, task)? {
        Some(row) if row.job == job => Ok(row),
        _ => refuse(Refusal::TaskNotFound {
            app: app.clone(),
            job: job.to_owned(),
            task,
        }),
    }
}

fn counted(count: usize, event: Event) -> Accepted<Event, Reply> {
    Accepted {
        events: if count > 0 { vec![event] } else { Vec::new() },
        reply: Some(Reply::Count(count as u64)),
    }
}

pub(super) fn retry(
    view: &dyn View,
    app: &Name,
    job: &str,
    task: Option<TaskNumber>,
) -> Decision<Event, Refusal, Reply> {
    let mut tasks = Vec::from_iter(existing_queue(view, app, job)?.failed);
    if let Some(task) = task {
        existing_task(view, app, job, task)?;
        tasks.retain(|failed| *failed == task);
    }
    Ok(counted(
        tasks.len(),
        Event::TasksRetried {
            app: app.clone(),
            job: job.to_owned(),
            tasks,
        },
    ))
}

pub(super) fn cancel(
    view: &dyn View,
    ctx: &Context,
    app: &Name,
    job: &str,
    which: Selection,
) -> Decision<Event, Refusal, Reply> {
    let queue = existing_queue(view, app, job)?;
    let mut stopped = None;
    let tasks = match which {
        Selection::Waiting => waiting(view, app, job, usize::MAX)?
            .into_iter()
            .map(|(_, task)| task)
            .collect(),
        Selection::Failed => Vec::from_iter(queue.failed),
        Selection::Task(task) => {
            let row = existing_task(view, app, job, task)?;
            stopped = row.run.filter(|_| row.state == TaskState::Running);
            if row.state == TaskState::Succeeded {
                Vec::new()
            } else {
                vec![task]
            }
        }
    };
    let mut accepted = counted(
        tasks.len(),
        Event::TasksCanceled {
            app: app.clone(),
            job: job.to_owned(),
            tasks,
        },
    );
    accepted.events.extend(stopped.map(|number| Event::Ended {
        app: app.clone(),
        number,
        failure: Some(format!("canceled by {}", ctx.actor)),
    }));
    Ok(accepted)
}
