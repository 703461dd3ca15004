//! `onward team`: teams, their quotas and what they own.

use super::team_import;
use super::team_life_cycle::{self as life_cycle, Delete, end_date};
use crate::deployments::addons::lapsing_shares;
use crate::shell::MORE;
use crate::shell::units::mib;
use crate::shell::{
    Cell, Details, Failure, Result, Session, Table, Tone, commands, exact, examples, printable, size,
};
use clap::{Args, ValueEnum};
use onward_api_client::wire::Time;
use onward_api_client::wire::teams::{Quota, Team, Terms};
use std::collections::BTreeSet;

commands! {
    /// Commands on teams.
    Command by run {
        /// Create a team; add members with `onward token create NAME --team TEAM`
        #[command(after_help = examples![
            "team create physics",
            "team create course-1 --apps 3 --storage 500M --containers-only true",
        ])]
        Create(Change) => create,
        /// List teams with their usage and quotas
        #[command(visible_alias = "ls", after_help = examples!["team list", "team list -o wide"])]
        List(()) => list,
        /// Show a team's quota, usage and objects
        #[command(after_help = examples!["team get physics"])]
        Get(Named) => get,
        /// Change a team's quota
        #[command(after_help = examples!["team set physics --replicas 20 --memory 8G", "team set physics --unset memory"])]
        Set(Change) => set,
        /// Show or change the quota of teams that do not set their own
        #[command(after_help = examples!["team defaults", "team defaults --apps 5 --disk 2G", "team defaults --isolate-network true"])]
        Defaults(Defaults) => defaults,
        /// Move apps, secrets and files to a team, or reserve free names for it
        ///
        /// An app takes its environments, previews and add-ons with it, but not its secrets or its uploaded archive.
        #[command(after_help = examples!["team assign physics app/shop secret/shop-key file/shop.tar.gz"])]
        Assign(Assign) => assign,
        /// Give another team's apps the private address of an app
        #[command(after_help = examples!["team share db --with chemistry"])]
        Share(Share) => share,
        /// Stop sharing an app with a team
        #[command(after_help = examples!["team unshare db --with chemistry"])]
        Unshare(Share) => unshare,
        /// Stop a team's apps and reject its tokens, but keep its data
        #[command(after_help = examples!["team suspend physics"])]
        Suspend(Named) => life_cycle::suspend,
        /// End a team's suspension, and start the apps that were running
        #[command(after_help = examples!["team resume physics"])]
        Resume(Named) => life_cycle::resume,
        /// Delete an empty team, or with --purge a team and everything that it owns
        #[command(visible_alias = "rm", alias = "remove", after_help = examples![
            "team delete physics",
            "team delete physics --purge --dry-run",
            "team delete physics --purge --export physics-2027",
        ])]
        Delete(Delete) => life_cycle::delete,
        /// Recreate a team from the directory that `team delete --export` saved, and deploy its apps
        #[command(after_help = examples!["team import physics physics-2027"])]
        Import(team_import::Import) => team_import::import,
    }
}

/// Arguments of the commands that only name a team.
#[derive(Debug, Args)]
pub struct Named {
    /// The name of the team
    pub(super) name: String,
}

/// Arguments of `team create` and `team set`.
#[derive(Debug, Args)]
pub struct Change {
    /// The name of the team
    name: String,
    #[command(flatten)]
    limits: Limits,
    /// Suspend the team at the end of this day (UTC), such as 2027-07-31, or at an RFC 3339 time
    #[arg(long, value_name = "DATE", value_parser = end_date)]
    ends: Option<Time>,
}

/// Arguments of `team defaults`.
#[derive(Debug, Args)]
pub struct Defaults {
    #[command(flatten)]
    limits: Limits,
    /// Whether connections between teams are refused; if false, they raise alarms
    #[arg(long, value_name = "BOOL")]
    isolate_network: Option<bool>,
}

