//! Alarms that have lasted, and the notifications about them.
//!
//! The servers find alarms and decide when one has started or ended (`appliers/notifications`). This area records that,
//! and appends a notification to the queue of each channel that it concerns, in the same log entry. A new leader
//! therefore continues where the old one stopped (docs/design/operations.md).
//!
//! Owns the tables `alarms`, `channels`, `notifications`, `silences` and `deploys reported`. Limits: [`CHANNELS_MAX`],
//! [`QUEUE_MAX`], [`SILENCES_MAX`], [`SILENCE_MS_MAX`], [`TEXT_BYTES_MAX`].

mod command;
mod event;
mod query;
mod types;

pub use command::{Command, Refusal, decide};
pub use event::Event;
pub(crate) use event::evolve;
pub(crate) use query::check;
pub use query::{active, channel, channels, deploys_reported, get, is_news, queue, silence_of, silences};
pub(crate) use types::TABLES;
pub use types::*;
