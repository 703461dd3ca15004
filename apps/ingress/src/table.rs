//! The routing table of one node: what the log says, updated app by app.

use crate::headers;
use crate::load::{Gauge, Meter};
use crate::paths::covers;
use crate::rates::Rate;
use crate::routes::Routing;
use crate::rules::{AppRules, Matched};
use crate::sign_in::Rules;
use crate::upstream::Upstream;
use http::{HeaderMap, header};
use onward_node::differences;
use onward_statemachine::deployments::apps::{HttpsOptions, Name, Protocol, Route, RouteOptions};
use onward_statemachine::deployments::instances::{Active, AppRoutes, Availability, Ordinal};
use onward_statemachine::{NodeId, Revision};
use std::collections::{BTreeSet, HashMap, HashSet};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The paths of protocols that work only where each client stays with one copy.
const STICKY: [&str; 2] = ["/socket.io", "/engine.io"];

/// How many replicas of a large app are compared for one request.
const COMPARED_MAX: usize = 32;
/// The user agents of health checks.
const CHECKERS: [&str; 7] = [
    "onward-health",
    "kube-probe/",
    "Consul Health Check",
    "ELB-HealthChecker/",
    "GoogleHC/",
    "Blackbox Exporter/",
    "Blackbox-Exporter/",
];

/// The identity of an instance in the ingress.
pub(crate) type Key = (Name, Ordinal, Revision);

/// Where requests go, as of one revision.
#[derive(Clone, Default)]
pub(crate) struct Table {
    /// What it was last updated from.
    pub(crate) routing: Routing,
    /// By host, in order of precedence.
    hosts: HashMap<String, Vec<Target>>,
    apps: HashMap<Name, Arc<Entry>>,
    /// The domain below which every app has a name.
    domain: Option<String>,
}

/// One app.
pub(crate) struct Entry {
    routes: Arc<AppRoutes>,
    /// Its active HTTP instances.
    pub(crate) upstreams: Vec<Arc<Upstream>>,
    /// The narrowest first.
    options: Vec<(Route, RouteOptions)>,
    auth: Option<Arc<Rules>>,
    rules: Option<Arc<AppRules>>,
    gauge: Option<Arc<Gauge>>,
}

#[derive(Debug, Clone)]
struct Target {
    path: String,
    app: Name,
    declared: bool,
    released: bool,
}

/// How a request is treated.
pub(crate) struct Options {
    /// Set if the request counts as load of an autoscaled app.
    pub(crate) gauge: Option<Arc<Gauge>>,
    pub(crate) auth: Option<Arc<Rules>>,
    pub(crate) is_sticky: bool,
    pub(crate) http2: Option<bool>,
    pub(crate) body_mib: Option<u32>,
    pub(crate) rate: Option<Rate>,
    pub(crate) https: HttpsOptions,
}

pub(crate) enum RouteMatch {
    /// The instance to send it to.
    Upstream(Arc<Upstream>, Options),
    /// A route of an app that does not serve it now, and why.
    Unavailable { app: Name, why: &'static str },
    /// The next instance of this app is on its way.
    Awaited(Name),
    /// The app is scaled to zero, or is waking.
    Dormant(Name, Options),
    /// No route.
    Nothing,
}

impl RouteMatch {
    pub(crate) fn app(&self) -> Option<&Name> {
        match self {
            RouteMatch::Upstream(upstream, _) => Some(upstream.app()),
            RouteMatch::Unavailable { app, .. } | RouteMatch::Dormant(app, _) | RouteMatch::Awaited(app) => {
                Some(app)
            }
            RouteMatch::Nothing => None,
        }
    }
}

impl Entry {
    /// Takes over from `old` the upstreams that stay.
    fn new(
        app: &Name,
        routes: &Arc<AppRoutes>,
        old: Option<&Arc<Entry>>,
        (node, meter): (NodeId, &Meter),
    ) -> Self {
        let known = old.into_iter().flat_map(|old| &old.upstreams);
        let known: HashMap<_, _> = known
            .map(|upstream| ((upstream.key().1, upstream.key().2), upstream))
            .collect();
        let replicas = routes
            .replicas
            .iter()
            .filter(|active| active.protocol == Protocol::Http);
        let upstreams = replicas.map(|active| match known.get(&(active.ordinal, active.since)) {
            Some(&upstream) => Arc::clone(upstream),
            None => Arc::new(Upstream::new(app, active, active.node == node)),
        });
        let mut options = Vec::from_iter(routes.options.clone());
        options.sort_by_key(|(route, _)| std::cmp::Reverse((route.path.len(), route.host.len())));
        Entry {
            upstreams: upstreams.collect(),
            options,
            auth: (!routes.auth.is_empty()).then(|| Arc::new(Rules::new(routes.auth.clone()))),
            rules: (!routes.ingress.is_empty()).then(|| Arc::new(AppRules::new(routes))),
            gauge: routes.scale.map(|_| meter.gauge(app)),
            routes: Arc::clone(routes),
        }
    }

