//! Commands that people and jobs run in apps: beside an instance, or in the place of one.

use crate::{BoxFuture, CallError};
use onward_statemachine::Revision;
use onward_statemachine::deployments::{apps, instances, releases};
use serde::{Deserialize, Serialize};

/// The size of a terminal, in characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Terminal {
    pub columns: u16,
    pub rows: u16,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Within {
    /// In the folder, environment and container of this instance.
    Instance {
        release: releases::Number,
        ordinal: instances::Ordinal,
        /// The revision that placed it.
        created: Revision,
    },
    /// In a private copy of the environment that a new instance of this release would have.
    Release(releases::Number),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct AppCommand {
    pub app: apps::Name,
    pub within: Within,
    /// The program and its arguments.
    pub words: Vec<String>,
    /// Whether it runs in a terminal, which has one output.
    pub terminal: Option<Terminal>,
}

/// Input to a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Input {
    Bytes(Vec<u8>),
    /// The terminal was resized.
    Resize(Terminal),
    /// The end of standard input.
    End,
}

/// Output of a command, or its exit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CommandEvent {
    Output(Vec<u8>),
    Errors(Vec<u8>),
    /// It ended, with this status: 128 and the number of the signal, if one ended it. Nothing comes after that.
    Ended(i32),
}

/// The input side of a command.
pub trait CommandInput: Send {
    /// Sends input as soon as the command accepts it. Input after the command's end is lost.
    fn send(&mut self, input: Input) -> BoxFuture<'_, ()>;
}

/// The output side of a command. Dropping it ends a command that still runs.
pub trait CommandOutput: Send {
    /// The next event; `None` after the end.
    fn next(&mut self) -> BoxFuture<'_, Option<CommandEvent>>;
}

/// A command that was started.
pub struct RunningCommand {
    pub input: Box<dyn CommandInput>,
    pub output: Box<dyn CommandOutput>,
}

/// Runs commands in the apps of this node.
pub trait Commands: Send + Sync + 'static {
    /// Starts a command, or says why it cannot.
    fn start(&self, command: AppCommand) -> BoxFuture<'_, Result<RunningCommand, CallError>>;
}
