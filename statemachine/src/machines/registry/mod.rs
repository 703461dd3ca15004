//! Machines: which hardware exists, where it stands, what it is for, and which state of its life it is in.
//!
//! Owns the tables `machines`, `machine_notes` and `machine_aliases`, and their indexes. A machine is known by its SMBIOS
//! serial. Rack and index in rack (its slot) are the whole input from which [`super::ipam`] computes its addresses; only
//! [`Command::Arrange`] moves a machine that has addresses. Without an address plan machines register without addresses, in
//! any slot up to [`INDEX_MAX`]: what a lab needs that has no plan, and who imports machines before there is one.
//!
//! Invariants: no two machines share a serial, an alias, a hardware address, a slot, or an address; the addresses of a
//! machine are those that the plan computes for its slot; role [`ROLE_BOOT`] has the first slot of a rack, where there is a
//! plan. Another machine has that slot only if it asks for it.
//!
//! Limits: [`SERIAL_BYTES_MAX`], [`LABELS_MAX`], [`MACS_MAX`], [`REGISTER_MAX`], [`REASON_BYTES_MAX`], [`INDEX_MAX`],
//! [`NOTES_BYTES_MAX`], [`ALIAS_BYTES_MAX`].

mod aliases;
mod arrange;
mod check;
mod command;
mod draft;
mod event;
mod notes;
mod query;
mod readdress;
mod rules;
mod selector;
#[cfg(test)]
mod tests;
mod types;

pub(crate) use aliases::named_with_prefix;
pub use aliases::{ALIAS_BYTES_MAX, Alias, Aliases, aliases, hexadecimal, host_name, identifier};
pub use arrange::Declaration;
pub(crate) use check::check;
pub use command::{Command, Refusal, decide};
pub use event::Event;
pub(crate) use event::evolve;
pub use notes::{NOTE_TITLE_BYTES_MAX, NOTES_BYTES_MAX, Notes, SpecWithNotes, check_notes, notes};
pub(crate) use query::exists_any;
pub use query::{by_address, by_alias, by_mac, by_name, by_serial, by_serial_or_name, get, list};
pub use readdress::moves;
pub(crate) use readdress::{check_plan, readdress};
pub use selector::{FIELDS, Operator, Requirement, Selector, SelectorError};
pub(crate) use types::TABLES;
pub use types::*;
