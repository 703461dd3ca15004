//! Pushes a new version of an app, as a member of its team.

use super::{Random, pick};
use crate::operator::{Outcome, PATIENCE, execute};
use crate::site::{App, Site};
use crate::timeline::Topic;
use base64::prelude::{BASE64_STANDARD, Engine};
use rand::RngExt;
use std::fs;
use tokio::process::Command;

pub async fn run(site: &Site<'_>, mut random: Random) -> anyhow::Result<()> {
    deploy(site, pick(&site.apps, &mut random), &mut random)
        .await
        .map(drop)
}

pub async fn first(site: &Site<'_>, app: &App) -> anyhow::Result<()> {
    let directory = site.home.join(app.name);
    fs::create_dir(&directory)?;
    fs::write(directory.join("app.py"), include_str!("../../programs/app.py"))?;
    let manifest = format!(
        "kind: app\nname: {0}\nspec:\n  run: exec /usr/bin/python3 app.py {0}\n  drain_ms: 0\n  backup: {{keep: 2, failover: {1}}}\n",
        app.name,
        app.fails_over()
    );
    fs::write(directory.join("onward.yaml"), manifest)?;
    let outcome = push(site, app, "first").await?;
    site.unless_faultless("git push", outcome).map(drop)
}

/// Returns the new version, if the first push has succeeded. Otherwise it is repeated, which may add a second release.
pub async fn deploy(site: &Site<'_>, app: &App, random: &mut Random) -> anyhow::Result<Option<String>> {
    let version = random.random::<u32>().to_string();
    let outcome = push(site, app, &version).await?;
    if !site.unless_faultless("git push", outcome)?.is_ok() {
        let succeeds = async || push(site, app, &version).await.is_ok_and(|it| it.is_ok());
        site.expect("a repeated push succeeds", succeeds).await?;
        expect_version(site, app, &version).await?;
        return Ok(None);
    }
    expect_version(site, app, &version).await?;
    Ok(Some(version))
}

pub async fn expect_version(site: &Site<'_>, app: &App, version: &str) -> anyhow::Result<()> {
    let serves = async || app.store.version(site).await.as_deref() == Some(version);
    site.expect(&format!("{} serves version {version}", app.name), serves)
        .await
}

async fn push(site: &Site<'_>, app: &App, version: &str) -> anyhow::Result<Outcome> {
    let (directory, ca) = (
        site.home.join(app.name),
        site.home.join(format!("{}-ca.pem", app.name)),
    );
    fs::write(directory.join("VERSION"), version)?;
    let certificate = async || {
        let outcome = site.quietly(site.any_server(), "https ca", "", PATIENCE).await;
        outcome.is_ok().then_some(outcome.stdout)
    };
    fs::write(&ca, site.wait_for("`https ca` responds", certificate).await?)?;
    let login = BASE64_STANDARD.encode(format!("member:{}", site.tokens.borrow()[app.team]));
    let server = site.any_server();
    let script = "git init -q -b main && git add -A && git -c user.name=Member -c user.email=member@example.test \
                  commit -q --allow-empty -m Update && git push \"$1\" main";
    let mut git = Command::new("sh");
    git.args([
        "-c",
        script,
        "sh",
        &format!("https://{}:7400/git/{}", server.ip, app.name),
    ])
    .current_dir(directory)
    .env_clear()
    .envs(std::env::var_os("PATH").map(|path| ("PATH", path)))
    .env("GIT_SSL_CAINFO", ca)
    .env("GIT_CONFIG_COUNT", "1")
    .env("GIT_CONFIG_KEY_0", "http.extraHeader")
    .env("GIT_CONFIG_VALUE_0", format!("Authorization: Basic {login}"));
    site.timeline.note(
        Topic::Command,
        format!(
            "git push of {} version {version} to host {}",
            app.name, server.number
        ),
    );
    let outcome = execute(site.host(crate::site::OUTSIDE).place, git, "", PATIENCE).await;
    site.timeline.note(
        Topic::Command,
        format!("exit code {:?}\n{}", outcome.code, outcome.stderr),
    );
    Ok(outcome)
}
