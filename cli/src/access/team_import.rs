//! `onward team import`: recreates a team from its [export](super::team_export).
//!
//! Each step skips what exists, so the command continues an import that was interrupted. Apps are deployed last, once they
//! have their data.

use super::git_bundle;
use super::team_export::{INCOMPLETE, RECORD, Record};
use crate::deployments::{Wait, addons, backups, deploy_all};
use crate::files::put;
use crate::manifest;
use crate::shell::{Failure, Result, Session, count, printable};
use clap::Args;
use onward_api_client::client::Error;
use onward_api_client::wire::teams::Terms;
use percent_encoding::percent_decode_str;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

/// Arguments of `team import`.
#[derive(Debug, Args)]
pub struct Import {
    /// The name of the team, which is created if it does not exist
    name: String,
    /// The directory of the export
    directory: PathBuf,
    /// Skip the confirmation prompt if the team exists
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    wait: Wait,
}

/// The files of one kind, by the name of their object.
type Files = BTreeMap<String, PathBuf>;

struct Export {
    record: Record,
    secrets: Files,
    files: Files,
    apps: Files,
    repositories: Files,
    data: Files,
    /// By `APP.TYPE`.
    dumps: Files,
}

#[derive(Serialize)]
struct Imported {
    team: String,
    /// The files that were not imported, each with the reason.
    skipped: Vec<String>,
}

fn unreadable(path: &Path, error: impl std::fmt::Display) -> Failure {
    Failure::Refused(format!("cannot read {}: {error}", path.display()))
}

fn read(path: &Path) -> Result<Vec<u8>> {
    std::fs::read(path).map_err(|error| unreadable(path, error))
}

impl Export {
    fn read(directory: &Path, skipped: &mut Vec<String>) -> Result<Export> {
        std::fs::read_dir(directory).map_err(|error| unreadable(directory, error))?;
        if directory.join(INCOMPLETE).exists() {
            return Err(Failure::Refused(format!(
                "the export in {} did not finish; export the team again, or delete the file {INCOMPLETE} to import what is there",
                directory.display()
            )));
        }
        let mut list = |kind: &str, suffix: &str| {
            let (parent, mut files) = (directory.join(kind), Files::new());
            let entries = match std::fs::read_dir(&parent) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(files),
                entries => entries.map_err(|error| unreadable(&parent, error))?,
            };
            for entry in entries {
                let path = entry?.path();
                // An export escapes a leading period, so such a file is from a file manager or an editor.
                let name = path
                    .file_name()
                    .and_then(|it| it.to_str())
                    .filter(|it| !it.starts_with('.'));
                match name.and_then(|it| percent_decode_str(it.strip_suffix(suffix)?).decode_utf8().ok()) {
                    Some(name) => drop(files.insert(name.into_owned(), path.clone())),
                    None => skipped.push(format!("{}: not part of the export", path.display())),
                }
            }
            Ok::<_, Failure>(files)
        };
        let mut export = Export {
            record: Record::default(),
            secrets: list("secrets", "")?,
            files: list("files", "")?,
            apps: list("apps", ".yaml")?,
            repositories: list("repositories", ".bundle")?,
            data: list("data", ".tar.gz")?,
            dumps: list("addons", ".dump")?,
        };
        let record = directory.join(RECORD);
        if record.exists() {
            export.record =
                serde_json::from_slice(&read(&record)?).map_err(|error| unreadable(&record, error))?;
        } else if export.objects().is_empty() {
            return Err(Failure::Refused(format!(
                "{} is not the export of a team; specify the directory that `onward team delete --export` created",
                directory.display()
            )));
        }
        Ok(export)
    }

    fn objects(&self) -> BTreeSet<String> {
        let kinds = [
            ("app", &self.apps),
            ("secret", &self.secrets),
            ("file", &self.files),
        ];
        let named = kinds.map(|(kind, files)| files.keys().map(move |name| format!("{kind}/{name}")));
        named.into_iter().flatten().collect()
    }
}

