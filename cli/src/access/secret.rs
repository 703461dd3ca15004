//! `onward secret`: encrypted values for apps, settings and scripts.

use crate::shell::{Cell, Failure, Kind, Result, Session, Table, check_name, commands, examples};
use clap::Args;
use onward_api_client::wire::secrets::Users;
use std::path::PathBuf;

commands! {
    /// Commands on secrets.
    Command by run {
        /// Create or update a secret, reading its value from standard input
        #[command(aliases = ["create", "add"], after_help = examples![
            "secret put db-password   prompt for the value",
            "secret put db-password < password",
            "secret put tls-key --file key.pem",
        ])]
        Put(Put) => put,
        /// Print a secret's value
        ///
        /// Requires the permission `reveal secret/NAME`, which no built-in role has. The event log records every use.
        #[command(after_help = examples!["secret get db-password", "secret get tls-key > key.pem"])]
        Get(Get) => get,
        /// List secrets, without their values
        #[command(visible_alias = "ls", after_help = examples!["secret list"])]
        List(()) => list,
        /// Remove a secret that no app uses
        #[command(visible_alias = "rm", alias = "delete", after_help = examples!["secret remove db-password"])]
        Remove(Remove) => remove,
        /// Manage the users in a secret that apps use with --basic-auth
        #[command(subcommand, after_help = examples!["secret user add shop-users alice", "secret user list shop-users"])]
        User(UserCommand) => run_user,
        /// Re-encrypt all secrets with a new sealing key and print the recovery key for future backups
        ///
        /// Use this command if the recovery key is lost. If it was stolen with a backup, the thief also has the cluster's
        /// CA, so run `onward credential rotate` instead.
        #[command(after_help = examples!["secret rotate-key"])]
        RotateKey(()) => rotate_key,
    }
}

commands! {
    /// Commands on password files.
    UserCommand by run_user {
        /// Add a user or change a password, reading the password from standard input
        ///
        /// Creates the secret if it does not exist. Only a hash of the password is stored.
        #[command(aliases = ["set", "create"], after_help = examples![
            "secret user add shop-users alice   prompt for the password",
            "secret user add shop-users monitor < password",
        ])]
        Add(User) => add_user,
        /// List the users
        #[command(visible_alias = "ls", after_help = examples!["secret user list shop-users"])]
        List(Get) => list_users,
        /// Remove a user
        #[command(visible_alias = "rm", alias = "delete", after_help = examples!["secret user remove shop-users alice"])]
        Remove(User) => remove_user,
    }
}

/// Arguments of `secret user add` and `secret user remove`.
#[derive(Debug, Args)]
pub struct User {
    /// The name of the secret
    name: String,
    /// The name of the user
    user: String,
}

/// Arguments of `secret put`.
#[derive(Debug, Args)]
pub struct Put {
    /// The name of the secret: letters, digits, `-`, `_` and `.`
    name: String,
    /// Use the exact contents of this file as the value
    #[arg(short, long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Confirm that the secret is this team's, if you are not a member
    #[arg(long)]
    team: Option<String>,
}

/// Arguments of `secret get`.
#[derive(Debug, Args)]
pub struct Get {
    /// The name of the secret
    name: String,
}

