//! The addresses and metrics of apps.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// Metrics for all apps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AllAppFigures)]
pub struct AllFigures {
    /// The metrics, keyed by app name.
    pub apps: BTreeMap<String, Figures>,
    /// The reasons why nodes are missing from the totals, if any are.
    pub missing: Vec<String>,
}

/// An app's metrics, summed across nodes. A node's counters reset when it restarts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppFigures)]
pub struct Figures {
    /// The number of requests that the ingress served.
    pub requests: u64,
    /// The number of responses with status 500 or higher.
    pub errors: u64,
    /// A histogram of the time to first byte: response counts (not cumulative), keyed by the bucket's upper bound in
    /// microseconds. Responses slower than the last bucket are not included.
    pub latencies_us: BTreeMap<String, u64>,
    /// The resident memory of the app's processes, in bytes.
    pub memory_bytes: u64,
    /// The CPU time used by the app's processes, in milliseconds.
    pub cpu_ms: u64,
    /// The listen addresses of the app's published ports, as `ADDRESS:PORT on node ID`.
    pub published: Vec<String>,
}

impl Figures {
    /// What was counted since `earlier`.
    pub fn since(&self, earlier: &Figures) -> Figures {
        let since = |(bound, count): (&String, &u64)| {
            let before = earlier.latencies_us.get(bound).copied().unwrap_or(0);
            (bound.clone(), count.saturating_sub(before))
        };
        Figures {
            requests: self.requests.saturating_sub(earlier.requests),
            errors: self.errors.saturating_sub(earlier.errors),
            latencies_us: self.latencies_us.iter().map(since).collect(),
            cpu_ms: self.cpu_ms.saturating_sub(earlier.cpu_ms),
            ..self.clone()
        }
    }

    /// The time within which so many per cent of the answers began, in µs; `None` if they took longer than any that is counted.
    pub fn latency_us(&self, percent: u64) -> Option<u64> {
        let mut within = 0;
        LATENCY_BOUNDS_US.into_iter().find(|bound| {
            within += self.latencies_us.get(&bound.to_string()).copied().unwrap_or(0);
            within * 100 >= self.requests * percent
        })
    }
}

/// The upper bounds of the buckets of [`Figures::latencies_us`], in µs.
pub const LATENCY_BOUNDS_US: [u64; 16] = [
    10, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 1_000_000,
    5_000_000, 10_000_000,
];

/// The addresses of an app. Empty if none of its processes is listening.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppAddresses)]
pub struct Addresses {
    /// The app's URLs on the responding node's ingress: its routes, or its subdomain of `ingress.domain` if it has no
    /// routes. A URL uses `https://` if the host has an ACME or uploaded certificate.
    pub urls: Vec<String>,
    /// The HTTPS versions of `urls`, regardless of which CA issued the certificates.
    #[serde(default)]
    pub https: Vec<String>,
    /// The addresses that other apps connect to, as `NAME.internal:PORT`.
    pub private: Vec<String>,
}
