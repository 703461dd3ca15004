//! Deletes a team with everything that it owns.
//!
//! 1. The request suspends the team.
//! 2. The leader deletes its apps and add-ons, their data, its secrets and files, and then the team with its tokens.
//!
//! Resuming the team cancels the operation, and brings back nothing that is already deleted.

use super::{began, ended};
use crate::Event as Logged;
use crate::core::{Fault, View};
use crate::operations::{Kind, Outcome, Subject, in_progress_on_site, next_id};
use crate::teams::Event;

pub(super) fn events(view: &dyn View, events: &[Logged]) -> Result<Vec<Logged>, Fault> {
    let Some(Logged::Teams(event)) = events.last() else {
        return Ok(Vec::new());
    };
    let (name, outcome) = match event {
        Event::DeletionRequested { name } => (name, None),
        Event::Deleted { name } => (name, Some(Outcome::Succeeded)),
        Event::Resumed { name } => (name, Some(Outcome::Canceled)),
        _ => return Ok(Vec::new()),
    };
    let subject = Subject::Team(name.clone());
    let running = in_progress_on_site(view)?
        .into_iter()
        .find(|(_, it)| it.subject == subject);
    Ok(match (running, outcome) {
        (None, None) => vec![began(next_id(view)?, Kind::Purge, subject, Vec::new())],
        (Some((id, operation)), Some(outcome)) => vec![ended(id, &operation, outcome)],
        _ => Vec::new(),
    })
}
