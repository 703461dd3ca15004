//! Refuses the ingress rules that no request would reach, because their owner would believe that they protect something.
//!
//! Texts that this file puts into refusals are frozen: see `compat::wording`.

use super::has_host;
use crate::core::{Fault, Stop, View};
use crate::deployments::apps::hosts::Hosts;
use crate::deployments::apps::{IngressRule, Name, Refusal, Route, Spec, query};

pub(in crate::deployments::apps) fn check(
    view: &dyn View,
    hosts: &Hosts<'_>,
    name: &Name,
    stored: Option<&Spec>,
    spec: &Spec,
) -> Result<(), Stop<Refusal>> {
    let refuse = |route: &Route, reason: &str| {
        Err(Stop::Refuse(Refusal::Container {
            field: "ingress".to_owned(),
            rule: format!("the rule for `{route}`: {reason}"),
        }))
    };
    for (route, rule) in &spec.ingress {
        let before = stored.and_then(|it| it.ingress.get(route));
        let is_served =
            route.host.is_empty() || spec.has_host(&route.host) || hosts.app_above(&route.host).is_some();
        let may_stay = stored.zip(before).is_some_and(|(stored, before)| {
            !rule.restricts() || (before == rule && !changes_hosts(stored, spec, &route.host))
        });
        if !is_served && !may_stay {
            let mut reason =
                "the app has no route with this host; correct the host, or add the route".to_owned();
            if let Some(stored) = stored.filter(|_| before.is_some()) {
                // Removing the rule first would open the host.
                let removal = removal_flags(stored, &route.host);
                reason += &format!(
                    "; to remove both, run `onward app set {name}{removal} --unset ingress.{route}`"
                );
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

/// The flags of `onward app set` that remove a host.
fn removal_flags(spec: &Spec, host: &str) -> String {
    let routes = spec.routes.iter().filter(|it| it.host == host);
    let environments = spec
        .delivery
        .environments
        .iter()
        .filter(|(_, it)| has_host(&it.routes, host));
    routes
        .map(|route| format!(" --route {}-", route.to_string().trim_end_matches('/')))
        .chain(environments.map(|(name, _)| format!(" --unset environments.{name}.routes")))
        .collect()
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
