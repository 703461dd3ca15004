//! Domain-independent code that all commands share: the session with the cluster, the standard streams, formats,
//! tables, failures and their exit codes, and parsers for times, pairs and text.

mod age;
mod commands;
pub(crate) mod completion;
mod examples;
mod failure;
mod global;
pub mod help;
mod login;
mod moment;
mod output;
mod pairs;
pub(crate) mod platform;
pub(crate) mod progress;
mod session;
mod table;
pub mod text;

pub(crate) use age::{age, exact, lasted, size};
pub(crate) use commands::commands;
pub(crate) use examples::examples;
pub use failure::EXIT_CODES;
pub(crate) use failure::{Failure, Result, may_write, private_temporary_for, temporary_for};
pub(crate) use global::duration;
pub use global::{Consistency, Format, Global, shown_where_heeded};
pub(crate) use login::{Environment, Login, authority, urls, write_private};
pub(crate) use moment::moment;
#[cfg(test)]
pub(crate) use output::Shared;
pub(crate) use output::{Output, Streams, yaml};
pub(crate) use pairs::{LabelChange, changes_of, joined, label_change, pair, unique};
pub(crate) use session::{Session, actor, count, unreadable, without_batch};
pub(crate) use table::{Cell, Details, Table, Tone, printable};
pub(crate) use text::read_text;
