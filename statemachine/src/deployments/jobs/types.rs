use super::queue::{QUEUES, QueueOptions, TASKS, TaskNumber, WAITING, queues};
use crate::core::{Fault, Millis, NodeId, Page, Revision, Table, Tables, View};
use crate::deployments::apps::{self, Name};
use crate::deployments::releases;
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The most jobs of an app.
pub const JOBS_MAX: usize = 32;
/// The longest schedule, in bytes.
pub const SCHEDULE_BYTES_MAX: usize = 256;
/// How many runs of an app are kept, of all its jobs.
pub const RUNS_KEPT_MAX: u64 = 50;
/// The longest reason for a failure, in bytes; longer reasons are cut.
pub const REASON_BYTES_MAX: usize = 2048;

crate::deployments::number!(
    /// The number of a run, over all jobs of an app.
    Number
);

/// The declaration of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job {
    /// The schedule, in the syntax of cron(8); without one, the job runs on request.
    pub schedule: Option<String>,
    /// The time zone of the schedule; UTC without one.
    pub timezone: Option<String>,
    /// Shell text.
    pub run: String,
    /// How long it may take, in s.
    pub timeout_s: Option<u32>,
    /// Stored as a separate field of the declaration.
    #[serde(skip)]
    pub queue: QueueOptions,
}

/// Tasks of one job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Selection {
    Waiting,
    Failed,
    Task(TaskNumber),
}

/// One run of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    pub job: String,
    pub release: releases::Number,
    pub node: NodeId,
    /// When the run was due, in log time; `None` for a manual run.
    pub due: Option<Millis>,
    pub started_at: Millis,
    /// How it ended, once it has.
    pub end: Option<End>,
    pub created: Revision,
    pub modified: Revision,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    pub at: Millis,
    /// Why it failed, if it did.
    pub failure: Option<String>,
}

/// The scheduling state of all jobs of an app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Times {
    /// The last run.
    pub last: Number,
    /// When each job was last due, whether it ran or was skipped.
    pub due: BTreeMap<String, Millis>,
    /// The running jobs.
    pub running: BTreeMap<String, Number>,
}

/// The scheduling state of the jobs of an app.
pub fn times(view: &dyn View, app: &Name) -> Result<Times, Fault> {
    Ok(TIMES.get(view, app)?.unwrap_or_default())
}

/// The runs of an app that have not ended, including the attempts at tasks.
pub fn running(view: &dyn View, app: &Name) -> Result<BTreeSet<Number>, Fault> {
    let attempts = queues(view, app)?
        .jobs
        .into_values()
        .flat_map(|queue| queue.running.into_keys());
    Ok(times(view, app)?.running.into_values().chain(attempts).collect())
}

/// A run.
pub fn get(view: &dyn View, app: &Name, number: Number) -> Result<Option<Run>, Fault> {
    RUNS.get(view, &(app.clone(), number))
}

/// The runs of an app before `before`, newest first, at most `limit`.
pub fn list(
    view: &dyn View,
    app: &Name,
    before: Option<Number>,
    limit: usize,
) -> Result<Page<(Number, Run), Number>, Fault> {
    RUNS.newest_first(view, app, before, limit)
}

/// The scheduled jobs of an app whose last run failed, and that run.
pub fn failing(view: &dyn View, name: &Name, app: &apps::App) -> Result<Vec<(String, Number)>, Fault> {
    let mut failing = Vec::new();
    let mut jobs = app.spec.jobs.clone();
    jobs.retain(|_, job| app.running && job.schedule.is_some());
    if jobs.is_empty() || !TIMES.contains(view, name)? {
        return Ok(failing);
    }
    for (number, run) in list(view, name, None, usize::MAX)?.items {
        let Some(end) = run.end else { continue };
        // Only the latest ended run of a job counts.
        if jobs.remove(&run.job).is_some() && end.failure.is_some() {
            failing.push((run.job, number));
        }
    }
    Ok(failing)
}

pub(super) const RUNS: Table<(Name, Number), Run> = Table::new(keys::JOB_RUNS, "job runs");
pub(super) const TIMES: Table<Name, Times> = Table::new(keys::JOB_TIMES, "job times");
pub(crate) const TABLES: Tables = &[&RUNS, &TIMES, &QUEUES, &TASKS, &WAITING];