    /// Whether a request is a monitor's or a load balancer's check, which must not keep the app awake.
    fn is_health_check(&self, path: &str, headers: &HeaderMap) -> bool {
        let checked = self
            .routes
            .health_path
            .as_deref()
            .and_then(|path| path.split('?').next());
        let agent = headers
            .get(header::USER_AGENT)
            .map_or(&[][..], |value| value.as_bytes());
        (path != "/" && checked == Some(path))
            || CHECKERS.iter().any(|name| agent.starts_with(name.as_bytes()))
    }
}

impl Table {
    /// Replaces the apps that have changed, and returns the upstreams that are gone.
    pub(crate) fn update(
        &mut self,
        routing: &Routing,
        domain: Option<String>,
        host: (NodeId, &Meter),
    ) -> Vec<Arc<Upstream>> {
        let before = std::mem::replace(&mut self.routing, routing.clone());
        self.domain = domain;
        let mut dropped = Vec::new();
        for (name, app) in differences(&before.apps, &routing.apps) {
            let old = self.remove(name);
            if let Some(app) = app {
                self.insert(name, Entry::new(name, app, old.as_ref(), host));
            }
            let kept: HashSet<_> = self.upstreams(name).iter().map(Arc::as_ptr).collect();
            let known = old.iter().flat_map(|old| &old.upstreams);
            dropped.extend(known.filter(|it| !kept.contains(&Arc::as_ptr(it))).cloned());
        }
        dropped
    }

    fn remove(&mut self, name: &Name) -> Option<Arc<Entry>> {
        let entry = self.apps.remove(name)?;
        for Route { host, .. } in entry.routes.declared.iter().chain(&entry.routes.released) {
            if let Some(targets) = self.hosts.get_mut(host) {
                targets.retain(|target| target.app != *name);
                if targets.is_empty() {
                    self.hosts.remove(host);
                }
            }
        }
        Some(entry)
    }

    fn insert(&mut self, name: &Name, entry: Entry) {
        let AppRoutes {
            declared, released, ..
        } = &*entry.routes;
        for route in BTreeSet::from_iter(declared.iter().chain(released)) {
            let targets = self.hosts.entry(route.host.clone()).or_default();
            targets.push(Target {
                path: route.path.clone(),
                app: name.clone(),
                declared: declared.contains(route),
                released: released.contains(route),
            });
            // A declaration takes a route from the release of another app.
            targets
                .sort_by(|a, b| (b.path.len(), b.declared, &a.app).cmp(&(a.path.len(), a.declared, &b.app)));
        }
        self.apps.insert(name.clone(), Arc::new(entry));
    }

    pub(crate) fn upstreams(&self, app: &Name) -> &[Arc<Upstream>] {
        self.apps.get(app).map_or(&[], |entry| &entry.upstreams)
    }

    fn availability(&self, app: &Name) -> Availability {
        self.apps
            .get(app)
            .map(|entry| entry.routes.availability)
            .unwrap_or_default()
    }

    /// Whether the next instance of an app may be waiting for the end of the last one.
    pub(crate) fn awaits(&self, app: &Name) -> bool {
        match self.availability(app) {
            Availability::Waking => self.apps.get(app).is_some_and(|entry| entry.routes.is_single),
            other => other == Availability::Replaced,
        }
    }

