//! The access rules of hosts that an app no longer declares. A release can still serve such a host, and a rollback can bring it
//! back, so removing a host must neither open nor close it.

use super::inherit::restrict;
use super::{IngressRules, access_rules, has_host};
use crate::core::{Fault, Table, Txn, View};
use crate::deployments::apps::{IngressRule, Name, Route, Spec};
use crate::{codec, keys};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Twice the maximum size of an app's rules. Beyond it, the hosts that were removed first are forgotten.
const BYTES_MAX: usize = 256 << 10;

pub(in crate::deployments::apps) const FORMER_HOSTS: Table<Name, FormerHosts> =
    Table::new(keys::FORMER_HOSTS, "former hosts");

/// The access rules of one host, by path. A host without any is as open as the rules for all hosts leave it.
pub(super) type Access = BTreeMap<String, IngressRule>;

/// The hosts that were removed from an app, in that order, with the rules that they had then.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FormerHosts(Vec<(String, Access)>);

pub(super) fn access_of(rules: &IngressRules, host: &str) -> Access {
    let own = access_rules(rules).into_iter();
    own.filter(|(route, _)| route.host == host)
        .map(|(route, rule)| (route.path, rule))
        .collect()
}

fn restricts(access: &Access) -> bool {
    access.values().any(IngressRule::restricts)
}

impl FormerHosts {
    pub(crate) fn read(view: &dyn View, app: &Name) -> Result<Self, Fault> {
        Ok(FORMER_HOSTS.get(view, app)?.unwrap_or_default())
    }

    pub(super) fn get(&self, host: &str) -> Option<&Access> {
        self.0.iter().find(|(it, _)| it == host).map(|(_, access)| access)
    }

    pub(super) fn follow(&mut self, before: &Spec, after: &Spec) {
        let removed = BTreeSet::from_iter(before.hosts().filter(|host| !after.has_host(host)));
        for &host in &removed {
            let access = access_of(&before.ingress, host);
            let is_redirected = |route: &Route| route.host == host && before.redirects(route);
            // A redirect kept visitors from the app, so its host was never open.
            if restricts(&access) || !before.routes.iter().any(is_redirected) {
                self.0.push((host.to_owned(), access));
            }
        }
        // A host that returns with the rules that it had changes nothing for the others.
        let is_back = |host: &str| {
            self.get(host)
                .is_some_and(|had| *had == access_of(&after.ingress, host))
        };
        let remaining = |spec: &Spec| {
            let mut rules = access_rules(&spec.ingress);
            rules.retain(|route, _| !removed.contains(route.host.as_str()) && !is_back(&route.host));
            rules
        };
        let changes_access = remaining(before) != remaining(after);
        // If the owner has closed the last open host, an earlier name of that host must not remain as a way in.
        let stays_open = |access: &Access| {
            !changes_access
                || after
                    .entrances()
                    .any(|host| access_of(&after.ingress, host) == *access)
        };
        self.0
            .retain(|(host, access)| !after.has_host(host) && (restricts(access) || stays_open(access)));
        while codec::encode(self).len() > BYTES_MAX {
            self.0.remove(0);
        }
    }

    /// Adds to `rules` the access rules of a host that `declared` lacks.
    pub(crate) fn protect(&self, declared: &Spec, host: &str, rules: &mut IngressRules) {
        if let Some(access) = self.get(host) {
            for (path, rule) in access {
                let route = Route {
                    host: host.to_owned(),
                    path: path.clone(),
                };
                let own = rules.entry(route).or_default();
                (own.allow_from, own.basic_auth) = (rule.allow_from.clone(), rule.basic_auth.clone());
            }
        } else if declared.entrances().all(|it| declared.restricts_host(it)) {
            for (route, rule) in &declared.ingress {
                if has_host(&declared.routes, &route.host) {
                    restrict(rules, host, route, rule);
                }
            }
        }
    }
}

/// Follows a change of an app's declaration.
pub(in crate::deployments::apps) fn record(
    txn: &mut Txn<'_>,
    app: &Name,
    before: &Spec,
    after: &Spec,
) -> Result<(), Fault> {
    let stored = FormerHosts::read(txn, app)?;
    if stored.0.is_empty() && !before.ingress.values().any(IngressRule::declares_access) {
        return Ok(());
    }
    let mut former = stored.clone();
    former.follow(before, after);
    if former == stored {
        return Ok(());
    }
    if former.0.is_empty() {
        FORMER_HOSTS.delete(txn, app);
    } else {
        FORMER_HOSTS.put(txn, app, &former);
    }
    Ok(())
}

impl Spec {
    /// The hosts at which visitors reach the whole app.
    fn entrances(&self) -> impl Iterator<Item = &str> {
        let whole = self
            .routes
            .iter()
            .filter(|it| it.path == "/" && !self.redirects(it));
        whole.map(|it| it.host.as_str())
    }

    fn restricts_host(&self, host: &str) -> bool {
        self.ingress
            .iter()
            .any(|(route, rule)| route.host == host && rule.restricts())
    }

    /// For a rollback from the declaration `before`. The hosts that the app regains get their rules back. Unless one of them is
    /// restricted, the app keeps its restricted hosts, whose rules also protect its default hostname.
    pub(crate) fn restore_access(&mut self, before: &Spec, former: &FormerHosts) {
        let regained = self.routes.iter().map(|it| it.host.clone());
        let regained = BTreeSet::from_iter(regained.filter(|host| !before.has_host(host)));
        for host in &regained {
            former.protect(before, host, &mut self.ingress);
        }
        if !regained.iter().any(|host| self.restricts_host(host)) {
            let kept = before.routes.iter();
            let kept = kept.filter(|it| !self.has_host(&it.host) && before.restricts_host(&it.host));
            self.routes = Vec::from_iter(BTreeSet::from_iter(self.routes.iter().chain(kept).cloned()));
        }
        self.drop_rules_of_lost_hosts(before);
    }

    /// If the app has no host left, their restrictions move to all hosts, so that its default hostname stays protected.
    pub(crate) fn drop_rules_of_lost_hosts(&mut self, before: &Spec) {
        for (route, rule) in &before.ingress {
            if before.has_host(&route.host) && !self.has_host(&route.host) {
                self.ingress.remove(route);
                if self.routes.is_empty() {
                    restrict(&mut self.ingress, "", route, rule);
                }
            }
        }
    }
}
