//! `onward trash`.

use super::addons::await_restored;
use super::declare::{has_code, is_too_old};
use super::follow::{Wait, follow};
use crate::shell::{
    Cell, Failure, MORE, Result, Session, Table, Tone, age, commands, count, duration, examples, printable,
    size,
};
use clap::Args;
use onward_api_client::client::{Consistency, Paging};
use onward_api_client::wire::Stamped;
use onward_api_client::wire::rollouts::Queued;
use onward_api_client::wire::trash::Entry;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a restore waits for the replicas of a deleted app to stop.
const DELETION_TIME: Duration = Duration::from_secs(120);

commands! {
    /// Commands on the trash.
    Command by run {
        /// List deleted apps, previews and add-ons, newest first
        #[command(visible_alias = "ls", after_help = examples!["trash list", "trash list shop"])]
        List(List) => list,
        /// Restore a deleted app, preview or add-on, with its settings, data and backups
        #[command(after_help = examples!["trash restore shop", "trash restore shop postgres", "trash restore 12"])]
        Restore(Restore) => restore,
        /// Permanently delete entries of the trash
        #[command(after_help = examples!["trash empty 12", "trash empty --all"])]
        Empty(Empty) => empty,
    }
}

#[derive(Debug, Args)]
pub struct List {
    /// Only list the entries of this app and of its add-ons
    app: Option<String>,
}

#[derive(Debug, Args)]
pub struct Restore {
    /// The ID of an entry, or the name of an app for its latest one
    #[arg(value_name = "ID|APP")]
    entry: String,
    /// The type of the app's add-on, such as postgres
    addon: Option<String>,
    /// Do not deploy the app
    #[arg(long)]
    no_deploy: bool,
    /// Return as soon as the cluster has accepted the request
    #[arg(long)]
    no_wait: bool,
    /// How long to wait for the result; after this time, the work continues in the background
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = duration, help_heading = MORE)]
    wait: Duration,
}