/// Changes to a quota.
#[derive(Debug, Default, PartialEq, Args)]
pub struct Limits {
    /// The maximum number of apps, including environments, previews and add-ons
    #[arg(long, value_name = "COUNT")]
    apps: Option<u64>,
    /// The maximum number of replicas of all apps
    #[arg(long, value_name = "COUNT")]
    replicas: Option<u64>,
    /// The maximum sum of the memory limits of all replicas, such as 512M or 8G
    #[arg(long, value_name = "SIZE", value_parser = mib::<u64>)]
    memory: Option<u64>,
    /// The maximum sum of the CPU limits of all replicas, such as 4 or 0.5
    #[arg(long, value_name = "CORES", value_parser = milli_cores)]
    cpus: Option<u64>,
    /// The maximum size of all files, repositories and backups, such as 512M or 8G
    #[arg(long, value_name = "SIZE", value_parser = mib::<u64>)]
    storage: Option<u64>,
    /// The maximum size of all data, builds, caches, logs and temporary files on each node, such as 512M or 8G
    #[arg(long, value_name = "SIZE", value_parser = disk_limit)]
    disk: Option<u64>,
    /// The maximum number of processes and threads outside containers, on each machine
    #[arg(long, value_name = "COUNT", help_heading = MORE)]
    processes: Option<u64>,
    /// The domains that routes may use, separated by commas; '' allows only the built-in addresses of apps
    #[arg(long, value_name = "DOMAINS", value_delimiter = ',')]
    domains: Option<Vec<String>>,
    /// Whether builds and apps must run in containers
    #[arg(long, value_name = "BOOL", help_heading = MORE)]
    containers_only: Option<bool>,
    /// Remove a limit; may be repeated
    #[arg(long, value_name = "LIMIT", value_delimiter = ',')]
    unset: Vec<Limit>,
}

#[derive(Debug, Clone, Copy, PartialEq, ValueEnum)]
enum Limit {
    Apps,
    Replicas,
    Memory,
    Cpus,
    Storage,
    Disk,
    Ends,
    Processes,
    Domains,
    ContainersOnly,
}

/// Arguments of `team assign`.
#[derive(Debug, Args)]
pub struct Assign {
    /// The name of the team
    team: String,
    /// The objects, each as `app/NAME`, `secret/NAME` or `file/NAME`
    #[arg(required = true)]
    objects: Vec<String>,
}

/// Arguments of `team share` and `team unshare`.
#[derive(Debug, Args)]
pub struct Share {
    /// The name of the app
    app: String,
    /// The other team
    #[arg(long, value_name = "TEAM")]
    with: String,
}

fn disk_limit(text: &str) -> std::result::Result<u64, String> {
    match mib(text)? {
        0 => Err("expected at least 1M; to remove the limit, use `--unset disk`".to_owned()),
        mib => Ok(mib),
    }
}

fn milli_cores(text: &str) -> std::result::Result<u64, String> {
    let cores = text
        .parse::<f64>()
        .ok()
        .filter(|cores| (0.0..=1e6).contains(cores));
    let cores = cores.ok_or("expected a number of cores, such as 4 or 0.5")?;
    Ok((cores * 1000.0).round() as u64)
}

impl Limits {
    fn disk_mib(&self, present: Option<u64>) -> Option<u64> {
        self.disk
            .or(present.filter(|_| !self.unset.contains(&Limit::Disk)))
    }

    fn terms(&self, ends: Option<Time>, mut terms: Terms) -> Terms {
        terms.disk_mib = self.disk_mib(terms.disk_mib);
        terms.ends_at = ends.or(terms.ends_at.filter(|_| !self.unset.contains(&Limit::Ends)));
        terms
    }

