//! Authentication and authorization: logins, tokens, roles and secrets.

pub(crate) mod login;
pub(crate) mod role;
pub(crate) mod secret;
pub(crate) mod token;
