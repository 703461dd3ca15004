//! Storages for the programs of ZODB, by the protocol of ZEO, version 5.
//!
//! Any node serves any client: what it loads comes from this node's state, and what it commits goes to the log. The semantics are in
//! `onward_statemachine::objects`; here is what a client of ZEO expects of a server.
//!
//! Limits: [`frames::MESSAGE_BYTES_MAX`], and those of the state machine.

mod arguments;
mod blobs;
mod bytes;
mod calls;
mod config;
mod conflicts;
mod connected;
mod exception;
mod feed;
mod frames;
mod history;
mod iteration;
mod log;
mod packing;
mod server;
mod session;
mod status;
mod storages;
mod tls;
mod transaction;

pub use config::Config;
pub use server::{Setup, SetupError};
