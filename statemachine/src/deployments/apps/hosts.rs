//! Who may route a host name to an app.
//!
//! Most hosts are free for any app. A host is restricted if another app has it, if it is below `ingress.domain`, if it is a name of
//! the API, or if it is outside `ingress.route_domains`. A new route on such a host requires an extra permission, and the host is
//! then recorded in [`Spec::approved_hosts`]. A stored route without that approval keeps serving, and raises an alarm.
//!
//! Texts that this file puts into refusals or events are frozen: see `compat::wording`.

use super::Refusal;
use super::command::refuse;
use super::delivery::BRANCH;
use super::{App, Name, Route, Spec, query};
use crate::access::{Grants, Kind, Objects, Verb};
use crate::core::{Fault, Stop, View};
use crate::deployments::instances;
use crate::{settings, system};
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;

/// The default of `dns.zone`, which the log does not store.
const ZONE_DEFAULT: &str = "onward.internal";

/// From this level on, the hosts of previews and of releases that start again are checked too.
const FEATURE_LEVEL: u32 = 12;

/// Why a host is not free for an app.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Restriction {
    /// It is the built-in address of another app, `NAME.DOMAIN`.
    AddressOf(Name),
    /// Another app has it: by its routes, or because it is below that app's address.
    OwnedBy(Name),
    /// It is below `ingress.domain`, and would belong to an app of this name. A `*` at the end stands for any branch.
    ReservedFor(String),
    ApiName,
    OutsideDomains,
}

impl Restriction {
    fn is_lifted_by(&self, grants: &Grants) -> bool {
        let may_write = |kind, objects| grants.allow(Verb::Write, kind, objects);
        match self {
            Restriction::AddressOf(app) | Restriction::OwnedBy(app) => {
                may_write(Kind::App, Objects::named(&app.0))
            }
            Restriction::ReservedFor(name) => match name.strip_suffix('*') {
                Some(prefix) => may_write(Kind::App, Objects::Prefix(prefix.as_bytes())),
                None => may_write(Kind::App, Objects::named(name)),
            },
            Restriction::ApiName | Restriction::OutsideDomains => may_write(Kind::Settings, Objects::ONLY),
        }
    }

    /// The other app that has the host.
    pub(super) fn owner(&self) -> Option<&Name> {
        match self {
            Restriction::AddressOf(app) | Restriction::OwnedBy(app) => Some(app),
            _ => None,
        }
    }

    /// Completes the sentence "host X ...".
    pub(super) fn reason(&self) -> String {
        match self {
            Restriction::AddressOf(app) => format!("is the address of app `{app}`"),
            Restriction::OwnedBy(app) => format!("belongs to app `{app}`"),
            Restriction::ReservedFor(name) => {
                format!("is below `ingress.domain` and reserved for app `{name}`")
            }
            Restriction::ApiName => "is a name of the API (`acme.api_names`)".to_owned(),
            Restriction::OutsideDomains => "is outside the domains in `ingress.route_domains`".to_owned(),
        }
    }

    /// The permission that lifts it, written as a rule.
    pub(super) fn permission(&self) -> String {
        match self {
            Restriction::AddressOf(app) | Restriction::OwnedBy(app) => format!("write app/{app}"),
            Restriction::ReservedFor(name) => format!("write app/{name}"),
            Restriction::ApiName | Restriction::OutsideDomains => "write settings".to_owned(),
        }
    }

    fn refusal(&self, host: &str) -> Refusal {
        let host = host.to_owned();
        match self.owner() {
            Some(owner) => Refusal::HostTaken {
                host,
                owner: owner.clone(),
            },
            None => Refusal::HostReserved {
                host,
                reason: self.reason(),
                permission: self.permission(),
            },
        }
    }
}

/// The host names of a site.
pub(super) struct Hosts<'a> {
    view: &'a dyn View,
    /// The values of `ingress.domain`, which servers can override.
    app_domains: Vec<String>,
    route_domains: Vec<String>,
    api_names: Vec<String>,
    served: instances::served::ServedRoutes,
}

fn setting<T: DeserializeOwned>(view: &dyn View, name: &str) -> Result<Vec<T>, Fault> {
    let values = settings::values_in_force(view, name)?;
    Ok(values
        .iter()
        .filter_map(|json| serde_json::from_str(json).ok())
        .collect())
}

fn normalized(names: &[String]) -> Vec<String> {
    let names = names
        .iter()
        .map(|name| name.trim_matches('.').to_ascii_lowercase());
    names.collect()
}

/// The labels of `host` in front of `domain`.
fn below<'h>(host: &'h str, domain: &str) -> Option<&'h str> {
    host.strip_suffix(domain)?.strip_suffix('.')
}

