//! Authentication and authorization: logins, tokens, roles and secrets.

pub(crate) mod credential;
mod git_bundle;
pub(crate) mod git_credential;
pub(crate) mod invitation;
pub(crate) mod login;
pub(crate) mod role;
pub(crate) mod secret;
mod sso;
pub(crate) mod team;
mod team_export;
mod team_import;
mod team_life_cycle;
pub(crate) mod token;
