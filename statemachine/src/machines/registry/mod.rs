//! Machines: which hardware exists, where it stands, what it is for, and which state of its life it is in.
//!
//! Owns the tables `machines`, `machine_notes`, `machine_aliases`, `machine_interfaces` and `machine_locks`, and their indexes.
//! A machine is identified by its SMBIOS serial. Its addresses come from its [`Interface`]s, or [`super::ipam`] computes them
//! from its rack and its index in the rack (its slot). Only [`Command::Arrange`] and [`Command::Connect`] move a machine. A
//! machine that does not use an address plan can have any slot up to [`INDEX_MAX`].
//!
//! Invariants: no two machines share a serial, an alias, a hardware address, a slot, or an address. If a machine uses the plan,
//! it has the addresses that the plan computes for its slot, and role [`ROLE_BOOT`] has the first slot of a rack. Another
//! machine has that slot only if it asks for it.
//!
//! Limits: [`SERIAL_BYTES_MAX`], [`LABELS_MAX`], [`MACS_MAX`], [`REGISTER_MAX`], [`REASON_BYTES_MAX`], [`INDEX_MAX`],
//! [`NOTES_BYTES_MAX`], [`ALIAS_BYTES_MAX`], [`INTERFACES_MAX`], [`INTERFACE_ADDRESSES_MAX`].

mod aliases;
mod arrange;
mod check;
mod command;
mod connect;
mod draft;
mod event;
mod interfaces;
mod locks;
mod notes;
mod query;
mod readdress;
mod refusal;
mod rules;
mod selector;
#[cfg(test)]
mod tests;
mod types;

pub(crate) use aliases::named_with_prefix;
pub use aliases::{ALIAS_BYTES_MAX, Alias, Aliases, aliases, hexadecimal, host_name, identifier};
pub use arrange::Declaration;
pub(crate) use check::check;
pub use command::{Command, decide};
pub use connect::keep_addresses;
pub use event::Event;
pub(crate) use event::evolve;
pub use interfaces::{
    Addressing, Assigned, INTERFACE_ADDRESSES_MAX, INTERFACE_NAME_BYTES_MAX, INTERFACES_MAX, Interface,
    addresses_within, assigned, fixed_addresses, interfaces, ips, uses_plan,
};
pub use locks::{Lock, TANG_SEED, disk_key_denial, lock};
pub use notes::{NOTE_TITLE_BYTES_MAX, NOTES_BYTES_MAX, Notes, SpecWithNotes, check_notes, notes};
pub(crate) use query::exists_any;
pub use query::{by_address, by_alias, by_mac, by_name, by_serial, by_serial_or_name, get, list};
pub use readdress::moves;
pub(crate) use readdress::{check_plan, readdress};
pub use refusal::Refusal;
pub use selector::{FIELDS, Operator, Requirement, Selector, SelectorError};
pub(crate) use types::TABLES;
pub use types::*;
