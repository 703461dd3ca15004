//! The Prometheus metrics of the agents that are connected to this server.

use crate::session::Session;
use onward_node::{AppFigures, Metric, Reading};
use std::sync::Arc;

type Read = fn(&AppFigures) -> Option<Reading>;

const OF_APPS: [(&str, &str, Read); 4] = [
    (
        "onward_agent_app_request_seconds",
        "Time to first response byte for requests to the app through the agent's ingress.",
        |it| (it.requests.number() > 0).then(|| it.requests.clone().into()),
    ),
    (
        "onward_agent_app_request_errors_total",
        "Requests to the app through the agent's ingress that returned a 5xx status.",
        |it| (it.requests.number() > 0).then_some(Reading::Counter(it.errors)),
    ),
    (
        "onward_agent_app_memory_bytes",
        "Resident memory of the app's processes on the agent.",
        |it| (it.memory_bytes > 0 || it.cpu_ms > 0).then_some(Reading::Gauge(it.memory_bytes)),
    ),
    (
        "onward_agent_app_cpu_milliseconds_total",
        "CPU time used by the app's processes on the agent.",
        |it| (it.memory_bytes > 0 || it.cpu_ms > 0).then_some(Reading::Counter(it.cpu_ms)),
    ),
];

pub(crate) fn of(sessions: &[Arc<Session>]) -> Vec<Metric> {
    let connected = Reading::Gauge(sessions.len() as u64);
    let mut metrics = vec![Metric::new(
        "onward_agent_sessions",
        "Agents that are connected to this server.",
        connected,
    )];
    for (name, help, read) in OF_APPS {
        for session in sessions {
            for (app, figures) in &session.status.get().figures {
                let metric = read(figures).map(|reading| Metric::new(name, help, reading));
                metrics.extend(
                    metric.map(|metric| metric.labelled("agent", &session.node).labelled("app", app)),
                );
            }
        }
    }
    metrics
}
