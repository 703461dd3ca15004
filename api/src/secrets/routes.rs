//! `/v1/secrets`, `/v1/sealing-key`.

use super::users;
use crate::convert::ConvertFrom;
use crate::server::access::Kind;
use crate::server::answer::{Answer, Done, page};
use crate::server::app::App;
use crate::server::cursor::{List as Cursors, visible};
use crate::server::endpoints::endpoints;
use crate::server::params::{List, query};
use crate::server::problem::{Coded, NO_KEYS, Problem, SECRET_OF_TEAM, SECRET_UNREADABLE};
use crate::server::request::{BytesOr, Call, Fresh, Json, OptionalParams, Params, Path};
use crate::wire::secrets::{Password, Revealed, Rotated, Secret, Users, Value};
use onward_access::{Vault, VaultError};
use onward_statemachine::secrets::{self, Command, Refusal};
use onward_statemachine::teams::{self, Object, Owned};
use onward_statemachine::{Actor, Command as AnyCommand, View};
use std::time::{Duration, Instant};

const SECRETS: Cursors = Cursors("secrets");
/// How often a change is tried that loses to concurrent changes.
const TRIES_MAX: usize = 20;
/// How long the first sealing key is waited for, which a cluster that was just formed gets after its first moments.
const FIRST_KEY_TIMEOUT: Duration = Duration::from_secs(10);
const FIRST_KEY_PAUSE: Duration = Duration::from_millis(100);

query! {
    Whose {
        /// The team that owns the secret. Required if the caller is not a member of that team.
        team: Option<String>,
    }
}

endpoints! {
    tag "access";

    /// List secrets, without their values
    SECRET_LIST => list,
        Some(Read, Secret), query<List>, list<Secret>;

    /// Create or update a secret
    SECRET_PUT => put,
        Named(Write, Secret), writes, query<Whose>, body<Value>, body_bytes, done;

    /// Retrieve a secret's value, and record the request in the event log
    SECRET_REVEAL => reveal,
        Named(Reveal, Secret), writes, answer<Revealed>;

    /// Delete a secret
    SECRET_REMOVE => remove,
        Named(Write, Secret), writes, done;

    /// List the users in a secret that is a password file
    SECRET_USER_LIST => list_users,
        Named(Read, Secret), answer<Users>;

    /// Add a user to a password file or change the user's password, and create the secret if necessary
    SECRET_USER_PUT => put_user,
        Named(Write, Secret), writes, query<Whose>, body<Password>, done;

    /// Remove a user from a password file
    SECRET_USER_REMOVE => remove_user,
        Named(Write, Secret), writes, done;

    /// Rotate the sealing key, re-encrypt all secrets, and return the new recovery key
    SEALING_KEY_ROTATE => rotate,
        Only(Write, Invitation), writes, answer<Rotated>;
}

async fn list(app: App, Params(List { fresh, page: which }): Params<List>) -> Answer {
    let after = SECRETS.text(which.cursor.as_deref())?;
    let listing = app
        .read(fresh, |view| {
            let read = |after: Option<&String>| secrets::list(view, after, which.limit);
            visible(view, Kind::Secret, after, read, |(name, _)| name.clone())
        })
        .await?;
    listing
        .map(|listing| {
            let next = listing.next.map(|name| SECRETS.cursor(name.as_bytes()));
            page(listing.items, next, Secret::convert_from)
        })
        .answer()
}

/// Reads with the vault of this server, in the newest state.
pub(crate) async fn with_vault<T: Send>(
    app: &App,
    read: impl FnOnce(&Vault, &dyn View) -> Result<T, VaultError> + Send,
) -> Result<T, Problem> {
    let keys = app.dependencies.keys.as_ref().ok_or_else(|| {
        NO_KEYS.because(
            "secrets require a secured cluster; run `onward secure`, or start a test cluster with `onward \
             dev --secure`",
        )
    })?;
    let read = app
        .read(Fresh::default(), |view| match read(&keys.vault(), view) {
            Err(VaultError::Fault(fault)) => Err(fault),
            other => Ok(other),
        })
        .await?;
    read.value.map_err(|error| match error {
        VaultError::NoKey => Refusal::NoKey.code().because(error.to_string()),
        _ => SECRET_UNREADABLE.because(error.to_string()),
    })
}

/// Proposes the command that the vault builds from the newest state. After a concurrent change, the command is built
/// again.
pub(crate) async fn propose<T: Send>(
    app: &App,
    call: Call,
    make: impl Fn(&Vault, &dyn View) -> Result<(Command, T), VaultError> + Send + Sync,
) -> Result<(Done, T), Problem> {
    propose_any(app, call, |vault, view| {
        make(vault, view).map(|(command, with)| (AnyCommand::Secrets(command), with))
    })
    .await
}

/// Returns once a secured cluster has a sealing key, or should have got one.
pub(crate) async fn wait_for_first_key(app: &App) {
    let deadline = Instant::now() + FIRST_KEY_TIMEOUT;
    let has_key = || app.dependencies.reader.read(secrets::sealing_key).is_some();
    // No server creates a first key by itself on an open cluster, such as that of `onward dev`.
    let is_secured = app.dependencies.keys.is_some() && app.dependencies.required.get();
    while is_secured && !has_key() && Instant::now() < deadline {
        tokio::time::sleep(FIRST_KEY_PAUSE).await;
    }
}

