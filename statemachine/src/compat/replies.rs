//! The rows by which duplicates are answered, in the form of each feature level.

use crate::idempotency::{Checksum, FEATURE_LEVEL, TOKEN_FEATURE_LEVEL};
use crate::{Outcome, Refusal, Reply, Revision};
use serde::{Deserialize, Serialize};

/// The outcome of a command. The first two variants are an [`Outcome`], as rows below [`FEATURE_LEVEL`] have it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ReplyRow {
    Accepted {
        revision: Revision,
        reply: Reply,
    },
    Refused {
        revision: Revision,
        refusal: Refusal,
    },
    Known {
        command: Checksum,
        outcome: Outcome,
    },
    /// The outcome with the command's checksum and token; the token is empty if there was none.
    Own {
        command: Checksum,
        token: String,
        outcome: Outcome,
    },
}

impl ReplyRow {
    /// The row that members write while `level` is in force.
    pub(crate) fn new(level: u32, command: Checksum, token: String, outcome: Outcome) -> Self {
        match outcome {
            outcome if level >= TOKEN_FEATURE_LEVEL => ReplyRow::Own {
                command,
                token,
                outcome,
            },
            outcome if level >= FEATURE_LEVEL => ReplyRow::Known { command, outcome },
            Outcome::Accepted { revision, reply } => ReplyRow::Accepted { revision, reply },
            Outcome::Refused { revision, refusal } => ReplyRow::Refused { revision, refusal },
        }
    }

    /// Whether this row may belong to the command `asked`, sent with the token `by`.
    pub(crate) fn is_of(&self, asked: Checksum, by: &str) -> bool {
        match self {
            ReplyRow::Own { command, token, .. } => *command == asked && token == by,
            ReplyRow::Known { command, .. } => *command == asked,
            ReplyRow::Accepted { .. } | ReplyRow::Refused { .. } => true,
        }
    }

    pub(crate) fn into_outcome(self) -> Outcome {
        match self {
            ReplyRow::Accepted { revision, reply } => Outcome::Accepted { revision, reply },
            ReplyRow::Refused { revision, refusal } => Outcome::Refused { revision, refusal },
            ReplyRow::Known { outcome, .. } | ReplyRow::Own { outcome, .. } => outcome,
        }
    }
}
