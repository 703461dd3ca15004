use super::types::*;
use super::{
    Access, Event, OPTIONS_FEATURE_LEVEL, OptionError, Options, Outage, ShareError, Upgrade, configuration,
    health, lacks_replicas, query, replication, shares,
};
use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{
    Accepted, Context, Decision, DiskEffect, Fault, NameError, Properties, Revision, Stop, View, check_label,
};
use crate::deployments::apps::{self, Name};
use crate::deployments::instances::{REASON_BYTES_MAX, bounded};
use crate::deployments::{DETECTION_FEATURE_LEVEL, data};
use crate::secrets;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Create an add-on, or run its `ensure` again.
    Add { id: Id },
    /// Delete an add-on with its data and backups.
    Remove {
        id: Id,
        /// Leave the data on an external server, which may no longer exist.
        abandon: bool,
    },
    /// A member reports progress on the request at revision `requested`.
    Report {
        id: Id,
        requested: Revision,
        report: Report,
    },
    /// As [`Command::Add`], and roll out the app once the add-on is ready. From feature level 12 on.
    AddAndDeploy { id: Id },
    /// As [`Command::Add`], with new options. From feature level 12 on.
    Configure { id: Id, options: Box<Options> },
    /// Change the server's major version. From feature level 12 on.
    Upgrade {
        id: Id,
        version: String,
        image: Option<String>,
        upgrade: Upgrade,
    },
    /// From feature level 12 on.
    Replication { id: Id, command: replication::Command },
    /// Give the add-on a new password, and then roll out its app. From feature level 13 on.
    RotatePassword { id: Id },
    /// The health checks have found an outage, or its end. From feature level 13 on.
    ReportHealth { id: Id, outage: Option<Outage> },
    /// Give another app the add-on's variables, and roll it out. With less access than before, or with `None`, the add-on also gets a
    /// new password. From feature level 13 on.
    Share {
        id: Id,
        app: Name,
        access: Option<Access>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Report {
    Assigned(Service),
    /// The hook's `ensure` succeeded.
    Ensured {
        instance: Revision,
        variables: Vec<String>,
    },
    Failed {
        reason: String,
    },
    /// The hook's `remove` succeeded.
    Dropped,
    /// Nothing of the add-on is left.
    Removed,
    /// The requested options do not work, so the add-on keeps its previous ones. From feature level 12 on.
    OptionsRefused {
        reason: String,
    },
    /// The hook cannot change the password. From feature level 13 on.
    RotationRefused,
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            // A shorter period releases archived WAL.
            Command::Configure { options, .. } if options.recovery_days.is_some() => DiskEffect::Frees,
            Command::Add { .. }
            | Command::AddAndDeploy { .. }
            | Command::Configure { .. }
            | Command::Upgrade { .. } => DiskEffect::Grows,
            Command::Remove { .. } | Command::Report { .. } => DiskEffect::Frees,
            // A failover must work when the disks are nearly full.
            Command::Replication { .. }
            | Command::RotatePassword { .. }
            | Command::ReportHealth { .. }
            | Command::Share { .. } => DiskEffect::Keeps,
        }
    }

    fn feature_level(&self) -> u32 {
        match self {
            Command::AddAndDeploy { .. } => crate::follow_up::FEATURE_LEVEL,
            Command::ReportHealth { .. }
            | Command::Share { .. }
            | Command::Replication {
                command: replication::Command::ReportBehind { .. },
                ..
            } => data::SAFEGUARDS_FEATURE_LEVEL,
            Command::Configure { .. }
            | Command::Upgrade { .. }
            | Command::Replication { .. }
            | Command::Report {
                report: Report::OptionsRefused { .. },
                ..
            } => OPTIONS_FEATURE_LEVEL,
            Command::RotatePassword { .. }
            | Command::Report {
                report: Report::RotationRefused,
                ..
            } => crate::access::INVENTORY_FEATURE_LEVEL,
            _ => DETECTION_FEATURE_LEVEL,
        }
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        match self {
            Command::Add { id }
            | Command::AddAndDeploy { id }
            | Command::Configure { id, .. }
            | Command::Upgrade { id, .. }
            | Command::Replication {
                id,
                command: replication::Command::SwitchOver { .. } | replication::Command::Promote { .. },
            }
            | Command::RotatePassword { id }
            | Command::Remove { id, .. } => {
                need(Verb::Write, Kind::App, Objects::named(&id.app.0));
            }
            Command::Share { id, app, access } => {
                need(Verb::Write, Kind::App, Objects::named(&id.app.0));
                if access.is_some() {
                    need(Verb::Write, Kind::App, Objects::named(&app.0));
                }
            }
            Command::Report { .. } | Command::Replication { .. } | Command::ReportHealth { .. } => {
                need(Verb::Write, Kind::Cluster, Objects::ONLY);
            }
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error(transparent)]
    Name(NameError),
    #[error("app `{app}` not found")]
    AppNotFound { app: Name },
    #[error("{id} not found; see `onward addon list {}`", id.app)]
    NotFound { id: Id },
    #[error(
        "add-ons require encrypted secrets, but this cluster has no sealing key; run `onward secure` on a server"
    )]
    NoKey,
    #[error("app `{app}` already has the maximum of {ADDONS_MAX} add-ons")]
    TooMany { app: Name },
    #[error("app `{app}` runs an add-on, and cannot have add-ons of its own")]
    Nested { app: Name },
    #[error("{id} is being removed; retry when it is gone")]
    Removing { id: Id },
    #[error(
        "cannot remove {id}, because the next deploy would create it again; remove it from `needs` first, or from the parent app if this is an environment or a preview"
    )]
    Required { id: Id },
    #[error("the report about {id} is outdated")]
    Stale { id: Id },
    #[error(transparent)]
    Option(OptionError),
    #[error(transparent)]
    Replication(replication::Refusal),
    #[error("cannot share {id} with app `{app}`: {error}")]
    Share { id: Id, app: Name, error: ShareError },
    #[error(
        "cannot create {id}, because the app uses the one of app `{owner}`; first run `onward addon share {owner} {} {} --revoke`", id.kind, id.app
    )]
    UsesShared { id: Id, owner: Name },
}

fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}

pub fn decide(view: &dyn View, _ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    Ok(Accepted::events(match command {
        Command::Add { id } => add_and_inherit(view, id)?,
        Command::AddAndDeploy { id } => {
            let mut events = add_and_inherit(view, id)?;
            events.push(Event::DeployRequested { id: id.clone() });
            events
        }
        Command::Configure { id, options } => configure(view, id, options)?,
        Command::Upgrade {
            id,
            version,
            image,
            upgrade,
        } => change_version(view, id, version, image.clone(), *upgrade)?,
        Command::Replication { id, command } => vec![Event::Replication {
            id: id.clone(),
            event: replication::decide(view, id, command)?,
        }],
        Command::RotatePassword { id } => rotate_password(view, id)?,
        Command::ReportHealth { id, outage } => report_health(view, id, outage.clone())?,
        Command::Share { id, app, access } => share(view, id, app, *access)?,
        Command::Remove { id, abandon } => vec![remove(view, id, *abandon)?],
        Command::Report {
            id,
            requested,
            report,
        } => vec![accept(view, id, *requested, report)?],
    }))
}

/// A new add-on of an environment or a preview starts with the options of its parent's, and `needs` may ask for replicas. Below
/// feature level 12, no add-on has options.
fn add_and_inherit(view: &dyn View, id: &Id) -> Result<Vec<Event>, Stop<Refusal>> {
    let mut events = vec![add(view, id)?];
    let present = configuration(view, id)?;
    let mut options = present.wanted().clone();
    if query::get(view, id)?.is_none()
        && let Some(parent) = apps::get(view, &id.app)?.and_then(|row| row.spec.delivery.parent)
    {
        let of_parent = Id {
            app: parent.app,
            ..id.clone()
        };
        options = configuration(view, &of_parent)?.applied;
        options.replicas = None;
        // A preview has no scheduled backups, without which its WAL would never expire.
        options.recovery_days.take_if(|_| parent.branch.is_some());
    }
    if present.upgrade.is_none() && lacks_replicas(view, id, &options)? {
        options.replicas = Some(replication::MEMBERS);
    }
    if options != *present.wanted() {
        events.push(Event::OptionsRequested {
            id: id.clone(),
            options: Box::new(options),
        });
    }
    Ok(events)
}

fn configure(view: &dyn View, id: &Id, options: &Options) -> Result<Vec<Event>, Stop<Refusal>> {
    let requested = add(view, id)?;
    if configuration(view, id)?.upgrade.is_some() {
        return refuse(Refusal::Option(OptionError::Busy));
    }
    if let Err(error) = options.check(query::get(view, id)?.as_ref(), &configuration(view, id)?.applied) {
        return refuse(Refusal::Option(error));
    }
    if !(options.is_replicated() && has_acting_primary(view, id)?) {
        check_service_app_is_reachable(view, id)?;
    }
    let options = Box::new(options.clone());
    Ok(vec![
        requested,
        Event::OptionsRequested {
            id: id.clone(),
            options,
        },
    ])
}

