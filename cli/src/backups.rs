//! `onward backup`: the backups of the cluster, apps and databases together.

use crate::cluster;
use crate::deployments::{addons, backups, for_each_app};
use crate::shell::{
    Cell, Failure, Listed, Result, Session, Table, commands, exact, examples, printable, size,
};
use clap::Args;
use onward_api_client::wire::addons::Addon;
use onward_api_client::wire::{Time, app_data};
use serde::Serialize;

commands! {
    /// Commands on backups.
    Command by run {
        /// Back up an app's files and then each of its databases
        #[command(after_help = examples!["backup create shop"])]
        Create(Create) => create,
        /// Restore an app's files or its database, if it has only one of them
        ///
        /// `onward app restore APP` and `onward addon restore APP KIND` choose one, and have more options.
        #[command(after_help = examples!["backup restore shop", "backup restore shop 12", "backup restore shop --undo"])]
        Restore(Restore) => restore,
        /// List the backups of apps and databases, and the newest scheduled backup of the cluster
        #[command(visible_alias = "ls", after_help = examples!["backup list", "backup list shop"])]
        List(List) => list,
    }
}

/// Arguments of `backup create`.
#[derive(Debug, Args)]
pub struct Create {
    /// The name of the app
    app: String,
}

/// Arguments of `backup restore`.
#[derive(Debug, Args)]
pub struct Restore {
    /// The name of the app
    app: String,
    #[command(flatten)]
    options: backups::RestoreOptions,
}

/// Arguments of `backup list`.
#[derive(Debug, Args)]
pub struct List {
    /// List only the backups of this app and its databases
    app: Option<String>,
}

#[derive(Serialize)]
struct Backup {
    /// `cluster`, `app` or `addon`.
    kind: &'static str,
    app: Option<String>,
    addon: Option<String>,
    /// The number of an app's or add-on's backup.
    backup: Option<u64>,
    /// The name of a cluster backup at its destination.
    name: Option<String>,
    made_at: Time,
    size: Option<u64>,
    /// The outcome of the last test restore.
    verification: Option<String>,
}

/// An app or an add-on that can have backups.
struct Source {
    app: String,
    addon: Option<String>,
    /// The app that holds the backups.
    holder: String,
    has_data: bool,
    is_group: bool,
}

impl Source {
    fn backup(&self, backup: &app_data::Backup) -> Backup {
        Backup {
            kind: if self.addon.is_some() { "addon" } else { "app" },
            app: Some(self.app.clone()),
            addon: self.addon.clone(),
            backup: Some(backup.backup),
            name: None,
            made_at: backup.made_at,
            size: Some(backup.size),
            verification: backup.verification.as_ref().map(|it| it.outcome.clone()),
        }
    }

    /// A bucket has no backups of its own: it is part of the cluster's.
    fn of_addon(addon: &Addon) -> Option<Source> {
        if addon.bucket.is_some() {
            return None;
        }
        Some(Source {
            app: addon.app.clone(),
            addon: Some(addon.addon.clone()),
            holder: addon.name.clone().or(addon.service_app.clone())?,
            has_data: true,
            is_group: false,
        })
    }
}

async fn sources(session: &Session<'_>, app: Option<&str>) -> Result<Listed<Source>> {
    let addons = session.client.addon_list(app).await?;
    let (revision, addons) = (addons.revision, addons.value.addons);
    let mut apps = match app {
        None => {
            session
                .list(None, async |client, page| client.app_list(page).await)
                .await?
                .items
        }
        Some(app) => match session.client.app_get(app).await {
            // An add-on outlives its app.
            Err(error) if error.is_not_found() && !addons.is_empty() => Vec::new(),
            found => vec![found?.value],
        },
    };
    apps.retain(|app| !addons.iter().any(|addon| addons::is_part_of(addon, &app.name)));
    let apps = apps.into_iter().map(|app| Source {
        holder: app.name.clone(),
        // The group has the backups of its services.
        has_data: app.data.is_some() && app.spec.service.is_none(),
        is_group: !app.spec.services.is_empty(),
        app: app.name,
        addon: None,
    });
    let mut items = Vec::from_iter(apps.chain(addons.iter().filter_map(Source::of_addon)));
    items.sort_by(|a, b| (&a.app, &a.addon).cmp(&(&b.app, &b.addon)));
    Ok(Listed { items, revision })
}

async fn of_source(session: &Session<'_>, source: &Source) -> Result<Vec<Backup>> {
    let backups = match session.client.app_backups(&source.holder).await {
        Err(error) if error.is_not_found() => Vec::new(),
        found => found?.value.backups,
    };
    Ok(backups.iter().map(|backup| source.backup(backup)).collect())
}

