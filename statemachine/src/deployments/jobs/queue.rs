//! The work queues of jobs. A *task* is one queued execution of a job, and each attempt at it is a [`Run`].

use super::types::*;
use crate::core::{Context, Fault, Millis, Page, Range, Table, Txn, View};
use crate::deployments::apps::Name;
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of waiting tasks of one app.
pub const WAITING_MAX: u32 = 20_000;
/// The maximum size of the arguments of all tasks that an app retains.
pub const RETAINED_BYTES_MAX: usize = 32 << 20;
/// How many failed tasks of a job are retained.
pub const FAILED_KEPT_MAX: usize = 1_000;
/// How many successful tasks of a job are retained.
pub const SUCCEEDED_KEPT_MAX: usize = 100;
pub const ARGUMENTS_MAX: usize = 256;
/// The maximum total size of a task's arguments.
pub const ARGUMENTS_BYTES_MAX: usize = 16 << 10;
pub const CONCURRENCY_MAX: u32 = 1_000;
pub const RETRIES_MAX: u32 = 100;
pub const RATE_PER_MINUTE_MAX: u32 = 60_000;
/// The longest delay before a retry.
pub const BACKOFF_S_MAX: u32 = 3_600;

crate::deployments::number!(
    /// The number of a task, over all jobs of an app.
    TaskNumber
);

/// How a job's tasks run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueOptions {
    pub concurrency: u32,
    pub rate_per_minute: Option<u32>,
    pub retries: u32,
    /// The delay before the first retry. It doubles with each further retry.
    pub backoff_s: u32,
    /// The node selector for all runs of the job, instead of the app's.
    pub selector: Option<String>,
}

impl Default for QueueOptions {
    fn default() -> Self {
        QueueOptions {
            concurrency: 1,
            rate_per_minute: None,
            retries: 3,
            backoff_s: 10,
            selector: None,
        }
    }
}

