use super::Event;
use super::inheritance::{family, parent_of};
use super::owners::Owners;
use super::query::{defaults, exists, get, has_safeguards, is_free, is_in_use, object_exists, owner};
use super::terms::{self, Policy, TERMS_FEATURE_LEVEL, Terms};
use super::types::*;
use crate::access::{self, Grants, Kind, Needs, Objects, Verb};
use crate::alarms;
use crate::core::{
    Accepted, Context, Decision, DiskEffect, NameError, Properties, Range, Revision, Stop, View, check_label,
    check_length,
};
use crate::deployments::apps::{self, Name};
use crate::files;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Create a team, or replace its quota.
    Set {
        name: String,
        quota: Quota,
        /// The team's expected modified revision; 0 for "does not exist".
        expect: Option<Revision>,
    },
    /// Delete a team that has no objects and no tokens.
    Delete { name: String },
    /// Replace the limits of teams that do not set their own.
    SetDefaults { quota: Quota },
    /// Move objects to a team, or reserve free names for it.
    Assign { team: String, objects: BTreeSet<Object> },
    /// Give the apps of another team an app's private address, or stop doing so.
    Share {
        app: Name,
        team: String,
        is_shared: bool,
    },
    /// Replace a team's disk quota and end date. This and the following require [`TERMS_FEATURE_LEVEL`].
    SetTerms { name: String, terms: Terms },
    /// Replace the rules for all teams. An unset `isolates_network` keeps its value.
    SetPolicy { policy: Policy },
    /// Stop a team's apps, and reject the requests of its members.
    Suspend { name: String },
    /// Undo a suspension, and cancel what remains of a deletion.
    Resume { name: String },
    /// Suspend a team, and have the leader delete it with everything that it owns.
    Purge { name: String },
    /// Refuse the batch unless the team is being deleted and still owns the object.
    ExpectDeletion { name: String, object: Option<Object> },
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            Command::Delete { .. }
            | Command::Suspend { .. }
            | Command::Purge { .. }
            | Command::ExpectDeletion { .. } => DiskEffect::Frees,
            // An operator must be able to restrain a team that fills the disk.
            Command::SetTerms { .. } | Command::SetPolicy { .. } => DiskEffect::Keeps,
            _ => DiskEffect::Grows,
        }
    }

    fn feature_level(&self) -> u32 {
        match self {
            Command::Set { .. }
            | Command::Delete { .. }
            | Command::SetDefaults { .. }
            | Command::Assign { .. }
            | Command::Share { .. } => FEATURE_LEVEL,
            _ => TERMS_FEATURE_LEVEL,
        }
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        match self {
            Command::Set { name, .. }
            | Command::Delete { name }
            | Command::SetTerms { name, .. }
            | Command::Suspend { name }
            | Command::Resume { name }
            | Command::ExpectDeletion { name, .. } => need(Verb::Write, Kind::Team, Objects::named(name)),
            Command::Purge { name } => {
                need(Verb::Write, Kind::Team, Objects::named(name));
                for kind in [Kind::App, Kind::Secret, Kind::File, Kind::Token] {
                    need(Verb::Write, kind, Objects::Prefix(b""));
                }
            }
            Command::SetDefaults { .. } | Command::SetPolicy { .. } => {
                need(Verb::Write, Kind::Team, Objects::Prefix(b""));
            }
            // The other permissions depend on who owns the objects.
            Command::Assign { team, .. } => need(Verb::Read, Kind::Team, Objects::named(team)),
            Command::Share { app, .. } => need(Verb::Write, Kind::App, Objects::named(&app.0)),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error(transparent)]
    Name(NameError),
    #[error("team `{name}` not found")]
    NotFound { name: String },
    #[error("team `{name}` already exists")]
    Exists { name: String },
    #[error("team `{DEFAULT}` is built in and has no quota, so it cannot be created, changed or deleted")]
    BuiltIn,
    #[error("revision mismatch: team `{name}` is at revision {actual}, expected {expected}")]
    RevisionMismatch {
        name: String,
        expected: Revision,
        actual: Revision,
    },
    #[error("too many {what}: {count} (maximum {max})")]
    TooMany { what: String, count: usize, max: usize },
    #[error(
        "team `{name}` still owns `{object}`; delete the objects that `onward team get {name}` lists, or move them with `onward team assign`, or delete everything with `--purge`"
    )]
    NotEmpty { name: String, object: Object },
    #[error(
        "token `{token}` is a member of team `{name}`; revoke the token first, or delete the team with everything that it owns with `--purge`"
    )]
    HasMember { name: String, token: String },
    #[error("app `{app}` not found")]
    AppNotFound { app: Name },
    #[error("the name `{object}` belongs to another team; choose a different name")]
    NameTaken { object: Object },
    #[error("permission denied: only an operator can move `{object}` to this team")]
    NotMovable { object: Object },
    #[error("app `{app}` always belongs to the team of app `{parent}`; move that app instead")]
    Derived { app: Name, parent: Name },
    #[error(
        "quota `{quota}` of team `{team}` exceeded: this change needs {needed}, but the limit is {limit} ({used} in \
         use); see `onward team get {team}`"
    )]
    QuotaExceeded {
        team: String,
        quota: String,
        used: u64,
        needed: u64,
        limit: u64,
    },
    #[error("team `{team}` cannot use host `{host}` (allowed domains: {})", listed(.domains))]
    DomainNotAllowed {
        team: String,
        host: String,
        domains: BTreeSet<String>,
    },
    #[error("notification channel `{channel}` belongs to team `{name}`; delete the channel first")]
    HasChannel { name: String, channel: String },
    #[error("team `{name}` is suspended; an operator can run `onward team resume {name}`")]
    Suspended { name: String },
    #[error(
        "the end date of team `{name}` has passed; change it first with `onward team set {name} --ends DATE` or `--unset ends`"
    )]
    Ended { name: String },
    #[error("team `{name}` is no longer being deleted, or no longer owns the object")]
    NotDeleting { name: String },
    #[error(
        "app `{app}` of team `{other}`, or one of its releases, uses `{object}`; first run `onward team assign {other} {object}`"
    )]
    UsedElsewhere {
        object: Object,
        app: Name,
        other: String,
    },
    #[error("team `{name}` still has log drain `{drain}`; run `onward log-drain delete {drain}`")]
    HasLogDrain { name: String, drain: String },
}

