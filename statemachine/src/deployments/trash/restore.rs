//! Gives the parts of an entry back to their areas.

use super::command::{Command, Refusal, refuse};
use super::query;
use super::types::*;
use crate::core::{Fault, Revision, Stop, View};
use crate::deployments::apps::{self, Name};
use crate::deployments::{addons, agents, data, instances, pushes};
use crate::{Command as AnyCommand, Event as Logged};
use std::collections::BTreeSet;

/// The batch that restores an entry. An app is declared like a new one, so that the usual permissions, claims and quotas apply.
/// A preview becomes an app of its own that follows no pushes, because its branch may be gone.
pub fn restoration(view: &dyn View, id: Id, entry: &Entry, deploys: bool) -> Result<Vec<AnyCommand>, Fault> {
    let owner = entry.subject.app();
    let restore = |id| {
        AnyCommand::Trash(Command::Restore {
            id,
            app: owner.clone(),
        })
    };
    let mut commands = vec![restore(id)];
    let mut last = None;
    for part in query::parts(view, id)? {
        if let Part::Declaration {
            app,
            mut spec,
            activity,
        } = part
        {
            if matches!(entry.subject, Subject::Preview(_)) {
                spec.delivery.push.deploy = Some(false);
            }
            if app == *owner {
                last = activation(&app, activity, deploys);
            }
            commands.push(AnyCommand::Apps(apps::Command::Set {
                name: app,
                spec,
                expect: Some(Revision(0)),
            }));
        }
    }
    match &entry.subject {
        Subject::Addon(addon) if deploys => {
            commands.push(AnyCommand::Addons(addons::Command::AddAndDeploy {
                id: addon.clone(),
            }));
        }
        Subject::Addon(_) => {}
        Subject::App(_) | Subject::Preview(_) => {
            commands.extend(later_addons(view, id, entry)?.into_iter().map(restore));
        }
    }
    commands.extend(last);
    Ok(commands)
}

fn activation(app: &Name, activity: Activity, deploys: bool) -> Option<AnyCommand> {
    match activity {
        Activity::Stopped => Some(AnyCommand::Apps(apps::Command::Stop {
            name: app.clone(),
            expect: None,
        })),
        Activity::Serving(commit) if deploys => Some(AnyCommand::Instances(instances::Command::Deploy {
            app: app.clone(),
            reference: commit.map(|it| it.to_string()),
        })),
        Activity::Serving(_) | Activity::NeverDeployed => None,
    }
}

/// The add-ons that the app had when it was deleted, and that were removed afterward. Its deploy would create empty ones.
fn later_addons(view: &dyn View, id: Id, entry: &Entry) -> Result<Vec<Id>, Fault> {
    let mut kinds = BTreeSet::new();
    let mut found = Vec::new();
    for (later, other) in query::of_app(view, entry.subject.app())? {
        let Subject::Addon(addon) = &other.subject else {
            continue;
        };
        let is_own = |part: &Part| matches!(part, Part::Addon(row, _) if row.created < entry.deleted);
        if later > id
            && other.discarded.is_none()
            && query::parts(view, later)?.iter().any(is_own)
            && kinds.insert(addon.kind.clone())
        {
            found.push(later);
        }
    }
    Ok(found)
}

pub(super) fn check(view: &dyn View, id: Id, entry: &Entry) -> Result<(), Stop<Refusal>> {
    let subject = entry.subject.clone();
    if entry.discarded.is_some() {
        return refuse(Refusal::Discarded { id });
    }
    if !entry.is_complete {
        return refuse(Refusal::Incomplete { subject });
    }
    if let Subject::Addon(addon) = &subject {
        if addons::get(view, addon)?.is_some() {
            return refuse(Refusal::Exists { id, subject });
        }
        if let Some(refusal) = addons::check_add(view, addon)? {
            return refuse(Refusal::Addon(refusal));
        }
    }
    let parts = query::parts(view, id)?;
    for part in &parts {
        let (Part::Declaration { app, .. } | Part::Directories { app, .. }) = part else {
            continue;
        };
        if let Some(row) = apps::get(view, app)? {
            let subject = Subject::App(app.clone());
            return refuse(if row.deleting {
                Refusal::Incomplete { subject }
            } else {
                Refusal::Exists { id, subject }
            });
        }
    }
    let is_external = |part: &Part| matches!(part, Part::Addon(row, _) if row.service.as_ref().is_some_and(addons::Service::is_external));
    let is_gone = match (own_directory(&parts), &subject) {
        (Some((app, directory)), _) => data::reinstatement(view, app, directory)?.is_none(),
        (None, Subject::Preview(app)) => has_unidentified_data(view, app)?,
        (None, _) => false,
    };
    if is_gone
        && !parts
            .iter()
            .any(|part| is_external(part) || matches!(part, Part::Backups(..)))
    {
        return refuse(Refusal::DataGone { subject });
    }
    Ok(())
}

