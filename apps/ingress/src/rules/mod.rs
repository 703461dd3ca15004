//! The ingress rules of one app, and the ones that apply to a request.

mod guard;
mod passwords;

pub(crate) use guard::Origin;
pub(crate) use passwords::Passwords;

use crate::paths::{self, canonical, covers};
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue};
use ipnet::IpNet;
use onward_statemachine::deployments::apps::{IngressRule, Route};
use onward_statemachine::deployments::instances::AppRoutes;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

pub(crate) struct AppRules {
    /// The narrowest first.
    rules: Vec<Rule>,
    /// The app's hosts that have restrictions of their own.
    restricted_hosts: BTreeSet<String>,
    /// Whether the spelling of a path could decide who gets in.
    guards_paths: bool,
}

struct Rule {
    route: Route,
    canonical: String,
    declared: IngressRule,
    /// `None` for everybody, and for a rule without `allow_from`.
    allowed: Option<Vec<IpNet>>,
    /// Who gets past its maintenance; `None` for everybody.
    exempt: Option<Vec<IpNet>>,
    /// `None` removes a header.
    headers: Vec<(HeaderName, Option<HeaderValue>)>,
    maintenance_page: Option<Bytes>,
    error_page: Option<Bytes>,
}

/// The rules of the app that a request has matched.
pub(crate) struct Matched {
    pub(crate) rules: Arc<AppRules>,
    /// Whether the request is for `NAME.DOMAIN`.
    pub(crate) is_default_host: bool,
    /// The length of the route's path, without a final slash.
    pub(crate) route_bytes: usize,
}

/// The rules, applied to one request.
pub(crate) struct RequestRules<'a> {
    matched: &'a Matched,
    host: &'a str,
    path: &'a str,
}

/// The path has dot segments, with which it could leave the prefix that a rule exempts.
#[derive(Debug)]
struct AmbiguousPath;

fn contains(networks: Option<&[IpNet]>, client: Option<IpAddr>) -> bool {
    networks.is_none_or(|all| client.is_some_and(|client| all.iter().any(|it| it.contains(&client))))
}

impl Rule {
    fn new(route: &Route, declared: &IngressRule) -> Self {
        let set = declared.headers.iter().filter_map(|(name, value)| {
            Some((
                name.parse().ok()?,
                Some(HeaderValue::from_bytes(value.as_bytes()).ok()?),
            ))
        });
        let removed = declared.remove_headers.iter();
        let removed = removed.filter_map(|name| Some((name.parse().ok()?, None)));
        let mut declared_without_pages = declared.clone();
        Rule {
            route: route.clone(),
            canonical: canonical(&route.path).unwrap_or_default(),
            allowed: declared.allow_from.as_ref().and_then(|it| it.networks()),
            exempt: declared
                .maintenance
                .as_ref()
                .and_then(|it| it.allow_from.networks()),
            headers: set.chain(removed).collect(),
            maintenance_page: declared_without_pages.maintenance_page.take().map(Bytes::from),
            error_page: declared_without_pages.error_page.take().map(Bytes::from),
            declared: declared_without_pages,
        }
    }

    fn has_host(&self, host: &str) -> bool {
        self.route.host.is_empty() || self.route.host == host
    }

    /// The length of its path, without a final slash.
    fn prefix_bytes(&self) -> usize {
        self.route.path.trim_end_matches('/').len()
    }
}

impl AppRules {
    pub(crate) fn new(app: &AppRoutes) -> Self {
        let mut rules = Vec::from_iter(app.ingress.iter().map(|(route, rule)| Rule::new(route, rule)));
        rules.sort_by_key(|rule| std::cmp::Reverse((rule.route.path.len(), rule.route.host.len())));
        let is_own = |host: &String| {
            app.declared
                .iter()
                .chain(&app.released)
                .any(|it| it.host == *host)
        };
        let restricted = rules.iter().filter(|rule| rule.declared.restricts());
        let guards = |rule: &Rule| rule.declared.declares_access() || rule.declared.maintenance.is_some();
        AppRules {
            restricted_hosts: restricted
                .map(|rule| rule.route.host.clone())
                .filter(is_own)
                .collect(),
            guards_paths: rules.iter().any(|rule| rule.route.path != "/" && guards(rule)),
            rules,
        }
    }
}

impl Matched {
    pub(crate) fn at<'a>(&'a self, host: &'a str, path: &'a str) -> RequestRules<'a> {
        RequestRules {
            matched: self,
            host,
            path,
        }
    }
}

impl<'a> RequestRules<'a> {
    /// The rules for the path as it is written, the narrowest first.
    fn literal(&self) -> impl DoubleEndedIterator<Item = &'a Rule> {
        let all = self.matched.rules.rules.iter();
        all.filter(|rule| rule.has_host(self.host) && covers(&rule.route.path, self.path))
    }

    /// The [binding](paths::binding) rules with an option, on each of `hosts`.
    fn binding(
        &self,
        hosts: impl IntoIterator<Item = &'a str>,
        has_option: fn(&IngressRule) -> bool,
    ) -> Result<Vec<&'a Rule>, AmbiguousPath> {
        let app = &*self.matched.rules;
        let canonical = if app.guards_paths {
            canonical(self.path).ok_or(AmbiguousPath)?
        } else {
            String::new()
        };
        let on_host = |host| {
            let rules = app
                .rules
                .iter()
                .filter(|it| it.has_host(host) && has_option(&it.declared));
            paths::binding(
                rules.map(|it| (it, &*it.route.path, &*it.canonical)),
                self.path,
                &canonical,
            )
        };
        Ok(hosts.into_iter().flat_map(on_host).collect())
    }

    /// As [`RequestRules::binding`]. The default hostname reaches the same app as the others, so it has all of their restrictions.
    fn restricting(&self, has_option: fn(&IngressRule) -> bool) -> Result<Vec<&'a Rule>, AmbiguousPath> {
        let others = self.matched.rules.restricted_hosts.iter().map(String::as_str);
        let others = others.filter(|_| self.matched.is_default_host);
        self.binding(others.chain([self.host]), has_option)
    }

    pub(crate) fn error_page(&self) -> Option<Bytes> {
        self.literal().find_map(|rule| rule.error_page.clone())
    }

    pub(crate) fn compresses(&self) -> bool {
        self.literal().find_map(|rule| rule.declared.compress) == Some(true)
    }

    /// The rule that serves the path from a directory, and the path within that directory.
    pub(crate) fn served(&self) -> Option<(&'a Route, &'a str)> {
        let rule = self.literal().find(|rule| rule.declared.serve.is_some())?;
        Some((&rule.route, &self.path[rule.prefix_bytes()..]))
    }

    /// The prefix to strip, and the rest of the path.
    pub(crate) fn stripped(&self) -> Option<(&'a str, &'a str)> {
        let rule = self.literal().find(|rule| rule.declared.strip_prefix.is_some())?;
        let bytes = rule.prefix_bytes().max(self.matched.route_bytes);
        (rule.declared.strip_prefix == Some(true) && bytes > 0).then(|| self.path.split_at(bytes))
    }

    pub(crate) fn change_headers(&self, headers: &mut HeaderMap) {
        for (name, value) in self.literal().rev().flat_map(|rule| &rule.headers) {
            match value {
                Some(value) => headers.insert(name, value.clone()),
                None => headers.remove(name),
            };
        }
    }
}