/// As [`propose`], for a batch that also changes other areas.
pub(crate) async fn propose_any<T: Send>(
    app: &App,
    mut call: Call,
    make: impl Fn(&Vault, &dyn View) -> Result<(AnyCommand, T), VaultError> + Send + Sync,
) -> Result<(Done, T), Problem> {
    let mut tries = 0..TRIES_MAX;
    wait_for_first_key(app).await;
    loop {
        let (command, with) = with_vault(app, &make).await?;
        let again = Call {
            // A refused command id stays refused, so the retry needs a new one.
            command_id: None,
            actor: call.actor.clone(),
        };
        match app.propose(call, command).await {
            Err(problem) if problem.0.code == Refusal::Outdated.code().code && tries.next().is_some() => {
                call = again;
            }
            done => return Ok((done?, with)),
        }
    }
}

/// Stores a secret that servers generate for themselves.
pub(crate) async fn keep(app: &App, name: &str, value: Vec<u8>) -> Result<(), Problem> {
    let call = Call {
        command_id: None,
        actor: Actor::new("node:secrets"),
    };
    let keep = |vault: &Vault, view: &dyn View| Ok((vault.keep(view, name, &value)?, ()));
    propose(&app.clone().trusted(), call, keep).await.map(drop)
}

/// An operator who chooses a name for a secret of the site must not give its value to a team that has this name.
async fn check_team(app: &App, name: &str, named: Option<&str>) -> Result<(), Problem> {
    let found = app.read(Fresh::default(), |view| {
        let owner = teams::owner(view, &Object::new(Owned::Secret, name))?.team;
        let own = view.grants().teams_with_names();
        let is_meant = match named {
            Some(team) => {
                team == owner || (own.contains(team) && view.may_claim(Kind::Secret, name.as_bytes())?)
            }
            None => owner == teams::DEFAULT || own.contains(&owner) || !teams::exists(view, &owner)?,
        };
        Ok((!is_meant).then_some(owner))
    });
    match (found.await?.value, named) {
        (None, _) => Ok(()),
        (Some(_), Some(team)) => Err(SECRET_OF_TEAM.because(format!(
            "secret `{name}` does not belong to team `{team}`; if the name was taken, the team's secret has a prefix: see \
             `onward team get {team}`"
        ))),
        (Some(owner), None) => Err(SECRET_OF_TEAM.because(format!(
            "secret `{name}` belongs to team `{owner}`, whose apps can read it; choose another name, or pass `--team {owner}` \
             (`team={owner}`) to replace the team's value"
        ))),
    }
}

async fn put(
    app: App,
    Path(name): Path<String>,
    call: Call,
    OptionalParams(Whose { team }): OptionalParams<Whose>,
    body: BytesOr<Value>,
) -> Answer {
    check_team(&app, &name, team.as_deref()).await?;
    let value = match body {
        BytesOr::Bytes(bytes) => bytes.into(),
        BytesOr::Json(value) => value.into_bytes()?,
    };
    let put = |vault: &Vault, view: &dyn View| Ok((vault.put(view, &name, &value)?, ()));
    propose(&app, call, put).await?.0.answer()
}

async fn list_users(app: App, Path(name): Path<String>) -> Answer {
    let users = with_vault(&app, |vault, view| users::list(vault, view, &name)).await??;
    app.read(Fresh::default(), |_| Ok(users)).await?.answer()
}

async fn put_user(
    app: App,
    Path((name, user)): Path<(String, String)>,
    call: Call,
    OptionalParams(Whose { team }): OptionalParams<Whose>,
    Json(Password { password }): Json<Password>,
) -> Answer {
    check_team(&app, &name, team.as_deref()).await?;
    let hash = users::hash(&user, password).await?;
    users::set(&app, call, &name, &user, Some(&hash)).await?.answer()
}

async fn remove_user(app: App, Path((name, user)): Path<(String, String)>, call: Call) -> Answer {
    users::set(&app, call, &name, &user, None).await?.answer()
}

async fn reveal(app: App, Path(name): Path<String>, call: Call) -> Answer {
    // A repeated idempotency key would return the value without a new event.
    let call = Call {
        command_id: None,
        ..call
    };
    let command = Command::Reveal { name: name.clone() };
    let done = app.propose(call, AnyCommand::Secrets(command)).await?;
    let value = with_vault(&app, |vault, view| vault.open(view, &name)).await?;
    done.answer_with(&Revealed::from(value))
}

async fn remove(app: App, Path(name): Path<String>, call: Call) -> Answer {
    app.propose(call, AnyCommand::Secrets(Command::Remove { name }))
        .await?
        .answer()
}

/// The recovery key decrypts the CA in a backup, and the CA can sign in as any token. So the route requires the same
/// permission as an invitation, which also hands out the cluster's keys.
async fn rotate(app: App, call: Call) -> Answer {
    let (done, recovery_key) = propose(&app, call, |vault, view| vault.rotate(view)).await?;
    done.answer_with(&Rotated { recovery_key })
}
