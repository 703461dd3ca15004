//! Files of any size, by names that are paths: `boot/vmlinuz`.
//!
//! The log has no file bytes. **Content** is known by its digest and its size, and is stored as a plain file on every
//! member. References keep content: the names of files, **holders**, by which other areas keep content that needs
//! no name, and the objects of [buckets](crate::deployments::buckets).
//!
//! Before proposing a reference, the caller ensures that a majority of the members has the content. Later, the content may
//! move to a [`bucket`].

pub mod bucket;
mod check;
mod command;
mod digest;
mod event;
mod query;
mod types;
pub mod unlogged;

pub(crate) use check::check;
pub use command::{Command, Refusal, check_name, check_put, decide};
pub use digest::{Digest, DigestError};
pub use event::Event;
pub(crate) use event::evolve;
pub use query::{content, content_in, contents, get, held, holders, holds, list, total};
pub(crate) use types::TABLES;
pub use types::*;
