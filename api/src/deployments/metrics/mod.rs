//! `/v1/apps/{app}/metrics`: requests, errors, latency and memory over the last 24 hours.
//!
//! The metrics are not in the log. Each server records its own and its agents' metrics, and a request sums them.

use super::missing;
use crate::cluster::view::answer_of;
use crate::convert::time;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::app_metrics::series::{Counts, STEP_MS};
use crate::server::endpoints::endpoints;
use crate::server::params::query;
use crate::server::request::{Fresh, Params, Path};
use crate::wire::app_history::{Metrics, Point};
use futures::future::join_all;
use onward_node::BOUNDS_US;
use onward_statemachine::Millis;
use onward_statemachine::deployments::apps::{self, Name};
use std::collections::BTreeMap;

query! {
    Which {
        /// Only return the share of the server that handles the request, including the agents connected to it.
        here: Option<bool>,
    }
}

endpoints! {
    tag "deployments";

    /// Get an app's requests, errors, latency and memory over the last 24 hours
    APP_METRICS => get,
        Named(Read, App), query<Which>, answer<Metrics>;
}

async fn get(app: App, Path(name): Path<String>, Params(which): Params<Which>) -> Answer {
    let name = Name(name);
    let local = Fresh {
        local: true,
        ..Fresh::default()
    };
    let found = app
        .read(local, |view| apps::get(view, &name))
        .await?
        .or_else(|| missing(&name))?;
    let mut total = match &app.dependencies.app_metrics {
        Some(recorder) => recorder.of_app(&name, found.value.created).await,
        None => BTreeMap::new(),
    };
    let status = app.dependencies.cluster.status();
    let others = status.members.iter().map(|member| member.id);
    let others = others.filter(|node| *node != status.node && which.here != Some(true));
    let (path, query) = (format!("/v1/apps/{name}/metrics"), [("here", "true".to_owned())]);
    let ask = async |node| (node, answer_of::<Metrics>(&app, node, &path, &query).await);
    let mut missing = Vec::new();
    for (node, answer) in join_all(others.map(ask)).await {
        let Some(answer) = answer else {
            missing.push(format!("server {node} did not respond"));
            continue;
        };
        for point in answer.value.points {
            let start = point.at.0.timestamp_millis().cast_unsigned();
            total.entry(start).or_default().add(&counts(&point));
        }
    }
    let points = total.into_iter().map(point).collect();
    found
        .map(|_| Metrics {
            step_ms: STEP_MS,
            points,
            missing,
        })
        .answer()
}

fn counts(point: &Point) -> Counts {
    Counts {
        latencies: std::array::from_fn(|bucket| point.latency_counts.get(bucket).copied().unwrap_or(0)),
        errors: point.errors,
        memory_bytes: point.memory_bytes,
    }
}

fn point((start, counts): (u64, Counts)) -> Point {
    let requests: u64 = counts.latencies.iter().sum();
    let mut within = 0;
    let bucket = counts.latencies.iter().position(|count| {
        within += count;
        within > 0 && within * 100 >= requests * 95
    });
    Point {
        at: time(Millis(start)),
        requests,
        errors: counts.errors,
        latency_counts: counts.latencies.to_vec(),
        latency_p95_us: bucket.map(|bucket| BOUNDS_US[bucket.min(BOUNDS_US.len() - 1)]),
        memory_bytes: counts.memory_bytes,
    }
}
