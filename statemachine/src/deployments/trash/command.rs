use super::types::*;
use super::{Change, Event, query, restore};
use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{Accepted, Context, Decision, DiskEffect, Properties, Stop, View};
use crate::deployments::apps::Name;
use crate::teams;
use serde::{Deserialize, Serialize};

/// A command that names the entry's `app` requires write access to it, and that the app's name still belongs to the entry's team.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Make the deletions of this app and of its add-ons that precede this command in its batch permanent.
    Bypass { app: Name },
    /// The first command of a [`restoration`](super::restoration).
    Restore { id: Id, app: Name },
    /// Order the destruction of an entry.
    Discard {
        id: Id,
        app: Option<Name>,
        reason: Reason,
        /// Leave the data on an external server, which may no longer exist.
        abandon: bool,
    },
    /// Forget a discarded entry. The rest of the batch deletes its directories.
    Destroy { id: Id },
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            Command::Restore { .. } => DiskEffect::Grows,
            Command::Bypass { .. } | Command::Discard { .. } | Command::Destroy { .. } => DiskEffect::Frees,
        }
    }

    fn feature_level(&self) -> u32 {
        FEATURE_LEVEL
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        match self {
            Command::Bypass { app }
            | Command::Restore { app, .. }
            | Command::Discard { app: Some(app), .. } => {
                need(Verb::Write, Kind::App, Objects::named(&app.0));
            }
            Command::Discard { app: None, .. } | Command::Destroy { .. } => {
                need(Verb::Write, Kind::Cluster, Objects::ONLY);
            }
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("the trash has no entry {id}; see `onward trash list`")]
    NotFound { id: Id },
    #[error("the name `{app}` now belongs to another team than trash entry {id}")]
    OtherTeam { id: Id, app: Name },
    #[error("{subject} is still being deleted; retry when it is gone")]
    Incomplete { subject: Subject },
    #[error("cannot restore trash entry {id}, because it is being destroyed")]
    Discarded { id: Id },
    #[error("trash entry {id} is not due for destruction")]
    NotDue { id: Id },
    #[error(
        "cannot restore trash entry {id}, because {subject} exists; delete that first, and then run `onward trash restore {id}`"
    )]
    Exists { id: Id, subject: Subject },
    #[error("cannot restore {subject}: its data directory was deleted, and it has no backup")]
    DataGone { subject: Subject },
    #[error("cannot restore the add-on: {0}")]
    Addon(crate::deployments::addons::Refusal),
}

pub(super) fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}

pub fn decide(view: &dyn View, ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    match command {
        Command::Bypass { app } => {
            let entries = query::of_app(view, app)?.into_iter();
            let own = entries.filter(|(_, entry)| entry.deleted == ctx.revision);
            Ok(Accepted::events(
                own.map(|(id, entry)| entry.event(id, Change::Bypassed)).collect(),
            ))
        }
        Command::Restore { id, app } => {
            let entry = find(view, *id, Some(app))?;
            restore::check(view, *id, &entry)?;
            Ok(Accepted::event(entry.event(*id, Change::Restored)))
        }
        &Command::Discard {
            id,
            ref app,
            reason,
            abandon,
        } => {
            let entry = find(view, id, app.as_ref())?;
            if reason == Reason::Expired && ctx.now < query::expires_at(view, &entry)? {
                return refuse(Refusal::NotDue { id });
            }
            let mut events = Vec::new();
            if abandon && !query::parts(view, id)?.contains(&Part::Abandoned) {
                events.push(entry.event(id, Change::Extended(vec![Part::Abandoned])));
            }
            if entry.discarded.is_none() {
                events.push(entry.event(id, Change::Discarded(reason)));
            }
            Ok(Accepted::events(events))
        }
        &Command::Destroy { id } => {
            let entry = find(view, id, None)?;
            if entry.discarded.is_none() || !entry.is_complete {
                return refuse(Refusal::NotDue { id });
            }
            Ok(Accepted::event(entry.event(id, Change::Destroyed)))
        }
    }
}

fn find(view: &dyn View, id: Id, app: Option<&Name>) -> Result<Entry, Stop<Refusal>> {
    let Some(entry) = query::get(view, id)?.filter(|it| app.is_none_or(|app| it.subject.app() == app)) else {
        return refuse(Refusal::NotFound { id });
    };
    if let Some(app) = app
        && teams::team_of(view, app)? != entry.team
    {
        return refuse(Refusal::OtherTeam { id, app: app.clone() });
    }
    Ok(entry)
}
