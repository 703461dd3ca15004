//! Converts the ingress rules of an app.

use super::parts::route_of;
use crate::convert::{Convert, ConvertFrom};
use crate::wire::Invalid;
use crate::wire::latest::apps::{IngressRule, Maintenance};
use onward_statemachine::deployments::apps::{self, Clients};
use std::collections::BTreeMap;

impl ConvertFrom<IngressRule> for apps::IngressRule {
    fn convert_from(rule: IngressRule) -> Self {
        apps::IngressRule {
            allow_from: rule.allow_from.map(Clients),
            maintenance: rule.maintenance.map(|it| apps::Maintenance {
                allow_from: Clients(it.allow_from),
                retry_after_s: it.retry_after_s,
                message: it.message,
            }),
            basic_auth: rule.basic_auth,
            redirect: rule.redirect,
            redirect_status: rule.redirect_status,
            maintenance_page: rule.maintenance_page,
            error_page: rule.error_page,
            headers: rule.headers,
            remove_headers: rule.remove_headers,
            strip_prefix: rule.strip_prefix,
            compress: rule.compress,
            serve: rule.serve,
            serve_active: rule.serve_active,
        }
    }
}

impl ConvertFrom<apps::IngressRule> for IngressRule {
    fn convert_from(rule: apps::IngressRule) -> Self {
        IngressRule {
            allow_from: rule.allow_from.map(|it| it.0),
            maintenance: rule.maintenance.map(|it| Maintenance {
                allow_from: it.allow_from.0,
                retry_after_s: it.retry_after_s,
                message: it.message,
            }),
            basic_auth: rule.basic_auth,
            redirect: rule.redirect,
            redirect_status: rule.redirect_status,
            maintenance_page: rule.maintenance_page,
            error_page: rule.error_page,
            headers: rule.headers,
            remove_headers: rule.remove_headers,
            strip_prefix: rule.strip_prefix,
            compress: rule.compress,
            serve: rule.serve,
            serve_active: rule.serve_active,
        }
    }
}

pub(super) fn to_log(rules: BTreeMap<String, IngressRule>) -> Result<apps::IngressRules, Invalid> {
    let mut converted = apps::IngressRules::new();
    for (key, rule) in rules
        .into_iter()
        .filter(|(_, rule)| *rule != IngressRule::default())
    {
        let key = IngressRule::normalize_key(&key);
        if converted.insert(route_of(&key), rule.convert()).is_some() {
            return Err(Invalid::new("ingress", format!("`{key}` has two rules")));
        }
    }
    Ok(converted)
}

pub(super) fn from_log(rules: apps::IngressRules) -> BTreeMap<String, IngressRule> {
    rules
        .into_iter()
        .map(|(route, rule)| (route.to_string(), rule.convert()))
        .collect()
}

/// Adds a route for each redirected host that has none. The route reserves the host, and gets it a certificate.
pub(crate) fn with_redirected_hosts(mut spec: apps::Spec) -> apps::Spec {
    let redirected = spec.ingress.iter().filter(|(route, rule)| {
        rule.redirect.is_some() && !route.host.is_empty() && !spec.has_host(&route.host)
    });
    let missing = Vec::from_iter(redirected.map(|(route, _)| route.clone()));
    spec.routes.extend(missing);
    spec.routes.sort();
    spec
}

/// The warning for a change that drops allowed addresses or a password without saying who may get in instead.
pub(super) fn opening_warning(app: &apps::Name, stored: &apps::Spec, spec: &apps::Spec) -> Option<String> {
    let none = apps::IngressRule::default();
    // A removed host keeps its rules.
    let is_removed = |host: &str| stored.has_host(host) && !spec.has_host(host);
    let mut rules = stored
        .ingress
        .iter()
        .filter(|(route, _)| !is_removed(&route.host));
    rules.find_map(|(route, before)| {
        let after = spec.ingress.get(route).unwrap_or(&none);
        let lost = if before.limits_addresses() && after.allow_from.is_none() {
            "allowed addresses"
        } else if before.password_secret().is_some() && after.basic_auth.is_none() {
            "password"
        } else {
            return None;
        };
        Some(format!("app `{app}` loses the {lost} for `{route}`"))
    })
}
