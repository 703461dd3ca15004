//! Stored names are unique across the site. A team that uses a name which is taken gets it with a prefix
//! (docs/design/teams.md).

use super::query::{exists, is_free, owner};
use super::types::{DEFAULT, Object};
use crate::access::{Grants, Objects, Verb};
use crate::core::{Fault, View};

const SEPARATOR: &str = "--";

fn prefix(team: &str) -> String {
    // Host names with hyphens in the third and fourth place are reserved (RFC 5890, section 2.3.1).
    let padding = if team.len() == 2 { "team-" } else { "" };
    format!("{padding}{team}{SEPARATOR}")
}

/// The name by which a team knows one of its objects, if that is not the stored name.
pub fn short_name<'a>(team: &str, stored: &'a str) -> Option<&'a str> {
    stored.strip_prefix(&prefix(team)).filter(|name| !name.is_empty())
}

/// Whether a name has the prefix of a team other than `team`.
fn is_reserved(view: &dyn View, team: &str, name: &str) -> Result<bool, Fault> {
    for (end, _) in name.match_indices(SEPARATOR) {
        let head = &name[..end];
        for other in [Some(head), head.strip_prefix("team-")].into_iter().flatten() {
            if other != team && short_name(other, name).is_some() && exists(view, other)? {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// The stored name of the object that a caller names. If the object belongs to an app, the app's team is searched first.
pub fn resolve(
    view: &dyn View,
    grants: &Grants,
    team_of_app: Option<&str>,
    named: &Object,
) -> Result<String, Fault> {
    let name = &named.name;
    let teams = grants.teams_with_names();
    let teams = team_of_app.into_iter().chain(teams.iter().map(String::as_str));
    let teams = Vec::from_iter(teams.filter(|team| *team != DEFAULT));
    if teams.is_empty() || teams.contains(&owner(view, named)?.team.as_str()) {
        return Ok(name.clone());
    }
    let prefixed = |team: &str| Object::new(named.kind, &(prefix(team) + name));
    for team in teams {
        if owner(view, &prefixed(team))?.team == team {
            return Ok(prefixed(team).name);
        }
    }
    // A member of several teams must say which one gets a new name.
    let [team] = &grants.teams()[..] else {
        return Ok(name.clone());
    };
    let may = |verb| grants.allow(verb, named.kind.kind(), Objects::named(name));
    let is_usable =
        may(Verb::Read) || may(Verb::Write) || (is_free(view, named)? && !is_reserved(view, team, name)?);
    Ok(if is_usable || team == DEFAULT || !grants.may_own(named) {
        name.clone()
    } else {
        prefixed(team).name
    })
}
