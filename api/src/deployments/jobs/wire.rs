//! Jobs, and their runs.

use crate::wire::{Invalid, Time, time};
use chrono_tz::Tz;
use croner::Cron;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::jobs::{self, Number, Times};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::str::FromStr;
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

/// The jobs of an app, as the log has them.
pub(crate) fn to_log(jobs: BTreeMap<String, Spec>) -> Result<BTreeMap<String, jobs::Job>, Invalid> {
    let checked = jobs.into_iter().map(|(name, spec)| {
        let unsound = |field: &str, rule: String| Invalid::new(format!("jobs.{name}.{field}"), rule);
        let parsed = spec.schedule.as_deref().map(Cron::from_str).transpose();
        parsed.map_err(|error| {
            let rule = format!(
                "it is no schedule ({error}): it takes minute, hour, day, month and weekday, such as `0 3 * * *`"
            );
            unsound("schedule", rule)
        })?;
        let zone = spec.timezone.as_deref().map(Tz::from_str).transpose();
        zone.map_err(|_| unsound("timezone", "it is no time zone: it takes names such as `Asia/Tokyo`".to_owned()))?;
        if spec.timeout_s == Some(0) {
            return Err(unsound("timeout_s", "it takes at least 1".to_owned()));
        }
        let job = jobs::Job {
            schedule: spec.schedule,
            timezone: spec.timezone,
            run: spec.run,
            timeout_s: spec.timeout_s,
        };
        Ok((name, job))
    });
    checked.collect()
}

pub(crate) fn from_log(jobs: BTreeMap<String, jobs::Job>) -> BTreeMap<String, Spec> {
    let spec = |job: jobs::Job| Spec {
        schedule: job.schedule,
        timezone: job.timezone,
        run: job.run,
        timeout_s: job.timeout_s,
    };
    jobs.into_iter().map(|(name, job)| (name, spec(job))).collect()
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

impl Job {
    pub(super) fn new(name: String, job: jobs::Job, times: &Times, last: Option<Run>, now: Time) -> Self {
        let cron = job.schedule.as_deref().and_then(|text| Cron::from_str(text).ok());
        let zone = job.timezone.as_deref().and_then(|name| Tz::from_str(name).ok());
        let now = now.0.with_timezone(&zone.unwrap_or(Tz::UTC));
        let next = cron.and_then(|cron| cron.find_next_occurrence(&now, false).ok());
        Job {
            running: times.running.get(&name).map(|number| number.0),
            next_at: next.map(|next| Time(next.to_utc())),
            schedule: job.schedule,
            timezone: job.timezone,
            run: job.run,
            last,
            job: name,
        }
    }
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

impl Run {
    pub(super) fn new(app: &Name, number: Number, run: jobs::Run) -> Self {
        let finished_at = run.end.as_ref().map(|end| time(end.at));
        let (state, reason) = match run.end {
            None => ("running", None),
            Some(jobs::End { failure: None, .. }) => ("succeeded", None),
            Some(jobs::End { failure, .. }) => ("failed", failure),
        };
        Run {
            app: app.0.clone(),
            run: number.0,
            job: run.job,
            release: run.release.0,
            node: run.node.0,
            state: state.to_owned(),
            reason,
            due_at: run.due.map(time),
            started_at: time(run.started_at),
            finished_at,
        }
    }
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

impl TryFrom<RunJob> for jobs::Command {
    type Error = Invalid;
    fn try_from(RunJob { app, job }: RunJob) -> Result<Self, Invalid> {
        Ok(jobs::Command::Start {
            app: Name(app),
            job,
            due: None,
        })
    }
}
