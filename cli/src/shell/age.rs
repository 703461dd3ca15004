//! Times and sizes as people read them.

use chrono::SecondsFormat;
use onward_api_client::wire::Time;

/// How long ago `time` was, in its largest unit: `45s`, `12m`, `3h`, `9d`. The future is `0s`.
pub(crate) fn age(time: Time, now: Time) -> String {
    span((now.0 - time.0).num_seconds())
}

/// A duration in milliseconds, in its largest unit.
pub(crate) fn lasted(ms: u64) -> String {
    span(i64::try_from(ms / 1000).unwrap_or(i64::MAX))
}

fn span(seconds: i64) -> String {
    match seconds.max(0) {
        seconds @ 0..120 => format!("{seconds}s"),
        seconds @ 120..7200 => format!("{}m", seconds / 60),
        seconds @ 7200..172_800 => format!("{}h", seconds / 3600),
        seconds => format!("{}d", seconds / 86_400),
    }
}

/// `time` as RFC 3339 with milliseconds.
pub(crate) fn exact(time: Time) -> String {
    time.0.to_rfc3339_opts(SecondsFormat::Millis, true)
}

/// A number of bytes for people.
pub(crate) fn size(bytes: u64) -> String {
    let units = ["KiB", "MiB", "GiB", "TiB"];
    let power = (bytes.max(1).ilog2() / 10).min(4) as usize;
    match power {
        0 => format!("{bytes} B"),
        power => format!(
            "{:.1} {}",
            bytes as f64 / (1_u64 << (10 * power)) as f64,
            units[power - 1]
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_have_one_unit() {
        for (seconds, text) in [
            (-5, "0s"),
            (119, "119s"),
            (120, "2m"),
            (7200, "2h"),
            (172_800, "2d"),
        ] {
            assert_eq!(span(seconds), text);
        }
    }

    #[test]
    fn sizes_have_units() {
        let sizes = [0, 1023, 1024, 1536, 5 << 20, 3 << 30].map(size);
        assert_eq!(
            sizes,
            ["0 B", "1023 B", "1.0 KiB", "1.5 KiB", "5.0 MiB", "3.0 GiB"]
        );
    }
}