    fn applied_to(self, mut quota: Quota) -> Quota {
        for limit in self.unset {
            match limit {
                Limit::Disk | Limit::Ends => {}
                Limit::Apps => quota.apps = None,
                Limit::Replicas => quota.replicas = None,
                Limit::Memory => quota.memory_mib = None,
                Limit::Cpus => quota.cpu_milli = None,
                Limit::Storage => quota.storage_mib = None,
                Limit::Processes => quota.processes = None,
                Limit::Domains => quota.domains = None,
                Limit::ContainersOnly => quota.containers_only = None,
            }
        }
        let domains = self
            .domains
            .map(|domains| domains.into_iter().filter(|it| !it.is_empty()).collect());
        quota.apps = self.apps.or(quota.apps);
        quota.replicas = self.replicas.or(quota.replicas);
        quota.memory_mib = self.memory.or(quota.memory_mib);
        quota.cpu_milli = self.cpus.or(quota.cpu_milli);
        quota.storage_mib = self.storage.or(quota.storage_mib);
        quota.processes = self.processes.or(quota.processes);
        quota.domains = domains.or(quota.domains);
        quota.containers_only = self.containers_only.or(quota.containers_only);
        quota
    }
}

fn warn_of_past_end(session: &mut Session<'_>, ends: Option<Time>) {
    if ends.is_some_and(|end| end.0 <= session.now.0) {
        session
            .output
            .message("warning: the end date has passed, so the team is suspended immediately");
    }
}

async fn create(session: &mut Session<'_>, Change { name, limits, ends }: Change) -> Result {
    warn_of_past_end(session, ends);
    let terms = limits.terms(ends, Terms::default());
    let quota = limits.applied_to(Quota::default());
    let mut done = session.client.team_set(&name, &quota, Some(0)).await?;
    if terms != Terms::default() {
        done = session
            .client
            .team_set_terms(&name, &terms)
            .await
            .inspect_err(|_| {
                session.output.message(&format!(
                    "created team `{name}`, but without its disk quota and end date"
                ));
            })?;
    }
    session.output.done(&done, |_| {
        format!("created team `{name}`; add a member with `onward token create NAME --team {name}`")
    })
}

async fn set(session: &mut Session<'_>, Change { name, limits, ends }: Change) -> Result {
    if limits == Limits::default() && ends.is_none() {
        return Err(Failure::usage("nothing to change; see `onward team set --help`"));
    }
    let team = session.client.team_get(&name).await?.value;
    warn_of_past_end(session, ends);
    let terms = limits.terms(ends, team.terms.clone());
    let quota = limits.applied_to(team.quota);
    let mut done = session
        .client
        .team_set(&name, &quota, Some(team.modified))
        .await?;
    if terms != team.terms {
        done = session.client.team_set_terms(&name, &terms).await?;
    }
    if team.suspended {
        session.output.message(&format!(
            "note: the team is suspended until you run `onward team resume {name}`"
        ));
    }
    session.output.done(&done, |done| {
        format!("saved the quota of team `{name}` at revision {}", done.revision)
    })
}

async fn defaults(
    session: &mut Session<'_>,
    Defaults {
        limits,
        isolate_network,
    }: Defaults,
) -> Result {
    let defaults = session.client.team_defaults().await?;
    let mut policy = defaults.value.policy.clone();
    if limits == Limits::default() && isolate_network.is_none() {
        return session.output.show(&defaults, |defaults| {
            let quota = &defaults.value.quota;
            let amounts = amounts(quota).into_iter();
            let details = amounts.fold(Details::default(), |details, (name, limit, show)| {
                details.field(name, limit.map_or("unlimited".to_owned(), show))
            });
            let network = match policy.isolate_network {
                Some(true) => "isolated",
                _ => "not isolated; connections between teams raise alarms",
            };
            with_restrictions(details.field("disk", disk_quota(policy.disk_mib)), quota)
                .field("network", network)
        });
    }
    if limits.unset.contains(&Limit::Ends) {
        return Err(Failure::usage(
            "there is no default end date; use `onward team set TEAM --unset ends`",
        ));
    }
    policy.disk_mib = limits.disk_mib(policy.disk_mib);
    policy.isolate_network = isolate_network.or(policy.isolate_network);
    let mut done = session
        .client
        .team_set_defaults(&limits.applied_to(defaults.value.quota))
        .await?;
    if policy != defaults.value.policy {
        done = session.client.team_set_policy(&policy).await?;
    }
    session.output.done(&done, |done| {
        format!("saved the defaults at revision {}", done.revision)
    })
}

