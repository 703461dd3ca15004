//! Saves what a team owns in a local directory, before the team is deleted.

use super::git_bundle;
use crate::deployments::{addons, backups};
use crate::files::get;
use crate::shell::platform;
use crate::shell::{Failure, Result, Session, private_temporary_for, yaml};
use base64::prelude::{BASE64_STANDARD, Engine};
use onward_api_client::client::Error;
use onward_api_client::wire::addons::{Addon, AddonOptions};
use onward_api_client::wire::teams::Quota;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// How long an app may take to stop, or a database to start.
const PATIENCE: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(super) const OMITTED: &str = "the export does not contain logs, earlier backups, the other copies in `onward app data list`, or the data of deleted apps";

/// A file that exists until the export is complete.
pub(super) const INCOMPLETE: &str = "INCOMPLETE";
pub(super) const RECORD: &str = "team.json";

/// What an import needs besides the objects. The exports of 0.3 lack it.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Record {
    pub quota: Quota,
    pub disk_mib: Option<u64>,
    /// By `APP.TYPE`.
    pub addons: BTreeMap<String, AddonOptions>,
    pub never_deployed: BTreeSet<String>,
}

fn unwritable(path: &Path, error: &io::Error) -> Failure {
    Failure::Refused(format!("cannot write {}: {error}", path.display()))
}

/// A second run must not replace a complete export with what is left of the team.
pub(super) fn check_empty(directory: &Path) -> Result {
    match std::fs::read_dir(directory).map(|mut entries| entries.next()) {
        Ok(Some(_)) => Err(Failure::usage(format!(
            "{} is not empty; export to a new directory",
            directory.display()
        ))),
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(unwritable(directory, &error)),
        _ => Ok(()),
    }
}

/// Not even the role `admin` may reveal secrets.
pub(super) async fn check_secrets(session: &Session<'_>, team: &str) -> Result {
    let objects = session.client.team_get(team).await?.value.objects;
    let Some(name) = objects.iter().find_map(|it| it.strip_prefix("secret/")) else {
        return Ok(());
    };
    match session.client.secret_reveal(name).await {
        Err(Error::Refused(problem)) if problem.status == 403 => Err(Failure::Refused(
            "exporting the team's secrets requires the permission `reveal secret`. Run `onward role set revealer --allow 'reveal \
             secret'` and use the token from `onward token create export --role admin --role revealer --expires 1d`, or pass \
             --without-secrets to delete them without a copy"
                .to_owned(),
        )),
        revealed => Ok(revealed.map(drop)?),
    }
}

/// The path for an object. The names of secrets and files may contain slashes.
fn path_for(directory: &Path, kind: &str, name: &str) -> Result<PathBuf> {
    let parent = directory.join(kind);
    platform::create_private_directory(&parent).map_err(|error| unwritable(&parent, &error))?;
    let escape = |(index, byte): (usize, u8)| match byte {
        b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_' => char::from(byte).to_string(),
        b'.' if index > 0 => ".".to_owned(),
        // Some file systems ignore case.
        _ => format!("%{byte:02X}"),
    };
    Ok(parent.join(String::from_iter(name.bytes().enumerate().map(escape))))
}

/// Suspends the team first, so that nothing is written after its export.
pub(super) async fn save(
    session: &mut Session<'_>,
    team: &str,
    directory: &Path,
    with_secrets: bool,
) -> Result {
    platform::create_private_directory(directory).map_err(|error| unwritable(directory, &error))?;
    write(&directory.join(INCOMPLETE), b"This export has not finished.\n")?;
    session.client.team_suspend(team).await?;
    let found = session.client.team_get(team).await?.value;
    let objects = found.objects;
    let mut record = Record {
        quota: found.quota,
        disk_mib: found.terms.disk_mib,
        ..Record::default()
    };
    let named = |prefix: &'static str| objects.iter().filter_map(move |it| it.strip_prefix(prefix));
    let is_own = |app: &str| named("app/").any(|it| it == app);

    for manifest in session.client.export(&["app".to_owned()]).await?.value.objects {
        if let Some(name) = manifest["name"].as_str().filter(|name| is_own(name)) {
            let path = path_for(directory, "apps", &format!("{name}.yaml"))?;
            write(&path, yaml(&manifest)?.as_bytes())?;
        }
    }
    for name in named("secret/").filter(|_| with_secrets) {
        let secret = session.client.secret_reveal(name).await?.value;
        let value = match secret.value_base64 {
            Some(text) => BASE64_STANDARD.decode(text).map_err(io::Error::other)?,
            None => secret.value.unwrap_or_default().into_bytes(),
        };
        write(&path_for(directory, "secrets", name)?, &value)?;
    }
    for name in named("file/") {
        let mut download = session.client.file_get(name).await?;
        get::write(
            session,
            &mut download,
            &path_for(directory, "files", name)?,
            private_temporary_for,
        )
        .await?;
    }
    let mut addons = session.client.addon_list(None).await?.value.addons;
    addons.retain(|addon| is_own(&addon.app));
    let services = Vec::from_iter(addons.iter().flat_map(service_apps));
    let apps = session
        .list(None, async |client, page| client.app_list(page).await)
        .await?
        .items;
    for app in apps
        .iter()
        .filter(|app| is_own(&app.name) && !services.contains(&&app.name))
    {
        if app.serving.release.is_none() && app.spec.services.is_empty() {
            record.never_deployed.insert(app.name.clone());
        }
        save_repository(session, &app.name, directory).await?;
        let saved = save_data(session, &app.name, directory).await;
        saved.map_err(|failure| match app.parent {
            Some(_) => failure.and(&format!(
                "; if `{0}` is a preview whose data is lost, run `onward app delete {0}`, and export to a new directory",
                app.name
            )),
            None => failure,
        })?;
    }
    for addon in &addons {
        let name = format!("{}.{}", addon.app, addon.addon);
        save_addon(
            session,
            addon,
            &path_for(directory, "addons", &format!("{name}.dump"))?,
        )
        .await?;
        record.addons.insert(name, addon.options.clone());
    }
    write(
        &directory.join(RECORD),
        &serde_json::to_vec_pretty(&record).map_err(io::Error::other)?,
    )?;
    for entry in std::fs::read_dir(directory)? {
        platform::sync_directory(&entry?.path())?;
    }
    platform::sync_directory(directory)?;
    std::fs::remove_file(directory.join(INCOMPLETE))?;
    Ok(platform::sync_directory(directory)?)
}

