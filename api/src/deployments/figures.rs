//! `/v1/app-figures`: the requests of apps and what they use, which each node counts for itself.

use crate::client::{Answer as Answered, Client};
use crate::endpoint::endpoints;
use crate::server::access::Kind;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::params::query;
use crate::server::request::{Fresh, Params};
use onward_node::{AppFigures, BOUNDS_US, Metric, Reading};
use onward_statemachine::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// The figures of apps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
#[schema(as = AllAppFigures)]
pub struct AllFigures {
    /// By the name of the app.
    pub apps: BTreeMap<String, Figures>,
    /// Why some nodes are not counted.
    pub missing: Vec<String>,
}

/// The figures of an app, added up over the nodes. Each node counts from its own start.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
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
    fn of(node: NodeId, it: &AppFigures) -> Figures {
        let counts = BOUNDS_US
            .iter()
            .zip(it.requests.buckets)
            .filter(|(_, count)| *count > 0);
        Figures {
            requests: it.requests.number(),
            errors: it.errors,
            latencies_us: counts.map(|(bound, count)| (bound.to_string(), count)).collect(),
            memory_bytes: it.memory_bytes,
            cpu_ms: it.cpu_ms,
            published: it
                .published
                .iter()
                .map(|address| format!("{address} on node {node}"))
                .collect(),
        }
    }

    fn add(&mut self, other: Figures) {
        self.requests += other.requests;
        self.errors += other.errors;
        self.memory_bytes += other.memory_bytes;
        self.cpu_ms += other.cpu_ms;
        self.published.extend(other.published);
        for (bound, count) in other.latencies_us {
            *self.latencies_us.entry(bound).or_default() += count;
        }
    }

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
        BOUNDS_US.into_iter().find(|bound| {
            within += self.latencies_us.get(&bound.to_string()).copied().unwrap_or(0);
            within * 100 >= self.requests * percent
        })
    }
}

query! {
    /// Whose figures.
    Which {
        /// only those of this app
        app: Option<String>,
        /// only what the node that answers has counted
        here: Option<bool>,
    }
}

endpoints! {
    tag "deployments";

    /// Tells the requests, errors and latencies of apps, and the memory and processor time that they use
    APP_FIGURES = GET "/v1/app-figures" => list,
        Some(Read, App), query<Which>, answer<AllFigures>;
}

async fn list(app: App, Params(which): Params<Which>) -> Answer {
    let status = app.dependencies.cluster.status();
    let own = app.dependencies.apps.iter().flat_map(|apps| apps.figures());
    let mut all = AllFigures {
        apps: own
            .map(|(name, it)| (name.0, Figures::of(status.node, &it)))
            .collect(),
        missing: Vec::new(),
    };
    let others = status
        .members
        .iter()
        .filter(|member| member.id != status.node && which.here != Some(true));
    for told in futures::future::join_all(others.map(|member| ask(&app, member.id, &which))).await {
        match told {
            Ok(told) => told
                .apps
                .into_iter()
                .for_each(|(name, it)| all.apps.entry(name).or_default().add(it)),
            Err(why) => all.missing.push(why),
        }
    }
    let local = Fresh {
        local: true,
        ..Fresh::default()
    };
    let shown = app.read(local, |view| {
        let is_wanted = |name: &String| which.app.as_ref().is_none_or(|app| app == name);
        all.apps
            .retain(|name, _| is_wanted(name) && view.may_read(Kind::App, name.as_bytes()));
        Ok(all)
    });
    shown.await?.answer()
}

async fn ask(app: &App, node: NodeId, which: &Which) -> Result<AllFigures, String> {
    let mut query = vec![("here", "true".to_owned())];
    query.extend(which.app.clone().map(|name| ("app", name)));
    let answer = app
        .members
        .get(&*app.dependencies.cluster, node, "/v1/app-figures", &query)
        .await?;
    serde_json::from_slice(&answer.body)
        .map_err(|_| format!("node {node} answers {} when asked for figures", answer.status))
}

/// What this node has counted: requests for the apps that had any, and the use of those that ran here.
pub(crate) fn metrics(app: &App) -> Vec<Metric> {
    type Read = fn(&AppFigures) -> Option<Reading>;
    const METRICS: [(&str, &str, Read); 4] = [
        (
            "onward_app_request_seconds",
            "The time until the answer began, of the app's requests that this node's ingress served.",
            |it| (it.requests.number() > 0).then(|| it.requests.clone().into()),
        ),
        (
            "onward_app_request_errors_total",
            "Those of these requests whose status was 500 or more.",
            |it| (it.requests.number() > 0).then_some(Reading::Counter(it.errors)),
        ),
        (
            "onward_app_memory_bytes",
            "The resident memory of the app's processes on this node.",
            |it| (it.memory_bytes + it.cpu_ms > 0).then_some(Reading::Gauge(it.memory_bytes)),
        ),
        (
            "onward_app_cpu_milliseconds_total",
            "The processor time that the app's processes on this node have used.",
            |it| (it.memory_bytes + it.cpu_ms > 0).then_some(Reading::Counter(it.cpu_ms)),
        ),
    ];
    let figures = app
        .dependencies
        .apps
        .as_ref()
        .map(|apps| apps.figures())
        .unwrap_or_default();
    let all = METRICS.iter().flat_map(|(name, help, read)| {
        figures
            .iter()
            .filter_map(move |(app, it)| Some(Metric::new(name, help, read(it)?).labelled("app", app)))
    });
    all.collect()
}

impl Client {
    /// Tells the figures of one app, or of all.
    pub async fn app_figures(&self, app: Option<&str>) -> Answered<AllFigures> {
        self.only_now()?;
        self.call(APP_FIGURES.call().maybe("app", app)).await
    }
}