fn found<T>(result: std::result::Result<T, Error>) -> Result<Option<T>> {
    match result {
        Err(error) if error.is_not_found() => Ok(None),
        result => Ok(Some(result?)),
    }
}

/// Assigning a name that is in use would move another team's object, or its data, to this team.
async fn check_names(session: &mut Session<'_>, team: &str, export: &Export) -> Result {
    let mut wanted = export.objects();
    let mut used = BTreeSet::new();
    for other in session
        .list(None, async |client, page| client.team_list(page).await)
        .await?
        .items
    {
        let names = BTreeSet::from_iter(other.objects.into_iter().chain(other.reserved));
        if other.name == team {
            wanted = &wanted - &names;
        } else {
            used.extend(names);
        }
    }
    let secrets = session
        .list(None, async |client, page| client.secret_list(page).await)
        .await?;
    used.extend(secrets.items.iter().map(|it| format!("secret/{}", it.name)));
    let files = session
        .list(None, async |client, page| client.file_list("", page).await)
        .await?;
    used.extend(files.items.iter().map(|it| format!("file/{}", it.name)));
    for app in export.apps.keys() {
        if found(session.client.app_data_copies(app).await)?.is_some() {
            used.insert(format!("app/{app}"));
        }
    }
    let taken = Vec::from_iter(wanted.intersection(&used).map(|it| printable(it)));
    if taken.is_empty() {
        return Ok(());
    }
    Err(Failure::Refused(format!(
        "cannot import team `{team}`: these names are in use outside of it: {}; nothing was changed. Delete those objects, or \
         import into another cluster",
        taken.join(", ")
    )))
}

/// Creates the team, and returns the objects that it already has.
async fn prepare(
    session: &mut Session<'_>,
    team: &str,
    export: &Export,
    yes: bool,
) -> Result<BTreeSet<String>> {
    let existing = found(session.client.team_get(team).await)?;
    let present = BTreeSet::from_iter(existing.iter().flat_map(|it| it.value.objects.clone()));
    if existing.as_ref().is_some_and(|it| it.value.suspended) {
        return Err(Failure::Refused(format!(
            "team `{team}` is suspended; run `onward team resume {team}` first"
        )));
    }
    if let Some(existing) = &existing {
        // An import assigns all of its names at once.
        let names = BTreeSet::from_iter(present.iter().chain(&existing.value.reserved).cloned());
        if !present.is_empty() && !export.objects().is_subset(&names) {
            return Err(Failure::Refused(format!(
                "team `{team}` exists and owns other objects, so it may belong to another group; import under another name"
            )));
        }
        let what = format!(
            "import into the existing team `{team}`, whose members get access to the export's secrets and data; this resets the \
             manifests of its apps, and loads the data of those that were never deployed"
        );
        session.output.confirm(&what, yes)?;
    }
    if existing.is_none() {
        session
            .client
            .team_set(team, &export.record.quota, Some(0))
            .await?;
        if let Some(mib) = export.record.disk_mib {
            let terms = Terms {
                disk_mib: Some(mib),
                ..Terms::default()
            };
            session.client.team_set_terms(team, &terms).await?;
        }
    }
    session
        .client
        .team_assign(team, Vec::from_iter(export.objects()))
        .await?;
    Ok(present)
}

