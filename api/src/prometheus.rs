//! `/v1/prometheus`: Prometheus' HTTP service discovery for services, apps and machines.

use crate::server::access::Kind;
use crate::server::answer::{Answer, document};
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::query;
use crate::server::problem::QUERY_INVALID;
use crate::server::request::{Fresh, Params};
use axum::http::StatusCode;
use onward_access::AuthorizedView;
use onward_statemachine::Fault;
use onward_statemachine::deployments::{agents, instances};
use onward_statemachine::machines::registry;
use onward_statemachine::services::catalog;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};

/// The port of the node exporter.
const MACHINE_PORT: u16 = 9100;

endpoints! {
    tag "services";
    /// List service instances as Prometheus targets
    PROMETHEUS_SERVICES => services, Some(Read, Service), query<Which>, document("application/json");
    /// List the serving `web` replicas of apps as Prometheus targets
    PROMETHEUS_APPS => apps, Some(Read, App), query<Which>, document("application/json");
    /// List machines as Prometheus targets
    PROMETHEUS_MACHINES => machines, Some(Read, Machine), query<WhichMachines>, document("application/json");
}

query! {
    Which {
        /// Only return the targets of this service or app.
        name: Option<String>,
        fresh: Fresh,
    }
}

query! {
    WhichMachines {
        /// The port to scrape. Default: 9100.
        port: Option<u64>,
        fresh: Fresh,
    }
}

#[derive(Serialize)]
struct Target {
    targets: [String; 1],
    labels: BTreeMap<String, String>,
}

impl Target {
    fn new(host: &str, port: u16) -> Self {
        let address = host.parse::<IpAddr>().map_or_else(
            |_| format!("{host}:{port}"),
            |ip| SocketAddr::new(ip, port).to_string(),
        );
        Target {
            targets: [address],
            labels: BTreeMap::new(),
        }
    }

    /// Prometheus rejects the whole list if one label has an invalid name.
    fn label(mut self, name: &str, value: impl Display) -> Self {
        let name = name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        self.labels
            .insert(format!("__meta_onward_{name}"), value.to_string());
        self
    }

    fn labels(self, prefix: &str, labels: &BTreeMap<String, String>) -> Self {
        labels.iter().fold(self, |target, (name, value)| {
            target.label(&format!("{prefix}_{name}"), value)
        })
    }
}

async fn respond(
    app: &App,
    fresh: Fresh,
    read: impl FnOnce(&AuthorizedView<'_>) -> Result<Vec<Target>, Fault> + Send + 'static,
) -> Answer {
    let targets = app.scan(fresh, read).await?.value;
    let json = serde_json::to_vec(&targets).expect("targets are maps with text keys");
    Ok(document(StatusCode::OK, "application/json", json.into()))
}

impl Which {
    fn includes(&self, view: &AuthorizedView<'_>, kind: Kind, name: &str) -> bool {
        self.name.as_ref().is_none_or(|wanted| wanted == name) && view.may_read(kind, name.as_bytes())
    }
}

/// Critical instances are listed too, so that Prometheus reports them as down.
async fn services(app: App, Params(which): Params<Which>) -> Answer {
    respond(&app, which.fresh, move |view| {
        let all = catalog::all(view, None, usize::MAX)?.items.into_iter();
        let targets = all
            .filter(|(id, _)| which.includes(view, Kind::Service, &id.service))
            .map(|(id, row)| {
                let health = match row.health {
                    _ if row.maintenance => "maintenance",
                    catalog::Health::Passing => "passing",
                    catalog::Health::Critical => "critical",
                };
                // The outer commas let a regular expression match one whole tag.
                let tags = row
                    .spec
                    .tags
                    .iter()
                    .fold(",".to_owned(), |tags, tag| format!("{tags}{tag},"));
                Target::new(&row.spec.address.to_string(), row.spec.port)
                    .label("service", id.service)
                    .label("instance", id.instance)
                    .label("health", health)
                    .label("tags", tags)
                    .labels("metadata", &row.spec.metadata)
            });
        Ok(targets.collect())
    })
    .await
}

async fn apps(app: App, Params(which): Params<Which>) -> Answer {
    respond(&app, which.fresh, move |view| {
        let agents = agents::list(view)?;
        let mut targets = Vec::new();
        for (name, serving) in instances::serving_page(view, None, usize::MAX)?.items {
            for active in serving.web().filter(|_| which.includes(view, Kind::App, &name.0)) {
                let target = Target::new(&active.address, active.port)
                    .label("app", &name)
                    .label("release", active.release)
                    .label("instance", active.ordinal)
                    .label("node", active.node);
                targets.push(match agents.get(&active.node) {
                    Some(agent) => target.label("node_name", &agent.name),
                    None => target,
                });
            }
        }
        Ok(targets)
    })
    .await
}

async fn machines(app: App, Params(which): Params<WhichMachines>) -> Answer {
    let port = which.port.map_or(Some(MACHINE_PORT), |port| {
        u16::try_from(port).ok().filter(|port| *port > 0)
    });
    let port =
        port.ok_or_else(|| QUERY_INVALID.because("query parameter `port` must be between 1 and 65535"))?;
    respond(&app, which.fresh, move |view| {
        let mut targets = Vec::new();
        for machine in registry::list(view, &Default::default(), None, usize::MAX)?.items {
            let is_listed = machine.status.state != registry::State::Retired
                && view.may_read(Kind::Machine, machine.serial.0.as_bytes());
            let addresses = registry::assigned(view, &machine)?;
            let Some(address) = addresses.first().filter(|_| is_listed) else {
                continue;
            };
            let name =
                registry::host_name(view, &machine.serial)?.unwrap_or_else(|| machine.serial.0.clone());
            targets.push(
                Target::new(&address.ip.to_string(), port)
                    .label("serial", &machine.serial)
                    .label("name", name)
                    .label("rack", machine.rack)
                    .label("role", &machine.role)
                    .label("state", machine.status.state)
                    .labels("label", &machine.labels),
            );
        }
        Ok(targets)
    })
    .await
}
