//! A weekly maintenance window, written as `[DAYS] HH:MM-HH:MM [TIME_ZONE]`.

use chrono::{DateTime, Datelike, NaiveTime, Weekday, WeekdaySet};
use chrono_tz::Tz;
use onward_statemachine::Millis;

const FORMAT: &str = "expected `[DAYS] HH:MM-HH:MM [TIME_ZONE]`, such as `Sat,Sun 02:00-05:00 Europe/Berlin`";

#[derive(Debug)]
pub(crate) struct Window {
    /// The days on which it opens. It closes on the next day if `end` is not after `start`.
    days: WeekdaySet,
    start: NaiveTime,
    end: NaiveTime,
    zone: Tz,
}

impl Window {
    pub(crate) fn parse(text: &str) -> Result<Window, String> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let position = words.iter().position(|word| word.contains(':')).ok_or(FORMAT)?;
        let (start, end) = words[position].split_once('-').ok_or(FORMAT)?;
        Ok(Window {
            days: days(&words[..position].concat())?,
            start: time(start)?,
            end: time(end)?,
            zone: match words[position + 1..] {
                [] => Tz::UTC,
                [zone] => zone
                    .parse()
                    .map_err(|_| format!("unknown time zone `{zone}`; {FORMAT}"))?,
                _ => return Err(FORMAT.to_owned()),
            },
        })
    }

    pub(crate) fn contains(&self, now: Millis) -> bool {
        let now = DateTime::from_timestamp_millis(now.0.cast_signed()).unwrap_or_default();
        let local = now.with_timezone(&self.zone);
        let (day, time) = (local.weekday(), local.time());
        let opened_today = self.days.contains(day) && time >= self.start;
        if self.start < self.end {
            return opened_today && time < self.end;
        }
        opened_today || (self.days.contains(day.pred()) && time < self.end)
    }
}

fn time(text: &str) -> Result<NaiveTime, String> {
    if text == "24:00" {
        return Ok(NaiveTime::MIN);
    }
    NaiveTime::parse_from_str(text, "%H:%M").map_err(|_| format!("invalid time `{text}`; {FORMAT}"))
}

fn days(text: &str) -> Result<WeekdaySet, String> {
    if text.is_empty() {
        return Ok(WeekdaySet::ALL);
    }
    let parse = |day: &str| {
        day.parse::<Weekday>()
            .map_err(|_| format!("unknown day `{day}`; {FORMAT}"))
    };
    let mut days = WeekdaySet::EMPTY;
    for range in text.split(',') {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let (mut day, last) = (parse(first)?, parse(last)?);
        days.insert(day);
        while day != last {
            day = day.succ();
            days.insert(day);
        }
    }
    Ok(days)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_follows_its_days_and_time_zone_and_can_span_midnight() {
        // 2027-01-02 is a Saturday.
        for (window, time, is_open) in [
            ("02:00-05:00", "2027-01-05T02:00:00Z", true),
            ("02:00-05:00", "2027-01-05T05:00:00Z", false),
            ("Sat, Sun 02:00-05:00", "2027-01-03T03:00:00Z", true),
            ("sat,sun 02:00-05:00", "2027-01-04T03:00:00Z", false),
            ("Fri-Mon 00:00-24:00", "2027-01-04T23:59:00Z", true),
            ("Fri-Mon 00:00-24:00", "2027-01-05T00:00:00Z", false),
            ("Saturday 22:00-02:00", "2027-01-03T01:00:00Z", true),
            ("Saturday 22:00-02:00", "2027-01-02T01:00:00Z", false),
            ("Sat 02:00-05:00 Asia/Tokyo", "2027-01-01T17:30:00Z", true),
            ("Sat 02:00-05:00 Asia/Tokyo", "2027-01-02T03:00:00Z", false),
        ] {
            let now = DateTime::parse_from_rfc3339(time)
                .expect("a time")
                .timestamp_millis();
            let parsed = Window::parse(window).expect(window);
            assert_eq!(
                parsed.contains(Millis(now.cast_unsigned())),
                is_open,
                "{window} at {time}"
            );
        }
        for text in [
            "",
            "Sat",
            "2-5",
            "Sat 02:00",
            "Sob 02:00-05:00",
            "02:00-25:00",
            "02:00-05:00 Mars",
        ] {
            assert!(Window::parse(text).expect_err(text).contains("expected"));
        }
    }
}
