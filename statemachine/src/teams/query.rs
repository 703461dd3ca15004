use super::types::*;
use crate::core::{Fault, Order, Page, Range, View};
use crate::deployments::apps::{self, Name};
use crate::deployments::{addons, data, pushes, references, trash};
use crate::log::system;
use crate::{files, secrets, settings};
use std::collections::BTreeSet;

/// The prefixes of the holders that keep an app's archives, backups and repository in the file store.
const HOLDERS: [&str; 3] = [apps::ARCHIVE_HOLDERS, data::HOLDERS, pushes::HOLDERS];

/// A team other than [`DEFAULT`].
pub fn get(view: &dyn View, name: &str) -> Result<Option<Team>, Fault> {
    TEAMS.get(view, &name.to_owned())
}

pub fn exists(view: &dyn View, name: &str) -> Result<bool, Fault> {
    Ok(name == DEFAULT || TEAMS.contains(view, &name.to_owned())?)
}

/// Whether there is any team besides [`DEFAULT`].
pub(crate) fn any(view: &dyn View) -> Result<bool, Fault> {
    Ok(!TEAMS.list(view, &Range::all(), 1)?.is_empty())
}

/// The teams after `after`, excluding [`DEFAULT`].
pub fn list(
    view: &dyn View,
    after: Option<&String>,
    limit: usize,
) -> Result<Page<(String, Team), String>, Fault> {
    TEAMS.page(view, Range::all(), Order::Ascending, after, limit)
}

/// The limits that apply to teams that do not set their own.
pub fn defaults(view: &dyn View) -> Result<Quota, Fault> {
    Ok(DEFAULTS.get(view, &())?.unwrap_or_default())
}

/// The limits in force for a team.
pub fn quota_of(view: &dyn View, team: &str) -> Result<Quota, Fault> {
    match get(view, team)? {
        Some(team) => Ok(team.quota.or(defaults(view)?)),
        None => Ok(Quota::default()),
    }
}

pub fn owner(view: &dyn View, object: &Object) -> Result<Owner, Fault> {
    Ok(OWNERS.get(view, &object.to_string())?.unwrap_or_default())
}

pub fn team_of(view: &dyn View, app: &Name) -> Result<String, Fault> {
    Ok(owner(view, &Object::new(Owned::App, &app.0))?.team)
}

/// Whether the log has the guards between teams that came with feature level 13.
pub(crate) fn has_safeguards(view: &dyn View) -> Result<bool, Fault> {
    Ok(system::gate(view)?.feature_level >= SAFEGUARDS_FEATURE_LEVEL)
}

/// The team that has a secret, if an app of another team must not get the present value. The app keeps a value that it had
/// before one of them moved, and one that an operator has given it from the team [`DEFAULT`], or to an app of that team.
pub fn withholder(view: &dyn View, app: &Name, secret: &str) -> Result<Option<String>, Fault> {
    let of_app = owner(view, &Object::new(Owned::App, &app.0))?;
    let of_secret = owner(view, &Object::new(Owned::Secret, secret))?;
    let Some(row) = secrets::get(view, secret)?.filter(|_| of_app.team != of_secret.team) else {
        return Ok(None);
    };
    let has_moved = of_secret.since > row.created;
    let is_given = !has_moved && (of_secret.team == DEFAULT || of_app.team == DEFAULT);
    let is_known = row.modified < of_secret.since.max(of_app.since);
    Ok((!is_given && !is_known).then_some(of_secret.team))
}

/// The app for which a holder keeps content in the file store.
pub fn app_of_holder(holder: &str) -> Option<Name> {
    let rest = HOLDERS.iter().find_map(|prefix| holder.strip_prefix(prefix))?;
    Some(Name(rest.split_once('/')?.0.to_owned()))
}

/// The holders of an app's archives, backups and repository, except those in the trash.
pub fn holders_of(view: &dyn View, app: &Name) -> Result<Vec<String>, Fault> {
    let mut holders = Vec::new();
    for prefix in HOLDERS {
        holders.extend(trash::unkept_holders(view, &format!("{prefix}{app}/"))?);
    }
    Ok(holders)
}

/// Whether an object exists. An app also exists while it has add-ons.
pub fn object_exists(view: &dyn View, object: &Object) -> Result<bool, Fault> {
    Ok(match object.kind {
        Owned::App => {
            let app = Name(object.name.clone());
            apps::get(view, &app)?.is_some()
                || addons::served_by(view, &app)?.is_some()
                || !addons::of_app(view, &app)?.is_empty()
        }
        Owned::Secret => secrets::get(view, &object.name)?.is_some(),
        Owned::File => files::get(view, &object.name)?.is_some(),
    })
}

/// Whether an object exists, or has left something behind that a new object of its name would take over.
pub(super) fn is_in_use(view: &dyn View, object: &Object) -> Result<bool, Fault> {
    if object_exists(view, object)? {
        return Ok(true);
    }
    match object.kind {
        Owned::App => {
            let app = Name(object.name.clone());
            if !holders_of(view, &app)?.is_empty() {
                return Ok(true);
            }
            // Whoever owns the name can switch to these copies.
            Ok(data::get(view, &app)?.is_some() || !data::directories(view, &app)?.copies.is_empty())
        }
        // Whoever creates the object would supply a variable or the code of the apps that refer to it.
        Owned::Secret | Owned::File => references::is_referenced(view, object),
    }
}

/// Whether a team can claim a name.
pub fn is_free(view: &dyn View, object: &Object) -> Result<bool, Fault> {
    Ok(owner(view, object)?.team == DEFAULT && !is_in_use(view, object)?)
}

/// The teams that may use the site's logins for repositories and registries, besides [`DEFAULT`]. Empty if all may.
pub fn credential_teams(view: &dyn View) -> Result<BTreeSet<String>, Fault> {
    let values = settings::values_in_force(view, "apps.credential_teams")?;
    let lists = values
        .iter()
        .filter_map(|json| serde_json::from_str::<Vec<String>>(json).ok());
    Ok(lists.flatten().collect())
}

/// Whether a team may use the site's logins, given the result of [`credential_teams`].
pub fn has_site_credentials(allowed: &BTreeSet<String>, team: &str) -> bool {
    allowed.is_empty() || team == DEFAULT || allowed.contains(team)
}
