//! Pushes: the commits that an app's repository has, and the repositories that the cluster keeps itself.
//!
//! An app that follows its repository has a [`Watch`]: the commit that each ref had when the leader last acted on it. A commit is
//! thus deployed once, and a rollback stays until the next one. A hook is only a hint to look again; nothing in it is deployed.
//!
//! A [`Repository`] is its refs, and the digests of packs among the cluster's [files](crate::files). An object that was pushed
//! stays for as long as the repository does, so that every release finds its commit.
//!
//! Owns the tables `push watches`, `pull requests`, `pushed repositories` and `webhook rotations`.
//! Limits: [`REFS_MAX`], [`DELIVERIES_KEPT`].

mod check;
mod command;
mod event;
mod followers;
mod types;

pub(crate) use check::check;
pub use command::{Command, Refusal, decide};
pub use event::Event;
pub(crate) use event::evolve;
pub(crate) use followers::{Follower, followed_repository, followers};
pub use followers::{declared_ref, follows_ref, full_names, previewed_branch, runs_ref, users};
pub(crate) use types::TABLES;
pub use types::*;
