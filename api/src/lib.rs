//! The HTTP API server: the endpoints under `/v1`, error responses, and the OpenAPI document. [`wire`] and [`client`]
//! are re-exported from `onward-api-client`.
//!
//! This crate defines the cluster's external interface. A write handler converts the request into a
//! [`Command`](onward_statemachine::Command) and its outcome into a response. A read handler calls the state machine's
//! queries. Only the state machine decides how the state changes. Log types and stored rows are never serialized as
//! JSON; they are converted to and from the types in [`wire`].
//!
//! # Conventions
//! - Requests and responses are JSON, with `snake_case` names and RFC 3339 timestamps. Unknown fields, and unknown query
//!   parameters on reads, are rejected with an error that names them.
//! - Every error is a problem document (RFC 9457) with a stable `code`. [`problem::table`] lists the codes.
//! - Every response includes the `revision`, in the body and in the `Onward-Revision` header.
//! - Reads are linearizable unless the request specifies `?consistency=local` or `?at_least=REV`.
//! - A write is applied at most once per `Idempotency-Key`. `If-Match: REV` makes it a compare-and-set.
//! - Lists are paginated with an opaque cursor, and all scans are bounded.
//!
//! See [`Limits`] for request limits. Each area of `onward-statemachine` defines the limits of its commands.

mod access;
mod alarms;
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
mod log_drains;
mod machines;
mod manifest;
mod objects;
mod operations;
mod prometheus;
mod router;
mod search;
mod secrets;
mod server;
mod services;
mod settings;
mod sso;
mod subjects;
mod summary;
mod system;
mod teams;
#[cfg(test)]
mod tests;

pub use convert::ConvertFrom;
pub use log_drains::audit_lines;
pub use onward_api_client::{backup, client, wire};
pub use router::{alarm_survey, boot_files, guard_past_documents, manifest_applier, router};
pub use server::app::{Dependencies, Limits};
pub use server::app_metrics::AppMetrics;
pub use server::audit::Auditor;
pub use server::census::SharedCensus;
pub use server::hosts::{Hosts, is_browser};
pub use server::problem;
pub use server::request::{ForeignCertificate, Peer};
pub use sso::SsoConfig;
pub use summary::app_alarms;
