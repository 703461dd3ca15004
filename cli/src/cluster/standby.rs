//! `onward standby`.

use super::recovery;
use crate::deployments::node::data;
use crate::shell::{Cell, Failure, Result, Session, Table, Tone, age, commands, count, exact, examples};
use clap::Args;
use onward_api_client::client::{Client, Consistency, SiteRequest};
use onward_api_client::wire::Stamped;
use onward_api_client::wire::app_data::StrandedApp;
use onward_api_client::wire::standby::{Activate, Progress, Server, Standby};
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long to wait for the activated site by default.
const TIMEOUT: Duration = Duration::from_secs(10 * 60);

commands! {
    /// Commands on the standby site.
    Command by run {
        /// Show how far each server of both sites has come, including files
        ///
        /// This command works without the active site.
        #[command(after_help = examples!["standby status", "standby status -o json"])]
        Status(()) => status,
        /// Make the standby site the active one
        ///
        /// Send this command to a server of the standby site. Without --force, both sites must be reachable, nothing is
        /// lost, and the old site becomes the standby site.
        #[command(after_help = examples![
            "standby activate --server https://10.1.0.1:7400",
            "standby activate --force   after the active site is lost",
        ])]
        Activate(Arguments) => activate,
    }
}

#[derive(Debug, Args)]
pub struct Arguments {
    /// Continue without the active site, and lose the writes that the standby site has not received
    #[arg(long)]
    force: bool,
    /// Leave app data on the servers of the old site, instead of moving it to the new one
    #[arg(long, conflicts_with = "force")]
    leave_data: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

fn listed<'a>(servers: impl IntoIterator<Item = &'a Server>) -> String {
    Vec::from_iter(servers.into_iter().map(|server| server.node.to_string())).join(", ")
}

fn reported(server: &Server) -> Option<(&Server, &Progress)> {
    Some((server, server.progress.as_ref()?))
}

async fn status(session: &mut Session<'_>, (): ()) -> Result {
    let standby = session.client.standby().await?;
    let now = session.now;
    session.output.show(&standby, |Stamped { value: standby, .. }| {
        let of_active = standby
            .servers
            .iter()
            .filter(|server| !server.standby)
            .filter_map(reported);
        let newest = of_active.map(|(_, progress)| progress.revision).max();
        let mut table = Table::new(
            &[
                "NODE",
                "SITE",
                "API",
                "STATE",
                "REVISION",
                "AGE",
                "LAG",
                "MISSING FILES",
            ],
            &[],
        );
        for server in &standby.servers {
            let progress = server.progress.as_ref();
            let state = match progress {
                None => Cell::toned("unreachable", Tone::Bad),
                Some(progress) if progress.cluster_id != standby.cluster_id => {
                    Cell::toned("other-cluster", Tone::Bad)
                }
                Some(progress) if !progress.connected => Cell::toned("disconnected", Tone::Bad),
                Some(_) => Cell::toned("connected", Tone::Good),
            };
            table.push(vec![
                server.node.into(),
                Cell::from(if server.standby { "standby" } else { "active" }),
                Cell::from(&server.http_url),
                state,
                Cell::maybe(progress.map(|it| it.revision)),
                Cell::maybe(progress.map(|it| age(it.at, now))),
                Cell::maybe(
                    progress
                        .zip(newest)
                        .map(|(it, newest)| newest.saturating_sub(it.revision)),
                ),
                Cell::maybe(progress.map(|it| it.missing_files)),
            ]);
        }
        table
    })?;
    if standby.value.switching {
        session
            .output
            .message("a switch is in progress; it requires a majority of the servers of both sites together");
    } else if !standby.value.servers.iter().any(|server| server.standby) {
        session.output.message(
            "the cluster has no standby site; add observers with `onward cluster invite --observer`",
        );
    }
    Ok(())
}

