//! Notifications about alarms and failed deploys (docs/design/operations.md).
//!
//! On the leader, the [`Tracker`] records the alarms that start and end, which fills the channels' queues, and
//! [`Deliveries`] empties the queues. Nothing can be recorded without a quorum, so every server runs a [`QuorumWatch`] that
//! reports its loss directly.

mod config;
mod deliveries;
mod deploys;
mod message;
mod progress;
mod quorum;
mod tracker;
mod transports;

pub use config::Config;
pub use deliveries::Deliveries;
pub use quorum::QuorumWatch;
pub use tracker::{Survey, Tracker};
pub use transports::{Sender, check};