#[derive(Debug, Args)]
pub struct Empty {
    /// The IDs of the entries
    #[arg(value_name = "ID", required_unless_present = "all")]
    ids: Vec<u64>,
    /// Delete all entries that you can see
    #[arg(long, conflicts_with = "ids")]
    all: bool,
    /// Do not contact the external servers of add-ons; use this if a server is permanently unavailable
    #[arg(long)]
    abandon: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

fn title(entry: &Entry) -> String {
    printable(&match &entry.addon {
        Some(addon) => format!("add-on {addon} of app {}", entry.app),
        None => format!("{} {}", entry.kind, entry.app),
    })
}

/// Newest first.
async fn entries(session: &mut Session<'_>, app: Option<&str>) -> Result<Vec<Entry>> {
    let found = session.list(None, async |client, page| client.trash_list(app, page).await);
    Ok(found.await?.items)
}

async fn list(session: &mut Session<'_>, List { app }: List) -> Result {
    let now = session.now;
    let found = session
        .list(None, async |client, page| {
            client.trash_list(app.as_deref(), page).await
        })
        .await?;
    session.output.show(&found, |found| {
        let mut table = Table::new(
            &[
                "ID", "KIND", "APP", "STATE", "DELETED", "EXPIRES", "BACKUPS", "ACTOR",
            ],
            &["TEAM", "STORED"],
        );
        for it in &found.items {
            let tone = if it.state == "restorable" {
                Tone::Good
            } else {
                Tone::Fair
            };
            table.push(vec![
                Cell::from(it.id),
                Cell::from(
                    it.addon
                        .as_ref()
                        .map_or(it.kind.clone(), |addon| format!("add-on {addon}")),
                ),
                Cell::from(&it.app),
                Cell::toned(&it.state, tone),
                Cell::from(format!("{} ago", age(it.deleted_at, now))),
                Cell::from(format!("in {}", age(now, it.expires_at))),
                Cell::from(it.backups),
                Cell::from(&it.actor),
                Cell::from(&it.team),
                Cell::from(size(it.stored_bytes)),
            ]);
        }
        table
    })
}

async fn choose(session: &mut Session<'_>, Restore { entry, addon, .. }: &Restore) -> Result<Entry> {
    if let (Ok(id), None) = (entry.parse::<u64>(), addon) {
        let found = entries(session, None).await?.into_iter().find(|it| it.id == id);
        return found.ok_or_else(|| {
            Failure::Refused(format!("the trash has no entry {id}; see `onward trash list`"))
        });
    }
    let own = entries(session, Some(entry)).await?;
    if let Some(found) = own
        .iter()
        .find(|it| it.addon == *addon && it.state != "destroying")
    {
        return Ok(found.clone());
    }
    let wanted = match addon {
        Some(addon) => format!("add-on `{addon}` of app `{entry}`"),
        None => format!("app `{entry}`"),
    };
    let advice = match own.iter().find(|it| it.state != "destroying") {
        Some(other) => format!(
            "to restore {}, run `onward trash restore {}`",
            title(other),
            other.id
        ),
        None => "see `onward trash list`".to_owned(),
    };
    Err(Failure::Refused(format!(
        "{wanted} is not in the trash; {advice}"
    )))
}

async fn restore(session: &mut Session<'_>, arguments: Restore) -> Result {
    let entry = choose(session, &arguments).await?;
    let started = Instant::now();
    let restored = loop {
        match session.client.trash_restore(entry.id, !arguments.no_deploy).await {
            Err(error)
                if has_code(&error, &["trash_incomplete"])
                    && !arguments.no_wait
                    && started.elapsed() < DELETION_TIME =>
            {
                session.output.step("waiting for the deletion to finish");
                tokio::time::sleep(POLL_INTERVAL * 5).await;
            }
            result => break result?,
        }
    };
    let app = &entry.app;
    let mut message = format!("restored {} from trash entry {}", title(&entry), entry.id);
    if entry.kind == "preview" {
        message += "; it is now an app of its own, which stays until you delete it";
    }
    if entry.addon.is_none() && !restored.value.addons.is_empty() {
        message += &format!(
            "\nrestored its add-ons: {}",
            printable(&restored.value.addons.join(", "))
        );
    }
    for other in entries(session, Some(app)).await? {
        if other.state == "restorable" {
            message += &format!("\nthe trash still has {} as entry {}", title(&other), other.id);
        }
    }
    if arguments.no_wait {
        return session.output.done(&restored, |_| message);
    }
    for addon in &restored.value.addons {
        await_restored(session, app, addon, restored.revision, arguments.wait).await?;
    }
    let client = session
        .client
        .clone()
        .with_consistency(Consistency::AtLeast(restored.revision));
    let current = client.app_get(app).await?;
    let Some(rollout) = restored.value.rollout.or(current.value.serving.rollout) else {
        if !current.value.running {
            message +=
                &format!("\nthe app is stopped; run `onward app start {app}` and `onward deploy {app}`");
        } else if arguments.no_deploy || current.value.serving.release.is_none() {
            message += &format!("\nnext: run `onward deploy {app}`");
        }
        return session.output.done(&restored, |_| message);
    };
    session.output.message(&message);
    let queued = Stamped {
        value: Queued { rollout },
        revision: current.revision,
        age_ms: None,
    };
    follow(session, app, queued, &Wait::up_to(arguments.wait)).await
}

async fn empty(session: &mut Session<'_>, arguments: Empty) -> Result {
    let mut chosen = entries(session, None).await?;
    if let Some(id) = arguments
        .ids
        .iter()
        .find(|id| chosen.iter().all(|it| it.id != **id))
    {
        return Err(Failure::Refused(format!(
            "the trash has no entry {id}; see `onward trash list`"
        )));
    }
    chosen.retain(|it| arguments.all || arguments.ids.contains(&it.id));
    let what = match &chosen[..] {
        [] => return session.output.done(&chosen, |_| "the trash is empty".to_owned()),
        [one] => title(one),
        _ => count(chosen.len() as u64, "trash item"),
    };
    session
        .output
        .confirm(&format!("permanently delete {what}"), arguments.yes)?;
    for entry in &mut chosen {
        match session.client.trash_discard(entry.id, arguments.abandon).await {
            Err(error) if !error.is_not_found() => return Err(error.into()),
            // It may have expired meanwhile.
            _ => "destroying".clone_into(&mut entry.state),
        }
    }
    session
        .output
        .done(&chosen, |_| format!("{what}: permanent deletion requested"))
}

/// Explains how to undo the deletion of an app or its `addon` at `revision`, if the trash has it.
pub(super) async fn show_undo(session: &mut Session<'_>, app: &str, addon: Option<&str>, revision: u64) {
    let client = session
        .client
        .clone()
        .with_consistency(Consistency::AtLeast(revision));
    let entries = match client.trash_list(Some(app), Paging::default()).await {
        Ok(page) => page.value.items,
        Err(error) if is_too_old(&error) => return,
        Err(error) => {
            return session
                .output
                .message(&format!("warning: cannot read the trash: {error}"));
        }
    };
    if let Some(entry) = entries
        .iter()
        .find(|it| it.addon.as_deref() == addon && it.deleted >= revision)
    {
        session.output.message(&format!(
            "it stays in the trash until {}; to undo this, run `onward trash restore {}`",
            entry.expires_at.0.format("%Y-%m-%d %H:%M UTC"),
            entry.id
        ));
    }
}

/// The advice for a command that names an app which is in the trash.
pub(crate) async fn advice(session: &Session<'_>, app: &str) -> Option<String> {
    let entries = session
        .client
        .trash_list(Some(app), Paging::default())
        .await
        .ok()?;
    let entry = entries
        .value
        .items
        .into_iter()
        .find(|it| it.addon.is_none() && it.state == "restorable")?;
    let is_missing = session
        .client
        .app_get(app)
        .await
        .is_err_and(|error| error.is_not_found());
    is_missing.then(|| {
        format!(
            "{} is in the trash; to bring it back, run `onward trash restore {}`",
            title(&entry),
            entry.id
        )
    })
}
