//! Ingress rules: who may reach an app, and what the ingress does in front of it, by host and path.
//!
//! Texts that this file puts into refusals are frozen: see `compat::wording`.

use super::container::refuse;
use super::validate::check_route;
use super::{Name, PATH_BYTES_MAX, Protocol, ROUTES_MAX, Refusal, Route, Spec, auth};
use crate::core::{Fault, Table, Txn, View};
use crate::keys;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// The maximum size of a maintenance or error page.
pub const PAGE_BYTES_MAX: usize = 32 << 10;
/// The maximum size of all rules of an app. Every node with an ingress keeps them in memory.
const RULES_BYTES_MAX: usize = 128 << 10;
const HEADER_BYTES_MAX: usize = 8 << 10;
/// The entry of `allow_from` that stands for all addresses.
const ANY: &str = "any";
/// These frame a response, or belong to one connection.
const RESERVED_HEADERS: [&str; 9] = [
    "connection",
    "content-encoding",
    "content-length",
    "content-range",
    "keep-alive",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

/// The restrictions of deleted apps whose data remains, as [`auth::RETAINED`] has their sign-in rules.
pub(super) const RETAINED: Table<Name, Vec<(Route, IngressRule)>> =
    Table::new(keys::RETAINED_RESTRICTIONS, "retained restrictions");

/// By host (empty for all hosts) and path.
pub type IngressRules = BTreeMap<Route, IngressRule>;

/// An option that a rule leaves out comes from the next wider rule.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct IngressRule {
    pub allow_from: Option<Clients>,
    /// The name of a secret in htpasswd format; empty for no password.
    pub basic_auth: Option<String>,
    /// See [`RedirectTarget`].
    pub redirect: Option<String>,
    pub redirect_status: Option<u16>,
    pub maintenance: Option<Maintenance>,
    pub maintenance_page: Option<String>,
    pub error_page: Option<String>,
    pub headers: BTreeMap<String, String>,
    pub remove_headers: BTreeSet<String>,
    pub strip_prefix: Option<bool>,
    pub compress: Option<bool>,
    /// A directory, by the path that the app knows it by.
    pub serve: Option<String>,
    /// Whether browsers may run the served files. By default, only those of the build.
    pub serve_active: Option<bool>,
}

/// Addresses and networks, as they were declared.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clients(pub Vec<String>);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Maintenance {
    /// Who still reaches the app.
    pub allow_from: Clients,
    pub retry_after_s: Option<u32>,
    pub message: Option<String>,
}

/// `https://example.com/docs`, `example.com` or `/docs`. A redirect keeps the parts of the request that it lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RedirectTarget<'a> {
    pub scheme: Option<&'a str>,
    /// The host, and a port if one was declared.
    pub authority: Option<&'a str>,
    /// Empty, or begins with a slash.
    pub path: &'a str,
}

impl<'a> RedirectTarget<'a> {
    pub fn parse(text: &'a str) -> Option<Self> {
        let (scheme, rest) = text
            .split_once("://")
            .map_or((None, text), |(scheme, rest)| (Some(scheme), rest));
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let (host, port) = authority.split_once(':').unwrap_or((authority, "1"));
        let is_host_byte = |byte: u8| byte.is_ascii_alphanumeric() || b".-".contains(&byte);
        let is_valid = (1..=PATH_BYTES_MAX).contains(&text.len())
            && scheme.is_none_or(|scheme| matches!(scheme, "http" | "https"))
            && (!host.is_empty() || text.starts_with('/'))
            && host.bytes().all(is_host_byte)
            && port.parse::<u16>().is_ok()
            && path.bytes().all(|byte| byte.is_ascii_graphic())
            && !path.contains(['?', '#', '*'])
            && !path.starts_with("//");
        is_valid.then_some(RedirectTarget {
            scheme,
            authority: Some(authority).filter(|it| !it.is_empty()),
            path,
        })
    }
}

