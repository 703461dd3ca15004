//! Parsers for sizes and durations. A flag that once took a plain number still does, in the same unit.

use std::time::Duration;

const SECOND_MS: u64 = 1000;
const DAY_MS: u64 = 86_400 * SECOND_MS;

/// A number and the text after it.
fn split(text: &str) -> (&str, &str) {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.');
    let (number, unit) = text.split_at(end.unwrap_or(text.len()));
    (number, unit.trim_start())
}

/// `number` times `unit`; `None` if that overflows.
fn scaled(number: &str, unit: u64) -> Option<u64> {
    if let Ok(whole) = number.parse::<u64>() {
        return whole.checked_mul(unit);
    }
    let product = number.parse::<f64>().ok()? * unit as f64;
    (product < 9e15).then(|| product.round() as u64)
}

/// A size with a unit, in bytes. As in Docker, `512m`, `512M`, `512MB` and `512MiB` are the same.
pub(crate) fn bytes(text: &str) -> Option<u64> {
    let (number, unit) = split(text);
    let power = match unit.to_ascii_lowercase().as_str() {
        "b" => 0,
        "k" | "kb" | "ki" | "kib" => 10,
        "m" | "mb" | "mi" | "mib" => 20,
        "g" | "gb" | "gi" | "gib" => 30,
        "t" | "tb" | "ti" | "tib" => 40,
        _ => return None,
    };
    scaled(number, 1 << power)
}

fn milliseconds(text: &str) -> Option<u64> {
    let (number, unit) = split(text);
    let unit_ms = match unit {
        "ms" => 1,
        "s" | "sec" | "second" | "seconds" => SECOND_MS,
        "m" | "min" | "minute" | "minutes" => 60 * SECOND_MS,
        "h" | "hour" | "hours" => 3600 * SECOND_MS,
        "d" | "day" | "days" => DAY_MS,
        "w" | "week" | "weeks" => 7 * DAY_MS,
        _ => return None,
    };
    scaled(number, unit_ms)
}

/// A plain number, or an `amount` in multiples of `unit`, rounded up. Less than one unit is more likely a mistake.
fn count<T: TryFrom<u64>>(text: &str, amount: Option<u64>, unit: u64, rule: &str) -> Result<T, String> {
    let converted = amount.filter(|amount| *amount == 0 || *amount >= unit);
    let count = text
        .parse()
        .ok()
        .or(converted.map(|amount| amount.div_ceil(unit)));
    T::try_from(count.ok_or(rule)?).map_err(|_| "the value is too large".to_owned())
}

pub(crate) fn mib<T: TryFrom<u64>>(text: &str) -> Result<T, String> {
    count(
        text,
        bytes(text),
        1 << 20,
        "expected a size of at least 1M, such as 512M or 2G",
    )
}

pub(crate) fn gib<T: TryFrom<u64>>(text: &str) -> Result<T, String> {
    count(
        text,
        bytes(text),
        1 << 30,
        "expected a size of at least 1G, such as 40G or 1T",
    )
}

/// A duration in seconds.
pub fn seconds<T: TryFrom<u64>>(text: &str) -> Result<T, String> {
    count(
        text,
        milliseconds(text),
        SECOND_MS,
        "expected a duration of at least 1s, such as 90s, 10m or 1h",
    )
}

/// A duration in days.
pub fn days<T: TryFrom<u64>>(text: &str) -> Result<T, String> {
    count(
        text,
        milliseconds(text),
        DAY_MS,
        "expected a duration of at least 1d, such as 7d or 4w",
    )
}

/// A duration with its unit, which is more than zero.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let ms = milliseconds(text).filter(|ms| *ms > 0);
    let rule = "expected a positive number with a unit, such as 500ms, 10s, 2m, 1h or 30d";
    Ok(Duration::from_millis(ms.ok_or(rule)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_units() {
        for (text, ms) in [
            ("1500ms", 1500),
            ("1.5s", 1500),
            ("2m", 120_000),
            ("2 min", 120_000),
            ("1w", 7 * DAY_MS),
        ] {
            assert_eq!(duration(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for wrong in [
            "",
            "5",
            "s",
            "0s",
            "-1s",
            "1..5s",
            "1M",
            "99999999999999999999s",
            "18446744073709551615h",
        ] {
            assert!(duration(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_plain_number_keeps_the_unit_of_its_flag() {
        for (text, expected) in [
            ("512", 512),
            ("512M", 512),
            ("512mb", 512),
            ("2Gi", 2048),
            ("1.5G", 1536),
            ("0", 0),
        ] {
            assert_eq!(mib::<u32>(text), Ok(expected), "{text}");
        }
        for wrong in ["", "M", "0.5", "512K", "-1", "2X", "5000000000", "9999999T"] {
            assert!(mib::<u32>(wrong).is_err(), "{wrong}");
        }
        assert_eq!(["40", "40G", "1T"].map(gib::<u32>), [Ok(40), Ok(40), Ok(1024)]);
        assert_eq!(["90", "5m", "0s"].map(seconds::<u32>), [Ok(90), Ok(300), Ok(0)]);
        assert_eq!(["7", "2w"].map(days::<u32>), [Ok(7), Ok(14)]);
    }
}
