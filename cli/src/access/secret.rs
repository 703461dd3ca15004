//! `onward secret`: encrypted values for apps, settings and scripts.

use crate::shell::{Cell, Failure, Kind, Result, Session, Table, check_name, commands, examples};
use clap::Args;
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
        /// Re-encrypt all secrets with a new sealing key and print the recovery key for future backups
        ///
        /// Use this command if the recovery key is lost. If it was stolen with a backup, the thief also has the cluster's
        /// CA, so run `onward credential rotate` instead.
        #[command(after_help = examples!["secret rotate-key"])]
        RotateKey(()) => rotate_key,
    }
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
