//! The time series behind the charts of apps, which each server keeps outside the log.

mod recorder;
pub(crate) mod series;

pub use recorder::Recorder as AppMetrics;
