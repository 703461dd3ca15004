//! Refuses the ingress rules that no request would reach, because their owner would believe that they protect something, and the
//! changes of hosts that would drop a restriction unasked.
//!
//! Texts that this file puts into refusals are frozen: see `compat::wording`.

use super::{FormerHosts, IngressRules, has_host};
use crate::core::{Fault, Stop, View};
use crate::deployments::apps::hosts::Hosts;
use crate::deployments::apps::{IngressRule, Name, Refusal, Route, Spec, query};
use crate::deployments::{instances, releases};

fn refuse(route: &Route, reason: &str) -> Result<(), Stop<Refusal>> {
    Err(Stop::Refuse(Refusal::Container {
        field: "ingress".to_owned(),
        rule: format!("the rule for `{route}`: {reason}"),
    }))
}

pub(in crate::deployments::apps) fn check(
    view: &dyn View,
    hosts: &Hosts<'_>,
    name: &Name,
    stored: Option<&Spec>,
    spec: &Spec,
) -> Result<(), Stop<Refusal>> {
    if let Some(stored) = stored {
        check_lost_hosts(view, name, stored, spec)?;
        check_returning_hosts(view, name, stored, spec)?;
    }
    for (route, rule) in &spec.ingress {
        let before = stored.and_then(|it| it.ingress.get(route));
        let is_served =
            route.host.is_empty() || spec.has_host(&route.host) || hosts.app_above(&route.host).is_some();
        let may_stay = before == Some(rule) && stored.is_some_and(|it| !changes_hosts(it, spec, &route.host));
        if !is_served && !may_stay {
            let mut reason =
                "the app has no route with this host; correct the host, or add the route".to_owned();
            if let Some(stored) = stored.filter(|_| before.is_some()) {
                reason = match removal_flags(stored, spec, &route.host) {
                    // Removing the rule first would open the host.
                    Some(flags) => format!(
                        "the app would have no route with this host; to remove the host together with its rules, run \
                         `onward app set {name}{flags}`"
                    ),
                    None => {
                        "the app would have no route with this host; in the same change, move the rule to the new host, or \
                         remove it if the rules for all hosts should apply there"
                            .to_owned()
                    }
                };
            }
            return refuse(route, &reason);
        }
        let guards = |rule: &IngressRule| rule.restricts() || rule.maintenance.is_some();
        if guards(rule)
            && !before.is_some_and(guards)
            && let Some((other, owner)) = other_owner(view, name, spec, route)?
        {
            return refuse(
                route,
                &format!("app `{owner}` serves `{other}`; set the rule on that app"),
            );
        }
    }
    Ok(())
}

/// The flags of `onward app set` that remove a host and its rules; `None` if the change does more than that to the hosts.
fn removal_flags(stored: &Spec, spec: &Spec, host: &str) -> Option<String> {
    let mut flags = String::new();
    for route in stored.routes.iter().filter(|it| it.host == host) {
        flags += &format!(" --route {}-", route.to_string().trim_end_matches('/'));
    }
    for (name, environment) in &stored.delivery.environments {
        if has_host(&environment.routes, host) {
            if spec.delivery.environments.contains_key(name) {
                return None;
            }
            flags += &format!(" --unset environments.{name}");
        }
    }
    for route in stored.ingress.keys().filter(|it| it.host == host) {
        flags += &format!(" --unset ingress.{route}");
    }
    spec.hosts().all(|it| stored.has_host(it)).then_some(flags)
}

/// An option with which `rule` kept visitors from a path, and which `rules` do not set there, with the value that opens it.
fn unset_option(
    rules: &IngressRules,
    host: &str,
    path: &str,
    rule: &IngressRule,
) -> Option<(&'static str, &'static str)> {
    let covers = |route: &Route| {
        let rest = path.strip_prefix(route.path.trim_end_matches('/'));
        (route.host.is_empty() || route.host == host)
            && rest.is_some_and(|it| it.is_empty() || it.starts_with('/'))
    };
    let mut rules = rules.iter().filter(|(route, _)| covers(route));
    if rule.limits_addresses() && !rules.clone().any(|(_, it)| it.allow_from.is_some()) {
        Some(("allow_from", "`any`"))
    } else if rule.password_secret().is_some() && !rules.any(|(_, it)| it.basic_auth.is_some()) {
        Some(("basic_auth", "`''`"))
    } else {
        None
    }
}

