//! Stored declarations that would be refused today. They keep serving until somebody changes them.

use super::hosts::{Hosts, Restriction, claimed_routes, replaced_address};
use super::{AuthMode, Name, Route, Spec, claims, enforces_isolation, family, query};
use crate::core::{Fault, View};
use crate::deployments::instances::{self, PRIVATE_PORTS};
use crate::deployments::releases;
use crate::{access, settings};
use std::collections::BTreeSet;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BrokenRule {
    /// The route replaces the built-in address of another app.
    AddressOverridden {
        route: Route,
        owner: Name,
    },
    /// Nobody with `permission` has approved the route's host.
    HostNotApproved {
        route: Route,
        owner: Option<Name>,
        /// Completes the sentence "that host ...".
        reason: String,
        permission: String,
    },
    /// A preview still has the variables and workers of its parent.
    NotIsolated,
    /// An environment or a preview still has the build secrets of its parent.
    InheritsBuildSecrets,
    /// The app requires a sign-in, but the site has no single sign-on.
    NoSignIn,
    /// A published port is reserved for private connections, to `owner` if there is one.
    PrivatePort {
        port: u16,
        owner: Option<Name>,
    },
    ReservedBuildVariable(String),
}

/// Checks stored declarations against the rules of a site.
pub struct Rules<'a> {
    view: &'a dyn View,
    hosts: Hosts<'a>,
    has_sso: bool,
}

impl<'a> Rules<'a> {
    pub fn read(view: &'a dyn View) -> Result<Self, Fault> {
        Ok(Rules {
            view,
            hosts: Hosts::read(view)?,
            has_sso: access::is_required(view)? && settings::site(view)?.values.contains_key("sso.issuer"),
        })
    }

    /// The names, hosts and ports of an app. A change to another app can affect [`Rules::broken_by`] only if the two have one
    /// of these in common.
    pub fn shared_names(&self, app: &Name, spec: &Spec) -> Result<BTreeSet<String>, Fault> {
        let mut names = BTreeSet::from([app.0.clone()]);
        names.extend(spec.delivery.parent.iter().map(|parent| parent.app.0.clone()));
        for Route { host, .. } in claimed_routes(spec) {
            names.extend(self.hosts.app_above(&host).map(|(app, _)| app.0));
            names.insert(host);
        }
        let private = instances::private_ports_of(self.view, app)?.into_iter();
        let private = private.flat_map(|ports| ports.own.into_iter().chain([ports.port]));
        names.extend(
            private
                .chain(spec.ports.keys().copied())
                .map(|port| port.to_string()),
        );
        Ok(names)
    }

    pub fn broken_by(&self, app: &Name, spec: &Spec) -> Result<Vec<BrokenRule>, Fault> {
        if !enforces_isolation(self.view)? {
            return Ok(Vec::new());
        }
        let mut broken = Vec::new();
        for route in claimed_routes(spec) {
            broken.extend(self.of_route(app, spec, route)?);
        }
        broken.extend(self.of_inheritance(app, spec)?);
        if !self.has_sso && spec.auth.values().any(|auth| auth.mode != AuthMode::Off) {
            broken.push(BrokenRule::NoSignIn);
        }
        for &port in spec.ports.keys() {
            let owner = instances::private_owner(self.view, app, port)?;
            if owner.is_some() || PRIVATE_PORTS.contains(&port) {
                broken.push(BrokenRule::PrivatePort { port, owner });
            }
        }
        if spec.delivery.parent.is_none() {
            let reserved = claims::reserved_build_variables(spec).into_iter();
            broken.extend(reserved.cloned().map(BrokenRule::ReservedBuildVariable));
        }
        Ok(broken)
    }

    fn of_route(&self, app: &Name, spec: &Spec, route: Route) -> Result<Option<BrokenRule>, Fault> {
        let restrictions = self.hosts.restrictions(app, spec, &route.host)?;
        if let Some(owner) = replaced_address(&route, &restrictions).cloned() {
            return Ok(Some(BrokenRule::AddressOverridden { route, owner }));
        }
        // Without access control, everybody has the permission.
        if spec.approved_hosts.contains(&route.host) || !access::is_required(self.view)? {
            return Ok(None);
        }
        for restriction in restrictions {
            let is_harmless = match &restriction {
                Restriction::ReservedFor(_) => true,
                // The owner came second, and was approved.
                Restriction::OwnedBy(owner) => query::get(self.view, owner)?
                    .is_some_and(|row| row.spec.approved_hosts.contains(&route.host)),
                _ => false,
            };
            if !is_harmless {
                return Ok(Some(BrokenRule::HostNotApproved {
                    route,
                    owner: restriction.owner().cloned(),
                    reason: restriction.reason(),
                    permission: restriction.permission(),
                }));
            }
        }
        Ok(None)
    }

    fn of_inheritance(&self, app: &Name, spec: &Spec) -> Result<Option<BrokenRule>, Fault> {
        let Some(derived) = family::rederived(self.view, app, spec)? else {
            return Ok(None);
        };
        let release = match instances::serving(self.view, app)?.and_then(|serving| serving.release) {
            Some(number) => releases::get(self.view, app, number)?,
            None => None,
        };
        let is_isolated = spec.web_only && release.is_none_or(|release| release.spec.web_only);
        if derived.web_only && !is_isolated {
            return Ok(Some(BrokenRule::NotIsolated));
        }
        Ok((derived.build_env != spec.build_env).then_some(BrokenRule::InheritsBuildSecrets))
    }
}
