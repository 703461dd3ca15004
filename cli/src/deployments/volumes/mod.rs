//! `onward app volume`: lists, empties and fills volumes.
//!
//! A change is a restore of the app's data in which one volume differs. It is therefore atomic, and can be undone.

mod archive;
mod docker;

use super::backups::{self, Which};
use super::compose;
use crate::shell::{Cell, Failure, Result, Session, Table, commands, examples, printable};
use archive::Content;
use clap::{ArgGroup, Args};
use onward_api_client::wire::latest::apps::{App, AppName};
use onward_api_client::wire::{self, Batch};
use serde::Serialize;
use serde_json::json;
use std::collections::BTreeSet;
use std::io::Write;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// How long the replicas may take to stop or to start.
const TIMEOUT: Duration = Duration::from_secs(600);
/// A service may exit a few times until the others are ready.
const ATTEMPTS: u32 = 4;
const POLL_INTERVAL: Duration = Duration::from_millis(200);

commands! {
    /// Commands on volumes.
    Command by run {
        /// List the volumes of an app or a Compose project, and where they are mounted
        #[command(visible_alias = "ls", after_help = examples!["app volume list shop"])]
        List(Which) => list,
        /// Remove all files from a volume; the next start fills it like a new one
        ///
        /// The app stops meanwhile. Its previous data is kept, and `onward app restore APP --undo` returns to it.
        #[command(after_help = examples!["app volume empty shop uploads"])]
        Empty(Selection) => empty,
        /// Replace the files of a volume with those of a local directory, a tar archive or a Docker volume
        ///
        /// The app stops meanwhile. Its previous data is kept, and `onward app restore APP --undo` returns to it.
        #[command(after_help = examples![
            "app volume fill shop uploads --from ./uploads",
            "app volume fill shop db --docker-volume shop_db",
        ])]
        Fill(Fill) => fill,
    }
}

/// A volume of an app.
#[derive(Debug, Args)]
pub struct Selection {
    /// The name of the app or Compose project
    app: String,
    /// The name of the volume, from `onward app volume list`
    volume: String,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

/// Arguments of `app volume fill`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("content").required(true)))]
pub struct Fill {
    #[command(flatten)]
    selection: Selection,
    /// A directory, whose files get the volume's owner, or a tar archive, whose files keep their owners
    #[arg(long, value_name = "PATH", group = "content")]
    from: Option<PathBuf>,
    /// A volume of the local Docker engine that no running container uses; its files keep their owners
    #[arg(long, value_name = "NAME", group = "content")]
    docker_volume: Option<String>,
}

#[derive(Serialize)]
struct Mounted {
    volume: String,
    app: String,
    path: String,
    read_only: bool,
}

/// The app that has the data, and the apps that use it.
struct Owner {
    app: App,
    services: Vec<App>,
}

impl Owner {
    async fn of(session: &Session<'_>, name: &str) -> Result<Owner> {
        let mut app = session.client.app_get(name).await?.value;
        if let Some(service) = &app.spec.service {
            app = session.client.app_get(&service.group).await?.value;
        }
        let mut services = Vec::new();
        if !app.spec.services.is_empty() {
            services = compose::services(session, &app).await?;
        }
        Ok(Owner { app, services })
    }

    /// The app as it is now, unless another one has taken its name.
    async fn current(&self, session: &Session<'_>) -> Result<App> {
        let name = &self.app.name;
        let app = session.client.app_get(name).await?.value;
        if app.created != self.app.created {
            return Err(Failure::Refused(format!(
                "app `{name}` was deleted and created again meanwhile; run the command again"
            )));
        }
        Ok(app)
    }

    fn apps(&self) -> impl Iterator<Item = &App> {
        std::iter::once(&self.app).chain(&self.services)
    }

