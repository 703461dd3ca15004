//! Serves boot documents over HTTP and accepts boot reports from machines. The DHCP and TFTP servers also use
//! [`progress`] to record the earlier stages of a boot.
//!
//! Firmware or iPXE requests `GET /boot/v1/...` (see [`router`]). The response is a boot template rendered with the
//! machine's record. Every node responds from its local replica, so machines can boot without a leader.
//!
//! Serving an ordinary document does not wait for a write, and nothing is cached between requests.
//!
//! Limits per document: [`FUEL`] template steps and [`OUTPUT_BYTES_MAX`] bytes.

mod agent;
pub mod allowance;
mod http;
mod preview;
pub mod progress;
mod refusal;
mod render;
mod report;
mod request;
mod secrets;
mod service;
mod tang;
mod tasks;
pub mod uuids;
mod variables;

pub use http::{Client, Inspect, Preview, REVISION_HEADER, router};
pub use preview::{TRIED_MAX, document, try_template};
pub use render::{FUEL, OUTPUT_BYTES_MAX, Source, TemplateError, VARIABLES, check_template};