async fn activate(session: &mut Session<'_>, arguments: Arguments) -> Result {
    let standby = session.client.standby().await?.value;
    let own = standby.servers.iter().find(|server| server.node == standby.node);
    let is_standby = own
        .ok_or_else(|| Failure::Refused("this server has not joined its cluster yet".to_owned()))?
        .standby;
    // After an interrupted switch, either site can be forced.
    if !(is_standby || arguments.force && standby.switching) {
        let next = match standby.servers.iter().find(|server| server.standby) {
            Some(server) => format!(
                "to switch sites, run this command on a standby server, or `onward login` to one, such as {}",
                server.http_url
            ),
            None => "the cluster has no standby site".to_owned(),
        };
        return Err(Failure::Refused(format!(
            "node {} already belongs to the active site; {next}",
            standby.node
        )));
    }
    let site: Vec<&Server> = standby
        .servers
        .iter()
        .filter(|server| server.standby == is_standby)
        .collect();
    if arguments.force {
        force(session, &standby, &site, arguments.yes).await
    } else {
        switch(session, &standby, &site, &arguments).await
    }
}

/// The servers outside of `site` that store app data, and their apps.
async fn data_outside(
    client: &Client,
    standby: &Standby,
    site: &[&Server],
) -> Result<(Vec<u64>, Vec<StrandedApp>)> {
    let mut nodes = Vec::new();
    let mut apps = Vec::new();
    for server in standby.servers.iter().filter(|server| !site.contains(server)) {
        let found = data::stranded(client, server.node).await?;
        if !found.is_empty() {
            nodes.push(server.node);
            apps.extend(found);
        }
    }
    Ok((nodes, apps))
}

async fn switch(
    session: &mut Session<'_>,
    standby: &Standby,
    site: &[&Server],
    arguments: &Arguments,
) -> Result {
    if !site
        .iter()
        .copied()
        .filter_map(reported)
        .any(|(_, progress)| progress.connected)
    {
        return Err(Failure::Unreachable(
            "the standby site has no contact with the active site's leader; restore the connection, or pass --force \
             if the active site is lost"
                .to_owned(),
        ));
    }
    let (new, old) = (
        listed(site.iter().copied()),
        listed(standby.servers.iter().filter(|server| !server.standby)),
    );
    let (with_data, apps) = data_outside(&session.client, standby, site).await?;
    if !apps.is_empty() {
        let plan = if arguments.leave_data {
            "the data of these apps stays on the old site, where they keep running"
        } else {
            "these apps are stopped one after another while their data moves to the new site"
        };
        session
            .output
            .message(&format!("{plan}: {}", data::describe(&apps)));
    }
    session.output.confirm(
        &format!("make nodes {new} the active site, and nodes {old} the standby site"),
        arguments.yes,
    )?;
    let nodes = site.iter().map(|server| server.node).collect();
    let planned = Activate::Planned { nodes };
    let revision = if arguments.leave_data {
        session
            .client
            .standby_activate_leaving_data(&planned)
            .await?
            .revision
    } else {
        let requested = session
            .client
            .operation_begin_on_site(SiteRequest::Activate(&planned))
            .await?;
        if let Err(failure) = data::wait_until_moved(session, &requested, &with_data).await {
            session.output.message(
                "the sites have switched, but app data is still on the old site; keep that site running until you have moved the \
                 data with `onward app move`",
            );
            return Err(failure);
        }
        requested.revision
    };
    session
        .output
        .message("the sites have switched; waiting until the new active site has all files");
    let is_complete = |progress: &Progress| progress.files_revision >= revision;
    let done = wait_for(
        session,
        site,
        is_complete,
        "the sites have switched, but files are still being copied; keep the old site running",
    )
    .await?;
    session.output.done(&done, |_| {
        format!("nodes {new} are now the active site, and nodes {old} the standby site")
    })
}

