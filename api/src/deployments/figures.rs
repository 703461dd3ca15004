//! `/v1/app-figures`: the requests of apps and what they use, which each node counts for itself.

use crate::server::access::Kind;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::query;
use crate::server::request::{Fresh, Params};
use crate::wire::app_figures::{AllFigures, Figures};
use onward_node::{AppFigures, BOUNDS_US, Metric, Reading};
use onward_statemachine::NodeId;

fn add_figures(total: &mut Figures, other: Figures) {
    total.requests += other.requests;
    total.errors += other.errors;
    total.memory_bytes += other.memory_bytes;
    total.cpu_ms += other.cpu_ms;
    total.published.extend(other.published);
    for (bound, count) in other.latencies_us {
        *total.latencies_us.entry(bound).or_default() += count;
    }
}

fn node_figures(node: NodeId, it: &AppFigures) -> Figures {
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

query! {
    /// Whose figures.
    Which {
        /// Only return metrics for this app.
        app: Option<String>,
        /// Only return metrics of the server that handles the request, and of the agents connected to it.
        here: Option<bool>,
    }
}

endpoints! {
    tag "deployments";

    /// Get app metrics: requests, errors, latency, memory and CPU time
    APP_FIGURES => list,
        Some(Read, App), query<Which>, answer<AllFigures>;
}

async fn list(app: App, Params(mut which): Params<Which>) -> Answer {
    which.app = which.app.map(|name| app.stored_app_or_addon(&name).0);
    let status = app.dependencies.cluster.status();
    let own = app.dependencies.apps.iter().flat_map(|apps| apps.figures());
    let mut all = AllFigures {
        apps: own
            .map(|(name, it)| (name.0, node_figures(status.node, &it)))
            .collect(),
        missing: Vec::new(),
    };
    if let Some(agents) = &app.dependencies.agents {
        for (node, figures) in agents.figures().await {
            match figures {
                Ok(figures) => figures.into_iter().for_each(|(name, it)| {
                    add_figures(all.apps.entry(name.0).or_default(), node_figures(node, &it));
                }),
                Err(error) => all.missing.push(error.to_string()),
            }
        }
    }
    let others = status
        .members
        .iter()
        .filter(|member| member.id != status.node && which.here != Some(true));
    for told in futures::future::join_all(others.map(|member| ask(&app, member.id, &which))).await {
        match told {
            Ok(told) => {
                all.missing.extend(told.missing);
                for (name, it) in told.apps {
                    add_figures(all.apps.entry(name).or_default(), it);
                }
            }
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
    serde_json::from_slice(&answer.body).map_err(|_| {
        format!(
            "cannot get app metrics from node {node}: unexpected response (HTTP {})",
            answer.status
        )
    })
}

/// What this node has counted: requests for the apps that had any, and the use of those that ran here.
pub(crate) fn metrics(app: &App) -> Vec<Metric> {
    type Read = fn(&AppFigures) -> Option<Reading>;
    const METRICS: [(&str, &str, Read); 4] = [
        (
            "onward_app_request_seconds",
            "Time to first response byte for requests to the app through this node's ingress.",
            |it| (it.requests.number() > 0).then(|| it.requests.clone().into()),
        ),
        (
            "onward_app_request_errors_total",
            "Requests to the app through this node's ingress that returned a 5xx status.",
            |it| (it.requests.number() > 0).then_some(Reading::Counter(it.errors)),
        ),
        (
            "onward_app_memory_bytes",
            "Resident memory of the app's processes on this node.",
            |it| (it.memory_bytes + it.cpu_ms > 0).then_some(Reading::Gauge(it.memory_bytes)),
        ),
        (
            "onward_app_cpu_milliseconds_total",
            "CPU time used by the app's processes on this node.",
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
