//! Access: who may do what.
//!
//! A **token** has a name, roles and an end date; only the hash of its secret is stored. A **role** is a list of rules, each
//! of which allows verbs on objects of a kind. While access is required, the actor of a command that a client sent is the
//! token that signed in, and `authorize` refuses what its roles do not allow. The API asks the same before the work, so that
//! a client hears no at once; here the answer is the same on every node and holds from the revision of a revocation on.
//!
//! What members propose themselves, such as reports of appliers, is not checked: no client can give such an actor.
//!
//! Owns the tables `access`, `roles`, `tokens`, `token hashes`, `token uses`, `token passwords`, `token lineage`,
//! `token children`, `team tokens`, `token persons`, `token owners`, `password setters`, `token revocations`,
//! `visitors signed out`, `signed-out visitors`, `identities`, `invitations`, `invitation issuers` and `key renewal`. Limits: [`ROLES_MAX`], [`TOKENS_MAX`],
//! [`RULES_MAX`], [`INVITATIONS_MAX`].

mod audit;
mod authorize;
mod check;
mod command;
mod event;
mod grants;
mod invitations;
mod issuers;
mod lineage;
mod people;
mod pushes;
mod query;
mod rules;
mod scope;
mod sso;
mod team_tokens;
mod types;
mod users;

pub use audit::{Action, DataAccess};
pub(crate) use authorize::authorize;
pub use authorize::{allows_keys, missing, reading};
pub(crate) use check::check;
pub use command::{Command, Refusal, decide};
pub use event::Event;
pub(crate) use event::evolve;
pub(crate) use grants::Needs;
pub use grants::{Grants, Objects};
pub use invitations::{OpenInvitation, open_invitations};
pub use issuers::{Issuer, KeyRenewal, last_key_renewal};
pub use lineage::{Lineage, descendants, is_revoked_since, lineage, passwords_set_by};
pub use people::{Holdings, Owner, owner_of, parse_person, signed_out_visitors};
pub(crate) use query::grants_of_actor;
pub use query::{
    grants_for_app, grants_of, grants_with, invitation, is_required, is_unnoted, last_used, role,
    role_exists, roles, roles_of, token, token_of, tokens, tokens_of_team,
};
pub use rules::{BUILT_IN, Kind, Rule, RuleError, Verb, built_in, of_members};
pub use sso::{identity, roles_of_identity, session_roles, sessions_of};
pub use team_tokens::{TEAM_TOKEN_MS_MAX, TEAM_TOKENS_MAX, team_of_role, visitors_signed_out};
pub(crate) use types::TABLES;
pub use types::*;
pub use users::password;
