//! Jobs: commands of an app that run once, on a schedule or on request, with all that an instance of its release has.
//!
//! A release declares its jobs. The leader starts a job when it is due; the node of a serving instance runs it and
//! reports its end. A job has one run at a time: runs that become due meanwhile are skipped. A job that was due while
//! nothing served runs once, later.
//!
//! A job also has a work queue. The leader starts its tasks on any suitable node, within the job's limits.
//!
//! Owns the `job runs`, `job times`, `job queues`, `job tasks` and `waiting tasks` tables.
//! Limits: [`WAITING_MAX`], [`JOBS_MAX`], [`SCHEDULE_BYTES_MAX`], [`RUNS_KEPT_MAX`].

mod check;
mod command;
mod dispatch;
mod event;
mod queue;
mod types;

pub(crate) use check::check;
pub use command::{Command, Refusal, Reply, decide};
pub use event::Event;
pub(crate) use event::evolve;
pub use queue::*;
pub(crate) use types::TABLES;
pub use types::*;