/// An agent of 0.2.0 reports no directories, and deletes that of a deleted preview.
fn has_unidentified_data(view: &dyn View, app: &Name) -> Result<bool, Fault> {
    let Some(data) = data::get(view, app)? else {
        return Ok(false);
    };
    Ok(
        agents::kubernetes::get(view, data.node)?.is_none()
            && data::directories(view, app)?.copies.is_empty(),
    )
}

/// The directory that a preview or the server of an add-on had in use.
fn own_directory(parts: &[Part]) -> Option<(&Name, data::Identity)> {
    let first = parts.iter().find_map(|part| match part {
        Part::Directories { app, current, .. } => Some((app, *current)),
        _ => None,
    });
    first.and_then(|(app, current)| Some((app, current?)))
}

/// The events that return the directory and the backups to their app.
pub(super) fn data_events(view: &dyn View, parts: &[Part]) -> Result<Vec<Logged>, Fault> {
    let mut events = Vec::new();
    let mut reinstated = None;
    if let Some((app, directory)) = own_directory(parts)
        && let Some(switch) = data::reinstatement(view, app, directory)?
    {
        events.extend(switch);
        reinstated = Some(directory);
    }
    for part in parts {
        if let Part::Backups(app, shelf) = part {
            let current = reinstated.or(data::directories(view, app)?.current);
            events.extend(shelf.restoration(app, current));
        }
    }
    Ok(events.into_iter().map(Logged::AppData).collect())
}

/// The events of other areas that follow from [`Command::Restore`].
pub(super) fn events(view: &dyn View, id: Id, subject: &Subject) -> Result<Vec<Logged>, Fault> {
    let parts = query::parts(view, id)?;
    let mut events = Vec::new();
    let retired = parts.iter().find_map(|part| match part {
        Part::Retired(members) => Some(members.clone()),
        _ => None,
    });
    for part in &parts {
        match (part, subject) {
            (Part::Addon(row, options), Subject::Addon(addon)) => {
                let parent = apps::get(view, &addon.app)?.and_then(|it| it.spec.delivery.parent);
                events.push(Logged::Addons(addons::Event::Restored {
                    id: addon.clone(),
                    row: Box::new(addons::Addon {
                        is_preview: row.is_preview && parent.is_some_and(|it| it.branch.is_some()),
                        ..row.clone()
                    }),
                    options: options.clone(),
                    retired: retired.clone().unwrap_or_default(),
                }));
            }
            (Part::Heads(app, heads), _) => events.push(Logged::Pushes(pushes::Event::Noted {
                app: app.clone(),
                heads: heads
                    .iter()
                    .map(|(name, commit)| (name.clone(), Some(commit.clone())))
                    .collect(),
            })),
            (Part::Repository(app, repository), _) => {
                let stored = repository.packs.iter().map(|&digest| pushes::Event::Stored {
                    app: app.clone(),
                    digest,
                    instead_of: Vec::new(),
                });
                // The repository outlives its app while other apps use it.
                let present = pushes::repository(view, app)?.refs;
                let names = BTreeSet::from_iter(present.keys().chain(repository.refs.keys()));
                let moved = names.into_iter().map(|name| pushes::Event::Moved {
                    app: app.clone(),
                    reference: name.clone(),
                    to: repository.refs.get(name).cloned(),
                });
                events.extend(stored.chain(moved).map(Logged::Pushes));
            }
            _ => {}
        }
    }
    events.extend(data_events(view, &parts)?);
    Ok(events)
}
