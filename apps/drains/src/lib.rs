//! Sends logs to the site's log system, by OTLP over HTTP or by syslog with TLS (docs/design/operations.md).
//!
//! On every node, the [`Forwarder`] copies new lines from the log files to a bounded buffer on disk for each drain, and sends
//! them from there. Apps only ever write to their files. On the leader, [`Audit`] sends the event log.

mod audit;
mod batch;
mod buffer;
mod collector;
mod forwarder;
mod otlp;
mod sender;
mod status;
mod syslog;

pub use audit::Audit;
pub use forwarder::Forwarder;
pub use sender::{check, test};
pub use status::Statuses;
