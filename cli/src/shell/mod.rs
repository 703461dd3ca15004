//! Domain-independent code that all commands share: the session with the cluster, the standard streams, formats,
//! tables, failures and their exit codes, and parsers for times, pairs and text.

mod age;
mod commands;
pub(crate) mod completion;
mod examples;
mod failure;
mod git;
mod global;
mod interrupt;
mod login;
mod moment;
mod names;
mod output;
mod pairs;
pub(crate) mod platform;
pub(crate) mod progress;
mod session;
mod table;
pub mod text;
pub mod units;

pub(crate) use age::{age, exact, lasted, size};
pub(crate) use commands::commands;
pub(crate) use examples::examples;
pub use failure::EXIT_CODES;
pub(crate) use failure::{Failure, Result, may_write, private_temporary_for, temporary_for};
pub(crate) use git::git;
pub(crate) use global::shown_where_heeded;
pub use global::{Consistency, Format, Global, MORE, Typed};
pub(crate) use login::{Environment, Login, authority, urls, write_private};
pub(crate) use moment::moment;
pub(crate) use names::{Kind, check_name, dns_label, is_dns_label, is_near_miss, similar_name};
#[cfg(test)]
pub(crate) use output::Shared;
pub(crate) use output::{Output, Streams, yaml};
pub(crate) use pairs::{LabelChange, changes_of, joined, label_change, pair, unique};
pub(crate) use session::{Listed, Session, actor, count, unreadable, without_batch};
pub(crate) use table::{Cell, Details, Table, Tone, printable};
pub(crate) use text::{read_text, shell_word};
pub(crate) use units::duration;