fn network(entry: &str) -> Option<IpNet> {
    let single = || entry.parse::<IpAddr>().ok().map(|it| it.to_canonical().into());
    entry.parse::<IpNet>().ok().map(|it| it.trunc()).or_else(single)
}

impl Clients {
    /// `None` for everybody.
    pub fn networks(&self) -> Option<Vec<IpNet>> {
        (!self.is_everybody()).then(|| self.0.iter().filter_map(|entry| network(entry)).collect())
    }

    fn is_everybody(&self) -> bool {
        self.0.iter().any(|entry| entry == ANY)
    }

    fn check(&self) -> Result<(), String> {
        // A mistyped prefix length, as in `192.0.2.0/2`, would admit a large part of the internet.
        let mut networks = self.0.iter().filter_map(|entry| entry.parse::<IpNet>().ok());
        if let Some(network) = networks.find(|it| *it != it.trunc()) {
            return Err(format!(
                "`{network}` is not the start of a network; write `{}` for the whole network, or `{}` for one address",
                network.trunc(),
                network.addr()
            ));
        }
        match self.0.iter().find(|it| *it != ANY && network(it).is_none()) {
            Some(entry) => Err(format!(
                "cannot allow `{}`; expected an IP address, a network such as `10.0.0.0/8`, or `any`",
                entry.escape_debug()
            )),
            None if self.is_everybody() && self.0.len() > 1 => {
                Err("`any` cannot be combined with addresses".to_owned())
            }
            None => Ok(()),
        }
    }
}

impl IngressRule {
    pub fn limits_addresses(&self) -> bool {
        self.allow_from.as_ref().is_some_and(|it| !it.is_everybody())
    }

    pub fn password_secret(&self) -> Option<&str> {
        self.basic_auth.as_deref().filter(|name| !name.is_empty())
    }

    /// Whether it keeps somebody out, other than for maintenance.
    pub fn restricts(&self) -> bool {
        self.limits_addresses() || self.password_secret().is_some()
    }

    /// Whether it says who may get in, even if that is everybody.
    pub fn declares_access(&self) -> bool {
        self.allow_from.is_some() || self.basic_auth.is_some()
    }

    fn check(&self) -> Result<(), String> {
        if let Some(clients) = &self.allow_from {
            if clients.0.is_empty() {
                return Err("`allow_from` is empty; to allow everybody, set it to `any`".to_owned());
            }
            clients.check()?;
        }
        if let Some(target) = self.redirect.as_deref()
            && RedirectTarget::parse(target).is_none()
        {
            return Err(format!(
                "cannot redirect to `{}`; expected a target such as `example.com`, `https://example.com/docs` or `/docs`, \
                 without a query",
                target.escape_debug()
            ));
        }
        match self.redirect_status {
            Some(_) if self.redirect.is_none() => {
                return Err("`redirect_status` requires `redirect`".to_owned());
            }
            None | Some(301 | 302 | 303 | 307 | 308) => {}
            Some(_) => return Err("`redirect_status` must be 301, 302, 303, 307 or 308".to_owned()),
        }
        if let Some(maintenance) = &self.maintenance {
            maintenance.allow_from.check()?;
        }
        let mut pages = self.maintenance_page.iter().chain(&self.error_page);
        if pages.any(|page| page.trim().is_empty() || page.len() > PAGE_BYTES_MAX) {
            return Err(format!(
                "a page must not be blank, and can have at most {PAGE_BYTES_MAX} bytes"
            ));
        }
        self.check_headers()?;
        match self.serve.as_deref() {
            Some(_) if self.redirect.is_some() => {
                Err("`serve` cannot be combined with `redirect`".to_owned())
            }
            Some(directory) => check_directory(directory),
            None if self.serve_active.is_some() => Err("`serve_active` requires `serve`".to_owned()),
            None => Ok(()),
        }
    }