/// Why the data of an app is not to be loaded.
async fn obstacle(session: &Session<'_>, team: &str, app: &str) -> Result<Option<&'static str>> {
    let objects = session.client.team_get(team).await?.value.objects;
    let Some(found) = found(session.client.app_get(app).await)?
        .map(|it| it.value)
        .filter(|_| objects.contains(&format!("app/{app}")))
    else {
        return Ok(Some(
            "no manifest declares this app; if it is a preview, it starts with empty data",
        ));
    };
    let mut is_deployed = found.serving.release.is_some();
    for service in &found.children {
        let child = session.client.app_get(service).await?.value;
        is_deployed |= child.spec.service.is_some() && child.serving.release.is_some();
    }
    Ok(is_deployed.then_some("the app is already deployed, and keeps its data"))
}

async fn load_data(
    session: &mut Session<'_>,
    team: &str,
    export: &Export,
    skipped: &mut Vec<String>,
) -> Result {
    for (name, path) in &export.dumps {
        let (app, kind) = name.split_once('.').unwrap_or((name, ""));
        let options = export.record.addons.get(name);
        match obstacle(session, team, app).await? {
            Some(reason) => skipped.push(format!("{}: {reason}", path.display())),
            None if addons::create_from_dump(session, app, kind, options, path).await? => {}
            None => skipped.push(format!("{}: the database already has an import", path.display())),
        }
    }
    for (app, path) in &export.data {
        match obstacle(session, team, app).await? {
            Some(reason) => skipped.push(format!("{}: {reason}", path.display())),
            None if session.client.app_get(app).await?.value.data.is_some() => {
                skipped.push(format!("{}: the app already has data", path.display()));
            }
            None => {
                session
                    .output
                    .message(&format!("restoring the data of app {app}"));
                backups::restore_silently(session, app, path).await?;
            }
        }
    }
    Ok(())
}

/// One app that fails does not hold up the others.
async fn deploy(session: &mut Session<'_>, export: &Export, mut due: Vec<String>, wait: &Wait) -> Result {
    let mut failures = Vec::new();
    for (app, path) in &export.repositories {
        match git_bundle::push(session, app, &read(path)?).await {
            Ok(false) => continue,
            Ok(true) => {}
            Err(failure) => failures.push(failure.to_string()),
        }
        due.retain(|it| it != app);
    }
    due.retain(|app| !export.record.never_deployed.contains(app));
    if !due.is_empty()
        && let Err(failure) = deploy_all(session, &due, wait).await
    {
        failures.push(failure.to_string());
    }
    if failures.is_empty() {
        return Ok(());
    }
    Err(Failure::Refused(failures.join("\n")))
}

async fn fill(
    session: &mut Session<'_>,
    arguments: &Import,
    export: &Export,
    present: &BTreeSet<String>,
    skipped: &mut Vec<String>,
) -> Result {
    for (name, path) in &export.secrets {
        if !present.contains(&format!("secret/{name}")) {
            session
                .client
                .secret_put_for_team(name, &arguments.name, read(path)?)
                .await?;
        }
    }
    for (name, path) in &export.files {
        if !present.contains(&format!("file/{name}")) {
            put::put(session, name, path, Some(0)).await?;
        }
    }
    let manifests = Vec::from_iter(export.apps.values().cloned());
    let due = manifest::apply_silently(session, &manifests).await?;
    load_data(session, &arguments.name, export, skipped).await?;
    deploy(session, export, due, &arguments.wait).await
}

pub(super) async fn import(session: &mut Session<'_>, arguments: Import) -> Result {
    let team = &arguments.name;
    let mut skipped = Vec::new();
    let export = Export::read(&arguments.directory, &mut skipped)?;
    check_names(session, team, &export).await?;
    let present = prepare(session, team, &export, arguments.yes).await?;
    let filled = fill(session, &arguments, &export, &present, &mut skipped).await;
    for line in &skipped {
        session.output.message(&format!("skipped {}", printable(line)));
    }
    filled.map_err(|failure| {
        failure.and(&format!(
            "\nteam `{team}` is partly imported; fix the cause, and run this command again"
        ))
    })?;
    let team = team.clone();
    session.output.done(&Imported { team, skipped }, |it| {
        format!(
            "imported team `{0}` with {1}; add a member with `onward token create NAME --team {0}`",
            it.team,
            count(export.apps.len() as u64, "app")
        )
    })
}