async fn force(session: &mut Session<'_>, standby: &Standby, site: &[&Server], yes: bool) -> Result {
    let cluster_id = standby.cluster_id;
    let reports: Vec<_> = site.iter().copied().filter_map(reported).collect();
    if let Some((server, _)) = reports
        .iter()
        .find(|(_, progress)| progress.cluster_id != cluster_id)
    {
        return Err(Failure::Refused(format!(
            "node {} was already activated; the other servers of its site follow it automatically",
            server.node
        )));
    }
    if let Some((server, _)) = reports.iter().find(|(_, progress)| progress.connected) {
        return Err(Failure::Refused(format!(
            "node {} is still in contact with the active site's leader; run `onward standby activate` without --force",
            server.node
        )));
    }
    let best = reports
        .iter()
        .max_by_key(|(server, progress)| (progress.revision, server.node == standby.node));
    let (server, progress) = best.expect("a server always reports its own progress");
    let mut lines = vec![
        format!(
            "Node {} has the most recent data: revision {}, written at {} ({} ago).",
            server.node,
            progress.revision,
            exact(progress.at),
            age(progress.at, session.now)
        ),
        "All later writes of the active site will be lost, even if they were acknowledged.".to_owned(),
    ];
    if progress.missing_files > 0 {
        lines.push(format!(
            "That node lacks {}; files that no standby server has will be lost.",
            count(progress.missing_files, "file")
        ));
    }
    let other_site = standby
        .servers
        .iter()
        .filter(|server| !site.contains(server))
        .filter_map(reported);
    if let Some(newest) = other_site.map(|(_, progress)| progress.revision).max() {
        lines.push(format!(
            "A server of the active site still responds, at revision {newest}. It will be stopped."
        ));
    }
    let unreachable = listed(site.iter().copied().filter(|server| server.progress.is_none()));
    if !unreachable.is_empty() {
        lines.push(format!(
            "These standby servers do not respond, and may have newer data: {unreachable}. Make sure that none of them \
             was already activated."
        ));
    }
    let local = session.client.clone().with_consistency(Consistency::Local);
    if let Ok((_, apps)) = data_outside(&local, standby, site).await
        && !apps.is_empty()
    {
        lines.push(format!(
            "These apps store their data on the active site, and must be restored from backups: {}.",
            data::describe(&apps)
        ));
    }
    session.output.message(&lines.join("\n"));
    session
        .output
        .confirm("activate the standby site by force", yes)?;
    let node = server.node;
    session
        .client
        .standby_activate(&Activate::Forced { node, cluster_id })
        .await?;
    session.output.message(
        "waiting for the standby site to restart; the activation continues if you interrupt this command",
    );
    let has_joined = |progress: &Progress| progress.cluster_id != cluster_id;
    let done = wait_for(
        session,
        site,
        has_joined,
        "check that they are running; it is safe to run this command again",
    )
    .await;
    let advice = recovery::token_advice(session).await;
    let done =
        done.map_err(|failure| failure.and(&advice.map(|it| format!("; {it}")).unwrap_or_default()))?;
    if let Some(advice) = advice {
        session.output.message(advice);
    }
    session.output.done(&done, |done| {
        format!(
            "the standby site is now active as cluster {}; it continues from revision {}. Remove the old site's URLs from your clients and logins",
            done.value.cluster_id,
            done.value.forced_after.unwrap_or_default()
        )
    })
}

/// Waits until each server of the site that was reachable is active and `is_done`.
async fn wait_for(
    session: &mut Session<'_>,
    site: &[&Server],
    is_done: impl Fn(&Progress) -> bool,
    timed_out: &str,
) -> Result<Stamped<Standby>> {
    let client = session.client.clone().with_teller(|_| {});
    let deadline = Instant::now() + session.timeout.unwrap_or(TIMEOUT);
    let mut awaited: Vec<&Server> = site
        .iter()
        .copied()
        .filter(|server| server.progress.is_some())
        .collect();
    let expected = awaited.clone();
    while Instant::now() < deadline {
        // A server that has just discarded its state does not know the caller's token yet, so every error is retried.
        let standby = client.standby().await;
        if standby.as_ref().is_err_and(recovery::rejects_token) {
            return Err(Failure::Unknown(
                "the standby site is now active, but this token cannot check that all of its servers have followed".to_owned(),
            ));
        }
        if let Ok(standby) = standby {
            let has_arrived = |before: &&Server| {
                let now = standby
                    .value
                    .servers
                    .iter()
                    .find(|server| server.node == before.node);
                now.is_some_and(|now| {
                    !now.standby
                        && now
                            .progress
                            .as_ref()
                            .is_some_and(|it| it.connected && is_done(it))
                })
            };
            awaited = expected
                .iter()
                .copied()
                .filter(|server| !has_arrived(server))
                .collect();
            if awaited.is_empty() {
                return Ok(standby);
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(Failure::Unknown(format!(
        "timed out waiting for nodes {}: {timed_out}",
        listed(awaited)
    )))
}
