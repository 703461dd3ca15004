//! The payload of a log entry, and its outcome.

use crate::areas::{Command, Refusal, Reply};
use crate::core::{Actor, CommandId, Millis, Revision};
use serde::{Deserialize, Serialize};

/// A command with its stamps: the payload of a log entry. Nothing after the stamping reads a clock or a random source.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    /// The identity of the command across retries.
    pub command_id: CommandId,
    pub actor: Actor,
    /// The clock of the leader that proposed it.
    pub proposed_at: Millis,
    pub command: Command,
}

/// The outcome of a committed entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The command was done at this revision (for a duplicate: the first one's).
    Accepted { revision: Revision, reply: Reply },
    /// The command was refused, deciding on the state at this revision.
    Refused { revision: Revision, refusal: Refusal },
}

impl Outcome {
    /// The revision that the outcome was decided at.
    pub fn revision(&self) -> Revision {
        match self {
            Outcome::Accepted { revision, .. } | Outcome::Refused { revision, .. } => *revision,
        }
    }
}
