//! What goes over the connection to a command beside its input and output, which are binary messages.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The first byte of a binary message with standard output.
pub(crate) const OUTPUT: u8 = 1;
/// That of one with standard error.
pub(crate) const ERRORS: u8 = 2;

/// The size of a terminal, in characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TerminalSize {
    /// The characters of a line.
    pub columns: u16,
    /// The lines.
    pub rows: u16,
}

impl From<TerminalSize> for onward_node::Terminal {
    fn from(TerminalSize { columns, rows }: TerminalSize) -> Self {
        onward_node::Terminal { columns, rows }
    }
}

/// What a client says in a text message; what it sends as binary messages is the command's input.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ToCommand {
    /// Starts the command: the first message of all.
    Start {
        /// The program, and what it is given.
        words: Vec<String>,
        /// The size of the terminal that it runs in; without one it has none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        terminal: Option<TerminalSize>,
    },
    /// The terminal has another size.
    Resize(TerminalSize),
    /// No more input comes.
    End {},
}

/// What a server says in a text message. What the command writes comes as binary messages, whose first byte is 1 for standard
/// output and 2 for standard error.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum FromCommand {
    /// The command ended. Nothing comes after that.
    Exited {
        /// The command's exit status; of a command that a signal ended, 128 and the signal's number.
        status: i32,
    },
    /// The command could not be started.
    Failed {
        /// Why.
        reason: String,
    },
}
