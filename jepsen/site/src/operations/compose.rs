//! Takes a new team's Compose project through a move, a restore and a power cut, and then deletes the team.

use super::{Random, careless_team};
use crate::checks::{Check, violation};
use crate::host::Host;
use crate::operator::{PATIENCE, execute, pause};
use crate::site::{AGENTS, Site};
use anyhow::ensure;
use futures::future::join_all;
use std::cell::Cell;
use std::fs;
use std::time::Duration;
use tokio::process::Command;

const GROUP: &str = "stack";
const PROJECT: &str = "
services:
  store:
    image: base
    command: /busybox httpd -f -p 5432 -h /files
    stop_signal: SIGKILL
    volumes: ['files:/files']
  client:
    image: base
    command: /busybox sleep 86400
    stop_signal: SIGKILL
    volumes: ['files:/files']
    depends_on: [store]
  setup:
    image: base
    command: /busybox true
volumes: {files: {}}
";
const ENGINE: &str = r#"mkdir -p "$0" && cd "$0" && exec dockerd --data-root "$0/data" --exec-root "$0/exec" --pidfile "$0/pid" \
    --host "$DOCKER_HOST" --bridge=none --iptables=false --storage-driver=vfs >>log 2>&1"#;
const IMAGE: &str = "tar -C /bin -ch busybox | docker import - base";

/// The engines run only during this operation, because the other apps would be deployed as containers.
pub async fn run(site: &Site<'_>, _: Random) -> anyhow::Result<()> {
    let hosts = AGENTS.map(|number| site.host(number));
    let is_done = Cell::new(false);
    let engines = hosts.map(async |host| {
        while !is_done.get() {
            shell(host, ENGINE, Duration::from_secs(3600)).await;
            pause(1000).await;
        }
    });
    let work = async {
        operate(site, hosts).await?;
        is_done.set(true);
        for host in hosts {
            shell(host, r#"kill "$(cat "$0/pid")""#, PATIENCE).await;
        }
        anyhow::Ok(())
    };
    tokio::try_join!(work, async { Ok(join_all(engines).await) })?;
    for host in hosts {
        host.restart().await?;
    }
    Ok(())
}

async fn shell(host: &Host<'_>, script: &str, timeout: Duration) -> bool {
    let mut command = Command::new("sh");
    command
        .args(["-c", script])
        .arg(host.engine_dir())
        .env("DOCKER_HOST", host.engine());
    execute(host.place, command, "", timeout).await.is_ok()
}

async fn operate(site: &Site<'_>, hosts: [&Host<'_>; 2]) -> anyhow::Result<()> {
    for host in hosts {
        site.expect("the engine has the image", async || {
            shell(host, IMAGE, PATIENCE).await
        })
        .await?;
        host.restart().await?;
    }
    fs::write(site.home.join("compose.yaml"), PROJECT)?;
    careless_team::create_team(site).await?;
    site.insist(&format!("team assign green app/{GROUP}")).await?;
    site.insist(&format!("compose up -p {GROUP}")).await?;
    write(site, "first").await?;

    let source = site
        .wait_for("the group has data", async || site.host_of(GROUP).await)
        .await?;
    let target = hosts[usize::from(hosts[0].number == source.number)];
    site.insist(&format!("app move {GROUP} {}", site.id_of(target).await?))
        .await?;
    expect(site, "first").await?;

    site.insist(&format!("app backup {GROUP}")).await?;
    write(site, "second").await?;
    site.insist(&format!("app restore {GROUP} --yes")).await?;
    expect(site, "first").await?;

    write(site, "third").await?;
    target.cut_power();
    expect(site, "third").await?;
    let directory = format!("export-{}", rand::random::<u32>());
    site.attempt(&format!("team delete green --purge --yes --export {directory}"))
        .await?;
    let is_exported = site
        .home
        .join(directory)
        .join(format!("data/{GROUP}.tar.gz"))
        .exists();
    ensure!(
        is_exported || site.has_fault.get(),
        violation(Check::Effects, "the export lacks the group's data".to_owned())
    );
    careless_team::delete_team(site, GROUP).await
}

async fn write(site: &Site<'_>, record: &str) -> anyhow::Result<()> {
    // Spaces would separate the arguments.
    site.insist(&format!(
        "exec {GROUP}-client -- /busybox sh -c echo\t{record}>/files/record"
    ))
    .await?;
    expect(site, record).await
}

/// Reads through the other service.
async fn expect(site: &Site<'_>, record: &str) -> anyhow::Result<()> {
    let read = format!("exec {GROUP}-client -- /busybox wget -qO- http://store:5432/record");
    let found = site.insist(&read).await?.stdout;
    let failure = format!("the group should have `{record}`, but has `{}`", found.trim());
    ensure!(found.trim() == record, violation(Check::Records, failure));
    let is_complete = async || {
        let service = site
            .try_query(site.any_server(), &format!("apps/{GROUP}-setup"))
            .await;
        service.is_some_and(|it| it["completed"] == true)
    };
    site.expect("the service that runs once is complete", is_complete)
        .await
}
