//! The hosts of all apps.

use onward_statemachine::deployments::{apps, instances};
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

/// The hosts of all routes, and `NAME.DOMAIN` for each app without a route.
pub(crate) fn read(view: &dyn View, domain: Option<&str>) -> Result<Hosts, Fault> {
    let all_apps = BTreeMap::from_iter(apps::list(view, None, usize::MAX)?.items);
    let mut routes = BTreeMap::new();
    let mut served = BTreeSet::new();
    for (name, row) in &all_apps {
        let app = instances::app_routes(view, name, row)?;
        for route in app.released {
            routes.entry(route).or_insert(name);
        }
        routes.extend(app.declared.into_iter().map(|route| (route, name)));
        if app.availability != instances::Availability::Unavailable {
            served.insert(name);
        }
    }
    let mut claims = Vec::from_iter(routes.into_iter().map(|(route, app)| (route.host, app)));
    if let Some(domain) = domain {
        let domain = domain.trim_matches('.').to_ascii_lowercase();
        for (name, apps::App { spec, deleting, .. }) in &all_apps {
            if spec.routes.is_empty() && spec.protocol == apps::Protocol::Http && !deleting {
                claims.push((format!("{name}.{domain}"), name));
            }
        }
    }
    let mut hosts = Hosts::new();
    for (host, app) in claims {
        if hosts.get(&host).is_some_and(|known| known.is_served) {
            continue;
        }
        let parent = all_apps
            .get(app)
            .and_then(|row| row.spec.delivery.parent.as_ref());
        let entry = Host {
            app: parent.map_or(app, |parent| &parent.app).clone(),
            is_served: served.contains(app),
        };
        hosts.insert(host, entry);
    }
    Ok(hosts)
}
