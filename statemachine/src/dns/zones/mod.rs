//! Zones of DNS: records that people and programs declare, beside the names of services and machines, which follow from those.
//!
//! The log has record data in wire format. `api/` reads and writes records as text, and `servers/dns` answers with
//! them. A zone changes as a whole or in single RRsets, and its serial rises with each change.
//!
//! Owns the tables `zones`, `zone_records`, `zone_changes`, which has the last changes of each zone, `zones_changed`,
//! `zone_hashes`, `zone_apart`, `zone_origins` and `dns_keys`. Limits: [`SET_BYTES_MAX`], [`CHANGES_KEPT_MAX`],
//! [`CHANGE_SETS_MAX`], [`KEYS_MAX`], [`GRANTS_MAX`], [`PRIMARIES_MAX`].

mod chain;
mod command;
mod copies;
mod data;
mod event;
mod hashes;
mod keys;
mod loads;
mod name;
mod query;
mod refusal;
mod signing;
mod types;
mod update;
mod views;

pub use chain::{after, at_or_before, before};
pub use command::{Command, decide, differences};
pub use copies::{Origin, PRIMARIES_MAX, is_check_due, is_over};
pub use data::{canonical, names_in, type_bitmap, types_of_bitmap};
pub use event::Event;
pub(crate) use event::evolve;
pub use hashes::{hash, hashed, is_hidden, next_hash};
pub use keys::{GRANTS_MAX, Grant, Hmac, Key, SEED};
pub use loads::{Apart, leftovers, parts};
pub use name::{DomainError, Name};
pub use query::{
    Node, changed, changes, get, is_seed_used, key, keys, list, modified, node, origin, origins, records,
    zone_of,
};
pub(crate) use query::{check, secrets_of_keys};
pub use refusal::Refusal;
use refusal::refuse;
pub use signing::{Denial, KEYS_MAX, MADE, SIGNED_FOR, Signing, SigningKey, Stage, WALL_CLOCK_FEATURE_LEVEL};
pub(crate) use types::TABLES;
pub use types::*;
pub use update::{Condition, Step};
