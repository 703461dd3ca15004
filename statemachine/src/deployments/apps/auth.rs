//! Sign-in in front of an app, by host and path.

use super::container::refuse;
use super::validate::check_route;
use super::{Name, Protocol, ROUTES_MAX, Refusal, Route, Spec};
use crate::core::{Fault, Range, Table, Txn, View};
use crate::deployments::{addons, buckets, data};
use crate::keys;
use crate::log::system;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The feature level from which an app can have `auth` and `login_secret`.
pub const AUTH_FEATURE_LEVEL: u32 = 11;
/// The maximum size of all `allow` lists of an app. The groups that they name must fit into a cookie.
const ALLOW_BYTES_MAX: usize = 8192;

/// The rules of deleted apps. A new app of the same name continues with the old one's data, so it must not start out public.
pub(super) const RETAINED: Table<Name, Vec<(Route, Auth)>> = Table::new(keys::RETAINED_AUTH, "retained auth");

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuthMode {
    /// The app does not learn who the visitor is.
    Off,
    /// Everybody gets in, and the app learns who has signed in.
    Soft,
    /// Only people who have signed in get in.
    Hard,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Auth {
    pub mode: AuthMode,
    /// Who counts as signed in. If empty, the next wider rule's list applies.
    pub allow: BTreeSet<String>,
}

/// Whether `text` names people, as the keys of `sso.roles` and the entries of `allow` do.
pub fn is_attribute(text: &str) -> bool {
    match text.split_once(':') {
        Some(("group", group)) => !group.is_empty(),
        Some((kind @ ("email" | "domain"), name)) => {
            !name.is_empty() && name.contains('@') == (kind == "email") && name == name.to_ascii_lowercase()
        }
        _ => false,
    }
}

pub(super) fn has_data(view: &dyn View, app: &Name, spec: &Spec) -> Result<bool, Fault> {
    Ok(data::get(view, spec.data_owner(app))?.is_some()
        || !addons::of_app(view, app)?.is_empty()
        || buckets::exists(view, app)?)
}

/// Retains the rules of an app that is being deleted, if its data remains. Even an empty row keeps previews from that data.
pub(super) fn retain(txn: &mut Txn<'_>, app: &Name, spec: &Spec) -> Result<(), Fault> {
    if system::gate(txn)?.feature_level >= data::DIRECTORIES_FEATURE_LEVEL
        && spec.delivery.parent.is_none()
        && has_data(txn, app, spec)?
        && !(defers_rules(txn, spec)? && RETAINED.contains(txn, app)?)
    {
        RETAINED.put(txn, app, &Vec::from_iter(spec.auth.clone()));
    }
    Ok(())
}

/// Whether an app cannot have rules now, and so leaves the retained ones for when it serves HTTP again.
pub(super) fn defers_rules(view: &dyn View, spec: &Spec) -> Result<bool, Fault> {
    let takes_rules = spec.protocol != Protocol::Tcp && spec.has_replicas();
    Ok(!takes_rules && system::gate(view)?.feature_level >= data::SAFEGUARDS_FEATURE_LEVEL)
}

/// The deleted services of a group whose data remains, each with whether it had rules.
pub fn deleted_services(view: &dyn View, group: &Name) -> Result<BTreeMap<Name, bool>, Fault> {
    let mut services = BTreeMap::new();
    if data::get(view, group)?.is_some() {
        let prefix = format!("{group}-");
        for (app, rules) in RETAINED.list(view, &Range::all(), usize::MAX)? {
            // An app that only has a similar name left data of its own.
            if app.0.starts_with(&prefix) && data::get(view, &app)?.is_none() {
                let is_restricted = super::ingress::RETAINED.contains(view, &app)?;
                services.insert(app, is_restricted || !rules.is_empty());
            }
        }
    }
    Ok(services)
}

/// The rules of the deleted app whose data a new app would continue with.
pub(super) fn retained(
    view: &dyn View,
    app: &Name,
    spec: &Spec,
) -> Result<Option<BTreeMap<Route, Auth>>, Fault> {
    match RETAINED.get(view, app)? {
        Some(rules) if has_data(view, app, spec)? => Ok(Some(BTreeMap::from_iter(rules))),
        _ => Ok(None),
    }
}

pub(super) fn check(spec: &Spec) -> Result<(), Refusal> {
    if spec.auth.len() > ROUTES_MAX {
        return refuse(
            "auth",
            &format!("too many rules: {} (maximum {ROUTES_MAX})", spec.auth.len()),
        );
    }
    if spec.protocol == Protocol::Tcp && !spec.auth.is_empty() {
        return refuse("auth", "sign-in requires HTTP, but the app's protocol is `tcp`");
    }
    let mut bytes = 0;
    for (route, auth) in &spec.auth {
        check_route(route, route.host.is_empty())?;
        if route.path.contains('*') {
            return refuse(
                "auth",
                &format!("`{route}`: wildcards are not supported; a path already covers everything below it"),
            );
        }
        if !route.host.is_empty() && !spec.auth.contains_key(&Route::everywhere()) {
            let rule = format!(
                "the rule for `{route}` does not cover the app's built-in address, environments and previews; add a rule for `/`"
            );
            return refuse("auth", &rule);
        }
        bytes += auth.allow.iter().map(String::len).sum::<usize>();
        if bytes > ALLOW_BYTES_MAX {
            return refuse(
                "auth",
                &format!("the `allow` lists are too long (maximum {ALLOW_BYTES_MAX} bytes); use a group"),
            );
        }
        // The name of a group may contain commas, as in LDAP.
        let is_list = |entry: &&String| entry.split(',').skip(1).any(|rest| is_attribute(rest.trim()));
        if let Some(entry) = auth.allow.iter().find(is_list) {
            let rule = format!(
                "cannot allow `{}`; list each entry separately, or repeat `--allow`",
                entry.escape_debug()
            );
            return refuse("auth", &rule);
        }
        if let Some(entry) = auth.allow.iter().find(|entry| !is_attribute(entry)) {
            let rule = format!(
                "cannot allow `{}`; expected `group:NAME`, or `email:ADDRESS` or `domain:DOMAIN` in lowercase",
                entry.escape_debug()
            );
            return refuse("auth", &rule);
        }
    }
    let is_protected = spec.auth.values().any(|auth| auth.mode != AuthMode::Off);
    if bytes > 0 && !is_protected {
        return refuse(
            "auth",
            "`allow` has no effect, because no rule has the mode `hard` or `soft`",
        );
    }
    Ok(())
}
