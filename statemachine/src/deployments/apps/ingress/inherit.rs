//! How restrictions pass to environments, previews, and a new app with the data of a deleted one.

use super::{IngressRule, IngressRules, RedirectTarget, access_rules, has_host};
use crate::core::{Fault, Table, Txn, View};
use crate::deployments::apps::{Name, Protocol, Route, Spec, auth};
use crate::keys;

/// The restrictions of deleted apps whose data remains, as [`auth::RETAINED`] has their sign-in rules.
pub(in crate::deployments::apps) const RETAINED: Table<Name, Vec<(Route, IngressRule)>> =
    Table::new(keys::RETAINED_RESTRICTIONS, "retained restrictions");

impl Spec {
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
                restrict(&mut self.ingress, "", &route, &rule);
            }
        }
    }

    /// The rules of an environment or a preview that has these routes.
    ///
    /// It has other hosts than the app, so a restriction of one of the app's hosts applies to all of them.
    pub(in crate::deployments::apps) fn inherited_ingress(&self, routes: &[Route]) -> IngressRules {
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
                restrict(&mut rules, "", route, &rule);
            }
        }
        rules.retain(|_, rule| *rule != IngressRule::default());
        rules
    }
}

/// Applies the restrictions of a rule to another host, or to all if that is empty, unless it has its own at that path.
pub(super) fn restrict(rules: &mut IngressRules, host: &str, route: &Route, rule: &IngressRule) {
    if !rule.restricts() {
        return;
    }
    let route = Route {
        host: host.to_owned(),
        path: route.path.clone(),
    };
    let own = rules.entry(route).or_default();
    if rule.limits_addresses() && !own.limits_addresses() {
        own.allow_from.clone_from(&rule.allow_from);
    }
    if rule.password_secret().is_some() && own.password_secret().is_none() {
        own.basic_auth.clone_from(&rule.basic_auth);
    }
}

/// Retains the restrictions of an app that is being deleted, if its data remains.
pub(in crate::deployments::apps) fn retain(txn: &mut Txn<'_>, app: &Name, spec: &Spec) -> Result<(), Fault> {
    if spec.is_restricted() && spec.delivery.parent.is_none() && auth::has_data(txn, app, spec)? {
        RETAINED.put(txn, app, &Vec::from_iter(access_rules(&spec.ingress)));
    }
    Ok(())
}

/// The restrictions of the deleted app whose data a new app would continue with.
pub(in crate::deployments::apps) fn retained(
    view: &dyn View,
    app: &Name,
    spec: &Spec,
) -> Result<IngressRules, Fault> {
    match RETAINED.get(view, app)? {
        Some(rules) if auth::has_data(view, app, spec)? => Ok(IngressRules::from_iter(rules)),
        _ => Ok(IngressRules::new()),
    }
}
