//! Autoscaling, reservations and work queues.

use crate::wire::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Autoscaling of the `web` process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppScale)]
pub struct Scale {
    /// The minimum number of replicas. With 0, an idle app stops, and the next request starts it. Default: 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min: Option<u32>,
    /// The maximum number of replicas. Default: the higher of `min` and `replicas`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max: Option<u32>,
    /// The target number of requests and connections in flight per replica. Default: 20.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub concurrency: Option<u32>,
    /// How long the load must stay low before replicas are removed, in seconds. Default: 300.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idle_s: Option<u32>,
}

/// The last decision of the autoscaler.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppScaling)]
pub struct Scaling {
    /// The number of `web` replicas; 0 while the app is asleep.
    pub replicas: u32,
    /// Why the number changed, such as the request that woke the app.
    pub reason: String,
    /// When the number changed.
    pub since: Time,
}

/// An amount of a node's resources.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppReserve)]
pub struct Reserve {
    /// Memory, in MiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_mib: Option<u32>,
    /// CPU, in thousandths of a core.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu_milli: Option<u32>,
    /// The number of GPUs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gpus: Option<u32>,
}

impl Reserve {
    /// Whether no resource is set.
    pub fn is_empty(&self) -> bool {
        *self == Reserve::default()
    }
}

impl std::fmt::Display for Reserve {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let parts = [
            self.memory_mib.map(|mib| format!("{mib} MiB")),
            self.cpu_milli
                .map(|milli| format!("{} CPU", f64::from(milli) / 1000.0)),
            self.gpus.map(|gpus| format!("{gpus} GPU")),
        ];
        f.write_str(&Vec::from_iter(parts.into_iter().flatten()).join(", "))
    }
}

/// The limits and the placement of a job.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct JobOptions {
    /// The maximum number of runs at a time, across all nodes (1 to 1000). Default: 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub concurrency: Option<u32>,
    /// The maximum number of queued runs that start per minute. Starts are spaced evenly. Default: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rate_per_minute: Option<u32>,
    /// How often a failed task is retried (0 to 100). Default: 3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retries: Option<u32>,
    /// The delay before the first retry, in seconds. It doubles with each retry, up to one hour. Default: 10.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backoff_s: Option<u32>,
    /// The label selector for the nodes that run the job. Default: the nodes of the app.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
}
