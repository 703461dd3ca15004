//! Conversions to and from [`wire::jobs`](crate::wire::jobs).

use crate::convert::{TryConvertFrom, time};
use crate::wire::jobs::{Job, Run, RunJob, Spec};
use crate::wire::latest::apps::JobOptions;
use crate::wire::{Invalid, Time};
use chrono_tz::Tz;
use croner::Cron;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::jobs::{self, Number, QueueOptions, Times};
use std::collections::BTreeMap;
use std::str::FromStr;

/// The jobs of an app, as the log has them.
pub(crate) fn to_log(
    jobs: BTreeMap<String, Spec>,
    mut options: BTreeMap<String, JobOptions>,
) -> Result<BTreeMap<String, jobs::Job>, Invalid> {
    if let Some(name) = options.keys().find(|name| !jobs.contains_key(*name)) {
        return Err(Invalid::new(
            format!("job_options.{name}"),
            "the app has no such job; add it to `jobs`, or remove its options",
        ));
    }
    let checked = jobs.into_iter().map(|(name, spec)| {
        let unsound = |field: &str, rule: String| Invalid::new(format!("jobs.{name}.{field}"), rule);
        let parsed = spec.schedule.as_deref().map(Cron::from_str).transpose();
        parsed.map_err(|error| {
            let rule = format!(
                "invalid cron schedule ({error}): expected minute, hour, day, month and weekday, such as \
                 `0 3 * * *`"
            );
            unsound("schedule", rule)
        })?;
        let zone = spec.timezone.as_deref().map(Tz::from_str).transpose();
        zone.map_err(|_| {
            unsound(
                "timezone",
                "unknown time zone; use a name such as `Asia/Tokyo`".to_owned(),
            )
        })?;
        if spec.timeout_s == Some(0) {
            return Err(unsound("timeout_s", "must be at least 1".to_owned()));
        }
        let job = jobs::Job {
            schedule: spec.schedule,
            timezone: spec.timezone,
            run: spec.run,
            timeout_s: spec.timeout_s,
            queue: options_to_log(options.remove(&name).unwrap_or_default()),
        };
        Ok((name, job))
    });
    checked.collect()
}

fn options_to_log(options: JobOptions) -> QueueOptions {
    let defaults = QueueOptions::default();
    QueueOptions {
        concurrency: options.concurrency.unwrap_or(defaults.concurrency),
        rate_per_minute: options.rate_per_minute,
        retries: options.retries.unwrap_or(defaults.retries),
        backoff_s: options.backoff_s.unwrap_or(defaults.backoff_s),
        selector: options.selector,
    }
}

/// The options that differ from their defaults.
pub(crate) fn options_from_log(jobs: &BTreeMap<String, jobs::Job>) -> BTreeMap<String, JobOptions> {
    let defaults = QueueOptions::default();
    let unless = |value: u32, default: u32| (value != default).then_some(value);
    let options = |queue: &QueueOptions| JobOptions {
        concurrency: unless(queue.concurrency, defaults.concurrency),
        rate_per_minute: queue.rate_per_minute,
        retries: unless(queue.retries, defaults.retries),
        backoff_s: unless(queue.backoff_s, defaults.backoff_s),
        selector: queue.selector.clone(),
    };
    let changed = jobs.iter().filter(|(_, job)| job.queue != defaults);
    changed
        .map(|(name, job)| (name.clone(), options(&job.queue)))
        .collect()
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

pub(super) fn wire_job(name: String, job: jobs::Job, times: &Times, last: Option<Run>, now: Time) -> Job {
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
        queue: None,
        job: name,
    }
}

pub(super) fn wire_run(app: &Name, number: Number, run: jobs::Run) -> Run {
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

impl TryConvertFrom<RunJob> for jobs::Command {
    fn try_convert_from(RunJob { app, job }: RunJob) -> Result<Self, Invalid> {
        Ok(jobs::Command::Start {
            app: Name(app),
            job,
            due: None,
        })
    }
}