impl QueueOptions {
    /// When a task that has failed `attempts` times is retried, if it is.
    pub(super) fn retry_at(&self, attempts: u32, now: Millis) -> Option<Millis> {
        let delay_s = u64::from(self.backoff_s) << attempts.saturating_sub(1).min(31);
        (attempts <= self.retries).then(|| now.plus(delay_s.min(BACKOFF_S_MAX.into()) * 1000))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    pub job: String,
    pub arguments: Vec<String>,
    pub state: TaskState,
    /// The attempts since it was queued or retried by a user.
    pub attempts: u32,
    /// Its latest attempt.
    pub run: Option<Number>,
    /// Why its last attempt failed.
    pub failure: Option<String>,
    pub enqueued_at: Millis,
}

impl Task {
    fn argument_bytes(&self) -> u64 {
        self.arguments.iter().map(|it| it.len() as u64).sum()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TaskState {
    Waiting { due: Millis },
    Running,
    Succeeded,
    Failed,
}

/// The summary of one job's tasks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Queue {
    pub waiting: u32,
    pub running: BTreeMap<Number, TaskNumber>,
    /// The retained tasks that have succeeded.
    pub succeeded: BTreeSet<TaskNumber>,
    /// The retained tasks that have no retries left.
    pub failed: BTreeSet<TaskNumber>,
    pub succeeded_total: u64,
    pub last_start: Millis,
}

impl Queue {
    /// The earliest start that the rate limit allows. Starts are spaced evenly.
    pub fn next_start(&self, options: &QueueOptions) -> Millis {
        match options.rate_per_minute {
            Some(rate) => self.last_start.plus(60_000_u64.div_ceil(rate.max(1).into())),
            None => Millis(0),
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Queues {
    pub last: TaskNumber,
    pub jobs: BTreeMap<String, Queue>,
    pub argument_bytes: u64,
}

pub(super) const QUEUES: Table<Name, Queues> = Table::new(keys::JOB_QUEUES, "job queues");
pub(super) const TASKS: Table<(Name, TaskNumber), Task> = Table::new(keys::JOB_TASKS, "job tasks");
/// The waiting tasks by app and job, in the order in which they are due.
pub(super) const WAITING: Table<((Name, String), u64, TaskNumber), ()> =
    Table::new(keys::WAITING_TASKS, "waiting tasks");

pub fn queues(view: &dyn View, app: &Name) -> Result<Queues, Fault> {
    Ok(QUEUES.get(view, app)?.unwrap_or_default())
}

/// The queues of all apps that have ever had a task.
pub fn all_queues(view: &dyn View) -> Result<Vec<(Name, Queues)>, Fault> {
    QUEUES.list(view, &Range::all(), usize::MAX)
}

pub fn task(view: &dyn View, app: &Name, number: TaskNumber) -> Result<Option<Task>, Fault> {
    TASKS.get(view, &(app.clone(), number))
}

/// The tasks of an app before `before`, newest first, at most `limit`.
pub fn tasks(
    view: &dyn View,
    app: &Name,
    before: Option<TaskNumber>,
    limit: usize,
) -> Result<Page<(TaskNumber, Task), TaskNumber>, Fault> {
    TASKS.newest_first(view, app, before, limit)
}

/// The first `limit` waiting tasks of a job, each with the time at which it is due.
pub fn waiting(
    view: &dyn View,
    app: &Name,
    job: &str,
    limit: usize,
) -> Result<Vec<(Millis, TaskNumber)>, Fault> {
    let rows = WAITING.list(view, &Range::within(&(app.clone(), job.to_owned())), limit)?;
    Ok(rows
        .into_iter()
        .map(|((_, due, number), ())| (Millis(due), number))
        .collect())
}

/// The only writer of the three tables. `change` sets or removes each task.
pub(super) fn update(
    txn: &mut Txn<'_>,
    ctx: &Context,
    app: &Name,
    numbers: &[TaskNumber],
    change: impl Fn(&mut Option<Task>),
) -> Result<(), Fault> {
    let mut queues = queues(txn, app)?;
    for &number in numbers {
        let key = (app.clone(), number);
        let mut task = TASKS.get(txn, &key)?;
        if let Some(old) = &task {
            queues.argument_bytes -= old.argument_bytes();
            let queue = queues.jobs.entry(old.job.clone()).or_default();
            match old.state {
                TaskState::Waiting { due } => {
                    queue.waiting -= 1;
                    WAITING.delete(txn, &((app.clone(), old.job.clone()), due.0, number));
                }
                TaskState::Running => queue.running.retain(|_, running| *running != number),
                TaskState::Succeeded => drop(queue.succeeded.remove(&number)),
                TaskState::Failed => drop(queue.failed.remove(&number)),
            }
        }
        change(&mut task);
        let Some(new) = task else {
            TASKS.delete(txn, &key);
            continue;
        };
        let queue = queues.jobs.entry(new.job.clone()).or_default();
        let mut expired = None;
        match new.state {
            TaskState::Waiting { due } => {
                queue.waiting += 1;
                WAITING.put(txn, &((app.clone(), new.job.clone()), due.0, number), &());
            }
            TaskState::Running => {
                queue.running.insert(new.run.unwrap_or_default(), number);
                queue.last_start = ctx.now;
            }
            TaskState::Succeeded => {
                queue.succeeded_total += 1;
                expired = retain(&mut queue.succeeded, number, SUCCEEDED_KEPT_MAX);
            }
            TaskState::Failed => expired = retain(&mut queue.failed, number, FAILED_KEPT_MAX),
        }
        TASKS.put(txn, &key, &new);
        queues.argument_bytes += new.argument_bytes();
        if let Some(expired) = expired {
            let key = (app.clone(), expired);
            queues.argument_bytes -= TASKS.expect(txn, &key)?.argument_bytes();
            TASKS.delete(txn, &key);
        }
        queues.last = queues.last.max(number);
    }
    QUEUES.put(txn, app, &queues);
    Ok(())
}

/// Adds a task to the retained ones, and returns the one that it displaces.
fn retain(kept: &mut BTreeSet<TaskNumber>, number: TaskNumber, max: usize) -> Option<TaskNumber> {
    let expired = if kept.len() >= max { kept.pop_first() } else { None };
    kept.insert(number);
    expired
}

pub(super) fn forget(txn: &mut Txn<'_>, ctx: &Context, app: &Name) -> Result<(), Fault> {
    if QUEUES.contains(txn, app)? {
        let all = Vec::from_iter(
            tasks(txn, app, None, usize::MAX)?
                .items
                .into_iter()
                .map(|(number, _)| number),
        );
        update(txn, ctx, app, &all, |task| *task = None)?;
        QUEUES.delete(txn, app);
    }
    Ok(())
}
