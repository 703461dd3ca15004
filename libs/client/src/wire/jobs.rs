//! Jobs, and their runs.

use super::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The specification of a job.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = JobSpec)]
pub struct Spec {
    /// The job's cron schedule, such as `0 3 * * *`, `*/15 * * * *` or `@daily`. If omitted, the job runs only on
    /// demand.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// The time zone of the schedule, such as `Asia/Tokyo`. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timezone: Option<String>,
    /// The job's shell command, run in the same environment as the app's replicas.
    pub run: String,
    /// The timeout for each run, in seconds. A run that exceeds it is stopped and marked as failed. Default: no
    /// timeout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout_s: Option<u32>,
}

/// A job in the current release.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Job {
    /// The name of the job.
    pub job: String,
    /// The job's cron schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// The time zone of the schedule, such as `Asia/Tokyo`. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timezone: Option<String>,
    /// The job's shell command.
    pub run: String,
    /// When the job is due next.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_at: Option<Time>,
    /// The number of the run in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running: Option<u64>,
    /// The job's most recent recorded run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<Run>,
    /// The job's queue, if it has ever had a task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<Queue>,
}

/// One run of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = JobRun)]
pub struct Run {
    /// The name of the app.
    pub app: String,
    /// The run number, unique across all of the app's jobs.
    pub run: u64,
    /// The name of the job.
    pub job: String,
    /// The release used for the run.
    pub release: u64,
    /// The ID of the node that ran the job.
    pub node: u64,
    /// The state of the run: `running`, `succeeded` or `failed`.
    pub state: String,
    /// Why the run failed, with the end of its output.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The scheduled time of the run. Omitted for a manual run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_at: Option<Time>,
    /// When the run started.
    pub started_at: Time,
    /// When the run ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished_at: Option<Time>,
}

/// The job run that was started.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = JobStarted)]
pub struct Started {
    /// The run's number.
    pub run: u64,
}

/// Runs a job, in a batch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RunJob {
    /// The name of the app.
    pub app: String,
    /// The name of the job.
    pub job: String,
}

/// The jobs of an app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Jobs {
    /// The jobs, sorted by name.
    pub jobs: Vec<Job>,
}

/// The number of a job's tasks in each state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = JobQueue)]
pub struct Queue {
    /// Tasks that wait for their first attempt or for a retry.
    pub waiting: u64,
    /// Tasks that are running.
    pub running: u64,
    /// Retained tasks that have no retries left.
    pub failed: u64,
    /// All tasks that have succeeded.
    pub succeeded: u64,
}

/// A queued execution of a job. Each attempt at it is a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = JobTask)]
pub struct Task {
    /// The name of the app.
    pub app: String,
    /// The task number, unique across all of the app's jobs.
    pub task: u64,
    /// The name of the job.
    pub job: String,
    /// The arguments for the job's command.
    pub args: Vec<String>,
    /// The state of the task: `waiting`, `running`, `succeeded` or `failed`.
    pub state: String,
    /// The number of attempts so far.
    pub attempts: u32,
    /// The run of the latest attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<u64>,
    /// Why the last attempt failed, with the end of its output.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// When the task was queued.
    pub enqueued_at: Time,
    /// The earliest start of a waiting task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_at: Option<Time>,
}

/// Adds a task to a job's queue.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[schema(as = EnqueueTask)]
pub struct Enqueue {
    /// The arguments for the job's command. Maximum: 256 arguments, 16 KiB in total.
    pub args: Vec<String>,
}

/// The task that was queued.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = TaskEnqueued)]
pub struct Enqueued {
    /// The task's number.
    pub task: u64,
}

/// Selects the failed tasks to queue again.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RetryTasks {
    /// The number of one task. Default: all failed tasks of the job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task: Option<u64>,
}

/// Selects the tasks to remove. Set exactly one field.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct CancelTasks {
    /// The number of one task. A running task is stopped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task: Option<u64>,
    /// Whether to remove all waiting tasks.
    pub waiting: bool,
    /// Whether to remove all failed tasks.
    pub failed: bool,
}

/// How many tasks a request has affected.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TaskCount {
    /// The number of tasks.
    pub tasks: u64,
}