/// The newest scheduled backup, and a remark if the schedule needs attention.
async fn of_cluster(session: &Session<'_>) -> Result<(Option<Backup>, Option<String>)> {
    let schedule = match cluster::backup::scheduled_backups(&session.client).await {
        // The members of a team see only their apps.
        Err(error) if error.problem().is_some_and(|problem| problem.status == 403) => {
            return Ok((None, None));
        }
        found => found?.value.schedule,
    };
    let Some(schedule) = schedule else {
        let remark = "the cluster has no scheduled backups, so the backups of apps and databases exist only on its servers; \
                      see `onward settings explain backup`";
        return Ok((None, Some(remark.to_owned())));
    };
    let newest = schedule.newest.map(|newest| Backup {
        kind: "cluster",
        app: None,
        addon: None,
        backup: None,
        name: Some(newest.name),
        made_at: newest.taken_at,
        size: None,
        verification: None,
    });
    let remark = match schedule.error {
        Some(error) => Some(format!("warning: the last cluster backup failed: {error}")),
        None => (schedule.kept > 1)
            .then(|| format!("{} has {} cluster backups", schedule.destination, schedule.kept)),
    };
    Ok((newest, remark))
}

async fn create(session: &mut Session<'_>, Create { app }: Create) -> Result {
    let mut sources = sources(session, Some(&app)).await?.items;
    // Success must not hide a database that was left out.
    let addons = session.client.addon_list(Some(&app)).await?.value.addons;
    for addon in addons.iter().filter(|addon| addon.service_app.is_none()) {
        session.output.message(&format!(
            "warning: add-on {} is not backed up: it is not ready, or Onward keeps no data for it",
            printable(&addon.addon)
        ));
    }
    // If there is nothing else, the server explains why the app cannot be backed up.
    if sources.len() > 1 {
        sources.retain(|source| source.has_data || source.is_group);
    }
    let mut taken = Listed {
        items: Vec::new(),
        revision: 0,
    };
    for source in &sources {
        let done = backups::take(session, &source.holder, false).await?;
        let made = source.backup(&done.value.backups[0]);
        let (number, stored) = (done.value.backups[0].backup, size(done.value.backups[0].size));
        let data = source.addon.as_deref().unwrap_or("files");
        session.output.message(&format!(
            "{app}: backup {number} of {data} stored in the cluster ({stored})"
        ));
        taken.items.push(made);
        taken.revision = done.revision;
    }
    if taken.items.is_empty() {
        return Err(Failure::Refused(format!(
            "app `{app}` has nothing to back up; see `onward addon list {app}`"
        )));
    }
    session.output.show(&taken, |_| String::new())
}

async fn restore(session: &mut Session<'_>, Restore { app, options }: Restore) -> Result {
    let mut candidates = Vec::new();
    for source in sources(session, Some(&app)).await?.items {
        // An app that has lost its data directory still has its backups.
        if source.has_data || !of_source(session, &source).await?.is_empty() {
            candidates.push(source.addon);
        }
    }
    match &candidates[..] {
        [] | [None] => backups::restore_files(session, app, options).await,
        [Some(kind)] => addons::restore_backup(session, app, kind.clone(), options).await,
        several => {
            let command = |addon: &Option<String>| match addon {
                Some(kind) => format!("`onward addon restore {app} {}`", printable(kind)),
                None => format!("`onward app restore {app}` for its files"),
            };
            let commands = Vec::from_iter(several.iter().map(command)).join(", or ");
            Err(Failure::usage(format!(
                "app `{app}` has several kinds of data; choose one: {commands}"
            )))
        }
    }
}

async fn list(session: &mut Session<'_>, List { app }: List) -> Result {
    let sources = sources(session, app.as_deref()).await?;
    let (newest, remark) = if app.is_none() {
        of_cluster(session).await?
    } else {
        (None, None)
    };
    let mut items = Vec::from_iter(newest);
    items.extend(for_each_app(&sources.items, async |source| of_source(session, source).await).await?);
    let listed = Listed {
        items,
        revision: sources.revision,
    };
    session.output.show(&listed, |listed| table(&listed.items))?;
    for Source { app, addon, .. } in sources.items.iter().filter(|source| source.has_data) {
        if !listed
            .items
            .iter()
            .any(|it| it.app.as_ref() == Some(app) && it.addon == *addon)
        {
            session.output.message(&match addon {
                Some(addon) => format!(
                    "add-on {addon} of app {app} has no backup; run `onward addon backup {app} {addon}`"
                ),
                None => format!("app {app} has data and no backup; run `onward app backup {app}`"),
            });
        }
    }
    if let Some(remark) = remark {
        session.output.message(&printable(&remark));
    }
    Ok(())
}

fn table(backups: &[Backup]) -> Table {
    let mut table = Table::new(&["APP", "DATA", "BACKUP", "CREATED", "SIZE", "VERIFIED"], &[]);
    for backup in backups {
        let whole = if backup.app.is_some() { "files" } else { "cluster" };
        table.push(vec![
            Cell::maybe(backup.app.as_ref()),
            Cell::from(backup.addon.as_deref().unwrap_or(whole)),
            Cell::maybe(
                backup
                    .backup
                    .map(|number| number.to_string())
                    .or(backup.name.clone()),
            ),
            Cell::from(exact(backup.made_at)),
            Cell::maybe(backup.size.map(size)),
            Cell::maybe(backup.verification.as_ref()),
        ]);
    }
    table
}