    /// Where a request for `path` on `host` (lower case, no port) goes.
    pub(crate) fn find(&self, host: &str, path: &str, headers: &HeaderMap) -> RouteMatch {
        if let Some(target) = self.target(host, path) {
            if !target.released
                && (!self.upstreams(&target.app).is_empty() || self.availability(&target.app).is_dormant())
            {
                return RouteMatch::Unavailable {
                    app: target.app.clone(),
                    why: "this route was added after the current release; deploy the app to activate it",
                };
            }
            return self.of_app(&target.app, (host, path), headers);
        }
        match self.named_by(host) {
            Some(name) => self.of_app(&name, (host, path), headers),
            None => RouteMatch::Nothing,
        }
    }

    fn target(&self, host: &str, path: &str) -> Option<&Target> {
        self.hosts
            .get(host)?
            .iter()
            .find(|target| covers(&target.path, path))
    }

    /// The ingress rules of the app that [`Table::find`] has found, if it has any.
    pub(crate) fn rules(&self, app: &Name, host: &str, path: &str) -> Option<Matched> {
        let rules = self.apps.get(app)?.rules.clone()?;
        let target = self.target(host, path);
        Some(Matched {
            rules,
            is_default_host: self.named_by(host).as_ref() == Some(app),
            route_bytes: target.map_or(0, |it| it.path.trim_end_matches('/').len()),
        })
    }

    /// The app that serves as `NAME.DOMAIN`.
    fn named_by(&self, host: &str) -> Option<Name> {
        let name = Name(
            host.strip_suffix(self.domain.as_deref()?)?
                .strip_suffix('.')?
                .to_owned(),
        );
        self.apps.get(&name)?.routes.has_address.then_some(name)
    }

    pub(crate) fn has_host(&self, host: &str) -> bool {
        self.hosts.contains_key(host) || self.named_by(host).is_some()
    }

    fn options(app: &Entry, (host, path): (&str, &str), headers: &HeaderMap) -> Options {
        let copies = app.upstreams.len();
        let all = app.options.iter().enumerate();
        let all = all.filter(|(_, (route, _))| {
            (route.host.is_empty() || route.host == host) && covers(&route.path, path)
        });
        let all = all.map(|(place, (_, options))| (place, options));
        let rate = all
            .clone()
            .find_map(|(option, it)| Some((option, it.requests_per_s?)));
        let needs_one_copy = || copies > 1 && STICKY.iter().any(|prefix| covers(prefix, path));
        Options {
            gauge: app
                .gauge
                .as_ref()
                .filter(|_| !app.is_health_check(path, headers))
                .cloned(),
            auth: app.auth.clone(),
            is_sticky: all
                .clone()
                .find_map(|(_, it)| it.sticky)
                .unwrap_or_else(needs_one_copy),
            https: HttpsOptions {
                redirect: all.clone().find_map(|(_, it)| it.https.redirect),
                hsts_s: all.clone().find_map(|(_, it)| it.https.hsts_s),
            },
            http2: all.clone().find_map(|(_, it)| it.http2),
            body_mib: all.clone().find_map(|(_, it)| it.body_mib).filter(|mib| *mib > 0),
            rate: rate.and_then(|(option, count)| {
                Some(Rate {
                    option,
                    per_s: NonZeroU32::new(count)?,
                })
            }),
        }
    }

