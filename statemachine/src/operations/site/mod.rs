//! Operations on nodes, on teams and on the whole site: [evacuations](evacuation) and [purges](purge).

mod evacuation;
mod purge;

pub use evacuation::{is_over, remaining, sources};

use super::table::{BY_SUBJECT, LAST, OPERATIONS};
use super::{FEATURE_LEVEL, Fact, Id, Kind, Operation, Outcome, Subject, in_progress_on_site, next_id};
use crate::access::{self, Needs, Objects, Verb};
use crate::core::{
    Accepted, Context, Decision, DiskEffect, Fault, NodeId, Properties, Stop, Tables, Txn, View, Violation,
};
use crate::log::system;
use crate::{Command as AnyCommand, Event as Logged};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

pub(crate) const TABLES: Tables = &[&OPERATIONS, &BY_SUBJECT, &LAST];

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Drain a node and move its app data away. `removes` then removes the agent.
    Evacuate { node: NodeId, removes: bool },
    /// Move the app data off the servers of the formerly active site.
    LeaveSite { servers: BTreeSet<NodeId> },
    /// End an evacuation, unless data is still moving.
    Finish { id: Id },
    /// End an evacuation. Its moves in progress continue.
    Cancel { id: Id },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    Recorded { subject: Subject, event: super::Event },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("operation {id} is not an evacuation in progress; see `onward operation get {id}`")]
    NotEvacuating { id: Id },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The operation that carries out the request. It may have begun earlier.
    Operation(Id),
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
    fn needs(&self, need: &mut dyn FnMut(Verb, access::Kind, Objects<'_>)) {
        need(Verb::Write, access::Kind::Cluster, Objects::ONLY);
    }
}

fn began(id: Id, kind: Kind, subject: Subject, facts: Vec<Fact>) -> Logged {
    let event = super::Event::Began { id, kind, facts };
    Logged::Operations(Event::Recorded { subject, event })
}

fn ended(id: Id, operation: &Operation, outcome: Outcome) -> Logged {
    let event = super::Event::Ended {
        id,
        kind: operation.kind,
        outcome,
        facts: Vec::new(),
    };
    let subject = operation.subject.clone();
    Logged::Operations(Event::Recorded { subject, event })
}

/// An operation has events in other areas too, so they all come from [`consequences`].
pub fn decide(view: &dyn View, _: &Context, command: &Command) -> Decision<Event, Refusal, Reply> {
    let id = match *command {
        Command::Finish { id } | Command::Cancel { id } if evacuation::get(view, id)?.is_none() => {
            return Err(Stop::Refuse(Refusal::NotEvacuating { id }));
        }
        Command::Finish { id } | Command::Cancel { id } => id,
        _ => evacuation::repeated(view, command)?.unwrap_or(next_id(view)?),
    };
    Ok(Accepted {
        events: Vec::new(),
        reply: Some(Reply::Operation(id)),
    })
}

/// The events that an accepted command adds to its own `events`. `view` has the state before it.
pub(crate) fn consequences(
    view: &dyn View,
    command: &AnyCommand,
    events: &[Logged],
) -> Result<Vec<Logged>, Fault> {
    let is_enabled = || Ok::<_, Fault>(system::gate(view)?.feature_level >= FEATURE_LEVEL);
    match command {
        AnyCommand::Operations(command) => evacuation::events(view, command),
        AnyCommand::Nodes(_) | AnyCommand::Recovery(_) if is_enabled()? => {
            evacuation::interruptions(view, events)
        }
        AnyCommand::Teams(_) if is_enabled()? => purge::events(view, events),
        _ => Ok(Vec::new()),
    }
}

pub(crate) use evacuation::follow_ups;

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    let Event::Recorded { subject, event } = event;
    super::evolve(txn, ctx, subject, event)
}

pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    for (id, operation) in in_progress_on_site(view)? {
        if let Subject::Team(team) = &operation.subject
            && crate::teams::suspension(view, team)?.is_none_or(|it| it.deletion.is_none())
        {
            let what = format!("operation {id} purges team `{team}`, which is not being deleted");
            violations.push(Violation::new("operations", what));
        }
    }
    Ok(())
}