    fn check_headers(&self) -> Result<(), String> {
        let mut seen = BTreeSet::new();
        for name in self.headers.keys().chain(&self.remove_headers) {
            let is_token = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
            let lowercase = name.to_ascii_lowercase();
            if !(1..=128).contains(&name.len()) || !name.bytes().all(is_token) {
                return Err(format!("invalid header name `{}`", name.escape_debug()));
            }
            if RESERVED_HEADERS.contains(&lowercase.as_str()) {
                return Err(format!("the header `{name}` cannot be changed"));
            }
            if !seen.insert(lowercase) {
                return Err(format!("the header `{name}` is named twice"));
            }
        }
        let is_invalid = |value: &String| value.len() > HEADER_BYTES_MAX || value.contains(char::is_control);
        match self.headers.iter().find(|(_, value)| is_invalid(value)) {
            Some((name, _)) => Err(format!(
                "the value of the header `{name}` must be one line of at most {HEADER_BYTES_MAX} bytes"
            )),
            None => Ok(()),
        }
    }
}

fn check_directory(directory: &str) -> Result<(), String> {
    let mut parts = directory.split('/').filter(|part| !matches!(*part, "" | "."));
    let is_valid = directory.len() <= PATH_BYTES_MAX
        && !directory.contains(char::is_control)
        && parts.clone().all(|part| part != "..")
        && parts.next().is_some();
    if is_valid {
        return Ok(());
    }
    Err(format!(
        "cannot serve `{}`; expected a directory of the app, such as `media` or `$DATA_DIR/uploads`",
        directory.escape_debug()
    ))
}

impl Route {
    /// The key of a rule for all hosts and paths.
    pub fn everywhere() -> Route {
        Route {
            host: String::new(),
            path: "/".to_owned(),
        }
    }
}

/// The options of `rules` that say who may get in.
pub fn access_rules(rules: &IngressRules) -> IngressRules {
    let of_access = rules.iter().filter(|(_, rule)| rule.declares_access());
    let reduced = of_access.map(|(route, rule)| {
        let rule = IngressRule {
            allow_from: rule.allow_from.clone(),
            basic_auth: rule.basic_auth.clone(),
            ..IngressRule::default()
        };
        (route.clone(), rule)
    });
    reduced.collect()
}

/// The networks that may connect to an app's ports; `None` for all.
pub fn port_clients(rules: &IngressRules) -> Option<Vec<IpNet>> {
    rules.get(&Route::everywhere())?.allow_from.as_ref()?.networks()
}

impl Spec {
    /// Whether an ingress rule requires an address or a password.
    pub fn is_restricted(&self) -> bool {
        self.ingress.values().any(IngressRule::restricts)
    }

    /// Whether the app itself listens where other machines can reach it, so that its node has to filter packets.
    pub fn needs_port_filter(&self) -> bool {
        let is_direct = !self.container.options.udp_ports.is_empty() || self.is_tcp_process();
        is_direct && port_clients(&self.ingress).is_some()
    }

    /// Such a replica listens on its node's address, for clients that find it through DNS.
    pub fn is_tcp_process(&self) -> bool {
        self.protocol == Protocol::Tcp && !self.is_contained()
    }

    pub fn password_secrets(&self) -> impl Iterator<Item = &str> {
        self.ingress.values().filter_map(IngressRule::password_secret)
    }

    /// Adds the addresses and passwords of `rules`, unless the app says itself who may get in.
    pub fn inherit_access(&mut self, rules: &IngressRules) {
        if self.ingress.values().any(IngressRule::declares_access) {
            return;
        }
        for (route, rule) in access_rules(rules) {
            if self.protocol == Protocol::Tcp {
                if route == Route::everywhere() && rule.allow_from.is_some() {
                    self.ingress.entry(route).or_default().allow_from = rule.allow_from;
                }
            } else if route.host.is_empty() || has_host(&self.routes, &route.host) {
                let own = self.ingress.entry(route).or_default();
                (own.allow_from, own.basic_auth) = (rule.allow_from, rule.basic_auth);
            } else {
                restrict_all_hosts(&mut self.ingress, &route, rule);
            }
        }
    }

