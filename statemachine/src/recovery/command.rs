use super::types::*;
use super::{Event, Work, query, work};
use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{Accepted, Context, Decision, DiskEffect, Fault, Properties, Revision, Stop, View};
use crate::deployments::addons;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// The first entry after the skipped revisions. A restore also pauses all unfinished work.
    Begin {
        cause: Cause,
        shared: Revision,
        serial: u32,
        drill: Option<Drill>,
    },
    /// Let the cluster act on the site. Work that became due during the drill is paused.
    EndDrill,
    /// In one batch with [`Work::resumption`].
    Resume { id: String },
    /// In one batch with [`Work::cancellation`].
    Cancel { id: String },
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        DiskEffect::Keeps
    }

    fn feature_level(&self) -> u32 {
        FEATURE_LEVEL
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        need(Verb::Write, Kind::Cluster, Objects::ONLY);
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("this cluster is not a restore drill")]
    NoDrill,
    #[error("`{id}` is not paused; see `onward recovery status`")]
    NotPaused { id: String },
    #[error(
        "this cluster is a restore drill, which does not act on the site; if the original cluster is shut down \
         for good, run `onward recovery end-drill`"
    )]
    Drill,
    #[error(
        "the credentials of the external server that has {id} are withheld because this cluster is a restore \
         drill; if the original cluster is shut down for good, run `onward recovery end-drill`"
    )]
    Withheld { id: addons::Id },
}

pub fn decide(view: &dyn View, ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    let mut events = Vec::new();
    match command {
        &Command::Begin {
            cause,
            shared,
            serial,
            drill,
        } => {
            let recovery = Recovery {
                cause,
                shared,
                revision: ctx.revision,
                at: ctx.now,
                in_service: ctx.now,
                serial,
                drill,
            };
            events.push(Event::Began { recovery });
            if cause == Cause::Restore {
                events.extend(pause_unfinished(view, ctx)?);
            }
            events.extend(work::tokens(view, ctx.revision)?.map(|work| Event::Paused { work }));
        }
        Command::EndDrill => {
            if !super::is_drill(view)? {
                return Err(Stop::Refuse(Refusal::NoDrill));
            }
            events.push(Event::DrillEnded);
            events.extend(pause_unfinished(view, ctx)?);
        }
        Command::Resume { id } => {
            let work = listed(view, id)?;
            // Tokens act on nothing outside the cluster.
            if super::is_drill(view)? && id != work::TOKENS {
                return Err(Stop::Refuse(Refusal::Drill));
            }
            events.push(Event::Resumed { work });
        }
        Command::Cancel { id } => events.push(Event::Cancelled {
            work: listed(view, id)?,
        }),
    }
    Ok(Accepted::events(events))
}

fn listed(view: &dyn View, id: &String) -> Result<Work, Stop<Refusal>> {
    match PAUSED.get(view, id)? {
        Some(row) if query::is_listed(view, &row)? => Ok(row.work),
        _ => Err(Stop::Refuse(Refusal::NotPaused { id: id.clone() })),
    }
}

fn pause_unfinished(view: &dyn View, ctx: &Context) -> Result<Vec<Event>, Fault> {
    let mut events = Vec::new();
    for work in work::unfinished(view, ctx.now)? {
        if !query::is_paused(view, &work)? {
            events.push(Event::Paused { work });
        }
    }
    Ok(events)
}
