//! The addresses and metrics of apps.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// The figures of apps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AllAppFigures)]
pub struct AllFigures {
    /// By the name of the app.
    pub apps: BTreeMap<String, Figures>,
    /// Why some nodes are not counted.
    pub missing: Vec<String>,
}

/// The figures of an app, added up over the nodes. Each node counts from its own start.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppFigures)]
pub struct Figures {
    /// The requests that the ingress served.
    pub requests: u64,
    /// Those of them with a status from 500 on.
    pub errors: u64,
    /// How many answers began within so many microseconds and no sooner, by that time; the rest took longer.
    pub latencies_us: BTreeMap<String, u64>,
    /// The resident memory of its processes, in bytes.
    pub memory_bytes: u64,
    /// The processor time that they have used, in ms.
    pub cpu_ms: u64,
    /// Where its published ports listen: `ADDRESS:PORT on node ID`.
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

/// Where an app is reached; nowhere while nothing of it listens.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppAddresses)]
pub struct Addresses {
    /// By the ingress of the node that answers: the routes of the app, or its name below `ingress.domain` if it has none.
    /// With `https://` where there is a certificate that was ordered or given.
    pub urls: Vec<String>,
    /// The same places by HTTPS, whichever authority signs for them.
    #[serde(default)]
    pub https: Vec<String>,
    /// By other apps: `NAME.internal:PORT`.
    pub private: Vec<String>,
}
