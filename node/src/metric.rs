//! The metrics of a running node, as `/metrics` shows them. Nothing here is replicated state, and nothing here reads a
//! clock: callers pass the times that they measured.

use serde::{Deserialize, Serialize};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// A number that `/metrics` shows.
#[derive(Debug, Clone, PartialEq)]
pub struct Metric {
    /// Prometheus name, `onward_` first and the unit last.
    pub name: &'static str,
    /// One line of help text.
    pub help: &'static str,
    /// Label name and value pairs.
    pub labels: Vec<(&'static str, String)>,
    /// The type and value: whole units, in the unit that the name ends in.
    pub reading: Reading,
}

impl Metric {
    /// A metric without labels.
    pub fn new(name: &'static str, help: &'static str, reading: Reading) -> Self {
        Metric {
            name,
            help,
            labels: Vec::new(),
            reading,
        }
    }

    /// Adds a label.
    pub fn labelled(mut self, label: &'static str, value: &impl ToString) -> Self {
        self.labels.push((label, value.to_string()));
        self
    }
}

/// The type and value of a metric.
#[derive(Debug, Clone, PartialEq)]
pub enum Reading {
    /// A value that only rises.
    Counter(u64),
    /// A value that rises and falls.
    Gauge(u64),
    /// A histogram of durations. The name ends in `_seconds`.
    Times(Box<Times>),
}

impl Reading {
    /// The value; for a histogram, the number of samples.
    pub fn number(&self) -> u64 {
        match self {
            Reading::Counter(value) | Reading::Gauge(value) => *value,
            Reading::Times(times) => times.number(),
        }
    }
}

/// Upper bounds of the buckets of a [`Histogram`], in µs. One more bucket holds longer durations.
pub const BOUNDS_US: [u64; 16] = [
    10, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 1_000_000,
    5_000_000, 10_000_000,
];

const BUCKETS: usize = BOUNDS_US.len() + 1;

/// A histogram of durations. Counting is two additions to atomics: no lock, no allocation.
#[derive(Debug, Default)]
pub struct Histogram {
    buckets: [AtomicU64; BUCKETS],
    total_us: AtomicU64,
}

impl Histogram {
    /// Records one duration.
    pub fn count(&self, took: Duration) {
        self.count_many(took, 1);
    }

    /// Records the same duration `number` times.
    pub fn count_many(&self, took: Duration, number: u64) {
        let us = took.as_micros() as u64;
        self.buckets[BOUNDS_US.partition_point(|bound| *bound < us)].fetch_add(number, Relaxed);
        self.total_us.fetch_add(us.saturating_mul(number), Relaxed);
    }

    /// A snapshot of the counts so far.
    pub fn times(&self) -> Times {
        Times {
            buckets: std::array::from_fn(|at| self.buckets[at].load(Relaxed)),
            total_us: self.total_us.load(Relaxed),
        }
    }
}

/// A snapshot of a [`Histogram`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Times {
    /// A count for each of [`BOUNDS_US`], and one for all longer durations.
    pub buckets: [u64; BUCKETS],
    /// The sum of all times, in µs.
    pub total_us: u64,
}

impl Times {
    pub fn number(&self) -> u64 {
        self.buckets.iter().sum()
    }
}

impl From<Times> for Reading {
    fn from(times: Times) -> Self {
        Reading::Times(Box::new(times))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_counted_under_the_first_bound_that_holds_it() {
        let histogram = Histogram::default();
        histogram.count(Duration::from_micros(10));
        histogram.count_many(Duration::from_micros(11), 3);
        histogram.count(Duration::from_secs(11));
        let times = histogram.times();
        assert_eq!(
            (times.buckets[0], times.buckets[1], times.buckets[BUCKETS - 1]),
            (1, 3, 1)
        );
        assert_eq!((times.number(), times.total_us), (5, 10 + 33 + 11_000_000));
    }
}
