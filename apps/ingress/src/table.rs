//! The routing table of one node: a snapshot of what the log says, never changed once it is made.

use crate::headers;
use crate::load::{Gauge, Meter};
use crate::rates::Rate;
use crate::routes::Routing;
use crate::sign_in::Rules;
use crate::upstream::Upstream;
use http::{HeaderMap, header};
use onward_statemachine::Revision;
use onward_statemachine::deployments::apps::{HttpsOptions, Name, Protocol, Route, RouteOptions};
use onward_statemachine::deployments::instances::{Active, AppRoutes, Availability, Ordinal};
use std::collections::{BTreeMap, HashMap, HashSet};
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
#[derive(Default)]
pub(crate) struct Table {
    /// The last change to deployments that it shows.
    pub(crate) revision: Revision,
    /// By host, longest path prefix first.
    hosts: HashMap<String, Vec<(String, Target)>>,
    apps: HashMap<Name, Arc<Entry>>,
    /// The domain below which every app has a name.
    domain: Option<String>,
}

/// One app. Tables share it for as long as it does not change.
pub(crate) struct Entry {
    routes: Arc<AppRoutes>,
    /// Its active HTTP instances.
    pub(crate) upstreams: Vec<Arc<Upstream>>,
    /// The narrowest first.
    options: Vec<(Route, RouteOptions)>,
    auth: Option<Arc<Rules>>,
    gauge: Option<Arc<Gauge>>,
}

#[derive(Debug, Clone)]
struct Target {
    app: Name,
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
    fn new(app: &Name, routes: &Arc<AppRoutes>, old: Option<&Arc<Entry>>, meter: &Meter) -> Self {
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
            None => Arc::new(Upstream::new(app, active)),
        });
        let mut options = Vec::from_iter(routes.options.clone());
        options.sort_by_key(|(route, _)| std::cmp::Reverse((route.path.len(), route.host.len())));
        Entry {
            upstreams: upstreams.collect(),
            options,
            auth: (!routes.auth.is_empty()).then(|| Arc::new(Rules::new(routes.auth.clone()))),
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
    pub(crate) fn new(routing: &Routing, domain: Option<String>, old: &Table, meter: &Meter) -> Self {
        let mut apps = HashMap::new();
        let mut routes = BTreeMap::new();
        for (name, app) in routing.apps.iter() {
            let entry = match old.apps.get(name) {
                Some(entry) if Arc::ptr_eq(&entry.routes, app) => Arc::clone(entry),
                other => Arc::new(Entry::new(name, app, other, meter)),
            };
            apps.insert(name.clone(), entry);
            // A declaration takes a route from the release of another app.
            for route in &app.released {
                routes.entry(route).or_insert((name, true));
            }
            routes.extend(
                app.declared
                    .iter()
                    .map(|route| (route, (name, app.released.contains(route)))),
            );
        }
        let mut hosts: HashMap<String, Vec<(String, Target)>> = HashMap::new();
        for (route, (app, released)) in routes {
            let target = Target {
                app: app.clone(),
                released,
            };
            hosts
                .entry(route.host.clone())
                .or_default()
                .push((route.path.clone(), target));
        }
        for prefixes in hosts.values_mut() {
            prefixes.sort_by_key(|(path, _)| std::cmp::Reverse(path.len()));
        }
        Table {
            revision: routing.revision,
            hosts,
            apps,
            domain,
        }
    }

    pub(crate) fn upstreams(&self, app: &Name) -> &[Arc<Upstream>] {
        self.apps.get(app).map_or(&[], |entry| &entry.upstreams)
    }

    /// The upstreams of this table that `new` does not have.
    pub(crate) fn dropped_in(&self, new: &Table) -> Vec<Arc<Upstream>> {
        let mut dropped = Vec::new();
        for (app, entry) in &self.apps {
            if new.apps.get(app).is_none_or(|new| !Arc::ptr_eq(entry, new)) {
                let kept: HashSet<_> = new.upstreams(app).iter().map(Arc::as_ptr).collect();
                dropped.extend(
                    entry
                        .upstreams
                        .iter()
                        .filter(|it| !kept.contains(&Arc::as_ptr(it)))
                        .cloned(),
                );
            }
        }
        dropped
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
        let routed = self
            .hosts
            .get(host)
            .and_then(|prefixes| prefixes.iter().find(|(prefix, _)| covers(prefix, path)));
        if let Some((_, target)) = routed {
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

/// The instance with the fewest requests under way, preferring those that were reachable lately.
fn least_busy(copies: &[Arc<Upstream>]) -> Option<&Arc<Upstream>> {
    // Otherwise all requests of a quiet app would go to the same instance.
    static TURN: AtomicUsize = AtomicUsize::new(0);
    let first = match copies.len() {
        0 | 1 => return copies.first(),
        count => TURN.fetch_add(1, Ordering::Relaxed) % count,
    };
    let (before, after) = copies.split_at(first);
    let in_turn = after.iter().chain(before).take(COMPARED_MAX);
    in_turn.min_by_key(|upstream| (upstream.is_avoided(), upstream.in_flight()))
}

/// The key of an app's active instance.
pub(crate) fn key(app: &Name, active: &Active) -> Key {
    (app.clone(), active.ordinal, active.since)
}

/// Whether a path prefix of whole segments covers a path.
pub(crate) fn covers(prefix: &str, path: &str) -> bool {
    match path.strip_prefix(prefix) {
        Some(rest) => prefix.ends_with('/') || rest.is_empty() || rest.starts_with('/'),
        None => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_statemachine::NodeId;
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
        let table = Table::new(
            &routing,
            Some("apps.test".into()),
            &Table::default(),
            &Meter::default(),
        );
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
