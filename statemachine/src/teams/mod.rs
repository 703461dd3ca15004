//! Teams: who owns apps, secrets and files, and how much each team may use.
//!
//! Names are unique across the site. The first member who uses a free name claims it for their team, and the name stays
//! reserved after its object is deleted. A name without an owner belongs to the team [`DEFAULT`]. A member is a token with
//! the role `team:NAME`; [`crate::access`] turns membership and ownership into permissions.
//!
//! Owns the tables `teams`, `teams created`, `team defaults`, `team terms`, `team policy`, `team suspensions`,
//! `owners`, `owners changed` and `name claims`. Limits: [`TEAMS_MAX`], [`NAMES_MAX`],
//! [`DOMAINS_MAX`].

mod check;
mod claims;
mod command;
mod event;
mod inheritance;
mod names;
mod owners;
mod query;
mod quota;
mod terms;
mod types;

pub(crate) use check::check;
pub use claims::claim;
pub(crate) use claims::forget_claim;
pub use command::{Command, Refusal, decide};
pub use event::Event;
pub(crate) use event::evolve;
pub(crate) use inheritance::{family, inherited};
pub use names::{resolve, short_name};
pub use owners::Owners;
pub(crate) use query::{any, has_safeguards};
pub use query::{
    app_of_holder, credential_teams, defaults, exists, get, has_site_credentials, holders_of, is_free, list,
    object_exists, owner, quota_of, team_of, withholder,
};
pub(crate) use quota::check_quotas;
pub use quota::{StorageLeft, Usage, add_default_limits, storage_left, usage};
pub use terms::{
    Policy, Suspension, TERMS_FEATURE_LEVEL, Terms, all_terms, deletions, is_deleting, policy, suspension,
    terms,
};
pub(crate) use terms::{check_command, check_new_apps, follow_ups};
pub(crate) use types::TABLES;
pub use types::*;
