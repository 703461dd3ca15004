//! `onward credential`: all tokens, passwords and keys in one list, and their rotation after a theft.

use super::token::since;
use crate::cluster::keys;
use crate::shell::{Cell, Failure, Result, Session, Table, Tone, age, commands, exact, examples, printable};
use clap::Args;
use onward_api_client::wire::credentials::{Credential, CredentialRotation};
use serde_json::json;

commands! {
    /// Commands on credentials.
    Command by run {
        /// List tokens, passwords and keys, with their owners, age and last use
        #[command(visible_alias = "ls", after_help = examples![
            "credential list",
            "credential list --exposed   what is left to replace after a rotation, and how",
        ])]
        List(List) => list,
        /// Replace everything that a stolen backup, server or administrator's token has exposed
        ///
        /// Rotates the cluster's keys, add-on passwords, webhook secrets and ACME certificates, prints the new recovery key,
        /// and lists what you must replace yourself. Managed databases restart, and their apps are deployed again.
        #[command(after_help = examples![
            "credential rotate",
            "credential rotate --exposed   continue after the cluster's keys were rotated",
        ])]
        Rotate(Rotate) => rotate,
    }
}

/// Arguments of `credential list`.
#[derive(Debug, Args)]
pub struct List {
    /// List only what the cluster's keys from before their last rotation reveal
    #[arg(long)]
    exposed: bool,
}

/// Arguments of `credential rotate`.
#[derive(Debug, Args)]
pub struct Rotate {
    /// Keep the cluster's keys, and replace only what their last rotation left exposed
    #[arg(long)]
    exposed: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

async fn list(session: &mut Session<'_>, List { exposed }: List) -> Result {
    let mut found = session.client.credential_list().await?;
    found.value.items.retain(|it| it.exposed || !exposed);
    crate::cluster::recovery::warn_of_suspended_tokens(session).await;
    let now = session.now;
    session.output.show(&found, |found| {
        let titles = [
            "KIND",
            "NAME",
            "OWNER",
            "AGE",
            "USED",
            "EXPIRES",
            "STATE",
            "REPLACE WITH",
            "AFTER A RESTORE",
        ];
        let (usual, wide) = titles.split_at(if exposed { 8 } else { 7 });
        let mut table = Table::new(usual, wide);
        for it in &found.value.items {
            table.push(vec![
                Cell::from(&it.kind),
                Cell::maybe(Some(&it.name).filter(|name| !name.is_empty())),
                Cell::maybe(it.owner.as_ref()),
                Cell::maybe(it.changed_at.map(|at| age(at, now))),
                Cell::maybe(it.last_used.map(|hour| since(hour, now))),
                Cell::maybe(it.expires.map(exact)),
                if it.exposed {
                    Cell::toned("exposed", Tone::Bad)
                } else if it.expires.is_some_and(|at| at.0 <= now.0) {
                    Cell::from("expired")
                } else {
                    Cell::from("valid")
                },
                Cell::from(&it.replace_with),
                Cell::from(&it.after_restore),
            ]);
        }
        table
    })
}

async fn rotate(session: &mut Session<'_>, Rotate { exposed, yes }: Rotate) -> Result {
    let keys = if exposed {
        "the exposed"
    } else {
        "the cluster's CA and keys, and all"
    };
    let question = format!(
        "replace {keys} add-on passwords, webhook secrets and ACME certificates, which restarts databases"
    );
    session.output.confirm(&question, yes)?;
    // An older server must refuse before the keys have changed.
    session.client.credential_list().await?;
    let renewed = if exposed {
        None
    } else {
        Some(session.client.cluster_renew_keys(None).await?.value)
    };
    // The recovery key is shown only once, so it must be printed whatever happens next.
    let rotation = session.client.credential_rotate().await;
    if let Ok(rotation) = &rotation {
        session.output.message(&printable_lines(&report(&rotation.value)));
    }
    if let Some(renewed) = &renewed {
        let mut rest = renewed.clone();
        rest.warnings
            .retain(|warning| !warning.contains("may have been stolen"));
        session.output.message(&format!(
            "Rotated the cluster's keys. {}{}",
            keys::advice(&rest, &[]),
            keys::STORE
        ));
    }
    let result = json!({"keys": renewed, "rotation": rotation.as_ref().ok().map(|it| &it.value)});
    match &renewed {
        Some(keys) => session
            .output
            .show_secret(&result, |_| format!("{}\n", keys.recovery_key))?,
        None => session.output.show(&result, |_| String::new())?,
    }
    let retry = "\ncontinue with `onward credential rotate --exposed`";
    let errors = rotation
        .map_err(|error| Failure::from(error).and(retry))?
        .value
        .errors;
    if errors.is_empty() {
        return Ok(());
    }
    Err(Failure::Refused(format!(
        "cannot replace some credentials:\n{}{retry}",
        errors.join("\n")
    )))
}

fn printable_lines(lines: &[String]) -> String {
    Vec::from_iter(lines.iter().map(|line| printable(line))).join("\n")
}

fn report(rotation: &CredentialRotation) -> Vec<String> {
    let (webhooks, background): (Vec<_>, Vec<_>) = rotation
        .rotated
        .iter()
        .partition(|it| it.kind == "webhook_secret");
    let label = |it: &Credential| format!("{} {}", it.kind.replace('_', " "), it.name);
    let sections = [
        (
            "Being replaced in the background; `onward credential list --exposed` lists each until that has succeeded:",
            Vec::from_iter(background.into_iter().map(label)),
        ),
        (
            "The old webhook secrets no longer work. Enter the new ones on your Git server:",
            Vec::from_iter(
                webhooks
                    .iter()
                    .map(|it| format!("onward app webhook {}", it.name)),
            ),
        ),
        (
            "Replace these yourself, also in the systems that use them, and restart the apps that have them:",
            Vec::from_iter(
                rotation
                    .remaining
                    .iter()
                    .map(|it| format!("{}: {}", label(it).trim_end(), it.replace_with)),
            ),
        ),
    ];
    let mut lines = Vec::new();
    for (title, items) in sections.into_iter().filter(|(_, items)| !items.is_empty()) {
        lines.push(title.to_owned());
        lines.extend(items.iter().map(|item| format!("  {item}")));
    }
    if lines.is_empty() {
        lines.push("No other credential is exposed.".to_owned());
    }
    lines
}
