//! Refuses the ingress rules that are invalid, or that visitors could bypass.
//!
//! Texts that this file puts into refusals are frozen: see `compat::wording`.

use super::{ANY, Clients, IngressRule, IngressRules, PAGE_BYTES_MAX, RedirectTarget, network};
use crate::deployments::apps::container::refuse;
use crate::deployments::apps::validate::check_route;
use crate::deployments::apps::{PATH_BYTES_MAX, Protocol, ROUTES_MAX, Refusal, Route, Spec, auth};
use ipnet::IpNet;
use std::collections::BTreeSet;

/// The maximum size of all rules of an app. Every node with an ingress keeps them in memory.
const RULES_BYTES_MAX: usize = 128 << 10;
const HEADER_BYTES_MAX: usize = 8 << 10;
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

pub(in crate::deployments::apps) fn check(spec: &Spec) -> Result<(), Refusal> {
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
    // Only in a container can a published port point to anything but the app's HTTP server.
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

impl Clients {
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