fn has_acting_primary(view: &dyn View, id: &Id) -> Result<bool, Stop<Refusal>> {
    let Some(service) = query::get(view, id)?.and_then(|it| it.service) else {
        return Ok(false);
    };
    Ok(replication::acting_member(view, &service.app)? != service.app)
}

/// A change that may dissolve a replicated database continues with the data of its service app.
fn check_service_app_is_reachable(view: &dyn View, id: &Id) -> Result<(), Stop<Refusal>> {
    if let Some(group) = replication::get(view, id)?.and_then(|row| row.group)
        && data::get(view, group.service())?.is_some_and(|data| data.waiting_since.is_some())
    {
        let member = group.service().clone();
        return refuse(Refusal::Replication(replication::Refusal::Behind { member }));
    }
    Ok(())
}

fn change_version(
    view: &dyn View,
    id: &Id,
    version: &str,
    image: Option<String>,
    upgrade: Upgrade,
) -> Result<Vec<Event>, Stop<Refusal>> {
    let requested = add(view, id)?;
    let Some(addon) = query::get(view, id)? else {
        return refuse(Refusal::NotFound { id: id.clone() });
    };
    let is_idle = match (addon.state, addon.service) {
        (State::Ready { .. }, Some(service)) => data::admits(view, &service.app, data::Work::DatabaseChange)?,
        _ => false,
    };
    if !is_idle {
        return refuse(Refusal::Option(OptionError::Busy));
    }
    check_service_app_is_reachable(view, id)?;
    let applied = configuration(view, id)?.applied;
    let options = Box::new(Options {
        version: Some(version.to_owned()),
        image: image.or(applied.image.clone()),
        ..applied
    });
    if let Err(error) = options.check(None, &options) {
        return refuse(Refusal::Option(error));
    }
    Ok(vec![
        requested,
        Event::OptionsRequested {
            id: id.clone(),
            options,
        },
        Event::UpgradeRequested {
            id: id.clone(),
            upgrade,
        },
    ])
}

/// The add-on of a deleted app has a password too.
fn rotate_password(view: &dyn View, id: &Id) -> Result<Vec<Event>, Stop<Refusal>> {
    let Some(addon) = query::get(view, id)? else {
        return refuse(Refusal::NotFound { id: id.clone() });
    };
    if addon.is_removing() {
        return refuse(Refusal::Removing { id: id.clone() });
    }
    // A failure would be taken for one of the options, and end the upgrade.
    if configuration(view, id)?.requested.is_some() {
        return refuse(Refusal::Option(OptionError::Busy));
    }
    if !has_acting_primary(view, id)? || replication::has_exposed_password(view, id)? {
        check_service_app_is_reachable(view, id)?;
    }
    let requested = Event::Requested {
        id: id.clone(),
        is_preview: addon.is_preview,
    };
    Ok(vec![requested, Event::RotationRequested { id: id.clone() }])
}

pub(super) fn can_rotate(view: &dyn View, id: &Id) -> Result<bool, Fault> {
    match rotate_password(view, id) {
        Ok(_) => Ok(true),
        Err(Stop::Refuse(_)) => Ok(false),
        Err(Stop::Fault(fault)) => Err(fault),
    }
}

/// An app keeps any access for as long as the password that it knows works.
fn share(view: &dyn View, id: &Id, app: &Name, access: Option<Access>) -> Result<Vec<Event>, Stop<Refusal>> {
    let mut events = shares::decide(view, id, app, access)?;
    if shares::is_reduction(view, id, app, access)? {
        events.extend(rotate_password(view, id)?);
    }
    Ok(events)
}

fn report_health(view: &dyn View, id: &Id, outage: Option<Outage>) -> Result<Vec<Event>, Stop<Refusal>> {
    if query::get(view, id)?.is_none() {
        return refuse(Refusal::NotFound { id: id.clone() });
    }
    let outage = outage.map(Outage::bounded);
    if health::outage(view, id)? == outage {
        return Ok(Vec::new());
    }
    let id = id.clone();
    Ok(vec![Event::HealthChanged { id, outage }])
}

