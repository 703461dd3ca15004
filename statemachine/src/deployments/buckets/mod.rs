//! Buckets: the objects that apps store through the S3 API (docs/design/buckets.md).
//!
//! A bucket is the data of an [add-on](super::addons), and has the name of its service app. That app runs nothing, but gives the
//! bucket its addresses, ingress rules and team. The bytes of objects are content of the [file store](crate::files).
//!
//! Every change of an object keeps the previous version for a period, so that a bucket can return to any moment of it. Such changes
//! are not in the event log, which a busy bucket would flood.
//!
//! Owns the tables whose names begin with `bucket`, except `bucket objects`, which is the index of offloaded files.

mod check;
mod command;
mod event;
mod maintenance;
mod query;
mod settings;
#[cfg(test)]
mod tests;
mod types;

pub(crate) use check::check;
pub use command::{Command, Origin, Refusal, Target, check_put, decide};
pub(crate) use event::evolve;
pub use event::{Change, Event};
pub use maintenance::is_due;
pub use query::{
    Listing, exists, get, list, names, object, of_addon, of_app, parts, quota, restore, restoring, upload,
    uploads, usage,
};
pub(crate) use query::{referenced_content, stored_bytes};
pub use settings::Settings;
pub(crate) use types::TABLES;
pub use types::*;
