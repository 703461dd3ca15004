//! Certificates for HTTPS: those that an authority issues by ACME (RFC 8555), and those that were given.
//!
//! A certificate has a name, which for ACME is its host. Its row also has the challenge that is being answered, so that any node
//! can answer it, and the last failure, so that a new leader does not ask the authority sooner.
//!
//! Private keys come sealed, and nothing here reads a certificate: whoever proposes one says what it is for.
//!
//! Owns the tables `certificates`, `certificate pairs`, `certificate hosts`, `certificate issuers`, `certificate orders`,
//! `certificate renewals`, `certificate keys` and `acme account key`. Limits: [`HOSTS_MAX`], [`PAIR_BYTES_MAX`], [`ORDER_URL_BYTES_MAX`].

mod check;
mod command;
mod event;
mod query;
mod types;

pub(crate) use check::check;
pub use command::{Command, Refusal, check_name, decide};
pub use event::Event;
pub(crate) use event::evolve;
pub use query::{
    account_key_since, are_known, are_orders_stored, best_for, domains_allow, get, is_account_exposed,
    is_within, issuers, key_since, list, next_valid_from, pair, pending_order, pending_orders, renewal_time,
    wildcard_above,
};
pub(crate) use types::TABLES;
pub use types::*;
