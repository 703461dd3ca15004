//! The users, processes and directories of apps on this machine.
//!
//! Git, builds and drivers share these operating system helpers. None of them reads or changes the replicated state.

pub mod archive;
pub mod data;
pub mod diagnosis;
pub mod environment;
pub mod files;
pub mod instance;
pub mod launch;
pub mod limits;
pub mod logs;
pub mod permissions;
pub mod pipe;
pub mod processes;
pub mod snapshot;
pub mod sockets;
pub mod usage;
pub mod user;
