//! The control messages of a command's connection; input and output are binary messages.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The first byte of a binary message with standard output.
pub const OUTPUT: u8 = 1;
/// The first byte of a binary message with standard error.
pub const ERRORS: u8 = 2;

/// The size of a terminal, in characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TerminalSize {
    /// The width.
    pub columns: u16,
    /// The height.
    pub rows: u16,
}

/// A text message from the client; its binary messages are the command's input.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ToCommand {
    /// Starts the command: the first message of all.
    Start {
        /// The program and its arguments.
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

/// A text message from the server. The command's output comes as binary messages, whose first byte is 1 for standard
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
        /// The reason.
        reason: String,
    },
}