fn write(path: &Path, bytes: &[u8]) -> Result {
    let save = || {
        let mut part = private_temporary_for(path)?;
        io::Write::write_all(&mut part, bytes)?;
        part.as_file().sync_all()?;
        io::Result::Ok(part.persist(path).map(drop)?)
    };
    save().map_err(|error| unwritable(path, &error))
}

fn service_apps(addon: &Addon) -> impl Iterator<Item = &String> {
    let members = addon.members.iter().filter(|member| member.role != "retired");
    addon.service_app.iter().chain(members.map(|member| &member.name))
}

async fn wait_until_stopped(session: &Session<'_>, app: &str) -> Result {
    let started = Instant::now();
    while session.client.app_get(app).await?.value.serving.live > 0 {
        if started.elapsed() > PATIENCE {
            return Err(Failure::Refused(format!(
                "app `{app}` has not stopped; see `onward app get {app}`"
            )));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

async fn save_repository(session: &Session<'_>, app: &str, directory: &Path) -> Result {
    let refs = git_bundle::refs(session, app).await?;
    if refs.is_empty() {
        return Ok(());
    }
    let path = path_for(directory, "repositories", &format!("{app}.bundle"))?;
    let mut part = private_temporary_for(&path).map_err(|error| unwritable(&path, &error))?;
    git_bundle::write(session, app, &refs, &mut part).await?;
    part.as_file().sync_all()?;
    part.persist(&path)
        .map(drop)
        .map_err(|failed| unwritable(&path, &failed.error))
}

async fn save_data(session: &mut Session<'_>, app: &str, directory: &Path) -> Result {
    wait_until_stopped(session, app).await?;
    let found = session.client.app_get(app).await?.value;
    // The data of a service is its group's.
    if found.data.is_none() || found.spec.service.is_some() {
        return Ok(());
    }
    for child in &found.children {
        wait_until_stopped(session, child).await?;
    }
    let number = backups::take(session, app, false).await?.value.backups[0].backup;
    let mut download = session.client.app_backup_stream(app, number, None).await?;
    let path = path_for(directory, "data", &format!("{app}.tar.gz"))?;
    get::write(session, &mut download, &path, private_temporary_for).await
}

/// A dump requires the server, so that runs meanwhile.
async fn save_addon(session: &mut Session<'_>, addon: &Addon, path: &Path) -> Result {
    if addon.bucket.is_some() {
        return addons::save_dump(session, &addons::Target::of(addon), path)
            .await
            .map(drop);
    }
    for app in service_apps(addon) {
        session.client.app_stop(app, None).await?;
        wait_until_stopped(session, app).await?;
    }
    for app in service_apps(addon) {
        session.client.app_start(app, None).await?;
    }
    let (target, started) = (addons::Target::of(addon), Instant::now());
    if let Some(app) = &addon.service_app {
        while session.client.app_get(app).await?.value.serving.active.is_none()
            && started.elapsed() < PATIENCE
        {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    let saved = loop {
        match addons::save_dump(session, &target, path).await {
            Err(_) if started.elapsed() < PATIENCE => tokio::time::sleep(POLL_INTERVAL * 3).await,
            saved => break saved,
        }
    };
    for app in service_apps(addon) {
        session.client.app_stop(app, None).await?;
    }
    saved.map(drop)
}