/// An app, its environments and its previews share their hosts.
fn family<'s>(name: &'s Name, spec: &'s Spec) -> &'s Name {
    spec.delivery.parent.as_ref().map_or(name, |parent| &parent.app)
}

/// The routes of an app, and the pattern of its previews' hosts as a route.
pub(super) fn claimed_routes(spec: &Spec) -> Vec<Route> {
    let pattern = spec.delivery.previews.iter().filter_map(|it| it.host.clone());
    let pattern = pattern.map(|host| Route {
        host,
        path: "/".to_owned(),
    });
    spec.routes.iter().cloned().chain(pattern).collect()
}

impl<'a> Hosts<'a> {
    pub(super) fn read(view: &'a dyn View) -> Result<Self, Fault> {
        let mut app_domains: Vec<String> = setting(view, "ingress.domain")?;
        if app_domains.is_empty() {
            let mut zones: Vec<String> = setting(view, "dns.zone")?;
            if zones.is_empty() {
                zones.push(ZONE_DEFAULT.to_owned());
            }
            app_domains.extend(zones.iter().map(|zone| format!("apps.{zone}")));
        }
        let list = |name| Ok::<_, Fault>(normalized(&setting::<Vec<String>>(view, name)?.concat()));
        Ok(Hosts {
            view,
            app_domains: normalized(&app_domains),
            route_domains: list("ingress.route_domains")?,
            api_names: list("acme.api_names")?,
            served: instances::served::ServedRoutes::default(),
        })
    }

    fn existing(&self, app: &Name) -> Result<Option<App>, Fault> {
        Ok(query::get(self.view, app)?.filter(|row| !row.deleting))
    }

    /// The app with the shortest path on a host; of several, the oldest.
    fn owner(&self, host: &str) -> Result<Option<(Name, App)>, Fault> {
        let mut paths = query::paths_of(self.view, host)?;
        paths.extend(self.served.paths_of(self.view, host)?);
        let mut apps = Vec::new();
        for (path, name) in paths {
            apps.extend(self.existing(&name)?.map(|row| (path.len(), name, row)));
        }
        let first = apps
            .into_iter()
            .min_by_key(|(length, _, row)| (*length, row.created));
        Ok(first.map(|(_, name, row)| (name, row)))
    }

    /// For a host below `ingress.domain`: the app whose address it is or is below, and all labels in front of that domain.
    pub(super) fn app_above<'h>(&self, host: &'h str) -> Option<(Name, &'h str)> {
        let labels = self.app_domains.iter().find_map(|domain| below(host, domain))?;
        Some((
            Name(labels.rsplit('.').next().unwrap_or(labels).to_owned()),
            labels,
        ))
    }

    /// Whether a preview's host comes from a pattern that is below `ingress.domain` for every branch, and was checked as such.
    fn was_checked_with(&self, parent: &Name, host: &str) -> Result<bool, Fault> {
        if system::gate(self.view)?.feature_level < FEATURE_LEVEL {
            return Ok(true);
        }
        let parent = self.existing(parent)?;
        let pattern = parent.and_then(|row| row.spec.delivery.previews.clone()?.host);
        let matches = |(before, after): (&str, &str)| host.starts_with(before) && host.ends_with(after);
        Ok(pattern
            .is_some_and(|it| self.app_above(&it).is_some() && it.split_once(BRANCH).is_some_and(matches)))
    }

    /// Every reason why `host` is not free for this app.
    pub(super) fn restrictions(
        &self,
        name: &Name,
        spec: &Spec,
        host: &str,
    ) -> Result<Vec<Restriction>, Fault> {
        let own_family = family(name, spec);
        // The pattern of a preview's host was checked with its parent.
        let is_preview = spec
            .delivery
            .parent
            .as_ref()
            .is_some_and(|it| it.branch.is_some());
        let mut found = Vec::new();
        let above = self.app_above(host);
        let labels = above.as_ref().map(|(_, labels)| *labels);
        if let Some((app, labels)) = above {
            match self.existing(&app)? {
                _ if app == *name || app == *own_family => {}
                Some(row) if family(&app, &row.spec) == own_family => {}
                Some(_) if app.0 == labels => found.push(Restriction::AddressOf(app)),
                Some(_) => found.push(Restriction::OwnedBy(app)),
                None if is_preview && self.was_checked_with(own_family, host)? => {}
                None => found.push(Restriction::ReservedFor(match app.0.split_once(BRANCH) {
                    Some((prefix, _)) => format!("{prefix}*"),
                    None => app.0.clone(),
                })),
            }
        }
        let is_own_address = labels == Some(name.0.as_str());
        if let Some((owner, row)) = self.owner(host)?
            && family(&owner, &row.spec) != own_family
            && !is_own_address
        {
            found.push(Restriction::OwnedBy(owner));
        }
        if self.api_names.iter().any(|it| it == host) {
            found.push(Restriction::ApiName);
        }
        let is_within = |domain: &String| host == domain || below(host, domain).is_some();
        let is_allowed = self.route_domains.is_empty() || self.route_domains.iter().any(is_within);
        if !is_allowed && labels.is_none() && !is_preview {
            found.push(Restriction::OutsideDomains);
        }
        Ok(found)
    }

    /// Refuses the new routes of `spec` that `grants` do not allow, and records the approved hosts in it.
    pub(super) fn claim(
        &self,
        grants: &Grants,
        name: &Name,
        stored: Option<&Spec>,
        spec: &mut Spec,
    ) -> Result<(), Stop<Refusal>> {
        let known = stored.map(claimed_routes).unwrap_or_default();
        let mut approved = BTreeSet::new();
        for route in claimed_routes(spec) {
            let restrictions = self.restrictions(name, spec, &route.host)?;
            let was_approved = stored.is_some_and(|it| it.approved_hosts.contains(&route.host));
            if !known.contains(&route) {
                let taken = query::route_owner(self.view, &route)?.filter(|owner| owner != name);
                if let Some(owner) = taken.or_else(|| replaced_address(&route, &restrictions).cloned()) {
                    return refuse(Refusal::RouteTaken { route, owner });
                }
                // An approval covers further paths, unless the host belongs to another app.
                let mut binding = restrictions
                    .iter()
                    .filter(|it| !was_approved || it.owner().is_some());
                if let Some(restriction) = binding.find(|it| !it.is_lifted_by(grants)) {
                    return refuse(restriction.refusal(&route.host));
                }
            }
            let is_lifted = !restrictions.is_empty() && restrictions.iter().all(|it| it.is_lifted_by(grants));
            if was_approved || is_lifted {
                approved.insert(route.host);
            }
        }
        spec.approved_hosts = approved;
        Ok(())
    }
}

