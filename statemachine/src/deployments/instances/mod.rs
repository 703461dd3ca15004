//! Rollouts, and the instances that they run.
//!
//! A rollout brings one release of an app into service, step by step: queued, fetching, building, starting, checking,
//! switching, draining, done. It is the only thing that ever starts an instance: a deploy, a rollback and the restart
//! of what crashed or sits on a lost node all are rollouts. An app has at most one that is not finished; asking for
//! another one supersedes it, and it can be cancelled until it switches.
//!
//! A rollout is assigned to a node. That node reports each step under a [`Fence`] (step, attempt, node), so
//! that a report that is late or repeated, after a crash or a change of assignment, changes nothing. A step that fails
//! is tried again with a growing delay; after [`ATTEMPTS_MAX`] attempts the rollout has failed, and what served before
//! it still does. A restart is tried for ever, since nothing else serves.
//!
//! An instance of the log is an intention first: its row is there before its process is, and goes to draining before
//! the process is stopped. The switch is one event: the new instance is the active one and the old one is draining,
//! in one revision.
//!
//! An app with several copies has them switched one after the other: each new one takes the place of one that served before,
//! and the rollout is queued again for the next, which another node may run. The release counts as the one that the app
//! runs once all copies are switched. Until then a rollout that fails, or is cancelled, takes its copies with it, and what is
//! missing of the release before is started again.
//!
//! Additional replicas start together instead, and so do replacements if the app has a `rollout_batch`: see `batch`.
//!
//! An app with several processes has them replaced in the same way, its workers first: where one of them fails, `web` is
//! untouched.
//!
//! For a process that never runs twice, the serving instance must stop before the next starts, and an instance on a lost
//! node counts as gone only when it has ended there for certain.
//!
//! Owns the `rollouts`, `instances`, `failures`, `serving`, `private ports`, `post-deploy hooks`,
//! `delegated builds`, `reservations`, `app scaling`, `completed services` and `pending replicas` tables.
//!
//! Limits: [`ATTEMPTS_MAX`], [`FAILURES_KEPT_MAX`], [`ROLLOUTS_KEPT_MAX`], [`ENDED_KEPT_MAX`], [`TRAIL_MAX`],
//! [`REASON_BYTES_MAX`].

mod batch;
mod check;
mod code;
mod command;
mod condition;
mod delegation;
mod endings;
mod event;
mod evolve;
pub mod groups;
mod hooks;
mod placement;
pub(super) mod private;
mod query;
mod report;
mod request;
mod reservations;
mod routing;
mod scaling;
pub(crate) mod served;
mod switch;
mod types;
mod wanted;
mod writer;

pub use batch::{LAUNCH_MAX, Launch, LaunchReport, LaunchResult};
pub(crate) use check::check;
pub use code::{Code, rolled_back};
pub use command::{Command, Fence, Progress, Refusal, decide};
pub use condition::{Condition, Trouble, condition, effect_of, needs_deploy, restart_failure, trouble};
pub use delegation::{Delegation, delegation};
pub use endings::{EndReport, is_complete};
pub use event::Event;
pub(crate) use evolve::{evolve, evolve_all};
pub use hooks::{HookRun, last_hook_run};
pub use private::{PRIVATE_PORTS, PrivatePorts, private_owner, private_ports_of};
pub use query::{InstanceCursor, failures, instance, instances, rollout, rollouts, serving, serving_page};
pub(crate) use request::{last_change, restored_configuration};
pub use reservations::{Reservation, reservation, reserved};
pub use routing::{AppRoutes, Availability, Exposure, app_routes, availability};
pub use scaling::{Scaling, is_asleep, pending, scaling};
pub(crate) use types::TABLES;
pub use types::*;
pub use wanted::{next_process, running_as, wanted};
