//! What nodes enforce for teams, and the end of a team's life: suspension and deletion with all contents.

use super::command::{check_exists, refuse};
use super::owners::Owners;
use super::query::{exists, has_safeguards, object_exists, owner, team_of};
use super::types::*;
use super::{Command, Event, Refusal};
use crate::Event as Logged;
use crate::core::{Accepted, Context, Decision, Fault, Millis, Range, Revision, Stop, Table, View};
use crate::deployments::apps::{self, Name};
use crate::deployments::releases;
use crate::keys;
use crate::log::system;
use crate::recovery::{self, Work};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The feature level from which teams have [`Terms`] and can be suspended, and their members manage tokens.
pub const TERMS_FEATURE_LEVEL: u32 = 12;

/// The limits of a team that its released [`Quota`] cannot hold.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Terms {
    /// The disk space on each node.
    pub disk_mib: Option<u64>,
    /// When the team is suspended.
    pub ends_at: Option<Millis>,
}

/// The rules for all teams.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// For teams that set none of their own.
    pub disk_mib: Option<u64>,
    /// Whether connections between teams are refused rather than reported. `None` until the site's first team is created, and on
    /// a site that had teams before [`TERMS_FEATURE_LEVEL`].
    pub isolates_network: Option<bool>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suspension {
    /// When the team was suspended, or its deletion was requested.
    pub changed_at: Millis,
    /// The apps that were running.
    pub stopped: BTreeSet<Name>,
    /// The revision of the request to delete the team with its contents.
    pub deletion: Option<Revision>,
}

pub(super) const TERMS: Table<String, Terms> = Table::new(keys::TEAM_TERMS, "team terms");
pub(super) const POLICY: Table<(), Policy> = Table::new(keys::TEAM_POLICY, "team policy");
pub(super) const SUSPENSIONS: Table<String, Suspension> =
    Table::new(keys::TEAM_SUSPENSIONS, "team suspensions");

pub fn terms(view: &dyn View, team: &str) -> Result<Terms, Fault> {
    Ok(TERMS.get(view, &team.to_owned())?.unwrap_or_default())
}

/// The teams that have terms of their own.
pub fn all_terms(view: &dyn View) -> Result<BTreeMap<String, Terms>, Fault> {
    Ok(TERMS.list(view, &Range::all(), TEAMS_MAX)?.into_iter().collect())
}

pub fn policy(view: &dyn View) -> Result<Policy, Fault> {
    Ok(POLICY.get(view, &())?.unwrap_or_default())
}

pub fn suspension(view: &dyn View, team: &str) -> Result<Option<Suspension>, Fault> {
    SUSPENSIONS.get(view, &team.to_owned())
}

/// The teams that are being deleted, each with the revision of that request.
pub fn deletions(view: &dyn View) -> Result<Vec<(String, Revision)>, Fault> {
    let all = SUSPENSIONS.list(view, &Range::all(), TEAMS_MAX)?.into_iter();
    Ok(all
        .filter_map(|(team, row)| Some((team, row.deletion?)))
        .collect())
}

/// Whether a team is being deleted, and a restore has not paused that.
pub fn is_deleting(view: &dyn View, team: &str) -> Result<bool, Fault> {
    let Some(requested) = suspension(view, team)?.and_then(|row| row.deletion) else {
        return Ok(false);
    };
    let team = team.to_owned();
    Ok(!recovery::is_paused(
        view,
        &Work::TeamDeletion { team, requested },
    )?)
}

/// A site's first team breaks no connection, so the site can enforce network isolation from the start.
pub(super) fn first_policy(view: &dyn View) -> Result<Option<Event>, Fault> {
    if system::gate(view)?.feature_level < TERMS_FEATURE_LEVEL || CREATED.contains(view, &())? {
        return Ok(None);
    }
    let mut policy = policy(view)?;
    let is_decided = policy.isolates_network.replace(true).is_some();
    Ok((!is_decided).then_some(Event::PolicySet { policy }))
}

pub(super) fn set_terms(view: &dyn View, name: &str, new: Terms) -> Decision<Event, Refusal> {
    check_exists(view, name)?;
    if terms(view, name)? == new {
        return Ok(Accepted::unchanged());
    }
    let name = name.to_owned();
    Ok(Accepted::event(Event::TermsSet { name, terms: new }))
}

pub(super) fn set_policy(view: &dyn View, mut new: Policy) -> Decision<Event, Refusal> {
    let old = policy(view)?;
    new.isolates_network = new.isolates_network.or(old.isolates_network);
    if old == new {
        return Ok(Accepted::unchanged());
    }
    Ok(Accepted::event(Event::PolicySet { policy: new }))
}

fn running_apps(view: &dyn View, team: &str) -> Result<BTreeSet<Name>, Fault> {
    let mut running = BTreeSet::new();
    for object in Owners::read(view)?.of_team(team) {
        let app = Name(object.name);
        if object.kind == Owned::App && apps::get(view, &app)?.is_some_and(|row| row.running && !row.deleting)
        {
            running.insert(app);
        }
    }
    Ok(running)
}

