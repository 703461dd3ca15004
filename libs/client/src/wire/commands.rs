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

/// A text message from the client. Binary messages carry the command's standard input.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ToCommand {
    /// Starts the command. Must be the first message.
    Start {
        /// The program and its arguments.
        words: Vec<String>,
        /// The terminal size. If omitted, the command runs without a terminal.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        terminal: Option<TerminalSize>,
    },
    /// The terminal was resized.
    Resize(TerminalSize),
    /// Signals the end of input.
    End {},
}

/// A text message from the server. The command's output comes as binary messages, whose first byte is 1 for standard
/// output and 2 for standard error.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum FromCommand {
    /// The command exited. This is the last message.
    Exited {
        /// The command's exit status, or 128 plus the signal number if it was killed by a signal.
        status: i32,
    },
    /// The command could not be started.
    Failed {
        /// The reason.
        reason: String,
    },
}
