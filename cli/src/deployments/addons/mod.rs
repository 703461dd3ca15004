//! `onward addon`: the databases and other services of apps.

mod activity;
mod bucket;
mod copies;
mod dumps;
mod lifecycle;
mod members;
mod options;
mod password;
mod patroni;
mod restore;
mod schedule;
mod share;
mod upgrade;

pub(crate) use dumps::{create_from_dump, save_dump};
pub(super) use lifecycle::await_restored;
pub(super) use members::{has_member, warn_of_members};
pub(crate) use restore::restore_backup;
pub(crate) use share::lapsing_shares;

use super::declare::has_code;
use super::logs::{self, LogOptions};
use super::reason::brief;
use super::{backups, exec};
use crate::shell::{Cell, Failure, Result, Session, Table, Tone, age, commands, examples, printable, size};
use clap::Args;
use onward_api_client::client::Client;
use onward_api_client::wire::Stamped;
use onward_api_client::wire::addons::{Addon, AddonState};
use std::fmt;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a command waits for the add-on's service app to start.
const START_TIMEOUT: Duration = Duration::from_secs(60);

commands! {
    /// Commands on add-ons.
    Command by run {
        /// List add-ons
        #[command(visible_alias = "ls", after_help = examples!["addon list", "addon list shop -o wide"])]
        List(List) => list,
        /// Add a database or other service to an app, or repair an existing add-on
        ///
        /// Creates the app if it does not exist. If the app is running, rolls out a release with the new variables.
        #[command(after_help = examples![
            "addon add shop postgres",
            "addon add shop postgres --locale en_US.UTF-8 --extension vector",
            "addon add shop postgres --replicas 3",
            "addon add shop redis --no-deploy",
            "addon add shop s3 --public media/",
        ])]
        Add(lifecycle::Add) => lifecycle::add,
        /// Change the options of an add-on, which restarts a managed server
        ///
        /// If the new options do not work, the add-on keeps its previous ones.
        #[command(after_help = examples![
            "addon set shop postgres --extension postgis --setting max_connections=200",
            "addon set shop redis --memory 1G --setting maxmemory-policy=allkeys-lru",
            "addon set shop postgres --unset max_connections",
        ])]
        Set(lifecycle::Set) => lifecycle::set,
        /// Let another app of the same team use an add-on
        ///
        /// That app gets the add-on's variables, and is deployed again. `addon list -o wide` shows the apps.
        #[command(after_help = examples![
            "addon share shop postgres admin",
            "addon share shop postgres reports --read-only",
            "addon share shop postgres reports --revoke",
        ])]
        Share(share::Share) => share::share,
        /// Change the password of an add-on, and deploy its apps with the new one
        ///
        /// A managed server restarts. The app cannot open new connections until its deploy has finished.
        #[command(after_help = examples!["addon rotate-password shop postgres"])]
        RotatePassword(password::Rotate) => password::rotate,
        /// Delete an add-on with its data and backups
        #[command(visible_alias = "rm", alias = "delete", after_help = examples!["addon remove shop redis"])]
        Remove(lifecycle::Remove) => lifecycle::remove,
        /// Open the add-on's command-line client, such as psql
        #[command(after_help = examples![
            "addon shell shop postgres",
            "addon shell shop postgres -- -c 'SELECT count(*) FROM orders'",
        ])]
        Shell(Shell) => shell,
        /// Print the variables with which an S3 client outside the cluster uses a bucket
        #[command(after_help = examples!["addon keys shop s3"])]
        Keys(Target) => bucket::keys,
        /// List a database's connections and their queries, slowest first
        #[command(after_help = examples!["addon activity shop postgres"])]
        Activity(Target) => activity::activity,
        /// Write a dump of an add-on's data to a file or standard output
        #[command(after_help = examples!["addon export shop postgres shop.dump", "addon export shop s3 bucket.tar"])]
        Export(dumps::Export) => dumps::export,
        /// Replace a database's data with a dump, or upload files to a bucket
        #[command(after_help = examples![
            "addon import shop postgres shop.dump",
            "addon import shop s3 ./media --prefix media/",
        ])]
        Import(dumps::Import) => dumps::import,
        /// Replace the data of one app's add-on with another app's data
        #[command(after_help = examples!["addon copy shop shop-stage postgres"])]
        Copy(dumps::CopyData) => dumps::copy,
        /// Back up an add-on's data
        #[command(after_help = examples!["addon backup shop postgres"])]
        Backup(Target) => back_up,
        /// List the backups of an add-on, newest first
        #[command(after_help = examples!["addon backups shop postgres"])]
        Backups(Target) => list_backups,
        /// Show or change how often an add-on is backed up, and how many backups are retained
        #[command(after_help = examples![
            "addon schedule shop postgres",
            "addon schedule shop postgres --every 6h --keep 8",
            "addon schedule shop postgres --failover true",
        ])]
        Schedule(schedule::Schedule) => schedule::schedule,
        /// Test a backup by restoring it into a scratch server
        #[command(after_help = examples!["addon verify shop postgres", "addon verify shop postgres 12"])]
        Verify(Verify) => verify,
        /// Restore an add-on's data from a backup or a copy, or return PostgreSQL or a bucket to a point in time
        #[command(after_help = examples![
            "addon restore shop postgres",
            "addon restore shop postgres 12 --node 3",
            "addon restore shop postgres --to 15m",
            "addon restore shop postgres --to 2026-01-31T14:30:00Z --into shop-stage",
            "addon restore shop postgres --copy 3f9c21d7 --into rescue",
            "addon restore shop postgres --undo",
            "addon restore shop s3 --to 15m",
            "addon restore shop postgres,s3 --to 15m",
        ])]
        Restore(restore::Restore) => restore::restore,
        /// Move PostgreSQL to another major version
        ///
        /// The app cannot connect meanwhile. If the new version does not work, the old one continues. The old data is kept
        /// until you delete it.
        #[command(after_help = examples![
            "addon upgrade shop postgres 18",
            "addon upgrade shop postgres 18 --image pgvector/pgvector:pg18",
            "addon upgrade shop postgres 17 --use-old-data",
            "addon upgrade shop postgres 17 --delete-old-data",
        ])]
        Upgrade(upgrade::Upgrade) => upgrade::upgrade,
        /// List the members of a replicated database, with their roles, lag and sizes
        #[command(after_help = examples!["addon members shop postgres"])]
        Members(Target) => members::list,
        /// List every copy of a PostgreSQL database on the nodes, beginning with the latest commit
        ///
        /// This includes former members, and data that a restore has replaced. `addon restore --copy` opens a copy, or continues
        /// with it.
        #[command(after_help = examples!["addon copies shop postgres", "addon copies shop postgres --delete 3f9c21d7"])]
        Copies(copies::Copies) => copies::copies,
        /// Make a standby of a replicated database its primary
        ///
        /// The app's connections are closed, and writes pause for a few seconds.
        #[command(after_help = examples![
            "addon switchover shop postgres",
            "addon switchover shop postgres --to shop-postgres-1a2b3c4d",
        ])]
        Switchover(members::Switchover) => members::switch_over,
        /// Continue with the only remaining member of a replicated database
        ///
        /// Use this if the other two members are permanently lost. Any commits that the member lacks are lost.
        #[command(after_help = examples!["addon promote shop postgres"])]
        Promote(members::Promote) => members::promote,
        /// Install Patroni on this machine, for replicated databases that run without containers
        ///
        /// Run this as root on every node that can run a member. It downloads Patroni from PyPI into /opt/patroni. Run it again
        /// to update Patroni.
        #[command(after_help = examples!["addon install-patroni"])]
        InstallPatroni(patroni::Install) => patroni::install,
        /// Print the logs of an add-on's server
        #[command(after_help = examples!["addon logs shop postgres", "addon logs shop postgres -f"])]
        Logs(Logs) => print_logs,
    }
}

