//! Moves all app data off some nodes.
//!
//! 1. The request drains the node, and marks the data of each app on it as leaving.
//! 2. The scheduler moves one app at a time. A move that fails returns its app to the node.
//! 3. Once nothing is moving, the leader finishes the operation. It succeeds if no data is left, and a removal then removes
//!    its agent in the same revision.
//!
//! Canceling it, or resuming its node, clears the remaining marks. Data that has moved stays on its new node.

use super::{Command, began, ended};
use crate::core::{Fault, NodeId, View};
use crate::deployments::data::{self, DirectoryCommand, DirectoryEvent, StrandedData};
use crate::deployments::{agents, nodes};
use crate::operations::{self, Fact, Failure, Id, Kind, Operation, Outcome, Subject, in_progress_on_site};
use crate::{Command as AnyCommand, Event as Logged, recovery};
use std::collections::BTreeSet;

fn request(command: &Command) -> Option<(Kind, Subject, BTreeSet<NodeId>)> {
    match *command {
        Command::Evacuate { node, removes } => {
            let kind = if removes { Kind::Removal } else { Kind::Evacuation };
            Some((kind, Subject::Node(node), BTreeSet::from([node])))
        }
        Command::LeaveSite { ref servers } => Some((Kind::SiteSwitch, Subject::Site, servers.clone())),
        Command::Finish { .. } | Command::Cancel { .. } => None,
    }
}

/// The nodes that an evacuation empties.
pub fn sources(operation: &Operation) -> Option<&BTreeSet<NodeId>> {
    operation.facts.iter().find_map(|fact| match fact {
        Fact::Sources(nodes) => Some(nodes),
        _ => None,
    })
}

/// The evacuation with this ID, if it is in progress.
pub(super) fn get(view: &dyn View, id: Id) -> Result<Option<Operation>, Fault> {
    Ok(operations::get(view, id)?.filter(|it| it.end.is_none() && sources(it).is_some()))
}

/// The operation in progress that carries out the same request.
pub(super) fn repeated(view: &dyn View, command: &Command) -> Result<Option<Id>, Fault> {
    let Some((kind, _, nodes)) = request(command) else {
        return Ok(None);
    };
    let mut running = in_progress_on_site(view)?.into_iter();
    let same = running.find(|(_, it)| it.kind == kind && sources(it) == Some(&nodes));
    Ok(same.map(|(id, _)| id))
}

/// The data that is still on the nodes of an evacuation.
pub fn remaining(view: &dyn View, operation: &Operation) -> Result<Vec<StrandedData>, Fault> {
    sources(operation).map_or(Ok(Vec::new()), |nodes| data::stranded(view, nodes))
}

/// Whether an operation is an evacuation that has nothing left to wait for.
pub fn is_over(view: &dyn View, operation: &Operation) -> Result<bool, Fault> {
    for data in remaining(view, operation)? {
        // Data cannot leave a node that was removed.
        if data.is_moving && data::directories(view, &data.app)?.absence.is_none() {
            return Ok(false);
        }
    }
    Ok(sources(operation).is_some())
}

fn outcome(view: &dyn View, operation: &Operation) -> Result<Outcome, Fault> {
    let left = remaining(view, operation)?;
    let count = left.len() as u64;
    Ok(left.into_iter().next().map_or(Outcome::Succeeded, |first| {
        Outcome::Failed(Failure::NotMoved {
            app: first.app,
            node: first.node,
            reason: first.failure,
            count,
        })
    }))
}

fn end(view: &dyn View, id: Id, operation: &Operation, outcome: Outcome) -> Result<Vec<Logged>, Fault> {
    let mut events = Vec::new();
    for StrandedData { app, .. } in remaining(view, operation)? {
        if data::directories(view, &app)?.is_leaving {
            let event = DirectoryEvent::EvacuationWithdrawn;
            events.push(Logged::AppData(data::Event::Directories { app, event }));
        }
    }
    events.push(ended(id, operation, outcome));
    Ok(events)
}

pub(super) fn events(view: &dyn View, command: &Command) -> Result<Vec<Logged>, Fault> {
    if let Some((kind, subject, nodes)) = request(command) {
        let begin = began(
            operations::next_id(view)?,
            kind,
            subject,
            vec![Fact::Sources(nodes)],
        );
        return Ok(Vec::from_iter(
            repeated(view, command)?.is_none().then_some(begin),
        ));
    }
    let (Command::Finish { id } | Command::Cancel { id }) = *command else {
        return Ok(Vec::new());
    };
    match get(view, id)? {
        Some(operation) if matches!(command, Command::Cancel { .. }) => {
            end(view, id, &operation, Outcome::Canceled)
        }
        Some(operation) if is_over(view, &operation)? => {
            end(view, id, &operation, outcome(view, &operation)?)
        }
        _ => Ok(Vec::new()),
    }
}

/// Ends the evacuations of a node that is resumed. After a restore, none may remove a node on the strength of an old request.
pub(super) fn interruptions(view: &dyn View, events: &[Logged]) -> Result<Vec<Logged>, Fault> {
    let mut ends = Vec::new();
    for event in events {
        let (resumed, outcome) = match event {
            Logged::Nodes(nodes::Event::Resumed { node }) => (Some(Subject::Node(*node)), Outcome::Canceled),
            Logged::Recovery(recovery::Event::Began { .. }) => (
                None,
                Outcome::Failed(Failure::Data(data::Failure::ClusterRestored)),
            ),
            _ => continue,
        };
        for (id, operation) in in_progress_on_site(view)? {
            if sources(&operation).is_some() && resumed.as_ref().is_none_or(|it| *it == operation.subject) {
                ends.extend(end(view, id, &operation, outcome.clone())?);
            }
        }
    }
    Ok(ends)
}

/// The first step of an evacuation, or the last one of a removal. `view` has the state before `command`.
pub(crate) fn follow_ups(view: &dyn View, command: &Command) -> Result<Vec<AnyCommand>, Fault> {
    let mut commands = Vec::new();
    if let Command::Evacuate { node, .. } = *command {
        commands.push(AnyCommand::Nodes(nodes::Command::Drain { node }));
    }
    if let Some((.., nodes)) = request(command) {
        let stranded = data::stranded(view, &nodes)?;
        commands.extend(stranded.iter().map(|it| DirectoryCommand::Evacuate.on(&it.app)));
    }
    if let Command::Finish { id } = *command
        && let Some(operation) = get(view, id)?
        && let (Kind::Removal, Subject::Node(node)) = (operation.kind, &operation.subject)
        && remaining(view, &operation)?.is_empty()
    {
        commands.extend(agents::removal_steps(*node));
    }
    Ok(commands)
}