fn listed(domains: &BTreeSet<String>) -> String {
    if domains.is_empty() {
        return "none".to_owned();
    }
    Vec::from_iter(domains.iter().map(String::as_str)).join(", ")
}

pub(super) fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}

fn invalid(error: NameError) -> Stop<Refusal> {
    Stop::Refuse(Refusal::Name(error))
}

fn check_count(what: &str, count: usize, max: usize) -> Result<(), Stop<Refusal>> {
    if count <= max {
        return Ok(());
    }
    let what = what.to_owned();
    refuse(Refusal::TooMany { what, count, max })
}

pub(super) fn check_exists(view: &dyn View, team: &str) -> Result<(), Stop<Refusal>> {
    if exists(view, team)? {
        return Ok(());
    }
    refuse(Refusal::NotFound {
        name: team.to_owned(),
    })
}

fn check_quota(quota: &Quota) -> Result<(), Stop<Refusal>> {
    let Some(domains) = &quota.domains else {
        return Ok(());
    };
    check_count("domains", domains.len(), DOMAINS_MAX)?;
    for domain in domains {
        check_length("domain", domain, 253).map_err(invalid)?;
        for label in domain.split('.') {
            check_label("domain label", label).map_err(invalid)?;
        }
    }
    Ok(())
}

pub fn decide(view: &dyn View, ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    match command {
        Command::Set { name, .. }
        | Command::Delete { name }
        | Command::SetTerms { name, .. }
        | Command::Suspend { name }
        | Command::Purge { name }
            if name == DEFAULT =>
        {
            refuse(Refusal::BuiltIn)
        }
        Command::Set { name, quota, expect } => set(view, name, quota, *expect),
        Command::Delete { name } => delete(view, name),
        Command::SetDefaults { quota } if defaults(view)? == *quota => Ok(Accepted::unchanged()),
        Command::SetDefaults { quota } => {
            check_quota(quota)?;
            Ok(Accepted::event(Event::DefaultsSet { quota: quota.clone() }))
        }
        Command::Assign { team, objects } => assign(view, ctx, team, objects),
        Command::Share { app, team, is_shared } => share(view, app, team, *is_shared),
        Command::SetTerms { name, terms } => terms::set_terms(view, name, *terms),
        Command::SetPolicy { policy } => terms::set_policy(view, *policy),
        Command::Suspend { name } => terms::suspend(view, name, false),
        Command::Purge { name } => terms::suspend(view, name, true),
        Command::Resume { name } => terms::resume(view, ctx, name),
        Command::ExpectDeletion { name, object } => terms::expect_deletion(view, name, object.as_ref()),
    }
}

