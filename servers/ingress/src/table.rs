//! The routing table of one node: a snapshot of what the log says, never changed once it is made.

use crate::headers;
use crate::rates::Rate;
use crate::sign_in::Rules;
use crate::upstream::Upstream;
use http::HeaderMap;
use onward_statemachine::Revision;
use onward_statemachine::deployments::apps::{HttpsOptions, Name, Protocol, Route, RouteOptions};
use onward_statemachine::deployments::instances::{Active, Ordinal, Routing};
use std::collections::{BTreeSet, HashMap};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The paths of protocols that work only where each client stays with one copy.
const STICKY: [&str; 2] = ["/socket.io", "/engine.io"];

/// The identity of an instance in the ingress.
pub(crate) type Key = (Name, Ordinal, Revision);

/// Where requests go, as of one revision.
#[derive(Default)]
pub(crate) struct Table {
    /// The last change to deployments that it shows.
    pub(crate) revision: Revision,
    /// By host, longest path prefix first.
    hosts: HashMap<String, Vec<(String, Target)>>,
    /// Active HTTP instances by app, for `NAME.DOMAIN`.
    upstreams: HashMap<Name, Vec<Arc<Upstream>>>,
    /// Apps without an upstream whose next instance is about to start.
    replaced: BTreeSet<Name>,
    /// The other HTTP apps without an upstream, whose `NAME.DOMAIN` answers 503.
    unavailable: BTreeSet<Name>,
    /// By app, the narrowest first.
    options: HashMap<Name, Vec<(Route, RouteOptions)>>,
    auth: HashMap<Name, Arc<Rules>>,
    /// The domain below which every app has a name.
    domain: Option<String>,
}

#[derive(Debug, Clone)]
struct Target {
    app: Name,
    released: bool,
}

/// How a request is treated.
#[derive(Debug)]
pub(crate) struct Options {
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
    /// No route.
    Nothing,
}

impl RouteMatch {
    pub(crate) fn app(&self) -> Option<&Name> {
        match self {
            RouteMatch::Upstream(upstream, _) => Some(upstream.app()),
            RouteMatch::Unavailable { app, .. } | RouteMatch::Awaited(app) => Some(app),
            RouteMatch::Nothing => None,
        }
    }
}

impl Table {
    /// The table of a routing, taking over from `known` the upstreams that stay.
    pub(crate) fn new(routing: Routing, domain: Option<String>, known: &HashMap<Key, Arc<Upstream>>) -> Self {
        let Routing {
            revision,
            routes,
            active,
            replaced,
            unavailable,
            options,
            auth,
        } = routing;
        let options = options.into_iter().map(|(app, all)| {
            let mut all = Vec::from_iter(all);
            all.sort_by_key(|(route, _)| std::cmp::Reverse((route.path.len(), route.host.len())));
            (app, all)
        });
        let upstreams = active
            .into_iter()
            .filter_map(|(app, copies)| {
                let copies = copies.iter().filter(|active| active.protocol == Protocol::Http);
                let copies = copies.map(|active| match known.get(&key(&app, active)) {
                    Some(upstream) => Arc::clone(upstream),
                    None => Arc::new(Upstream::new(&app, active)),
                });
                let copies: Vec<_> = copies.collect();
                (!copies.is_empty()).then_some((app, copies))
            })
            .collect();
        let mut hosts: HashMap<String, Vec<(String, Target)>> = HashMap::new();
        for (route, target) in routes {
            let target = Target {
                app: target.app,
                released: target.released,
            };
            hosts.entry(route.host).or_default().push((route.path, target));
        }
        for prefixes in hosts.values_mut() {
            prefixes.sort_by_key(|(path, _)| std::cmp::Reverse(path.len()));
        }
        Table {
            revision,
            hosts,
            upstreams,
            replaced,
            unavailable,
            options: options.collect(),
            auth: auth
                .into_iter()
                .map(|(app, rules)| (app, Arc::new(Rules::new(rules))))
                .collect(),
            domain,
        }
    }

    /// The upstreams of this table.
    pub(crate) fn upstreams(&self) -> impl Iterator<Item = &Arc<Upstream>> {
        self.upstreams.values().flatten()
    }

    /// Whether the next instance of an app waits for the end of the last one.
    pub(crate) fn awaits(&self, app: &Name) -> bool {
        self.replaced.contains(app)
    }

    /// Where a request for `path` on `host` (lower case, no port) goes.
    pub(crate) fn find(&self, host: &str, path: &str, headers: &HeaderMap) -> RouteMatch {
        let routed = self
            .hosts
            .get(host)
            .and_then(|prefixes| prefixes.iter().find(|(prefix, _)| covers(prefix, path)));
        if let Some((_, target)) = routed {
            if !target.released && self.upstreams.contains_key(&target.app) {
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
        let is_known = self.upstreams.contains_key(&name)
            || self.replaced.contains(&name)
            || self.unavailable.contains(&name);
        is_known.then_some(name)
    }

    pub(crate) fn has_host(&self, host: &str) -> bool {
        self.hosts.contains_key(host) || self.named_by(host).is_some()
    }

    fn options(&self, app: &Name, (host, path): (&str, &str), copies: usize) -> Options {
        let all = self.options.get(app).into_iter().flatten().enumerate();
        let all = all.filter(|(_, (route, _))| {
            (route.host.is_empty() || route.host == host) && covers(&route.path, path)
        });
        let all = all.map(|(place, (_, options))| (place, options));
        let rate = all
            .clone()
            .find_map(|(option, it)| Some((option, it.requests_per_s?)));
        let needs_one_copy = || copies > 1 && STICKY.iter().any(|prefix| covers(prefix, path));
        Options {
            auth: self.auth.get(app).cloned(),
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
        let copies = self.upstreams.get(app).map_or(&[][..], Vec::as_slice);
        let options = self.options(app, place, copies.len());
        let earlier = options
            .is_sticky
            .then(|| headers::earlier_copy(headers, app))
            .flatten();
        let earlier = copies
            .iter()
            .find(|copy| Some(copy.key().1) == earlier && !copy.is_out_of_reach());
        match earlier.or_else(|| least_busy(copies)) {
            Some(upstream) => RouteMatch::Upstream(Arc::clone(upstream), options),
            None if self.replaced.contains(app) => RouteMatch::Awaited(app.clone()),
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
    let in_turn = after.iter().chain(before);
    in_turn.min_by_key(|upstream| (upstream.is_out_of_reach(), upstream.in_flight()))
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
    use onward_statemachine::deployments::{instances, releases};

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
        let target = |app: &str, released| instances::Target {
            app: Name(app.into()),
            released,
        };
        let mut routing = Routing::default();
        routing.routes.insert(route("h", "/"), target("a", true));
        routing.routes.insert(route("h", "/api"), target("b", true));
        routing.routes.insert(route("h", "/new"), target("a", false));
        routing.active.insert(Name("a".into()), vec![active(1)]);
        routing.active.insert(Name("b".into()), vec![active(2)]);
        routing.unavailable.insert(Name("stopped".into()));
        let table = Table::new(routing, Some("apps.test".into()), &HashMap::new());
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