fn disk_quota(mib: Option<u64>) -> String {
    mib.map_or("unlimited".to_owned(), |mib| {
        format!("{mib} MiB per node, enforced by scans")
    })
}

fn state(team: &Team) -> Cell {
    match team.terms.ends_at {
        _ if team.deleting => Cell::toned("deleting", Tone::Fair),
        _ if team.suspended => Cell::toned("suspended", Tone::Fair),
        Some(end) => Cell::from(format!("active until {}", exact(end))),
        None => Cell::from("active"),
    }
}

/// The name of a limit, its value, and the function that formats an amount.
type Amount = (&'static str, Option<u64>, fn(u64) -> String);

fn amounts(quota: &Quota) -> [Amount; 5] {
    let count = |count: u64| count.to_string();
    let mib = |mib| format!("{mib} MiB");
    [
        ("apps", quota.apps, count),
        ("replicas", quota.replicas, count),
        ("memory", quota.memory_mib, mib),
        ("cpus", quota.cpu_milli, |milli| {
            (milli as f64 / 1000.0).to_string()
        }),
        ("storage", quota.storage_mib, mib),
    ]
}

/// Each limit by name, with the team's usage.
fn usage(team: &Team) -> impl Iterator<Item = (&'static str, Cell)> {
    let it = team.usage;
    let used = [it.apps, it.replicas, it.memory_mib, it.cpu_milli, it.storage_mib];
    amounts(&team.effective_quota)
        .into_iter()
        .zip(used)
        .map(|((name, limit, show), used)| {
            let cell = match limit {
                None => Cell::from(show(used)),
                Some(limit) if used < limit => Cell::from(format!("{} of {}", show(used), show(limit))),
                Some(limit) => Cell::toned(format!("{} of {}", show(used), show(limit)), Tone::Fair),
            };
            (name, cell)
        })
}

fn joined(names: &BTreeSet<String>) -> String {
    Vec::from_iter(names.iter().map(String::as_str)).join(", ")
}

fn with_restrictions(details: Details, quota: &Quota) -> Details {
    let domains = match &quota.domains {
        None => "any".to_owned(),
        Some(domains) if domains.is_empty() => "only built-in addresses".to_owned(),
        Some(domains) => joined(domains),
    };
    let containers_only = if quota.containers_only == Some(true) {
        "yes"
    } else {
        "no"
    };
    let processes = quota
        .processes
        .map_or("default".to_owned(), |count| format!("{count} per machine"));
    details
        .field("processes", processes)
        .field("domains", domains)
        .field("containers only", containers_only)
}

fn table(teams: &[Team]) -> Table {
    let mut table = Table::new(
        &["NAME", "APPS", "REPLICAS", "MEMORY", "CPUS", "STORAGE", "STATE"],
        &["OBJECTS"],
    );
    for team in teams {
        let mut row = vec![Cell::from(&team.name)];
        row.extend(usage(team).map(|(_, cell)| cell));
        row.push(state(team));
        row.push(Cell::from(team.objects.join(",")));
        table.push(row);
    }
    table
}

async fn list(session: &mut Session<'_>, (): ()) -> Result {
    let teams = session
        .list(None, async |client, page| client.team_list(page).await)
        .await?;
    session.output.show(&teams, |teams| table(&teams.items))
}

/// `onward status` for a member of a team, who may not see the whole site.
pub(crate) async fn status(session: &mut Session<'_>) -> Result {
    let teams = session
        .list(None, async |client, page| client.team_list(page).await)
        .await?;
    let alarms = Vec::from_iter(teams.items.iter().flat_map(|team| &team.alarms));
    let (wide, color) = (session.output.wide(), session.output.color());
    session.output.show(&teams, |teams| {
        let lines = alarms
            .iter()
            .map(|alarm| Tone::Bad.paint(&printable(alarm), color) + "\n");
        let headline = if alarms.is_empty() {
            Tone::Good.paint("no alarms", color) + "\n"
        } else {
            lines.collect()
        };
        format!("{headline}\n{}", table(&teams.items).render(wide, color))
    })?;
    if alarms.is_empty() {
        Ok(())
    } else {
        Err(Failure::Alarmed)
    }
}

async fn get(session: &mut Session<'_>, Named { name }: Named) -> Result {
    let team = session.client.team_get(&name).await?;
    let mut on_nodes = Vec::new();
    if team.value.effective_disk_mib.is_some() && !session.output.structured() {
        let usage = session.client.team_disk_usage(&name).await.into_iter();
        for (node, bytes) in usage.flat_map(|usage| usage.value.bytes_by_node) {
            on_nodes.push(format!(
                "{} on node {node}",
                bytes.map_or("unknown".to_owned(), size)
            ));
        }
    }
    session.output.show(&team, |team| {
        let team = &team.value;
        let details = Details::default()
            .field("name", &team.name)
            .field("id", Cell::maybe(team.id.as_ref()))
            .field("state", state(team));
        let details = usage(team).fold(details, |details, (name, cell)| details.field(name, cell));
        let details = details.field("disk", disk_quota(team.effective_disk_mib));
        let details = on_nodes
            .iter()
            .fold(details, |details, text| details.field("disk used", text));
        let shares = team
            .shares
            .iter()
            .map(|(app, teams)| format!("app/{app} with {}", joined(teams)));
        let lines = (team.objects.iter().map(|it| ("owns", it.clone())))
            .chain(team.reserved.iter().map(|it| ("reserved", it.clone())))
            .chain(shares.map(|it| ("shares", it)))
            .chain(team.alarms.iter().map(|it| ("alarm", it.clone())));
        lines.fold(
            with_restrictions(details, &team.effective_quota),
            |details, (name, text)| details.field(name, text),
        )
    })
}

async fn assign(session: &mut Session<'_>, Assign { team, objects }: Assign) -> Result {
    let listed = objects.join(", ");
    let shares = lapsing_shares(session, |owner, other| {
        let moves = |app| objects.contains(&format!("app/{app}"));
        moves(owner) != moves(other)
    });
    let shares = shares.await;
    let before = session.client.team_get(&team).await.map(|it| it.value.objects);
    let done = session.client.team_assign(&team, objects.clone()).await?;
    if let Ok(after) = session.client.team_get(&team).await {
        if before.is_ok_and(|before| before != after.value.objects) {
            for share in shares {
                session.output.message(&format!("warning: {share}"));
            }
        }
        for object in objects.iter().filter(|it| !after.value.objects.contains(it)) {
            // For a member, a name that another team has is stored with the team's prefix.
            let names = [object.clone(), object.replacen('/', &format!("/{team}--"), 1)];
            if let Some(name) = names.iter().find(|it| after.value.reserved.contains(it)) {
                session
                    .output
                    .message(&format!("note: {name} does not exist; its name is reserved"));
            }
        }
    }
    session
        .output
        .done(&done, |_| format!("assigned {listed} to team `{team}`"))
}

async fn share(session: &mut Session<'_>, Share { app, with }: Share) -> Result {
    let done = session.client.app_share(&app, &with, true).await?;
    session.output.done(&done, |_| {
        format!("shared app `{app}` with team `{with}`; its apps get the address when they next start")
    })
}

async fn unshare(session: &mut Session<'_>, Share { app, with }: Share) -> Result {
    let done = session.client.app_share(&app, &with, false).await?;
    session.output.done(&done, |_| {
        format!("app `{app}` is no longer shared with team `{with}`")
    })
}