/// Refuses to remove a restricted host if that opens what its restriction has protected too.
pub(in crate::deployments::apps) fn check_lost_hosts(
    view: &dyn View,
    name: &Name,
    stored: &Spec,
    spec: &Spec,
) -> Result<(), Stop<Refusal>> {
    if !stored.is_restricted() {
        return Ok(());
    }
    let serving = instances::serving(view, name)?.and_then(|it| it.release);
    let serving = serving.map_or(Ok(None), |number| releases::get(view, name, number))?;
    let has_children = !query::children(view, name)?.is_empty();
    // Undoing a change that never went live opens nothing, but environments and previews can be live before their app is.
    let served = match serving {
        Some(release) => release.spec.routes,
        None if has_children => stored.routes.clone(),
        None => Vec::new(),
    };
    let is_lost =
        |host| has_host(&served, host) && has_host(&stored.routes, host) && !has_host(&spec.routes, host);
    let entrances = Vec::from_iter(spec.routes.iter().filter(|it| !spec.redirects(it)));
    let added = Vec::from_iter(entrances.iter().filter(|it| !stored.has_host(&it.host)));
    let has_rule = |host: &str| {
        spec.ingress
            .iter()
            .any(|(route, it)| route.host == host && it.declares_access())
    };
    for (route, rule) in stored.ingress.iter().filter(|(route, _)| is_lost(&route.host)) {
        let unset = |rules: &IngressRules| unset_option(rules, "", &route.path, rule);
        let Some((option, open)) = unset(&spec.ingress) else {
            continue;
        };
        let exposed = if let Some(new) = added
            .first()
            .filter(|_| !added.iter().any(|it| has_rule(&it.host)))
        {
            let reason = format!(
                "the new host `{}` would replace this one without its restriction; set `{option}` for the new host ({open} opens it)",
                new.host
            );
            return refuse(route, &reason);
        } else if entrances.is_empty() {
            "the default hostname"
        } else if unset(&spec.inherited_ingress(&[])).is_some() && has_children {
            "the environments and previews"
        } else {
            continue;
        };
        let reason = format!(
            "it also protects {exposed}, which removing the host would open; set `{option}` for all hosts, and to {open} for \
             each host that should be public"
        );
        return refuse(route, &reason);
    }
    Ok(())
}

fn check_returning_hosts(
    view: &dyn View,
    name: &Name,
    stored: &Spec,
    spec: &Spec,
) -> Result<(), Stop<Refusal>> {
    for host in spec.hosts().filter(|host| !stored.has_host(host)) {
        for (path, rule) in FormerHosts::read(view, name)?.get(host).into_iter().flatten() {
            if let Some((option, open)) = unset_option(&spec.ingress, host, path, rule) {
                let route = Route {
                    host: host.to_owned(),
                    path: path.clone(),
                };
                let reason = format!(
                    "the host had `{option}` when it was removed; to add the host again, set `{option}` for it too ({open} opens it)"
                );
                return refuse(&route, &reason);
            }
        }
    }
    Ok(())
}

/// Whether a change would let visitors reach the app without the restriction of `host`: at a new host, or at the built-in one.
fn changes_hosts(stored: &Spec, spec: &Spec, host: &str) -> bool {
    stored.has_host(host) || !spec.hosts().all(|it| stored.has_host(it))
}

/// Another app that gets the requests for the path of a rule, and the route by which it does.
fn other_owner(
    view: &dyn View,
    name: &Name,
    spec: &Spec,
    rule: &Route,
) -> Result<Option<(Route, Name)>, Fault> {
    let hosts = spec.routes.iter().map(|it| &it.host);
    for host in hosts.filter(|host| rule.host.is_empty() || **host == rule.host) {
        let ends = rule.path.rmatch_indices('/').map(|(at, _)| at.max(1));
        for end in [rule.path.len()].into_iter().chain(ends) {
            let route = Route {
                host: host.clone(),
                path: rule.path[..end].to_owned(),
            };
            // A rule that is wider than one of the app's routes applies to that route.
            let covers_own = |own: &Route| own.host == *host && own.path.starts_with(&rule.path);
            if spec.routes.contains(&route) || spec.routes.iter().any(covers_own) {
                break;
            }
            if let Some(owner) = query::route_owner(view, &route)?.filter(|owner| owner != name) {
                return Ok(Some((route, owner)));
            }
        }
    }
    Ok(None)
}
