//! Stored declarations that would be refused today. They keep serving until somebody changes them.

use super::hosts::{Hosts, Restriction, claimed_routes, replaced_address};
use super::{AuthMode, Name, Spec, claims, enforces_isolation, family, query};
use crate::core::{Fault, View};
use crate::deployments::instances::{self, PRIVATE_PORTS};
use crate::deployments::releases;
use crate::{access, settings};

/// The maximum number of these alarms that are listed at a time.
const LISTED_MAX: usize = 20;

/// One alarm for each broken rule, with what to do about it.
pub fn alarms(view: &dyn View) -> Result<Vec<String>, Fault> {
    let mut alarms = Vec::new();
    if !enforces_isolation(view)? {
        return Ok(alarms);
    }
    let hosts = Hosts::read(view)?;
    let private = instances::private_ports(view)?;
    let has_sso = access::is_required(view)? && settings::site(view)?.values.contains_key("sso.issuer");
    for (app, row) in query::list(view, None, usize::MAX)?.items {
        if row.deleting {
            continue;
        }
        let spec = &row.spec;
        alarms.extend(of_routes(view, &hosts, &app, spec)?);
        alarms.extend(of_inheritance(view, &app, spec)?);
        if !has_sso && spec.auth.values().any(|auth| auth.mode != AuthMode::Off) {
            alarms.push(format!(
                "nobody can sign in to app `{app}`, because the site has no single sign-on: configure the `sso.*` settings, or run `onward app set {app} --unset auth`"
            ));
        }
        for &port in spec.ports.keys() {
            let problem = match claims::private_owner(&private, &app, port) {
                Some(owner) => format!("other apps use to connect to app `{owner}`"),
                None if PRIVATE_PORTS.contains(&port) => {
                    "is reserved for connections between apps".to_owned()
                }
                None => continue,
            };
            alarms.push(format!(
                "app `{app}` publishes port {port}, which {problem}: publish another port, and close this one with `onward app set {app} --publish {port}-`"
            ));
        }
        if spec.delivery.parent.is_none() {
            alarms.extend(claims::reserved_build_variables(spec).into_iter().map(|name| {
                format!(
                    "app `{app}` has the reserved build variable `{name}`: remove it with `onward app set {app} --build-env {name}-`"
                )
            }));
        }
    }
    if alarms.len() > LISTED_MAX + 1 {
        let more = alarms.split_off(LISTED_MAX).len();
        alarms.push(format!(
            "{more} more app configuration problems will be listed after these are fixed"
        ));
    }
    Ok(alarms)
}

fn of_routes(view: &dyn View, hosts: &Hosts<'_>, app: &Name, spec: &Spec) -> Result<Vec<String>, Fault> {
    let mut alarms = Vec::new();
    let declaration = spec.delivery.parent.as_ref().map_or(app, |parent| &parent.app);
    for route in claimed_routes(spec) {
        let restrictions = hosts.restrictions(app, spec, &route.host)?;
        if let Some(owner) = replaced_address(&route, &restrictions) {
            alarms.push(format!(
                "route `{route}` of app `{app}` overrides the address of app `{owner}`: remove the route \
                 from app `{declaration}`"
            ));
            continue;
        }
        // Without access control, everybody has the permission.
        if spec.approved_hosts.contains(&route.host) || !access::is_required(view)? {
            continue;
        }
        for restriction in restrictions {
            let is_harmless = match &restriction {
                Restriction::ReservedFor(_) => true,
                // The owner came second, and was approved.
                Restriction::OwnedBy(owner) => {
                    query::get(view, owner)?.is_some_and(|row| row.spec.approved_hosts.contains(&route.host))
                }
                _ => false,
            };
            if !is_harmless {
                alarms.push(format!(
                    "app `{app}` has the route `{route}`, but that host {}: remove the route, or approve \
                     it by running `onward app set {declaration}` with the permission `{}`",
                    restriction.reason(),
                    restriction.permission()
                ));
                break;
            }
        }
    }
    Ok(alarms)
}

/// The alarm for an environment or a preview that still has something of production's.
fn of_inheritance(view: &dyn View, app: &Name, spec: &Spec) -> Result<Option<String>, Fault> {
    let (Some(parent), Some(derived)) = (&spec.delivery.parent, family::rederived(view, app, spec)?) else {
        return Ok(None);
    };
    let parent = &parent.app;
    let release = match instances::serving(view, app)?.and_then(|serving| serving.release) {
        Some(number) => releases::get(view, app, number)?,
        None => None,
    };
    let is_isolated = spec.web_only && release.is_none_or(|release| release.spec.web_only);
    Ok(if derived.web_only && !is_isolated {
        Some(format!(
            "preview `{app}` still has the environment variables and workers of app `{parent}`: isolate it \
             with `onward app set {parent}`, then `onward deploy {app}`"
        ))
    } else if derived.build_env != spec.build_env {
        Some(format!(
            "app `{app}` will no longer inherit the build secrets of app `{parent}` in its next build: add \
             the `build_secrets` it needs to the configuration of `{parent}`, or accept the change with \
             `onward app set {parent}`"
        ))
    } else {
        None
    })
}