/// An add-on of an app.
#[derive(Debug, Args)]
pub struct Target {
    /// The name of the app
    app: String,
    /// The type of add-on, such as postgres, mariadb, redis, mongodb or s3
    kind: String,
}

/// Arguments of `addon list`.
#[derive(Debug, Args)]
pub struct List {
    /// List only this app's add-ons
    app: Option<String>,
}

/// Arguments of `addon shell`.
#[derive(Debug, Args)]
pub struct Shell {
    #[command(flatten)]
    target: Target,
    /// Do not allocate a pseudo-terminal, even when run from a terminal
    #[arg(short = 'T', long)]
    no_tty: bool,
    /// Arguments for the client
    #[arg(last = true, value_name = "ARGS")]
    arguments: Vec<String>,
}

/// Arguments of `addon verify`.
#[derive(Debug, Args)]
pub struct Verify {
    #[command(flatten)]
    target: Target,
    /// The backup number [default: the one that `addon restore` would choose]
    backup: Option<u64>,
}

/// Arguments of `addon logs`.
#[derive(Debug, Args)]
pub struct Logs {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    options: LogOptions,
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "add-on {} of app {}", self.kind, self.app)
    }
}

impl Target {
    pub(crate) fn of(addon: &Addon) -> Self {
        Target {
            app: addon.app.clone(),
            kind: addon.addon.clone(),
        }
    }

