//! Compares the processes, directories and databases that exist with those that Onward lists.

use super::{CONVERGENCE, Check, violation};
use crate::host::Host;
use crate::operator::{items, pause, text};
use crate::site::{App, Database, Site};
use anyhow::ensure;
use std::fs;
use std::time::Instant;

pub async fn check(site: &Site<'_>) -> anyhow::Result<()> {
    let started = Instant::now();
    loop {
        let mut problems = Vec::new();
        for app in &site.apps {
            problems.extend(processes(site, app).await?);
            problems.extend(match app.database {
                Database::External => databases(site, app).await?,
                Database::Sqlite | Database::Managed => directories(site, app).await,
            });
        }
        if problems.is_empty() {
            return Ok(());
        }
        // Replicas that were replaced take a moment to stop.
        ensure!(
            started.elapsed() < CONVERGENCE * 2,
            violation(Check::Orphans, problems.join("\n"))
        );
        pause(500).await;
    }
}

/// The number of a host, once for each of its processes whose command line matches.
fn running(site: &Site<'_>, matches: impl Fn(&str) -> bool) -> Vec<u64> {
    let on = |host: &Host<'_>| {
        let lines = host
            .processes()
            .into_iter()
            .filter_map(|pid| fs::read_to_string(format!("/proc/{pid}/cmdline")).ok());
        vec![host.number; lines.filter(|line| matches(line)).count()]
    };
    site.nodes().into_iter().flat_map(on).collect()
}

async fn processes(site: &Site<'_>, app: &App) -> anyhow::Result<Option<String>> {
    let found = site.query(&format!("apps/{}", app.name)).await?;
    let listed = found["serving"]["live"].as_u64().unwrap_or_default();
    let replicas = running(site, |line| {
        line == format!("/usr/bin/python3\0app.py\0{}\0", app.name)
    });
    if replicas.len() as u64 != listed {
        return Ok(Some(format!(
            "{} should have {listed} replicas, but runs on hosts {replicas:?}",
            app.name
        )));
    }
    let is_server = |line: &str| line.starts_with("postgres\0-D\0");
    let is_member = |line: &str| line.contains("\0--cluster_name=");
    let mut writers = match app.database {
        Database::Sqlite => replicas,
        Database::Managed => running(site, |line| is_server(line) && !is_member(line)),
        Database::External => return Ok(None),
    };
    if app.database == Database::Managed {
        let members = running(site, |line| is_server(line) && is_member(line));
        let expected = site.members(app, "").await?.into_iter().map(|it| it.host);
        let mut expected = Vec::from_iter(expected.flatten());
        expected.sort_unstable();
        if members != expected || (app.is_replicated.get() && !writers.is_empty()) {
            return Ok(Some(format!(
                "the database of {} has members on hosts {expected:?}, but runs on {members:?} and alone on {writers:?}",
                app.name
            )));
        } else if app.is_replicated.get() {
            return Ok(None);
        }
    }
    writers.dedup();
    Ok((writers.len() != 1).then(|| format!("the data of {} has writers on hosts {writers:?}", app.name)))
}

async fn directories(site: &Site<'_>, app: &App) -> Option<String> {
    let holder = app.holder();
    // Releases before 0.3.0 cannot list directories.
    let listed = site
        .try_query(site.any_server(), &format!("apps/{holder}/data/copies"))
        .await?;
    let listed = Vec::from_iter(items(&listed["copies"]).iter().map(|copy| text(&copy["path"])));
    let entries = site
        .nodes()
        .into_iter()
        .flat_map(|host| fs::read_dir(host.apps_dir()).into_iter().flatten().flatten());
    let has_data = |entry: &fs::DirEntry| {
        let mut files = fs::read_dir(entry.path()).into_iter().flatten().flatten();
        entry.file_name().to_string_lossy().contains(&holder)
            && files.any(|file| file.file_name() != ".onward-id")
    };
    let unlisted = entries
        .filter(has_data)
        .map(|entry| entry.path().display().to_string())
        .find(|path| !listed.contains(path));
    unlisted.map(|path| format!("`app data list {holder}` does not show {path}"))
}

async fn databases(site: &Site<'_>, app: &App) -> anyhow::Result<Option<String>> {
    let listed = site.query(&format!("addons?app={}", app.name)).await?;
    let listed = text(&listed["addons"][0]["database"]);
    let query = "SELECT datname FROM pg_database WHERE NOT datistemplate AND datname <> 'postgres'";
    let found = site.external_sql(query).await.stdout;
    Ok((found.trim() != listed)
        .then(|| format!("the external server should have only {listed}, but has {found:?}")))
}