    /// For a rollback: the restrictions of the hosts that the app loses apply to all hosts instead.
    pub(crate) fn keep_restrictions_of(&mut self, before: &Spec) {
        for (route, rule) in &before.ingress {
            if before.has_host(&route.host) && !self.has_host(&route.host) {
                self.ingress.remove(route);
                restrict_all_hosts(&mut self.ingress, route, rule.clone());
            }
        }
    }

    /// Whether the ingress sends all requests of a route elsewhere.
    pub fn redirects(&self, route: &Route) -> bool {
        self.ingress
            .get(route)
            .is_some_and(|rule| rule.redirect.is_some())
    }

    /// Whether the app or one of its environments has a route with this host.
    pub fn has_host(&self, host: &str) -> bool {
        let mut environments = self.delivery.environments.values();
        has_host(&self.routes, host) || environments.any(|it| has_host(&it.routes, host))
    }

    /// The rules of an environment or a preview that has these routes.
    ///
    /// It has other hosts than the app, so a restriction of one of the app's hosts applies to all of them.
    pub(super) fn inherited_ingress(&self, routes: &[Route]) -> IngressRules {
        let mut rules = IngressRules::new();
        // The rules for all hosts come first.
        for (route, rule) in &self.ingress {
            let mut rule = rule.clone();
            if route.host.is_empty() {
                rule.maintenance = None;
                let target = rule.redirect.as_deref().and_then(RedirectTarget::parse);
                if target.is_some_and(|it| it.authority.is_some()) {
                    (rule.redirect, rule.redirect_status) = (None, None);
                }
            }
            if route.host.is_empty() || !has_host(&self.routes, &route.host) || has_host(routes, &route.host)
            {
                rules.insert(route.clone(), rule);
            } else {
                restrict_all_hosts(&mut rules, route, rule);
            }
        }
        rules.retain(|_, rule| *rule != IngressRule::default());
        rules
    }
}

fn has_host(routes: &[Route], host: &str) -> bool {
    routes.iter().any(|route| route.host == host)
}

/// Applies the restrictions of the rule for one host to all hosts, unless they have their own at that path.
fn restrict_all_hosts(rules: &mut IngressRules, route: &Route, rule: IngressRule) {
    if !rule.restricts() {
        return;
    }
    let any_host = Route {
        host: String::new(),
        path: route.path.clone(),
    };
    let wider = rules.entry(any_host).or_default();
    if rule.limits_addresses() && !wider.limits_addresses() {
        wider.allow_from.clone_from(&rule.allow_from);
    }
    if rule.password_secret().is_some() && wider.password_secret().is_none() {
        wider.basic_auth = rule.basic_auth;
    }
}

/// Retains the restrictions of an app that is being deleted, if its data remains.
pub(super) fn retain(txn: &mut Txn<'_>, app: &Name, spec: &Spec) -> Result<(), Fault> {
    if spec.is_restricted() && spec.delivery.parent.is_none() && auth::has_data(txn, app, spec)? {
        RETAINED.put(txn, app, &Vec::from_iter(access_rules(&spec.ingress)));
    }
    Ok(())
}

/// The restrictions of the deleted app whose data a new app would continue with.
pub(super) fn retained(view: &dyn View, app: &Name, spec: &Spec) -> Result<IngressRules, Fault> {
    match RETAINED.get(view, app)? {
        Some(rules) if auth::has_data(view, app, spec)? => Ok(IngressRules::from_iter(rules)),
        _ => Ok(IngressRules::new()),
    }
}

pub(super) fn check(spec: &Spec) -> Result<(), Refusal> {
    let rules = &spec.ingress;
    if rules.len() > ROUTES_MAX || crate::codec::encode(rules).len() > RULES_BYTES_MAX {
        let rule = format!("too large (maximum {ROUTES_MAX} rules and {RULES_BYTES_MAX} bytes)");
        return refuse("ingress", &rule);
    }
    for (route, rule) in rules {
        check_route(route, route.host.is_empty())?;
        if let Err(reason) = rule.check().and_then(|()| check_in_app(spec, route, rule)) {
            return refuse("ingress", &format!("the rule for `{route}`: {reason}"));
        }
    }
    Ok(())
}

