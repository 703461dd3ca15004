//! The HTTP API: routes under `/v1`, problems, and the OpenAPI document. [`wire`] and [`client`] are re-exported from
//! `onward-api-client`.
//!
//! Owns how the cluster looks from outside. It turns a request into a [`Command`](onward_statemachine::Command) and an
//! outcome into an answer, or reads through an area's queries; it decides nothing about the state itself. Log types
//! and rows never leave as JSON: [`wire`] has types of its own, with conversions both ways.
//!
//! # What holds for every route
//! - JSON in and out, `snake_case`, times in RFC 3339. A field that is not known is refused by name, and so is a query
//!   parameter of a read.
//! - Every no is a problem document (RFC 9457) with a stable `code`; [`problem::table`] lists them.
//! - Every answer carries `revision`, in the body and as `Onward-Revision`.
//! - Reads are linearizable unless `?consistency=local` or `?at_least=REV` say otherwise.
//! - Writes are done once under one `Idempotency-Key`; `If-Match: REV` is the compare of a compare-and-set.
//! - Lists page by an opaque cursor; nothing scans without bound.
//!
//! Limits: [`Limits`]; those of the commands are named in the areas of `onward-statemachine`.

mod access;
mod areas;
mod batch;
mod certificates;
mod cluster;
mod compat;
mod convert;
mod deployments;
mod dns;
mod files;
mod history;
mod journal;
mod kinds;
mod machines;
mod manifest;
mod objects;
mod router;
mod search;
mod secrets;
mod server;
mod services;
mod settings;
mod subjects;
mod summary;
mod system;
#[cfg(test)]
mod tests;

pub use convert::ConvertFrom;
pub use onward_api_client::{backup, client, wire};
pub use router::{boot_files, guard_past_documents, router};
pub use server::app::{Dependencies, Limits};
pub use server::hosts::{Hosts, is_browser};
pub use server::problem;
pub use server::request::{ForeignCertificate, Peer};
