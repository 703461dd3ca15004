use super::types::*;
use crate::certificates;
use crate::core::{Fault, Order, Page, Range, View};
use crate::deployments::pools;
use crate::dns::zones;
use crate::log::system;
use crate::machines::{networks, registry};
use crate::teams::{self, Object, Owned};
use std::collections::BTreeSet;

pub fn sealing_key(view: &dyn View) -> Result<Option<SealingKey>, Fault> {
    SEALING_KEY.get(view, &())
}

pub fn get(view: &dyn View, name: &str) -> Result<Option<Secret>, Fault> {
    SECRETS.get(view, &name.to_owned())
}

/// The secrets after `after`.
pub fn list(
    view: &dyn View,
    after: Option<&String>,
    limit: usize,
) -> Result<Page<(String, Secret), String>, Fault> {
    SECRETS.page(view, Range::all(), Order::Ascending, after, limit)
}

/// The log's record of the secrets that servers work with.
pub fn of_servers(view: &dyn View) -> Result<OfServers, Fault> {
    Ok(OF_SERVERS.get(view, &())?.unwrap_or_default())
}

/// The names of the secrets that servers work with: settings, DNS keys, node pools, channels or log drains name them. Below
/// [`SERVERS_FEATURE_LEVEL`] there are none.
pub fn used_by_servers(view: &dyn View) -> Result<BTreeSet<String>, Fault> {
    if system::gate(view)?.feature_level < SERVERS_FEATURE_LEVEL {
        return Ok(BTreeSet::new());
    }
    let OfServers { named, mut kept } = of_servers(view)?;
    kept.extend(named.into_values().flatten());
    kept.extend(zones::secrets_of_keys(view)?);
    kept.extend(
        pools::list(view)?
            .into_iter()
            .filter_map(|pool| pool.spec.credentials_secret),
    );
    kept.extend(
        crate::alarms::channels(view)?
            .into_iter()
            .filter_map(|channel| channel.spec.secret),
    );
    kept.extend(
        crate::log_drains::list(view)?
            .into_iter()
            .filter_map(|drain| drain.spec.secret),
    );
    Ok(kept)
}

/// Checks the field `secret` of a channel or a log drain, which is that of `team` or of the whole site.
pub(crate) fn check_credential(
    view: &dyn View,
    name: &str,
    team: Option<&str>,
) -> Result<Result<(), String>, Fault> {
    if name.starts_with(KEPT) {
        return Ok(Err(format!(
            "secrets whose names start with `{KEPT}` are reserved for Onward"
        )));
    }
    let owner = teams::owner(view, &Object::new(Owned::Secret, name))?.team;
    if owner != teams::DEFAULT && team != Some(&owner) && teams::has_safeguards(view)? {
        return Ok(Err(format!(
            "secret `{name}` belongs to team `{owner}`; store the value under another name"
        )));
    }
    // The name is not repeated, because people mistake this field for the password itself.
    let reason = "`secret` names no stored secret; see `onward secret list`, or store the value with `onward secret put NAME`";
    Ok(get(view, name)?.map(drop).ok_or_else(|| reason.to_owned()))
}

/// Whether only servers may put, read or remove a secret. Secrets with the reserved prefix that settings name are
/// exempt: they are older than this rule.
pub(crate) fn is_kept(view: &dyn View, name: &str) -> Result<bool, Fault> {
    if !name.starts_with(KEPT) || system::gate(view)?.feature_level < SERVERS_FEATURE_LEVEL {
        return Ok(false);
    }
    let mut named = of_servers(view)?.named.into_values();
    Ok(is_seed(view, name)? || !named.any(|names| names.contains(name)))
}

/// Whether servers derive keys from a secret, which no program is given then.
pub(super) fn is_seed(view: &dyn View, name: &str) -> Result<bool, Fault> {
    if super::seeds::is_later_generation(view, name)? {
        return Ok(true);
    }
    if name == registry::TANG_SEED {
        return Ok(system::gate(view)?.feature_level >= networks::FEATURE_LEVEL);
    }
    Ok(name == zones::SEED || (name == certificates::SEED && certificates::are_known(view)?))
}

/// All secrets: there are at most [`BYTES_MAX`] bytes of them.
pub fn all(view: &dyn View) -> Result<Vec<(String, Secret)>, Fault> {
    SECRETS.list(view, &Range::all(), BYTES_MAX)
}

/// The size of all secrets with their names, if `name` had the value `sealed`, or were removed.
pub(super) fn bytes_with(view: &dyn View, name: &str, sealed: Option<&[u8]>) -> Result<usize, Fault> {
    let total = match BYTES.get(view, &())? {
        Some(total) => total as usize,
        None => count_bytes(view)?,
    };
    let old = get(view, name)?.map_or(0, |secret| name.len() + secret.sealed.len());
    Ok(total - old + sealed.map_or(0, |sealed| name.len() + sealed.len()))
}

pub(super) fn count_bytes(view: &dyn View) -> Result<usize, Fault> {
    Ok(all(view)?
        .iter()
        .map(|(name, secret)| name.len() + secret.sealed.len())
        .sum())
}