fn set(view: &dyn View, name: &str, quota: &Quota, expect: Option<Revision>) -> Decision<Event, Refusal> {
    check_label("team", name).map_err(invalid)?;
    check_quota(quota)?;
    let before = get(view, name)?;
    let name = name.to_owned();
    match (&before, expect) {
        (Some(_), Some(Revision(0))) => return refuse(Refusal::Exists { name }),
        (Some(team), Some(expected)) if expected != team.modified => {
            let actual = team.modified;
            return refuse(Refusal::RevisionMismatch {
                name,
                expected,
                actual,
            });
        }
        (Some(team), _) if team.quota == *quota => return Ok(Accepted::unchanged()),
        (Some(_), _) => {}
        (None, None | Some(Revision(0))) => {
            let count = TEAMS.list(view, &Range::all(), TEAMS_MAX)?.len();
            check_count("teams", count + 1, TEAMS_MAX)?;
        }
        (None, Some(_)) => return refuse(Refusal::NotFound { name }),
    }
    let quota = quota.clone();
    let mut events = vec![Event::Set { name, quota }];
    events.extend(terms::first_policy(view)?);
    Ok(Accepted::events(events))
}

/// The team's reserved names become free, unless their objects have left data behind. Their history stays hidden from the next owner.
fn delete(view: &dyn View, name: &str) -> Decision<Event, Refusal> {
    check_exists(view, name)?;
    let name = name.to_owned();
    if let Some(token) = access::tokens_of_team(view, &name)?
        .into_iter()
        .next()
        .map(|(token, _)| token)
    {
        return refuse(Refusal::HasMember { name, token });
    }
    // A later team with the same name must not report to the channels of this one.
    let mut specs = alarms::channels(view)?.into_iter().map(|channel| channel.spec);
    if let Some(spec) = specs.find(|spec| spec.team.as_ref() == Some(&name)) {
        let channel = spec.name;
        return refuse(Refusal::HasChannel { name, channel });
    }
    // There are no drains below feature level 12.
    let mut specs = crate::log_drains::list(view)?.into_iter().map(|drain| drain.spec);
    if let Some(spec) = specs.find(|spec| spec.team.as_ref() == Some(&name)) {
        return refuse(Refusal::HasLogDrain {
            name,
            drain: spec.name,
        });
    }
    let mut events = Vec::new();
    for (object, owner) in Owners::read(view)?.all() {
        if owner.team == name {
            if object_exists(view, &object)? {
                return refuse(Refusal::NotEmpty { name, object });
            }
            let team = if is_in_use(view, &object)? {
                DELETED
            } else {
                DEFAULT
            }
            .to_owned();
            events.push(Event::Assigned { object, team });
        } else if owner.shared_with.contains(&name) {
            events.push(Event::Shared {
                app: Name(object.name),
                team: name.clone(),
                is_shared: false,
            });
        }
    }
    events.push(Event::Deleted { name });
    Ok(Accepted::events(events))
}

