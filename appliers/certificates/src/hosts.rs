//! The hosts of all apps.

use onward_statemachine::deployments::apps::{self, Route};
use onward_statemachine::deployments::changes::PerApp;
use onward_statemachine::deployments::instances;
use onward_statemachine::{Fault, View};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) type Hosts = BTreeMap<String, Host>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Host {
    /// The app whose limit the host counts against. For a preview or an environment, that is its parent.
    pub(crate) app: apps::Name,
    /// Whether an app that has this host is running.
    pub(crate) is_served: bool,
}

/// What one app contributes to the hosts.
struct Claims {
    host: Host,
    declared: BTreeSet<Route>,
    released: BTreeSet<Route>,
    has_address: bool,
}

/// The hosts of all routes, and `NAME.DOMAIN` for each app without a route.
#[derive(Default)]
pub(crate) struct AppHosts {
    claims: PerApp<Claims>,
    pub(crate) all: Hosts,
}

impl AppHosts {
    pub(crate) fn refresh(&mut self, view: &dyn View, domain: Option<&str>) -> Result<(), Fault> {
        if self
            .claims
            .refresh(view, |name, row| read(view, name, row).map(Some))?
        {
            self.all = merge(self.claims.values(), domain);
        }
        Ok(())
    }
}

fn read(view: &dyn View, name: &apps::Name, row: apps::App) -> Result<Claims, Fault> {
    let routes = instances::app_routes(view, name, &row)?;
    let apps::App { spec, deleting, .. } = row;
    Ok(Claims {
        has_address: spec.routes.is_empty() && spec.protocol == apps::Protocol::Http && !deleting,
        host: Host {
            app: spec
                .delivery
                .parent
                .map_or_else(|| name.clone(), |parent| parent.app),
            is_served: routes.availability != instances::Availability::Unavailable,
        },
        declared: routes.declared,
        released: routes.released,
    })
}

fn merge(claims: &BTreeMap<apps::Name, Claims>, domain: Option<&str>) -> Hosts {
    let mut routes = BTreeMap::new();
    for app in claims.values() {
        for route in &app.released {
            routes.entry(route).or_insert(&app.host);
        }
        routes.extend(app.declared.iter().map(|route| (route, &app.host)));
    }
    let mut names = Vec::from_iter(routes.into_iter().map(|(route, host)| (route.host.clone(), host)));
    if let Some(domain) = domain {
        let domain = domain.trim_matches('.').to_ascii_lowercase();
        let addressed = claims.iter().filter(|(_, app)| app.has_address);
        names.extend(addressed.map(|(name, app)| (format!("{name}.{domain}"), &app.host)));
    }
    let mut hosts = Hosts::new();
    for (name, host) in names {
        if !hosts.get(&name).is_some_and(|known| known.is_served) {
            hosts.insert(name, host.clone());
        }
    }
    hosts
}