pub(super) fn suspend(view: &dyn View, name: &str, deletes: bool) -> Decision<Event, Refusal> {
    check_exists(view, name)?;
    let present = suspension(view, name)?;
    let name = name.to_owned();
    let mut events = Vec::new();
    if present.is_none() {
        events.push(Event::Suspended {
            stopped: running_apps(view, &name)?,
            name: name.clone(),
        });
    }
    if deletes && !is_deleting(view, &name)? {
        check_unused_by_others(view, &name, None)?;
        events.push(Event::DeletionRequested { name });
    }
    Ok(Accepted::events(events))
}

/// Refuses to delete a team's secrets, files and repositories, or `only` one of them, if an app of another team uses them.
fn check_unused_by_others(view: &dyn View, team: &str, only: Option<&Object>) -> Result<(), Stop<Refusal>> {
    for (app, row) in apps::list(view, None, usize::MAX)?.items {
        let other = team_of(view, &app)?;
        if other == team || row.deleting {
            continue;
        }
        // A rollback reads the secrets of an earlier release again. The request has checked all but the latest.
        let limit = if only.is_none() { usize::MAX } else { 1 };
        let releases = releases::list(view, &app, None, limit)?.items;
        let secrets = row
            .spec
            .all_secrets()
            .chain(releases.iter().flat_map(|(_, release)| release.spec.secrets()))
            .map(|(_, name)| Object::new(Owned::Secret, name));
        let archive = row
            .spec
            .source
            .archive()
            .map(|name| Object::new(Owned::File, name));
        let repository = row
            .spec
            .source
            .pushed_to()
            .map(|name| Object::new(Owned::App, &name.0));
        for object in secrets
            .chain(archive)
            .chain(repository)
            .filter(|it| only.is_none_or(|only| only == it))
        {
            // A repository outlives its app while another app uses it.
            let exists = object.kind == Owned::App || object_exists(view, &object)?;
            if exists && owner(view, &object)?.team == team {
                return refuse(Refusal::UsedElsewhere { object, app, other });
            }
        }
    }
    Ok(())
}

pub(super) fn resume(view: &dyn View, ctx: &Context, name: &str) -> Decision<Event, Refusal> {
    check_exists(view, name)?;
    let name = name.to_owned();
    if suspension(view, &name)?.is_none() {
        return Ok(Accepted::unchanged());
    }
    if terms(view, &name)?.ends_at.is_some_and(|end| end <= ctx.now) {
        return refuse(Refusal::Ended { name });
    }
    Ok(Accepted::event(Event::Resumed { name }))
}

pub(super) fn expect_deletion(
    view: &dyn View,
    name: &str,
    object: Option<&Object>,
) -> Decision<Event, Refusal> {
    let is_owned = match object {
        Some(object) => owner(view, object)?.team == name,
        None => true,
    };
    if is_owned && is_deleting(view, name)? {
        if object.is_some_and(|it| it.kind != Owned::App) {
            check_unused_by_others(view, name, object)?;
        }
        return Ok(Accepted::unchanged());
    }
    refuse(Refusal::NotDeleting {
        name: name.to_owned(),
    })
}

/// The commands that stop or start a team's apps, given the state before `command`.
pub(crate) fn follow_ups(view: &dyn View, command: &Command) -> Result<Vec<crate::Command>, Fault> {
    let mut commands = Vec::new();
    match command {
        Command::Suspend { name } | Command::Purge { name } if exists(view, name)? => {
            let running = running_apps(view, name)?.into_iter();
            commands.extend(running.map(|name| apps::Command::Stop { name, expect: None }));
        }
        Command::Resume { name: team } => {
            for name in suspension(view, team)?.unwrap_or_default().stopped {
                if team_of(view, &name)? == *team {
                    commands.push(apps::Command::Start { name, expect: None });
                }
            }
        }
        _ => {}
    }
    Ok(commands.into_iter().map(crate::Command::Apps).collect())
}

/// Refuses a preview in a suspended team, because a new app runs.
pub(crate) fn check_command(view: &dyn View, command: &crate::Command) -> Result<(), Stop<Refusal>> {
    if let crate::Command::Apps(apps::Command::Preview { name: app, .. }) = command {
        let name = team_of(view, app)?;
        if suspension(view, &name)?.is_some() {
            return refuse(Refusal::Suspended { name });
        }
    }
    Ok(())
}

/// Refuses the `events` of a command if they create an app in a suspended team, such as the server of an add-on that was requested
/// before. An operator may still start an app that exists, as an export does.
pub(crate) fn check_new_apps(
    before: &dyn View,
    after: &dyn View,
    events: &[Logged],
) -> Result<(), Stop<Refusal>> {
    for event in events {
        if let Logged::Apps(apps::Event::Set { name: app, .. }) = event
            && apps::get(before, app)?.is_none()
        {
            let name = team_of(after, app)?;
            if suspension(after, &name)?.is_some() && has_safeguards(after)? {
                return refuse(Refusal::Suspended { name });
            }
        }
    }
    Ok(())
}