    fn mounts(&self) -> Vec<Mounted> {
        let mut all = Vec::new();
        for app in self.apps() {
            let mounts = app.spec.container.iter().flat_map(|it| &it.mounts);
            let mounts = mounts.filter_map(|(path, it)| Some((it.volume.as_ref()?, path, it.read_only)));
            let volumes = app.spec.volumes.iter().map(|(name, path)| (name, path, false));
            all.extend(volumes.chain(mounts).map(|(volume, path, read_only)| Mounted {
                volume: volume.clone(),
                app: app.name.clone(),
                path: path.clone(),
                read_only,
            }));
        }
        all.sort_by(|a, b| a.volume.cmp(&b.volume));
        all
    }
}

async fn list(session: &mut Session<'_>, Which { app }: Which) -> Result {
    let mounts = Owner::of(session, &app).await?.mounts();
    let mut table = Table::new(&["VOLUME", "APP", "PATH", "ACCESS"], &[]);
    for it in &mounts {
        table.push(vec![
            Cell::from(&it.volume),
            Cell::from(&it.app),
            Cell::from(&it.path),
            Cell::from(if it.read_only { "read-only" } else { "read-write" }),
        ]);
    }
    session
        .output
        .show_list(&json!({"items": mounts}), &mounts, |_| table)
}

async fn empty(session: &mut Session<'_>, selection: Selection) -> Result {
    let owner = select(session, &selection, "remove all files from").await?;
    replace(session, owner, &selection.volume, None).await
}

async fn fill(session: &mut Session<'_>, arguments: Fill) -> Result {
    let content = match (&arguments.from, &arguments.docker_volume) {
        (Some(path), _) => Content::read(path)
            .map_err(|error| Failure::usage(format!("cannot read {}: {error}", path.display())))?,
        (None, name) => docker::export(name.as_deref().unwrap_or_default()).map_err(Failure::Refused)?,
    };
    let owner = select(session, &arguments.selection, "replace all files in").await?;
    replace(session, owner, &arguments.selection.volume, Some(content)).await
}

/// Checks that the volume can be changed, and asks for confirmation.
async fn select(
    session: &mut Session<'_>,
    Selection { app, volume, yes }: &Selection,
    verb: &str,
) -> Result<Owner> {
    let owner = Owner::of(session, app).await?;
    let name = &owner.app.name;
    let known = BTreeSet::from_iter(owner.mounts().into_iter().map(|it| it.volume));
    if !known.contains(volume) {
        let others = if known.is_empty() {
            "none".to_owned()
        } else {
            Vec::from_iter(known).join(", ")
        };
        return Err(Failure::Refused(format!(
            "app `{name}` has no volume `{}`; it has {others}",
            printable(volume)
        )));
    }
    if owner.app.data.is_none() {
        return Err(Failure::Refused(format!(
            "app `{name}` has no data yet; deploy it first"
        )));
    }
    if owner.app.spec.backup.run.is_some() {
        return Err(Failure::Refused(format!(
            "app `{name}` has a backup command, so its backups lack its volumes; change the files with `onward exec`"
        )));
    }
    session
        .output
        .confirm(&format!("stop app {name} and {verb} its volume {volume}"), *yes)?;
    Ok(owner)
}

async fn replace(session: &mut Session<'_>, owner: Owner, volume: &str, content: Option<Content>) -> Result {
    let name = &owner.app.name;
    let outcome = if content.is_some() { "filled" } else { "emptied" };
    if owner.app.running {
        session.output.message(&format!(
            "{name}: stopping; if this command is interrupted, run `onward app start {name}`"
        ));
    }
    owner.current(session).await?;
    session.client.app_stop(name, None).await?;
    let replaced = async {
        until_stopped(session, &owner).await?;
        restore_with(session, &owner, volume, content).await
    };
    let replaced = replaced.await;
    if owner.app.running {
        owner.current(session).await?;
        start(session, &owner).await?;
    }
    replaced?;
    let undo = format!("to return to its previous data, run `onward app restore {name} --undo`");
    let started = until_serving(session, &owner).await;
    started.map_err(|failure| failure.and(&format!("\nvolume `{volume}` was {outcome}; {undo}")))?;
    session.output.done(&json!({"app": name, "volume": volume}), |_| {
        let stopped = if owner.app.running {
            String::new()
        } else {
            format!("\nthe app is stopped; start it with `onward app start {name}`")
        };
        format!("{name}: {outcome} volume `{volume}`; {undo}{stopped}")
    })
}

/// Starts what ran before. A group would also start its stopped services.
async fn start(session: &Session<'_>, owner: &Owner) -> Result {
    let commands = owner.apps().map(|app| {
        let name = AppName {
            name: app.name.clone(),
            expect_revision: None,
        };
        if app.running {
            wire::Command::AppStart(name)
        } else {
            wire::Command::AppStop(name)
        }
    });
    session
        .client
        .batch(&Batch {
            commands: commands.collect(),
        })
        .await?;
    Ok(())
}

async fn until_stopped(session: &Session<'_>, owner: &Owner) -> Result {
    let deadline = Instant::now() + TIMEOUT;
    for App { name, .. } in owner.apps() {
        while session.client.app_get(name).await?.value.serving.live > 0 {
            if Instant::now() > deadline {
                return Err(Failure::Refused(format!(
                    "app `{name}` has not stopped, so nothing was changed; see `onward app get {name}`"
                )));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}

/// Waits for the apps that had a replica before.
async fn until_serving(session: &Session<'_>, owner: &Owner) -> Result {
    let deadline = Instant::now() + TIMEOUT;
    for App { name, .. } in owner
        .apps()
        .filter(|it| it.running && it.serving.active.is_some())
    {
        loop {
            let app = session.client.app_get(name).await?.value;
            if app.serving.active.is_some() || app.completed {
                break;
            }
            if let Some(number) = app.serving.rollout
                && let rollout = session.client.rollout_get(name, number).await?.value
                && rollout.failures >= ATTEMPTS
            {
                let reason = printable(&rollout.reason.unwrap_or_default());
                return Err(Failure::Refused(format!("app `{name}` does not start: {reason}")));
            }
            if Instant::now() > deadline {
                return Err(Failure::Unknown(format!(
                    "app `{name}` has not started yet; see `onward app get {name}`"
                )));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}

fn local(error: impl std::fmt::Display) -> Failure {
    Failure::Refused(format!(
        "cannot prepare the new data in {}: {error}",
        std::env::temp_dir().display()
    ))
}

async fn restore_with(
    session: &mut Session<'_>,
    owner: &Owner,
    volume: &str,
    content: Option<Content>,
) -> Result {
    let app = &owner.app.name;
    let number = backups::back_up_silently(session, app).await?;
    let mut download = session.client.app_backup_stream(app, number, None).await?;
    let mut backup = tempfile::tempfile().map_err(local)?;
    while let Some(chunk) = download.next().await? {
        backup.write_all(&chunk).map_err(local)?;
    }
    let changed = tempfile::NamedTempFile::new().map_err(local)?;
    archive::replace_volume(backup, volume, content, changed.as_file()).map_err(local)?;
    if owner.current(session).await?.running {
        return Err(Failure::Refused(format!(
            "app `{app}` was started meanwhile, so nothing was changed; run the command again"
        )));
    }
    backups::restore_silently(session, app, changed.path()).await
}

/// Empties all volumes of a group whose services are gone.
pub(super) async fn empty_all(session: &mut Session<'_>, group: &str) -> Result {
    let nothing = tempfile::NamedTempFile::new().map_err(local)?;
    archive::of_empty_group(nothing.as_file()).map_err(local)?;
    backups::restore_silently(session, group, nothing.path()).await
}
