//! Batches: many commands, over any mix of areas, in one revision or not at all.

use super::{Command, Invalid};
use onward_statemachine as log;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// Applies commands in one revision: all of them or none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Batch {
    /// 1 to 4096 commands; each sees the effects of the earlier ones.
    pub commands: Vec<Command>,
}

/// A precondition alone.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Expect {
    /// Only if it was last modified at this revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

impl TryFrom<Batch> for log::Command {
    type Error = Invalid;
    fn try_from(batch: Batch) -> Result<Self, Invalid> {
        let commands = batch.commands.into_iter().enumerate().map(|(place, command)| {
            log::Command::try_from(command).map_err(|invalid| Invalid {
                field: format!("commands[{place}].{}", invalid.field),
                ..invalid
            })
        });
        commands.collect::<Result<_, _>>().map(log::Command::Batch)
    }
}

/// The replies of a batch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Results {
    /// One for each command: the answer of its own route without the revision, or null.
    #[schema(value_type = Vec<Object>)]
    pub results: Vec<Value>,
}
