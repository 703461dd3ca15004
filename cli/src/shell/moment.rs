//! Moments as people write them.

use super::units::duration;
use chrono::{DateTime, Datelike, Days, Local, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, TimeZone};
use std::fmt::Display;

/// How a moment may be written, for `--help`.
const FORMS: &str = "2h, today, yesterday, 14:30, 2026-01-31, \"2026-01-31 14:30\" or 2026-01-31T14:30:00Z";

/// Parses a moment in the past: an age or a time. A time without a zone is in this machine's time zone.
pub(crate) fn moment(text: &str) -> Result<DateTime<Local>, String> {
    let now = Local::now();
    match read(text, &now)? {
        moment if moment > now => Err(format!("{} is in the future", moment.format("%F %T %:z"))),
        moment => Ok(moment),
    }
}

fn read<Z: TimeZone<Offset: Display>>(text: &str, now: &DateTime<Z>) -> Result<DateTime<Z>, String> {
    let text = text.trim();
    let today = now.date_naive();
    let zone = now.timezone();
    let local = |moment: NaiveDateTime| {
        // A local time that a clock change skips is moved one hour later.
        let found = zone.from_local_datetime(&moment).earliest();
        found
            .or_else(|| {
                zone.from_local_datetime(&(moment + TimeDelta::hours(1)))
                    .earliest()
            })
            .ok_or_else(|| format!("{moment} does not exist in time zone {}", now.offset()))
    };
    if let Ok(ago) = duration(text.strip_suffix(" ago").unwrap_or(text)) {
        let ago = TimeDelta::from_std(ago).ok();
        let moment = ago.and_then(|ago| now.clone().checked_sub_signed(ago));
        return moment.ok_or_else(|| format!("{text} is too far in the past"));
    }
    if let Ok(moment) =
        DateTime::parse_from_rfc3339(text).or_else(|_| DateTime::parse_from_str(text, "%F %T%.f%#z"))
    {
        return Ok(moment.with_timezone(&zone));
    }
    let day = match text {
        "today" => Some(today),
        "yesterday" => today.checked_sub_days(Days::new(1)),
        _ => NaiveDate::parse_from_str(text, "%Y-%m-%d")
            .ok()
            .filter(has_century),
    };
    if let Some(day) = day {
        return local(day.and_time(NaiveTime::MIN));
    }
    let text = text.replacen('T', " ", 1);
    let times = ["%H:%M", "%H:%M:%S"].iter();
    let moments = ["%Y-%m-%d %H:%M", "%Y-%m-%d %H:%M:%S%.f"].iter();
    let time = times
        .filter_map(|form| NaiveTime::parse_from_str(&text, form).ok())
        .next();
    let moment = moments
        .filter_map(|form| NaiveDateTime::parse_from_str(&text, form).ok())
        .find(|moment| has_century(&moment.date()));
    match moment.or(time.map(|time| today.and_time(time))) {
        Some(moment) => local(moment),
        None => Err(format!("expected a time such as {FORMS}")),
    }
}

/// Whether a year is written in full: 26 is a year of antiquity.
fn has_century(day: &NaiveDate) -> bool {
    day.year() > 99
}

#[cfg(test)]
mod tests {
    use super::*;
    use chrono::FixedOffset;

    #[test]
    fn moments_are_written_in_many_ways() {
        let zone = FixedOffset::east_opt(2 * 3600).expect("a time zone");
        let now = zone.with_ymd_and_hms(2026, 3, 1, 9, 15, 0).unwrap();
        for (text, means) in [
            ("2h", "2026-03-01T07:15:00+02:00"),
            ("30m ago", "2026-03-01T08:45:00+02:00"),
            ("7d", "2026-02-22T09:15:00+02:00"),
            ("today", "2026-03-01T00:00:00+02:00"),
            ("yesterday", "2026-02-28T00:00:00+02:00"),
            ("08:30", "2026-03-01T08:30:00+02:00"),
            ("2026-01-31", "2026-01-31T00:00:00+02:00"),
            ("2026-01-31 14:30", "2026-01-31T14:30:00+02:00"),
            ("2026-01-31T14:30:05", "2026-01-31T14:30:05+02:00"),
            ("2026-01-31T14:30:00Z", "2026-01-31T16:30:00+02:00"),
            ("2026-01-31T14:30:00-05:00", "2026-01-31T21:30:00+02:00"),
        ] {
            let read = read(text, &now).map(|moment| moment.to_rfc3339());
            assert_eq!(read.as_deref(), Ok(means), "{text}");
        }
        for wrong in [
            "",
            "2",
            "last week",
            "31.01.2026",
            "2026-02-30",
            "26-01-31",
            "26-01-31 14:30",
            "25:00",
            "99999999999d",
        ] {
            assert!(read(wrong, &now).is_err(), "{wrong}");
        }
    }
}