    async fn find(&self, client: &Client) -> Result<Option<Stamped<Addon>>> {
        let Stamped {
            value,
            revision,
            age_ms,
        } = client.addon_list(Some(&self.app)).await?;
        let addon = value.addons.into_iter().find(|addon| addon.addon == self.kind);
        Ok(addon.map(|value| Stamped {
            value,
            revision,
            age_ms,
        }))
    }

    async fn get(&self, client: &Client) -> Result<Addon> {
        let Target { app, kind } = self;
        let found = self.find(client).await?.map(|found| found.value);
        found.ok_or_else(|| {
            Failure::Refused(format!(
                "app `{app}` has no add-on `{kind}`; `onward addon list {app}` shows its add-ons"
            ))
        })
    }

    /// A name of the app that runs the add-on's server and holds its backups.
    async fn service_app(&self, client: &Client) -> Result<String> {
        let addon = self.get(client).await?;
        bucket::refuse(&addon)?;
        addon.name.or(addon.service_app).ok_or_else(|| {
            Failure::Refused(if addon.state == AddonState::Ready {
                format!("{self} does not support this command: Onward runs no server or client for it")
            } else {
                format!(
                    "{self} is not ready; check its state with `onward addon list {}`",
                    self.app
                )
            })
        })
    }

    /// The primary of a replicated database, which works even if the service app's node has failed.
    async fn running_primary(&self, session: &mut Session<'_>) -> Result<String> {
        let addon = self.get(&session.client).await?;
        match (members::primary(&addon), outage(&addon).map(printable)) {
            (Some(primary), reason) => {
                if let Some(reason) = reason {
                    session.output.message(&format!("warning: {reason}"));
                }
                Ok(primary.name.clone())
            }
            (None, Some(reason)) => Err(Failure::Refused(format!("{self} is not available: {reason}"))),
            (None, None) => self.running_service_app(session).await,
        }
    }

