//! When scheduled jobs are due.

use chrono_tz::Tz;
use croner::Cron;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::{jobs, releases};
use onward_statemachine::{Fault, Millis, View};
use std::str::FromStr;
use std::sync::atomic::{AtomicU64, Ordering};

/// A job with a schedule, as the leader tracks it.
#[derive(Debug)]
pub(crate) struct Scheduled {
    pub(crate) job: String,
    schedule: Cron,
    zone: Tz,
    /// The time up to which due runs were handled.
    since: Millis,
    /// When it is due next, in ms, once that is known: nothing has to be computed before.
    next: AtomicU64,
}

/// The jobs of an app with a schedule that this node understands.
pub(crate) fn scheduled(
    view: &dyn View,
    app: &Name,
    release: releases::Number,
) -> Result<Vec<Scheduled>, Fault> {
    let Some(release) = releases::get(view, app, release)? else {
        return Ok(Vec::new());
    };
    if release.spec.jobs.is_empty() {
        return Ok(Vec::new());
    }
    let times = jobs::times(view, app)?;
    let created = release.created_at;
    let found = release.spec.jobs.into_iter().filter_map(|(job, declared)| {
        let zone = declared.timezone.as_deref().map_or(Ok(Tz::UTC), Tz::from_str);
        Some(Scheduled {
            schedule: Cron::from_str(&declared.schedule?).ok()?,
            zone: zone.ok()?,
            since: times.due.get(&job).copied().unwrap_or(created),
            next: AtomicU64::new(0),
            job,
        })
    });
    Ok(found.collect())
}

impl Scheduled {
    /// The job's last due time, if that is not handled yet, and its next due time.
    pub(crate) fn due(&self, now: Millis) -> (Option<Millis>, Option<Millis>) {
        let next = Millis(self.next.load(Ordering::Relaxed));
        if now < next {
            return (None, Some(next));
        }
        let at = |at: Millis| chrono::DateTime::from_timestamp_millis(at.0.try_into().ok()?);
        let ms = |time: chrono::DateTime<Tz>| Some(Millis(time.timestamp_millis().try_into().ok()?));
        let Some(now) = at(now).map(|now| now.with_timezone(&self.zone)) else {
            return (None, None);
        };
        let last = self
            .schedule
            .find_previous_occurrence(&now, true)
            .ok()
            .and_then(ms);
        let next = self.schedule.find_next_occurrence(&now, false).ok().and_then(ms);
        let due = last.filter(|last| *last > self.since);
        if let (None, Some(next)) = (due, next) {
            self.next.store(next.0, Ordering::Relaxed);
        }
        (due, next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_missed_is_due_once() {
        let at = |text: &str| {
            let time = chrono::DateTime::parse_from_rfc3339(text).expect("a time");
            Millis(time.timestamp_millis().try_into().expect("after 1970"))
        };
        let in_zone = |zone, since: &str| Scheduled {
            job: "backup".to_owned(),
            schedule: Cron::from_str("0 3 * * *").expect("a schedule"),
            zone,
            since: at(since),
            next: AtomicU64::new(0),
        };
        let nightly = |since: &str| in_zone(Tz::UTC, since);
        let tomorrow = Some(at("2030-05-11T03:00:00Z"));
        let now = at("2030-05-10T12:00:00Z");
        let last = at("2030-05-10T03:00:00Z");
        assert_eq!(nightly("2030-05-01T03:00:00Z").due(now), (Some(last), tomorrow));
        assert_eq!(nightly("2030-05-10T03:00:00Z").due(now), (None, tomorrow));
        // A job that is declared after its due time waits for the next one.
        assert_eq!(nightly("2030-05-10T11:00:00Z").due(now), (None, tomorrow));
        assert_eq!(nightly("2030-05-09T11:00:00Z").due(last).0, Some(last));
        let tokyo = in_zone(Tz::Asia__Tokyo, "2030-05-10T11:00:00Z");
        assert_eq!(tokyo.due(now), (None, Some(at("2030-05-10T18:00:00Z"))));
    }
}