/// Why an add-on cannot be requested now, if it cannot.
pub fn check_add(view: &dyn View, id: &Id) -> Result<Option<Refusal>, Fault> {
    match add(view, id) {
        Ok(_) => Ok(None),
        Err(Stop::Refuse(refusal)) => Ok(Some(refusal)),
        Err(Stop::Fault(fault)) => Err(fault),
    }
}

fn add(view: &dyn View, id: &Id) -> Result<Event, Stop<Refusal>> {
    check_label("add-on", &id.kind).map_err(|error| Stop::Refuse(Refusal::Name(error)))?;
    let app = id.app.clone();
    let Some(row) = apps::get(view, &app)?.filter(|row| !row.deleting) else {
        return refuse(Refusal::AppNotFound { app });
    };
    if secrets::sealing_key(view)?.is_none() {
        return refuse(Refusal::NoKey);
    }
    if query::served_by(view, &app)?.is_some() {
        return refuse(Refusal::Nested { app });
    }
    let mut is_preview = row
        .spec
        .delivery
        .parent
        .is_some_and(|parent| parent.branch.is_some());
    match query::get(view, id)? {
        // A request withdraws a removal that a restore has paused.
        Some(addon) if addon.is_removing() && !crate::recovery::pauses_removal(view, id, &addon)? => {
            return refuse(Refusal::Removing { id: id.clone() });
        }
        // A preview that has the name of a deleted app must not take that app's data with it.
        Some(addon) => is_preview &= addon.is_preview,
        None if query::of_app(view, &app)?.len() >= ADDONS_MAX => return refuse(Refusal::TooMany { app }),
        None => {
            if let Some((shared, ..)) = shares::used_by(view, &app)?
                .into_iter()
                .find(|(it, ..)| it.kind == id.kind)
            {
                let (id, owner) = (id.clone(), shared.app);
                return refuse(Refusal::UsesShared { id, owner });
            }
        }
    }
    Ok(Event::Requested {
        id: id.clone(),
        is_preview,
    })
}

fn remove(view: &dyn View, id: &Id, abandon: bool) -> Result<Event, Stop<Refusal>> {
    let Some(addon) = query::get(view, id)? else {
        return refuse(Refusal::NotFound { id: id.clone() });
    };
    if let Some(app) = apps::get(view, &id.app)?.filter(|app| !app.deleting)
        && !addon.is_removing()
        && query::required(view, &app.spec)?.contains(&id.kind)
    {
        return refuse(Refusal::Required { id: id.clone() });
    }
    let is_external = addon.service.is_some_and(|service| service.is_external());
    let is_dropped = addon.state == State::Removing { is_on_server: false };
    Ok(Event::Removing {
        id: id.clone(),
        is_on_server: is_external && !abandon && !is_dropped,
    })
}

fn accept(view: &dyn View, id: &Id, requested: Revision, report: &Report) -> Result<Event, Stop<Refusal>> {
    let stale = || refuse(Refusal::Stale { id: id.clone() });
    let Some(addon) = query::get(view, id)?.filter(|addon| addon.requested == requested) else {
        return stale();
    };
    Ok(match (report, addon.state, &addon.service) {
        (Report::Assigned(service), State::Creating, None) => {
            check_label("service app", &service.app.0).map_err(|error| Stop::Refuse(Refusal::Name(error)))?;
            if apps::get(view, &service.app)?.is_some() || query::served_by(view, &service.app)?.is_some() {
                return stale();
            }
            Event::Assigned {
                id: id.clone(),
                service: service.clone(),
            }
        }
        (Report::Ensured { instance, variables }, State::Creating | State::Ready { .. }, Some(_)) => {
            Event::Ready {
                id: id.clone(),
                instance: *instance,
                variables: variables.clone(),
            }
        }
        (Report::Failed { reason }, ..) => Event::Failed {
            id: id.clone(),
            reason: bounded(reason, REASON_BYTES_MAX),
        },
        (Report::OptionsRefused { reason }, State::Creating, _) => Event::OptionsRefused {
            id: id.clone(),
            reason: bounded(reason, REASON_BYTES_MAX),
        },
        (Report::RotationRefused, State::Creating, _) => Event::RotationRefused { id: id.clone() },
        (Report::Dropped, State::Removing { is_on_server: true }, _) => Event::Removing {
            id: id.clone(),
            is_on_server: false,
        },
        (Report::Removed, State::Removing { is_on_server: false }, _) => Event::Removed { id: id.clone() },
        _ => return stale(),
    })
}