    /// The service app, once it or its acting member has an instance that can run the add-on's hook.
    async fn running_service_app(&self, session: &mut Session<'_>) -> Result<String> {
        let started = Instant::now();
        let mut is_announced = false;
        loop {
            let addon = self.get(&session.client).await?;
            bucket::refuse(&addon)?;
            refuse_if_stuck(self, &addon)?;
            if addon.acting_member.is_some() {
                return self.service_app(&session.client).await;
            }
            // An external database is ready a moment before its service app exists.
            let is_starting = (addon.state == AddonState::Creating && addon.failure.is_none())
                || (addon.external && started.elapsed() < START_TIMEOUT / 10);
            if addon.service_app.is_some() || !is_starting {
                let service = self.service_app(&session.client).await?;
                let app = session.client.app_get(&service).await?.value;
                // A server that has only just started has not reported its directory yet. Some never write to it.
                if app.serving.active.is_some()
                    && (app.data.is_some() || started.elapsed() > START_TIMEOUT / 10)
                {
                    return Ok(service);
                }
            }
            if started.elapsed() > START_TIMEOUT {
                let Target { app, kind } = self;
                return Err(Failure::Refused(format!(
                    "{self} has no running instance after {} s; check `onward addon list {app}` and `onward \
                     addon logs {app} {kind}`",
                    START_TIMEOUT.as_secs()
                )));
            }
            if !is_announced {
                let reason = addon.health_reason.map(|it| format!(": {}", printable(&it)));
                let reason = reason.unwrap_or_default();
                session
                    .output
                    .message(&format!("waiting for {self} to start{reason}"));
                is_announced = true;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

fn refuse_if_stuck(target: &Target, addon: &Addon) -> Result {
    match &addon.health_reason {
        Some(reason) if addon.stuck => Err(Failure::Refused(format!(
            "{target} is not available: {}",
            printable(reason)
        ))),
        _ => Ok(()),
    }
}

/// The add-ons of an app; none if the request fails, as it does on older servers.
pub(super) async fn of_app(session: &Session<'_>, app: &str) -> Vec<Addon> {
    let listed = session.client.addon_list(Some(app)).await;
    listed.map(|listed| listed.value.addons).unwrap_or_default()
}

/// Whether an app is the server of an add-on, or one of its members.
pub(crate) fn is_part_of(addon: &Addon, app: &str) -> bool {
    addon.service_app.as_deref() == Some(app) || addon.members.iter().any(|member| member.name == app)
}

/// Why a replicated database is down. A repair that fails meanwhile is only a symptom.
fn outage(addon: &Addon) -> Option<&str> {
    let is_down = addon.health.as_deref() == Some("down") && members::is_replicated(addon);
    addon.health_reason.as_deref().filter(|_| is_down)
}

/// An add-on's state for display.
pub(super) fn state(addon: &Addon) -> (&str, Tone) {
    match (addon.state, addon.failure.is_some()) {
        (AddonState::Creating, false) => ("creating", Tone::Fair),
        (AddonState::Creating, true) => ("failed", Tone::Bad),
        (AddonState::Ready, false) => match addon.health.as_deref() {
            None | Some("healthy") => ("ready", Tone::Good),
            Some("unknown") if addon.external => ("ready", Tone::Good),
            Some(health @ ("down" | "unknown")) => (health, Tone::Bad),
            Some(health) => (health, Tone::Fair),
        },
        (AddonState::Ready, true) if outage(addon).is_some() => ("down", Tone::Bad),
        (AddonState::Ready, true) => ("repair failed", Tone::Bad),
        (AddonState::Removing, false) => ("removing", Tone::Fair),
        (AddonState::Removing, true) => ("removal failed", Tone::Bad),
    }
}

/// The command that runs one action of an add-on's hook in its service app.
fn hook(action: &str) -> Vec<String> {
    vec!["./hook".to_owned(), action.to_owned()]
}

async fn list(session: &mut Session<'_>, List { app }: List) -> Result {
    let listed = match &app {
        Some(app) => match session.client.addon_list_with_usage(app).await {
            // Earlier releases do not know the parameter.
            Err(error) if has_code(&error, &["query_invalid"]) => {
                session.client.addon_list(Some(app)).await?
            }
            listed => listed?,
        },
        None => session.client.addon_list(None).await?,
    };
    let now = session.now;
    let ago = |time| format!("{} ago", age(time, now));
    session.output.show_list(&listed, &listed.value.addons, |listed| {
        let mut table = Table::new(
            &[
                "APP",
                "ADD-ON",
                "STATE",
                "SERVER",
                "DATABASE",
                "BACKED UP",
                "VERIFIED",
                "REASON",
            ],
            &[
                "HEALTH",
                "SERVICE APP",
                "VARIABLES",
                "OPTIONS",
                "RECOVERABLE",
                "SIZE",
                "SHARED WITH",
            ],
        );
        for addon in &listed.value.addons {
            let (text, tone) = state(addon);
            let server = if addon.external { "external" } else { "managed" };
            table.push(vec![
                Cell::from(&addon.app),
                Cell::from(&addon.addon),
                Cell::toned(text, tone),
                Cell::maybe(addon.database.is_some().then_some(server)),
                Cell::maybe(addon.database.as_ref()),
                Cell::maybe(addon.backed_up_at.map(ago)),
                Cell::maybe(addon.verified_at.map(ago)),
                Cell::maybe(
                    outage(addon)
                        .or(addon.failure.as_deref())
                        .or(addon.health_reason.as_deref())
                        .map(brief),
                ),
                Cell::maybe(addon.health.as_ref()),
                Cell::maybe(addon.service_app.as_ref()),
                Cell::from(addon.variables.join(",")),
                Cell::from(options::describe(&addon.options)),
                Cell::maybe(addon.recoverable.as_ref().map(backups::describe_period)),
                Cell::maybe(addon.size_bytes.map(size)),
                Cell::maybe(share::users(addon)),
            ]);
        }
        table
    })
}

async fn shell(session: &mut Session<'_>, shell: Shell) -> Result {
    let service = shell.target.running_primary(session).await?;
    let command = [hook("shell"), shell.arguments].concat();
    exec::attach(session, &service, command, shell.no_tty).await
}

async fn back_up(session: &mut Session<'_>, target: Target) -> Result {
    let app = target.service_app(&session.client).await?;
    backups::back_up(session, backups::BackUp { app, full: false }).await
}

async fn list_backups(session: &mut Session<'_>, target: Target) -> Result {
    let app = target.service_app(&session.client).await?;
    backups::list(session, backups::Which { app }).await
}

async fn verify(session: &mut Session<'_>, Verify { target, backup }: Verify) -> Result {
    let app = target.running_service_app(session).await?;
    backups::verify(session, &app, backup).await
}

async fn print_logs(session: &mut Session<'_>, Logs { target, options }: Logs) -> Result {
    let app = match members::primary(&target.get(&session.client).await?) {
        Some(primary) => primary.name.clone(),
        None => target.service_app(&session.client).await?,
    };
    logs::run_for(session, app, options).await
}
