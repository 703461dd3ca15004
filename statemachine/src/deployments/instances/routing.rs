//! What an ingress knows about an app.

use super::condition::{is_being_replaced, is_waking};
use super::private::{PORTS, PrivatePorts};
use super::scaling::is_asleep;
use super::types::*;
use super::wanted::running_as;
use crate::compat;
use crate::core::{Fault, NodeId, Revision, View};
use crate::deployments::agents::kubernetes;
use crate::deployments::apps::{self, App, Auth, IngressRules, Name, Probe, Route, RouteOptions, Scale};
use crate::deployments::{buckets, releases};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    from = "compat::app_routes::AppRoutes",
    into = "compat::app_routes::AppRoutes"
)]
pub struct AppRoutes {
    /// The active `web` replicas, without their routes.
    pub replicas: Vec<Active>,
    /// Whether `replicas` lists only some of them.
    pub is_partial: bool,
    /// The Kubernetes clusters that have replicas. An ingress connects to their pods itself, rather than through a node.
    pub direct: BTreeSet<NodeId>,
    pub availability: Availability,
    /// Whether it has the host name `NAME.DOMAIN`: it was deployed, and serves HTTP when it runs.
    pub has_address: bool,
    pub declared: BTreeSet<Route>,
    /// The routes of the releases that serve, or of the release that a request would wake. A route that was declared since waits
    /// for a deploy.
    pub released: BTreeSet<Route>,
    pub options: BTreeMap<Route, RouteOptions>,
    pub auth: BTreeMap<Route, Auth>,
    pub exposure: Exposure,
    pub scale: Option<Scale>,
    pub is_single: bool,
    /// The path of the health check of an app that may sleep.
    pub health_path: Option<String>,
    /// With the access rules of the hosts that only `released` still has.
    pub ingress: IngressRules,
}

impl AppRoutes {
    /// Whether visitors need a sign-in, a password or a certain address for some of the app.
    pub fn is_protected(&self) -> bool {
        !self.auth.is_empty() || self.ingress.values().any(apps::IngressRule::restricts)
    }

    /// For an agent of 0.3.0, which cannot apply ingress rules. It serves only the app's private name.
    #[must_use]
    pub fn withheld(&self) -> AppRoutes {
        AppRoutes {
            has_address: false,
            // Declared routes stay, so that their requests do not reach the app with the next shorter prefix.
            declared: &self.declared | &self.released,
            released: BTreeSet::new(),
            ingress: IngressRules::new(),
            exposure: Exposure {
                private: self.exposure.private,
                ..Exposure::default()
            },
            ..self.clone()
        }
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Availability {
    /// It is stopped, has failed or was never deployed.
    #[default]
    Unavailable,
    Serving,
    /// Its next instance starts once the last one has ended.
    Replaced,
    /// It is scaled to zero.
    Asleep,
    /// It may sleep, and its first replica is starting.
    Waking,
}

impl Availability {
    /// Whether requests wait for the app to wake.
    pub fn is_dormant(self) -> bool {
        matches!(self, Availability::Asleep | Availability::Waking)
    }
}

/// How an app is reached apart from its routes. A stopped app has no ports.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exposure {
    pub published: BTreeMap<u16, Option<u16>>,
    pub publish_at: Option<IpNet>,
    pub private: Option<PrivatePorts>,
    pub log_requests: bool,
    /// Who may connect to the published ports; `None` for everybody. It follows from the ingress rules.
    #[serde(skip)]
    pub allow_from: Option<Vec<IpNet>>,
}

impl Active {
    /// No host name or IP address looks like this.
    const BUCKET: &str = "bucket:";

    /// What the routes of a bucket list as their replica. Any server can respond for it.
    fn bucket(since: Revision) -> Self {
        Active {
            process_name: Default::default(),
            release: releases::Number(0),
            ordinal: Ordinal(0),
            node: NodeId(0),
            address: Active::BUCKET.to_owned(),
            port: 0,
            protocol: apps::Protocol::Http,
            routes: Vec::new(),
            since,
        }
    }

    pub fn is_bucket(&self) -> bool {
        self.address == Active::BUCKET
    }
}

pub fn availability(
    view: &dyn View,
    name: &Name,
    app: &App,
    serving: &Serving,
) -> Result<Availability, Fault> {
    Ok(if serving.web().next().is_some() {
        Availability::Serving
    } else if is_asleep(view, name, app)? {
        Availability::Asleep
    } else if is_waking(view, name, app, serving)? {
        Availability::Waking
    } else if is_being_replaced(view, name, serving)? {
        Availability::Replaced
    } else {
        Availability::Unavailable
    })
}

pub fn app_routes(view: &dyn View, name: &Name, app: &App) -> Result<AppRoutes, Fault> {
    let spec = &app.spec;
    let mut routes = AppRoutes {
        declared: spec.routes.iter().cloned().collect(),
        options: spec.route_options.clone(),
        auth: spec.auth.clone(),
        ingress: spec.ingress.clone(),
        scale: spec.scale,
        is_single: spec.is_single(),
        ..AppRoutes::default()
    };
    routes.exposure.log_requests = spec.log_requests;
    routes.exposure.allow_from = apps::port_clients(&spec.ingress);
    if app.running && !app.deleting {
        routes.exposure.private = PORTS.get(view, name)?;
        routes.exposure.published.clone_from(&spec.ports);
        routes.exposure.publish_at = spec.publish_at;
    }
    let Some(serving) = SERVING.get(view, name)? else {
        if buckets::exists(view, name)? && !app.deleting {
            routes.has_address = true;
            routes.released.clone_from(&routes.declared);
            if app.running {
                routes.availability = Availability::Serving;
                routes.replicas.push(Active::bucket(app.created));
            }
        }
        return Ok(routes);
    };
    routes.availability = availability(view, name, app, &serving)?;
    let running = running_as(view, name, serving.release)?;
    for mut active in serving
        .active
        .into_iter()
        .filter(|active| active.process_name.is_web())
    {
        routes.released.extend(std::mem::take(&mut active.routes));
        routes.replicas.push(active);
    }
    routes.direct = kubernetes::list(view)?
        .into_keys()
        .filter(|node| routes.replicas.iter().any(|active| active.node == *node))
        .collect();
    routes.has_address = if routes.replicas.is_empty() {
        !app.deleting
            && running.has_replicas()
            && running.protocol == apps::Protocol::Http
            && running.process_names()[0].is_web()
    } else {
        routes
            .replicas
            .iter()
            .any(|active| active.protocol == apps::Protocol::Http)
    };
    if routes.availability.is_dormant() {
        routes
            .released
            .extend(apps::own_routes(view, name, running.routes)?);
    }
    let hosts = routes.released.iter().map(|it| it.host.as_str());
    for host in BTreeSet::from_iter(hosts.filter(|host| !spec.has_host(host))) {
        apps::FormerHosts::read(view, name)?.protect(spec, host, &mut routes.ingress);
    }
    if let (Probe::Http { path }, true) = (running.health.probe, spec.may_sleep()) {
        routes.health_path = Some(path);
    }
    Ok(routes)
}
