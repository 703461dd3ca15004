//! Jobs, and their runs.

use super::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The declaration of a job.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = JobSpec)]
pub struct Spec {
    /// The cron schedule of the job: `0 3 * * *`, `*/15 * * * *`, `@daily`. Without one, the job runs only on request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// The time zone of the schedule, such as `Asia/Tokyo`; UTC without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timezone: Option<String>,
    /// Shell text that runs in the environment of an instance.
    pub run: String,
    /// The time limit of a run, in s; after it, the run is ended and has failed. Unlimited by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout_s: Option<u32>,
}

/// A job of the release that serves.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Job {
    /// The name of the job.
    pub job: String,
    /// When the job is due, as cron has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// The time zone of the schedule; UTC without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timezone: Option<String>,
    /// Shell text.
    pub run: String,
    /// When the job is due next.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_at: Option<Time>,
    /// The run that is under way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running: Option<u64>,
    /// The job's last run that is kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<Run>,
}

/// One run of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = JobRun)]
pub struct Run {
    /// The name of the app.
    pub app: String,
    /// The run's number, over all jobs of the app.
    pub run: u64,
    /// The job.
    pub job: String,
    /// The release that it ran in.
    pub release: u64,
    /// The node that it ran on.
    pub node: u64,
    /// `running`, `succeeded` or `failed`.
    pub state: String,
    /// Why it failed, with its last output.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// When the run was due; missing for a manual run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_at: Option<Time>,
    /// When the run was begun.
    pub started_at: Time,
    /// When the run ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished_at: Option<Time>,
}

/// The run that was begun.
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
    /// The job.
    pub job: String,
}

/// The jobs of an app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Jobs {
    /// In order of name.
    pub jobs: Vec<Job>,
}