/// Arguments of `secret remove`.
#[derive(Debug, Args)]
pub struct Remove {
    /// The name of the secret
    name: String,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

async fn put(session: &mut Session<'_>, Put { name, file, team }: Put) -> Result {
    check_name(session, Kind::Secret, &name).await?;
    let value = match file {
        Some(file) => std::fs::read(&file)
            .map_err(|error| Failure::usage(format!("cannot read {}: {error}", file.display())))?,
        None => session.output.secret_value(&format!("value of `{name}`"))?,
    };
    let done = match team {
        Some(team) => session.client.secret_put_for_team(&name, &team, value).await?,
        None => session.client.secret_put(&name, value).await?,
    };
    session.output.done(&done, |done| {
        format!(
            "saved secret `{name}` at revision {}; apps that use it get the new value the next time they \
             start",
            done.revision
        )
    })
}

async fn get(session: &mut Session<'_>, Get { name }: Get) -> Result {
    let revealed = session.client.secret_reveal(&name).await?;
    if session.output.structured() {
        return session.output.show_secret(&revealed, |_| String::new());
    }
    let value = revealed.value.into_bytes();
    let value =
        value.map_err(|error| Failure::Refused(format!("invalid response from the server: {error}")))?;
    session.output.warn_of_readers();
    session.output.value(&value)
}

async fn list(session: &mut Session<'_>, (): ()) -> Result {
    let secrets = session
        .list(None, async |client, page| client.secret_list(page).await)
        .await?;
    session.output.show(&secrets, |secrets| {
        let mut table = Table::new(&["NAME", "MODIFIED"], &["CREATED"]);
        for secret in &secrets.items {
            table.push(vec![
                Cell::from(&secret.name),
                Cell::from(secret.modified),
                Cell::from(secret.created),
            ]);
        }
        table
    })
}

async fn remove(session: &mut Session<'_>, Remove { name, yes }: Remove) -> Result {
    session.output.confirm(&format!("remove secret `{name}`"), yes)?;
    let done = session.client.secret_remove(&name).await?;
    session.output.done(&done, |done| {
        format!("removed secret `{name}` at revision {}", done.revision)
    })
}

async fn add_user(session: &mut Session<'_>, User { name, user }: User) -> Result {
    session.confirm_if_similar(Kind::Secret, &name).await?;
    let change = match session.client.secret_users(&name).await {
        Ok(file) if file.value.items.contains(&user) => {
            format!("changed the password of `{user}` in secret `{name}`")
        }
        Err(error) if error.is_not_found() => format!("created secret `{name}` with user `{user}`"),
        _ => format!("added user `{user}` to secret `{name}`"),
    };
    let password = session.output.secret_value(&format!("password of `{user}`"))?;
    let password =
        String::from_utf8(password).map_err(|_| Failure::usage("the password must be UTF-8 text"))?;
    let password = password.trim_start_matches('\u{feff}').to_owned();
    let done = session.client.secret_user_put(&name, &user, password).await?;
    session.output.done(&done, |done| {
        format!(
            "{change} at revision {}; it applies to apps with `--basic-auth {name}`",
            done.revision
        )
    })
}

async fn list_users(session: &mut Session<'_>, Get { name }: Get) -> Result {
    let file = session.client.secret_users(&name).await?;
    if let Some(problem) = invalid_lines(&name, &file.value) {
        session.output.message(&format!("warning: {problem}"));
    }
    session.output.show(&file, |file| {
        let mut table = Table::new(&["USER"], &[]);
        for user in &file.value.items {
            table.push(vec![Cell::from(user)]);
        }
        table
    })
}

async fn remove_user(session: &mut Session<'_>, User { name, user }: User) -> Result {
    let done = session.client.secret_user_remove(&name, &user).await?;
    session.output.done(&done, |done| {
        format!(
            "removed user `{user}` from secret `{name}` at revision {}",
            done.revision
        )
    })
}

fn invalid_lines(name: &str, file: &Users) -> Option<String> {
    let (first, count) = (file.invalid_lines.first()?, file.invalid_lines.len());
    let others = if count > 1 {
        format!(" (and {} more)", count - 1)
    } else {
        String::new()
    };
    Some(format!(
        "line {first}{others} of secret `{name}` is not `USER:HASH` with a bcrypt (cost up to 14), MD5 (apr1) or SHA-1 hash"
    ))
}

/// Fails if a secret would lock out users that it appears to have.
pub(crate) async fn check_password_file(session: &Session<'_>, name: Option<&str>) -> Result {
    let Some(name) = name.filter(|it| !it.is_empty()) else {
        return Ok(());
    };
    let advice = format!("run `onward secret user add {name} USER`");
    match session.client.secret_users(name).await {
        Ok(file) => invalid_lines(name, &file.value).map_or(Ok(()), |problem| {
            Err(Failure::Refused(format!(
                "{problem}; create the file with `htpasswd -B`, or remove the secret and {advice}"
            )))
        }),
        Err(error) if error.problem().is_some_and(|it| it.code == "secret_not_found") => Err(
            Failure::Refused(format!("secret `{name}` does not exist; to create it, {advice}")),
        ),
        Err(error) => Err(error.into()),
    }
}

async fn rotate_key(session: &mut Session<'_>, (): ()) -> Result {
    let rotated = session.client.sealing_key_rotate().await?;
    if !session.output.structured() {
        session.output.message(
            "re-encrypted all secrets with a new sealing key. An earlier backup and its key still grant access to this \
             cluster; if they were stolen, run `onward credential rotate`. Store this recovery key in a safe place \
             outside the cluster; it will not be shown again. You need it to restore future backups. Keep \
             the previous key for existing backups:",
        );
    }
    session
        .output
        .show_secret(&rotated, |rotated| format!("{}\n", rotated.value.recovery_key))
}