fn assign(
    view: &dyn View,
    ctx: &Context,
    team: &str,
    objects: &BTreeSet<Object>,
) -> Decision<Event, Refusal> {
    check_exists(view, team)?;
    check_count("objects", objects.len(), NAMES_MAX)?;
    let grants = access::grants_of_actor(view, ctx)?;
    let mut assigned = BTreeSet::new();
    for object in objects {
        let checked = match object.kind {
            Owned::App => check_label("app", &object.name),
            Owned::Secret => check_length("secret", &object.name, files::NAME_BYTES_MAX),
            Owned::File => files::check_name(&object.name),
        };
        checked.map_err(invalid)?;
        // A reservation for the default team needs a row too: it tells a member of several teams which one is meant.
        let present = OWNERS.get(view, &object.to_string())?;
        if present.is_some_and(|owner| owner.team == team) {
            continue;
        }
        if !may_assign(view, &grants, team, object)? {
            let object = object.clone();
            return refuse(Refusal::NotMovable { object });
        }
        if owner(view, object)?.team != team || !is_in_use(view, object)? {
            assigned.extend(moved_with(view, object)?);
        }
    }
    // The purge would delete the objects for good.
    let is_purged = terms::suspension(view, team)?.is_some_and(|it| it.deletion.is_some());
    if is_purged && !assigned.is_empty() && has_safeguards(view)? {
        let name = team.to_owned();
        return refuse(Refusal::Suspended { name });
    }
    if team != DEFAULT {
        let count = Owners::read(view)?.of_team(team).len() + assigned.len();
        check_count("names of a team", count, NAMES_MAX)?;
    }
    let event = |object| Event::Assigned {
        object,
        team: team.to_owned(),
    };
    Ok(Accepted::events(Vec::from_iter(assigned.into_iter().map(event))))
}

/// A member can reserve a free name. Everything else requires write access to the object and to both teams.
fn may_assign(view: &dyn View, grants: &Grants, team: &str, object: &Object) -> Result<bool, Stop<Refusal>> {
    if grants.is_member_of(team) && grants.may_own(object) && is_free(view, object)? {
        return Ok(true);
    }
    let may_write = |kind, name: &str| grants.allow(Verb::Write, kind, Objects::named(name));
    Ok(may_write(Kind::Team, team)
        && may_write(Kind::Team, &owner(view, object)?.team)
        && may_write(object.kind.kind(), &object.name))
}

/// An object, and the objects that move with it.
fn moved_with(view: &dyn View, object: &Object) -> Result<Vec<Object>, Stop<Refusal>> {
    if object.kind != Owned::App {
        return Ok(vec![object.clone()]);
    }
    let app = Name(object.name.clone());
    if let Some(parent) = parent_of(view, &app)? {
        return refuse(Refusal::Derived { app, parent });
    }
    let family = family(view, &app)?.into_iter();
    Ok(family.map(|app| Object::new(Owned::App, &app.0)).collect())
}

fn share(view: &dyn View, app: &Name, team: &str, is_shared: bool) -> Decision<Event, Refusal> {
    if apps::get(view, app)?.is_none() {
        return refuse(Refusal::AppNotFound { app: app.clone() });
    }
    check_exists(view, team)?;
    let owner = owner(view, &Object::new(Owned::App, &app.0))?;
    if owner.team == team || owner.shared_with.contains(team) == is_shared {
        return Ok(Accepted::unchanged());
    }
    Ok(Accepted::event(Event::Shared {
        app: app.clone(),
        team: team.to_owned(),
        is_shared,
    }))
}