fn redirects_to_itself(rules: &IngressRules, start: &Route) -> bool {
    let next = |route: &Route| {
        let target = RedirectTarget::parse(rules.get(route)?.redirect.as_deref()?)?;
        let host = target.authority.and_then(|it| it.split(':').next());
        let next = Route {
            host: host.unwrap_or(&route.host).to_ascii_lowercase(),
            path: format!("/{}", target.path.trim_matches('/')),
        };
        // The ingress does not redirect a request that is already at its target.
        (next != *route).then_some(next)
    };
    std::iter::successors(next(start), next)
        .take(rules.len())
        .any(|route| route == *start)
}

fn check_in_app(spec: &Spec, route: &Route, rule: &IngressRule) -> Result<(), String> {
    if route.path.contains('*') {
        return Err("wildcards are not supported; a path already covers everything below it".to_owned());
    }
    if route.path.split('/').any(|part| matches!(part, "." | "..")) {
        return Err("the path must not contain `.` or `..`".to_owned());
    }
    if redirects_to_itself(&spec.ingress, route) {
        return Err("other redirects lead back to it".to_owned());
    }
    let covers_ports = *route == Route::everywhere() && rule.password_secret().is_none();
    if spec.protocol == Protocol::Tcp {
        let only_addresses = IngressRule {
            allow_from: rule.allow_from.clone(),
            ..IngressRule::default()
        };
        if !covers_ports || *rule != only_addresses {
            return Err("the app's protocol is `tcp`, so it can only have `allow_from`, for `/`".to_owned());
        }
    }
    // Only in a container can a published port lead to anything but the app's HTTP server.
    let http_port = spec.container.port.filter(|_| spec.is_contained());
    let is_http = |target: Option<u16>| target.is_none() || http_port.is_none() || target == http_port;
    if let Some((port, _)) = spec.ports.iter().find(|(_, target)| is_http(**target))
        && rule.restricts()
        && !covers_ports
    {
        return Err(format!(
            "the published port {port} would bypass it, because only `allow_from` for `/` covers ports; remove the port, or \
             set `port` if the container serves HTTP on another one"
        ));
    }
    if rule.serve.is_some() && spec.site.is_some() {
        return Err("a static site already serves its files, so it cannot have `serve`".to_owned());
    }
    if rule.strip_prefix == Some(true) {
        let restricted = spec.ingress.iter().filter(|(_, it)| it.restricts());
        let signed_in = spec.auth.iter().filter(|(_, it)| it.mode != auth::AuthMode::Off);
        let mut protected = restricted.map(|it| it.0).chain(signed_in.map(|it| it.0));
        if let Some(other) = protected.find(|it| it.path != "/") {
            return Err(format!(
                "with `strip_prefix`, several URLs lead to each page, so visitors could bypass the rule for `{other}`; protect \
                 `/` instead, and exempt the public paths"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::Source;
    use super::*;

    fn route(place: &str) -> Route {
        let (host, path) = place.split_at(place.find('/').expect("has a path"));
        Route {
            host: host.to_owned(),
            path: path.to_owned(),
        }
    }

    fn app(rules: &[(&str, serde_json::Value)]) -> Spec {
        let mut spec = Spec::of(Source::of_pushes(&Name("shop".to_owned()), "main"));
        spec.routes = vec![route("admin.example/"), route("shop.example/")];
        for (place, rule) in rules {
            let mut rule = rule.clone();
            for collection in [("headers", "{}"), ("remove_headers", "[]")] {
                if rule[collection.0].is_null() {
                    rule[collection.0] = collection.1.parse().expect("is JSON");
                }
            }
            spec.ingress
                .insert(route(place), serde_json::from_value(rule).expect("is a rule"));
        }
        spec
    }

    #[test]
    fn rules_that_cannot_be_enforced_are_refused() {
        use serde_json::json;
        let password = || json!({"basic_auth": "users"});
        let refusal = |spec: &Spec| check(spec).expect_err("is refused").to_string();
        for (place, rule, expected) in [
            ("/", json!({"allow_from": []}), "is empty"),
            ("/", json!({"allow_from": ["office"]}), "cannot allow `office`"),
            ("/", json!({"allow_from": ["any", "::1"]}), "cannot be combined"),
            ("/", json!({"allow_from": ["192.0.2.0/2"]}), "write `192.0.0.0/2`"),
            ("/admin/*", password(), "wildcards"),
            ("/a/../b", password(), "must not contain"),
            ("/", json!({"redirect": "//example.com"}), "cannot redirect"),
            ("/", json!({"redirect": "javascript://x"}), "cannot redirect"),
            ("/", json!({"redirect": "/a?b"}), "cannot redirect"),
            (
                "/",
                json!({"headers": {"Content-Length": "0"}}),
                "cannot be changed",
            ),
            ("/", json!({"headers": {"A": "b\r\nC: d"}}), "one line"),
            ("/m", json!({"serve": "../other"}), "cannot serve"),
            ("/m", json!({"serve": "."}), "cannot serve"),
        ] {
            let text = refusal(&app(&[(place, rule)]));
            assert!(text.contains(expected), "{text}");
        }
        let (there, back) = (
            json!({"redirect": "b.example"}),
            json!({"redirect": "https://a.example/"}),
        );
        assert!(refusal(&app(&[("a.example/", there), ("b.example/", back)])).contains("lead back"));
        let stripping = app(&[("/api", json!({"strip_prefix": true})), ("/admin", password())]);
        assert!(refusal(&stripping).contains("could bypass the rule for `/admin`"));

        let mut published = app(&[("/", json!({"allow_from": ["10.0.0.0/8"]}))]);
        published.ports.insert(8000, None);
        assert_eq!(check(&published), Ok(()));
        assert_eq!(
            port_clients(&published.ingress),
            Some(vec!["10.0.0.0/8".parse().unwrap()])
        );
        published.ingress = app(&[("/", password())]).ingress;
        assert!(refusal(&published).contains("port 8000 would bypass"));
    }

    #[test]
    fn a_rollback_keeps_redirected_hosts_and_the_restrictions_of_a_host_that_it_removes() {
        use serde_json::json;
        let (office, redirect) = (
            json!({"allow_from": ["10.0.0.0/8"]}),
            json!({"redirect": "old.example"}),
        );
        let declared = app(&[
            ("admin.example/", office.clone()),
            ("shop.example/", redirect.clone()),
        ]);
        let mut released = app(&[]);
        released.routes = vec![route("old.example/")];
        let restored = released.to_declaration(&declared);
        assert_eq!(restored.routes, [route("old.example/"), route("shop.example/")]);
        assert_eq!(
            restored.ingress,
            app(&[("/", office), ("shop.example/", redirect)]).ingress
        );
    }

    #[test]
    fn a_preview_inherits_restrictions_but_neither_maintenance_nor_the_canonical_host() {
        use serde_json::json;
        let office = || json!({"allow_from": ["10.0.0.0/8"]});
        let staging = || json!({"basic_auth": "staging"});
        let parent = app(&[
            (
                "/",
                json!({"redirect": "shop.example", "maintenance": {"allow_from": []}}),
            ),
            ("/old", json!({"redirect": "/new"})),
            ("admin.example/", office()),
            ("staging.example/", staging()),
        ]);
        let expected = app(&[
            ("/", office()),
            ("/old", json!({"redirect": "/new"})),
            ("staging.example/", staging()),
        ]);
        assert_eq!(parent.inherited_ingress(&[]), expected.ingress);
    }
}
