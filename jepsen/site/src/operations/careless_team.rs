//! Lets a new team use up every resource while the others keep working, and then suspends and deletes it.

use super::Random;
use crate::checks::{Check, violation};
use crate::site::Site;
use anyhow::ensure;
use std::fs;

const APP: &str = "careless";
const FEW_INODES: u64 = 1500;
const MANY_INODES: u64 = 1_000_000;

pub async fn run(site: &Site<'_>, _: Random) -> anyhow::Result<()> {
    create(site).await?;
    let host = site
        .wait_for("the app has data", async || site.host_of(APP).await)
        .await?;
    let failures = || Vec::from_iter(site.stores().map(|store| (store.name, store.failures.get())));
    let before = failures();
    for resource in ["memory", "processes", "connections", "inodes", "disk", "log"] {
        let mut line = format!("run {APP} -- /usr/bin/python3 careless.py {resource}");
        match resource {
            "connections" => line += &format!(" {}", site.any_server().ip),
            "inodes" => host.set_free_inodes(FEW_INODES)?,
            _ => {}
        }
        let outcome = site.run(&line).await;
        host.set_free_inodes(MANY_INODES)?;
        let expected = match resource {
            "memory" => "killed",
            "processes" => "Resource temporarily unavailable",
            "inodes" => "nearly out of inodes",
            "disk" => "exceeded its disk quota",
            _ => "",
        };
        if !site.has_fault.get() {
            let failure = format!("nothing stopped the team from using up its {resource}");
            ensure!(
                outcome.stderr.contains(expected),
                violation(Check::Effects, failure)
            );
            let failure = format!(
                "other teams' writes failed for lack of {resource}: {:?}, and before {before:?}",
                failures()
            );
            ensure!(failures() == before, violation(Check::Effects, failure));
        }
        site.run(&format!("run {APP} -- /usr/bin/python3 careless.py tidy"))
            .await;
    }
    for verb in ["suspend", "resume"] {
        site.insist(&format!("team {verb} green")).await?;
    }
    if site.dispensable().iter().any(|it| it.number == host.number) {
        host.shut_down();
        let outcome = site.run("team delete green --purge --yes --wait 5s").await;
        let has_data = host.apps_dir().join(APP).exists();
        host.enable();
        let failure = "a purge has succeeded although the node with its data was down";
        ensure!(!(outcome.is_ok() && has_data), violation(Check::Effects, failure));
    }
    delete_team(site, APP).await
}

async fn create(site: &Site<'_>) -> anyhow::Result<()> {
    let directory = site.home.join(APP);
    fs::create_dir_all(&directory)?;
    fs::write(
        directory.join("careless.py"),
        include_str!("../../programs/careless.py"),
    )?;
    fs::write(
        directory.join("Procfile"),
        "web: exec /usr/bin/python3 careless.py serve\n",
    )?;
    create_team(site).await?;
    for line in [
        "team set green --memory 256 --processes 64 --disk 48".to_owned(),
        format!("team assign green app/{APP} file/{APP}"),
        format!("app set {APP} --archive {APP} --detect"),
        format!("deploy {APP} --from {APP}"),
    ] {
        site.insist(&line).await?;
    }
    Ok(())
}

pub async fn create_team(site: &Site<'_>) -> anyhow::Result<()> {
    let exists = async || {
        site.run("team create green").await;
        site.try_query(site.any_server(), "teams/green").await.is_some()
    };
    site.expect("the team exists", exists).await
}

pub async fn delete_team(site: &Site<'_>, app: &str) -> anyhow::Result<()> {
    let is_deleted = async || {
        site.run("team delete green --purge --yes --wait 60s").await;
        let listed = site.try_query(site.any_server(), "teams").await;
        listed.is_some_and(|teams| !teams.to_string().contains("\"green\""))
    };
    site.expect("the team is deleted", is_deleted).await?;
    for host in site.nodes() {
        let directory = host.apps_dir().join(app);
        let failure = format!("the deleted team has left {}", directory.display());
        ensure!(!directory.exists(), violation(Check::Orphans, failure));
    }
    Ok(())
}
