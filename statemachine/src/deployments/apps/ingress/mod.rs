//! Ingress rules: who may reach an app, and what the ingress does in front of it, by host and path.

mod former;
mod inherit;
pub(super) mod scope;
#[cfg(test)]
mod tests;
mod validate;

pub(crate) use former::FormerHosts;
pub(super) use former::{FORMER_HOSTS, record};
pub(super) use inherit::{RETAINED, retain, retained};
pub(super) use validate::check;

use super::{PATH_BYTES_MAX, Protocol, Route, Spec};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// The maximum size of a maintenance or error page.
pub const PAGE_BYTES_MAX: usize = 32 << 10;
/// The entry of `allow_from` that stands for all addresses.
const ANY: &str = "any";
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
    /// Whether browsers may run the served files. By default, they may run only the build's files.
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

    /// Whether the ingress sends all requests of a route elsewhere.
    pub fn redirects(&self, route: &Route) -> bool {
        self.ingress
            .get(route)
            .is_some_and(|rule| rule.redirect.is_some())
    }

    /// The hosts of the routes of the app and its environments.
    fn hosts(&self) -> impl Iterator<Item = &str> {
        let of_environments = self.delivery.environments.values().flat_map(|it| &it.routes);
        self.routes
            .iter()
            .chain(of_environments)
            .map(|it| it.host.as_str())
    }

    /// Whether the app or one of its environments has a route with this host.
    pub fn has_host(&self, host: &str) -> bool {
        self.hosts().any(|it| it == host)
    }
}

fn has_host(routes: &[Route], host: &str) -> bool {
    routes.iter().any(|route| route.host == host)
}