    fn of_app(&self, app: &Name, place: (&str, &str), headers: &HeaderMap) -> RouteMatch {
        let Some(entry) = self.apps.get(app) else {
            return RouteMatch::Nothing;
        };
        let copies = &entry.upstreams;
        let options = Table::options(entry, place, headers);
        let earlier = options
            .is_sticky
            .then(|| headers::earlier_copy(headers, app))
            .flatten();
        let earlier = earlier.and_then(|earlier| {
            copies
                .iter()
                .find(|copy| copy.key().1 == earlier && !copy.is_out_of_reach())
        });
        match earlier.or_else(|| least_busy(copies)) {
            Some(upstream) => RouteMatch::Upstream(Arc::clone(upstream), options),
            None if entry.routes.availability.is_dormant() => RouteMatch::Dormant(app.clone(), options),
            None if entry.routes.availability == Availability::Replaced => RouteMatch::Awaited(app.clone()),
            None => RouteMatch::Unavailable {
                app: app.clone(),
                why: "no replica is available; the app is stopped, restarting, or not deployed yet",
            },
        }
    }
}

/// The instance with the fewest requests under way, preferring those that were reachable lately. A local one wins a tie.
fn least_busy(copies: &[Arc<Upstream>]) -> Option<&Arc<Upstream>> {
    // Otherwise all requests of a quiet app would go to the same instance.
    static TURN: AtomicUsize = AtomicUsize::new(0);
    let first = match copies.len() {
        0 | 1 => return copies.first(),
        count => TURN.fetch_add(1, Ordering::Relaxed) % count,
    };
    let (before, after) = copies.split_at(first);
    let in_turn = after.iter().chain(before).take(COMPARED_MAX);
    in_turn.min_by_key(|upstream| (upstream.is_avoided(), upstream.in_flight(), !upstream.is_local))
}

/// The key of an app's active instance.
pub(crate) fn key(app: &Name, active: &Active) -> Key {
    (app.clone(), active.ordinal, active.since)
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_statemachine::deployments::releases;

    fn active(port: u16) -> Active {
        Active {
            process_name: Default::default(),
            release: releases::Number(1),
            ordinal: Ordinal(1),
            node: NodeId(1),
            address: "127.0.0.1".into(),
            port,
            protocol: Protocol::Http,
            routes: Vec::new(),
            since: Revision(5),
        }
    }

    #[test]
    fn a_local_replica_is_preferred_while_it_is_no_busier() {
        let app = Name("web".into());
        let replicas = [(1, false), (2, true), (3, false)];
        let replicas =
            replicas.map(|(port, is_local)| Arc::new(Upstream::new(&app, &active(port), is_local)));
        let chosen = || least_busy(&replicas).map(|it| it.port());
        assert_eq!([chosen(), chosen(), chosen()], [Some(2); 3]);
        let _busy = (replicas[1].enter(), replicas[0].enter());
        assert_eq!(chosen(), Some(3));
    }

    #[test]
    fn longest_prefix_of_whole_segments_wins() {
        let route = |host: &str, path: &str| Route {
            host: host.into(),
            path: path.into(),
        };
        let serving = |port, path, declared: &[&str]| AppRoutes {
            replicas: vec![active(port)],
            availability: Availability::Serving,
            has_address: true,
            declared: declared.iter().map(|path| route("h", path)).collect(),
            released: [route("h", path)].into(),
            ..AppRoutes::default()
        };
        let stopped = AppRoutes {
            has_address: true,
            ..AppRoutes::default()
        };
        let apps = [
            ("a", serving(1, "/", &["/", "/new"])),
            ("b", serving(2, "/api", &["/api"])),
            ("stopped", stopped),
        ];
        let apps = apps.map(|(name, app)| (Name(name.into()), Arc::new(app)));
        let routing = Routing {
            apps: Arc::new(apps.into()),
            ..Routing::default()
        };
        let mut table = Table::default();
        table.update(&routing, Some("apps.test".into()), (NodeId(1), &Meter::default()));
        let port = |host: &str, path: &str| match table.find(host, path, &HeaderMap::new()) {
            RouteMatch::Upstream(upstream, _) => Some(upstream.port()),
            _ => None,
        };
        assert_eq!(port("h", "/"), Some(1));
        assert_eq!(port("h", "/apis"), Some(1));
        assert_eq!(port("h", "/api"), Some(2));
        assert_eq!(port("h", "/api/x"), Some(2));
        assert_eq!(port("b.apps.test", "/"), Some(2));
        assert_eq!(port("bapps.test", "/"), None);
        assert_eq!(port("c.apps.test", "/"), None);
        assert!(matches!(
            table.find("h", "/new", &HeaderMap::new()),
            RouteMatch::Unavailable { .. }
        ));
        assert!(matches!(
            table.find("stopped.apps.test", "/", &HeaderMap::new()),
            RouteMatch::Unavailable { .. }
        ));
        assert!(matches!(
            table.find("x", "/", &HeaderMap::new()),
            RouteMatch::Nothing
        ));
    }
}
