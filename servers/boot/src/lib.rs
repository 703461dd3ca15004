//! Serves boot documents over HTTP, and takes the reports of machines. The DHCP and TFTP servers record the earlier steps of a
//! boot by [`progress`], too.
//!
//! Firmware or iPXE asks `GET /boot/v1/...` (see [`router`]); the answer is a boot template of the log, rendered with the
//! machine's record. Every node answers from its own replica, so machines boot while there is no leader.
//!
//! Serving a document waits for no write, and nothing is kept between requests.
//!
//! Limits: [`FUEL`] steps and [`OUTPUT_BYTES_MAX`] bytes for each document.

pub mod allowance;
mod http;
mod preview;
pub mod progress;
mod refusal;
mod render;
mod report;
mod request;
pub mod uuids;

pub use http::{Client, Preview, REVISION_HEADER, router};
pub use preview::{TRIED_MAX, document, try_template};
pub use render::{FUEL, OUTPUT_BYTES_MAX, Source, TemplateError, VARIABLES, check_template};