/// The refusal that a caller with `grants` would get for the new routes of `spec`.
pub fn host_refusal(
    view: &dyn View,
    grants: &Grants,
    name: &Name,
    stored: &Spec,
    spec: &Spec,
) -> Result<Option<Refusal>, Fault> {
    match Hosts::read(view)?.claim(grants, name, Some(stored), &mut spec.clone()) {
        Ok(()) => Ok(None),
        Err(Stop::Refuse(refusal)) => Ok(Some(refusal)),
        Err(Stop::Fault(fault)) => Err(fault),
    }
}

/// The hosts of an app that are neither within `domains` nor below `ingress.domain`.
pub(crate) fn hosts_outside(
    view: &dyn View,
    spec: &Spec,
    domains: &BTreeSet<String>,
) -> Result<Vec<String>, Fault> {
    let app_domains = Hosts::read(view)?.app_domains;
    let is_allowed = |host: &String| {
        domains.contains(host)
            || domains
                .iter()
                .chain(&app_domains)
                .any(|domain| below(host, domain).is_some())
    };
    let hosts = claimed_routes(spec).into_iter().map(|route| route.host);
    Ok(hosts.filter(|host| !is_allowed(host)).collect())
}

/// The app whose whole built-in address this route would replace. No permission allows that.
pub(super) fn replaced_address<'r>(route: &Route, restrictions: &'r [Restriction]) -> Option<&'r Name> {
    restrictions.iter().find_map(|restriction| match restriction {
        Restriction::AddressOf(app) if route.path == "/" => Some(app),
        _ => None,
    })
}

/// The other app that now has the host of a route from an earlier release, unless the route is still declared.
pub(crate) fn foreign_owner(
    view: &dyn View,
    name: &Name,
    spec: &Spec,
    route: &Route,
) -> Result<Option<Name>, Fault> {
    if spec.routes.contains(route) {
        return Ok(None);
    }
    let restrictions = Hosts::read(view)?.restrictions(name, spec, &route.host)?;
    Ok(restrictions.iter().find_map(Restriction::owner).cloned())
}

/// The routes of a release that the app may still serve. While it had no replicas, another app may have taken a host.
pub(crate) fn own_routes(view: &dyn View, name: &Name, released: Vec<Route>) -> Result<Vec<Route>, Fault> {
    if released.is_empty() || system::gate(view)?.feature_level < FEATURE_LEVEL {
        return Ok(released);
    }
    let Some(app) = query::get(view, name)? else {
        return Ok(released);
    };
    let mut own = Vec::new();
    for route in released {
        if foreign_owner(view, name, &app.spec, &route)?.is_none() {
            own.push(route);
        }
    }
    Ok(own)
}
