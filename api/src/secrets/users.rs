//! Edits the secrets that are password files. The server does that, so that the caller needs no permission to reveal them.

use super::routes::{propose, wait_for_first_key, with_vault};
use crate::server::answer::Done;
use crate::server::app::App;
use crate::server::problem::{Coded, Problem};
use crate::server::request::Call;
use crate::wire::Invalid;
use crate::wire::secrets::Users;
use onward_access::htpasswd::{self, Htpasswd, PASSWORD_BYTES_MAX};
use onward_access::{Vault, VaultError};
use onward_statemachine::secrets::{self, Command, Refusal};
use onward_statemachine::{Revision, View};

const USER_BYTES_MAX: usize = 255;
/// A secret cannot be empty.
const HEADER: &str = "# htpasswd\n";

/// The file and its revision, if the secret exists.
fn read(vault: &Vault, view: &dyn View, name: &str) -> Result<Option<(Htpasswd, Revision)>, VaultError> {
    // What the servers keep for themselves is not for clients to read.
    let Some(row) = secrets::get(view, name)?.filter(|_| !name.starts_with(secrets::KEPT)) else {
        return Ok(None);
    };
    Ok(Some((Htpasswd::parse(&vault.open(view, name)?), row.modified)))
}

pub(super) fn list(vault: &Vault, view: &dyn View, name: &str) -> Result<Result<Users, Problem>, VaultError> {
    let Some((file, _)) = read(vault, view, name)? else {
        let refusal = Refusal::NotFound {
            name: name.to_owned(),
        };
        return Ok(Err(refusal.code().because(refusal.to_string())));
    };
    Ok(Ok(Users {
        items: file.hashes.into_keys().collect(),
        invalid_lines: file.invalid_lines.into_iter().map(|it| it as u64).collect(),
    }))
}

/// Checks a user and a password, and returns the password's hash.
pub(super) async fn hash(user: &str, password: String) -> Result<String, Invalid> {
    let is_forbidden = |c: char| c == ':' || c.is_control() || c.is_whitespace();
    if user.len() > USER_BYTES_MAX || user.starts_with('#') || user.contains(is_forbidden) {
        let reason =
            format!("must have at most {USER_BYTES_MAX} bytes, no colon or space, and not begin with `#`");
        return Err(Invalid::new("user", reason));
    }
    if !(1..=PASSWORD_BYTES_MAX).contains(&password.len()) || password.contains(char::is_control) {
        let reason = format!("must be one line of 1 to {PASSWORD_BYTES_MAX} bytes");
        return Err(Invalid::new("password", reason));
    }
    let hashed = tokio::task::spawn_blocking(move || htpasswd::hash(&password)).await;
    hashed.map_err(|error| Invalid::new("password", error.to_string()))
}

/// Sets the hash of a user, or removes the user.
pub(super) async fn set(
    app: &App,
    call: Call,
    name: &str,
    user: &str,
    hash: Option<&str>,
) -> Result<Done, Problem> {
    wait_for_first_key(app).await;
    let stored = with_vault(app, |vault, view| read(vault, view, name)).await?;
    let (file, _) = stored.unwrap_or_default();
    // The secret may be something else altogether, which this change would destroy.
    if let Some(line) = file.invalid_lines.first() {
        let reason = format!(
            "line {line} of `{name}` is not `USER:HASH` with a bcrypt, MD5 (apr1) or SHA-1 hash; use another secret, or replace \
             its value"
        );
        return Err(Invalid::new("secret", reason).into());
    }
    if hash.is_none() && !file.hashes.contains_key(user) {
        return Err(Invalid::new("user", format!("secret `{name}` has no user `{user}`")).into());
    }
    let update = |vault: &Vault, view: &dyn View| {
        let (mut file, expect) = read(vault, view, name)?.unwrap_or_default();
        match hash {
            Some(hash) => file.hashes.insert(user.to_owned(), hash.to_owned()),
            None => file.hashes.remove(user),
        };
        let text = if file.hashes.is_empty() {
            HEADER.to_owned()
        } else {
            file.to_text()
        };
        let command = match vault.put(view, name, text.as_bytes())? {
            Command::Put { name, sealed, key } => Command::Update {
                name,
                sealed,
                key,
                expect,
            },
            other => other,
        };
        Ok((command, ()))
    };
    Ok(propose(app, call, update).await?.0)
}
