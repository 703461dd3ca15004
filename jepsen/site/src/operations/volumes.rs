//! Takes an app with volumes outside a container and a generated secret through a move, a restore, an emptied volume and a power
//! cut, and then deletes its team.

use super::{Random, careless_team};
use crate::checks::{Check, violation};
use crate::site::{AGENTS, Site};
use anyhow::ensure;
use std::fs;

const APP: &str = "journal";
const MANIFEST: &str = "
kind: app
name: journal
spec:
  run: exec /usr/bin/python3 -m http.server -b $HOST $PORT
  port: 8083
  drain_ms: 0
  generate: {KEY: 32}
  volumes: {state: 'file:state', home: ~/.journal}
";
/// The rename replaces the link to the volume.
const WRITE: &str = "echo $1 >new && mv new state && echo $1 >~/.journal/record";
const READ: &str = "echo $(cat state ~/.journal/record 2>/dev/null) $KEY";

pub async fn run(site: &Site<'_>, _: Random) -> anyhow::Result<()> {
    let directory = site.home.join(APP);
    fs::create_dir_all(&directory)?;
    for (name, text) in [("onward.yaml", MANIFEST), ("write", WRITE), ("read", READ)] {
        fs::write(directory.join(name), text)?;
    }
    careless_team::create_team(site).await?;
    site.insist(&format!("team assign green app/{APP} file/{APP}"))
        .await?;
    let deploy = format!("deploy {APP} --from {APP}");
    site.insist(&deploy).await?;
    let key = read(site).await?;
    ensure!(
        key.len() == 32,
        violation(Check::Effects, "the app lacks its generated secret".to_owned())
    );
    let expect = async |records: &str| {
        let found = read(site).await?;
        let failure = format!(
            "the app should have `{records}` and its first secret, but has `{}`",
            found.replace(&key, "KEY")
        );
        ensure!(
            found == format!("{records} {key}"),
            violation(Check::Records, failure)
        );
        anyhow::Ok(())
    };

    write(site, "first").await?;
    let source = site
        .wait_for("the app has data", async || site.host_of(APP).await)
        .await?;
    let target = site.host(AGENTS[usize::from(AGENTS[0] == source.number)]);
    site.insist(&format!("app move {APP} {}", site.id_of(target).await?))
        .await?;
    expect("first first").await?;

    write(site, "second").await?;
    site.insist(&format!("app backup {APP}")).await?;
    write(site, "lost").await?;
    site.insist(&format!("app restore {APP} --yes")).await?;
    expect("second second").await?;

    site.insist(&format!("app volume empty {APP} state --yes"))
        .await?;
    // An interrupted change leaves the app stopped.
    site.insist(&format!("app start {APP}")).await?;
    expect("second").await?;

    write(site, "third").await?;
    target.cut_power();
    site.insist(&deploy).await?;
    expect("third third").await?;
    careless_team::delete_team(site, APP).await
}

async fn write(site: &Site<'_>, record: &str) -> anyhow::Result<()> {
    site.insist(&format!("exec {APP} -- sh write {record}"))
        .await
        .map(drop)
}

async fn read(site: &Site<'_>) -> anyhow::Result<String> {
    let outcome = site.insist(&format!("exec {APP} -- sh read")).await?;
    Ok(outcome.stdout.trim().to_owned())
}
