//! `onward app`, `release` and `build`: declared apps, and their releases and builds.

use super::follow::{Wait, follow};
use super::reason::failures_view;
use super::{addons, backup_files, backups, create, declare, deploy_table, init, tables};
use crate::shell::{Details, Listed, Result, Session, commands, examples, printable};
use clap::Args;
use onward_api_client::wire::Stamped;
use onward_api_client::wire::addons::Addon;
use onward_api_client::wire::app_figures::{Addresses, Figures};
use onward_api_client::wire::latest::apps::App;
use serde::Serialize;

commands! {
    /// Commands on apps.
    Command by run {
        /// List apps
        ///
        /// The servers of add-ons are listed only with `-o wide`, and by `onward addon list`.
        #[command(visible_alias = "ls", after_help = examples!["app list", "app list -o wide"])]
        List(()) => list,
        /// Show an app
        #[command(after_help = examples!["app get hello", "app get hello -o yaml"])]
        Get(Name) => get,
        /// Create an app
        ///
        /// Without a source, the app waits for `git push` or `onward deploy APP --from DIR`. With --image or --repository, it
        /// is deployed immediately. This command accepts all options of `onward app set`.
        #[command(alias = "new", mut_args = declare::only_usual_flags, after_help = examples![
            "app create blog",
            "app create web --image nginx:1.27 --port 80",
            "app create shop --repository https://git.example/shop.git DEBUG=0 --memory 512M",
        ])]
        Create(Box<declare::Set>) => declare::create,
        /// Write `onward.yaml` for the code in the current directory, and create the app
        #[command(after_help = examples![
            "app init",
            "app init shop --directory backend",
            "app init --no-create   only write onward.yaml",
        ])]
        Init(init::Init) => init::run,
        /// Change the configuration of an app
        ///
        /// The changes are rolled out immediately, with the code that is already deployed. With --repository, --image or
        /// --archive, this command also creates an app.
        #[command(after_help = examples![
            "app set shop --memory 512M --health /healthz",
            "app set shop --image registry.example/shop:1.4",
            "app set hello --repository https://git.example/hello.git --run './serve' --route hello.example/",
            "app set docs --archive docs.tar.gz --static .   then run `onward deploy docs --from DIR`",
            "app set shop --process mail='./manage.py send_mail' --unset jobs.nightly",
            "app set shop --env-file .env",
            "app set shop --for /admin --allow-from 10.0.0.0/8 --basic-auth shop-users",
            "app set shop --redirect www.shop.example=shop.example --serve /media=media --compress",
            "app set shop --detect --needs postgres,redis --system-package libvips42",
            "app set hello -f hello.yaml",
        ])]
        Set(Box<declare::Set>) => declare::set,
        /// Show the webhook URL and secret to configure on your Git server
        #[command(name = "webhook", alias = "hook", after_help = examples!["app webhook hello", "app webhook hello --rotate"])]
        Hook(Hook) => hook,
        /// Delete an app
        ///
        /// Stops the app, and moves its settings and backups to the trash. Its data directory and add-ons remain.
        #[command(visible_alias = "rm", after_help = examples!["app delete hello --yes"])]
        Delete(Delete) => delete,
        /// Start an app
        #[command(after_help = examples!["app start hello", "app start hello --without-data"])]
        Start(Start) => start,
        /// Stop an app
        #[command(after_help = examples!["app stop hello --yes"])]
        Stop(Stop) => stop,
        /// Show visitors a maintenance page instead of an app
        #[command(subcommand, after_help = examples!["app maintenance on shop", "app maintenance off shop"])]
        Maintenance(super::maintenance::Command) => super::maintenance::run,
        /// Change the number of replicas of an app
        #[command(after_help = examples!["app scale hello 3", "app scale shop web=2 mail=0 agent=all"])]
        Scale(declare::Scale) => declare::scale,
        /// Restart the current release of an app
        #[command(after_help = examples!["app restart hello", "app restart hello --reason 'new certificates'"])]
        Restart(Restart) => restart,
        /// List the running and stopped instances of an app
        #[command(after_help = examples!["app instances hello", "app instances hello -o wide"])]
        Instances(ListOf) => instances,
        /// Cancel the rollout in progress; the current release keeps serving
        #[command(after_help = examples!["app cancel hello"])]
        Cancel(Name) => cancel,
        /// Print the logs of an app (same as `onward logs`)
        #[command(after_help = examples!["app logs hello", "app logs hello -f"])]
        Logs(super::logs::Logs) => super::logs::run,
        /// Back up an app's data
        #[command(after_help = examples!["app backup shop"])]
        Backup(backups::BackUp) => backups::back_up,
        /// List the backups of an app's data, newest first
        #[command(after_help = examples!["app backups shop"])]
        Backups(backups::Which) => backups::list,
        /// Download a backup of an app's data
        #[command(after_help = examples!["app download shop", "app download shop 12 --file shop.tar.gz"])]
        Download(backup_files::Download) => backup_files::download,
        /// Restore an app's data from a backup
        #[command(after_help = examples![
            "app restore shop",
            "app restore shop 12 --node 3 --yes",
            "app restore shop --undo",
            "app restore shop 12 --path uploads/logo.png",
            "app restore shop-stage --from shop",
            "app restore shop --file shop-backup-12.tar.gz",
        ])]
        Restore(backups::Restore) => backups::restore,
        /// Permanently delete a backup of an app's data
        #[command(after_help = examples!["app delete-backup shop 4"])]
        DeleteBackup(backups::Delete) => backups::delete,
        /// List the copies of an app's data, switch to one, or delete one
        #[command(subcommand, after_help = examples!["app data list shop", "app data use shop 3f9c21d7"])]
        Data(super::data::Command) => super::data::run,
        /// List an app's volumes, empty one, or fill one with local files
        #[command(subcommand, after_help = examples!["app volume list shop", "app volume fill shop uploads --from ./uploads"])]
        Volume(super::volumes::Command) => super::volumes::run,
        /// Move an app and its data to another node
        #[command(after_help = examples!["app move shop 3"])]
        Move(backups::Move) => backups::move_to,
        /// List deploys and rollbacks, newest first, and show which is live
        #[command(after_help = examples!["app deploys hello", "app deploys hello --limit 5 -o wide"])]
        Deploys(ListOf) => deploys,
        /// List failed rollout steps and crashed instances, newest first
        #[command(after_help = examples!["app failures hello", "app failures hello --limit 5 -o wide"])]
        Failures(ListOf) => failures,
    }
}

commands! {
    /// Commands on releases.
    ReleaseCommand by run_release {
        /// List the releases of an app, newest first
        ///
        /// `onward app deploys APP` also lists the deploys that failed.
        #[command(visible_alias = "ls", after_help = examples!["release list hello", "release list hello -o json"])]
        List(ListOf) => releases,
        /// Publish the container image of a release in Onward's registry, and print its name
        ///
        /// Docker, Podman and containerd can then pull the image with a token that may read the app. The image is deleted
        /// together with the release.
        #[command(after_help = examples!["release image hello", "release image hello 3"])]
        Image(super::image::Image) => super::image::run,
    }
}

commands! {
    /// Commands on builds.
    BuildCommand by run_build {
        /// List the builds of an app, newest first
        #[command(visible_alias = "ls", after_help = examples!["build list hello", "build list hello -o json"])]
        List(ListOf) => builds,
    }
}

/// The name of an app.
#[derive(Debug, Args)]
pub struct Name {
    /// The name of the app
    app: String,
}

/// Arguments of `app delete`.
#[derive(Debug, Args)]
pub struct Delete {
    #[command(flatten)]
    target: Stop,
    /// Delete the app even if its data directory is unavailable, so that its backups are the only copy
    #[arg(long)]
    delete_last_copy: bool,
    /// Delete its settings and backups immediately, instead of keeping them in the trash
    #[arg(long)]
    permanent: bool,
}

/// Arguments of `app stop`.
#[derive(Debug, Args)]
pub struct Stop {
    /// The name of the app
    app: String,
    /// Fail unless the app was last modified at this revision
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

/// Arguments of `release list` and `build list`.
#[derive(Debug, Args)]
pub struct ListOf {
    /// The name of the app
    app: String,
    /// Maximum number of items to list
    #[arg(long, value_name = "COUNT")]
    limit: Option<usize>,
}

/// Arguments of `app start`.
#[derive(Debug, Args)]
pub struct Start {
    /// The name of the app
    app: String,
    /// Start with an empty data directory on any node; use this if the data or its node is permanently lost
    #[arg(long)]
    without_data: bool,
    /// Skip the confirmation prompt of --without-data
    #[arg(short, long)]
    yes: bool,
}

/// Arguments of `app restart`.
#[derive(Debug, Args)]
pub struct Restart {
    /// The name of the app
    app: String,
    /// A reason to record in the event log
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
    #[command(flatten)]
    wait: Wait,
}

async fn list(session: &mut Session<'_>, (): ()) -> Result {
    let now = session.now;
    let apps = session
        .list(None, async |client, page| client.app_list(page).await)
        .await?;
    let mut shown = apps.items.clone();
    // The list of apps is useful even if the add-ons cannot be listed.
    if !session.output.wide()
        && let Ok(listed) = session.client.addon_list(None).await
    {
        shown.retain(|app| {
            !listed
                .value
                .addons
                .iter()
                .any(|it| addons::is_part_of(it, &app.name))
        });
    }
    session.output.show(&apps, |_| tables::apps(&shown, now))
}

/// An app, with what the log does not have of it.
#[derive(Serialize)]
struct AppView {
    #[serde(flatten)]
    app: Stamped<App>,
    #[serde(skip_serializing_if = "Option::is_none")]
    addresses: Option<Addresses>,
    #[serde(skip_serializing_if = "Option::is_none")]
    figures: Option<Figures>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    addons: Vec<Addon>,
}

/// Arguments of `app webhook`.
#[derive(Debug, Args)]
pub struct Hook {
    #[command(flatten)]
    name: Name,
    /// Replace the secret first; the old one stops working immediately
    #[arg(long)]
    rotate: bool,
}

async fn hook(
    session: &mut Session<'_>,
    Hook {
        name: Name { app },
        rotate,
    }: Hook,
) -> Result {
    let mut hook = session.client.hook_get(&app).await?;
    if rotate {
        session.client.hook_rotate(&app).await?;
        session
            .output
            .message("replaced the webhook secret; enter the new one on your Git server");
        hook = session.client.hook_get(&app).await?;
    }
    let server = create::public_url(session).await?;
    session.output.show_secret(&hook, |hook| {
        Details::default()
            .field("url", format!("{server}{}", hook.value.path))
            .field("secret", &hook.value.secret)
            .field("events", "pushes, pull requests")
    })
}

async fn get(session: &mut Session<'_>, Name { app: name }: Name) -> Result {
    let app = session.client.app_get(&name).await?;
    let (mut addresses, mut figures) = (None, None);
    // The past has no figures, and neither has a server of an earlier release.
    if app.value.serving.active.is_some()
        && let Ok(mut all) = session.client.app_figures(Some(&name)).await
    {
        figures = all.value.apps.remove(&name);
        addresses = session
            .client
            .app_addresses(&name)
            .await
            .ok()
            .map(|found| found.value);
    }
    let addons = addons::of_app(session, &name).await;
    session.output.show(
        &AppView {
            addons,
            app,
            addresses,
            figures,
        },
        |shown| {
            tables::details(
                &shown.app.value,
                shown.addresses.as_ref(),
                shown.figures.as_ref(),
                &shown.addons,
            )
        },
    )
}

async fn delete(session: &mut Session<'_>, arguments: Delete) -> Result {
    let Stop { app, expect, yes } = arguments.target;
    let App {
        data,
        spec,
        parent,
        children,
        ..
    } = session.client.app_get(&app).await?.value;
    let mut parts = Vec::new();
    if data.is_some() || !spec.services.is_empty() {
        parts.push("its backups".to_owned());
    }
    if !spec.services.is_empty() {
        parts.push(format!("its services ({})", children.join(", ")));
    }
    if spec.services.is_empty() && !children.is_empty() {
        parts.push(format!("its environments and previews ({})", children.join(", ")));
    }
    if spec.source.repository == format!("onward:{app}") {
        parts.push("its Git repository".to_owned());
    }
    let with = if parts.is_empty() {
        String::new()
    } else {
        format!(" with {}", parts.join(" and "))
    };
    let owner = spec.service.map_or_else(|| app.clone(), |service| service.group);
    // Those of a preview are removed.
    let data = data.filter(|_| parent.is_none());
    let loss = match &data {
        Some(data) if data.waiting_since.is_some() => Some(format!(
            "its data directory is on node {}, which is unreachable",
            data.node
        )),
        Some(data) => super::node::pool_of(session, data.node)
            .await
            .map(|pool| format!("its data is lost when node pool {pool} terminates the machine")),
        None => None,
    };
    let verb = if arguments.permanent {
        "permanently delete"
    } else {
        "delete"
    };
    let warning = loss.as_ref().map(|loss| format!(" ({loss})")).unwrap_or_default();
    for share in addons::lapsing_shares(session, |_, other| other == app).await {
        session.output.message(&format!("warning: {share}"));
    }
    session
        .output
        .confirm(&format!("{verb} app {app}{with}{warning}"), yes)?;
    let addons = if parent.is_none() {
        addons::of_app(session, &app).await
    } else {
        Vec::new()
    };
    let done = if arguments.permanent {
        session
            .client
            .app_delete_permanently(&app, arguments.delete_last_copy, expect)
            .await?
    } else if arguments.delete_last_copy {
        session.client.app_delete_last_copy(&app, expect).await?
    } else {
        session.client.app_delete(&app, expect).await?
    };
    session.output.done(&done, |done| {
        let deleted = format!("app {app}: deletion requested at revision {}", done.revision);
        match (data, loss) {
            (None, _) => deleted,
            (_, Some(loss)) => format!("{deleted}; {loss}"),
            (Some(data), None) => format!(
                "{deleted}; its data remains in {} on node {}; see `onward app data list {owner}`",
                data.path, data.node
            ),
        }
    })?;
    super::trash::show_undo(session, &app, None, done.revision).await;
    for addon in addons {
        let kind = printable(&addon.addon);
        session.output.message(&format!(
            "add-on {kind} and its data remain; to delete them, run `onward addon remove {app} {kind}`"
        ));
    }
    Ok(())
}

async fn start(session: &mut Session<'_>, arguments: Start) -> Result {
    let Start {
        app,
        without_data,
        yes,
    } = arguments;
    if without_data {
        // Scripts for earlier releases pass no `--yes`.
        let is_confirmed = yes || !session.output.is_interactive();
        let (what, effect) = if super::addons::has_member(session, &app).await {
            (
                format!("clone member {app} from the primary again, and then delete its present data"),
                format!(
                    "member {app} is being cloned; its former directory is deleted once it has every commit"
                ),
            )
        } else {
            (
                format!("start app {app} with an empty data directory, instead of restoring its data"),
                format!(
                    "warning: app {app} starts with no data; any backups (`onward app backups {app}`) and copies (`onward app data \
                     list {app}`) are kept"
                ),
            )
        };
        session.output.confirm(&what, is_confirmed)?;
        session.client.app_data_give_up(&app).await?;
        session.output.message(&effect);
    }
    let done = session.client.app_start(&app, None).await?;
    session.output.done(&done, |done| {
        format!("app {app}: start requested at revision {}", done.revision)
    })
}

async fn stop(session: &mut Session<'_>, arguments: Stop) -> Result {
    let Stop { app, expect, yes } = arguments;
    session.output.confirm(&format!("stop app {app}"), yes)?;
    let done = session.client.app_stop(&app, expect).await?;
    session.output.done(&done, |done| {
        format!("app {app}: stop requested at revision {}", done.revision)
    })
}

async fn restart(session: &mut Session<'_>, arguments: Restart) -> Result {
    let Restart { app, reason, wait } = arguments;
    let queued = session.client.app_restart(&app, &reason).await?;
    follow(session, &app, queued, &wait).await
}

async fn cancel(session: &mut Session<'_>, Name { app }: Name) -> Result {
    super::deploy::cancel(session, &app).await
}

async fn deploys(session: &mut Session<'_>, ListOf { app, limit }: ListOf) -> Result {
    let deploys = session
        .list(limit, async |client, page| client.app_deploys(&app, page).await)
        .await?;
    let live = live_release(session, &app).await?;
    let deploys = Listed {
        items: deploy_table::rows(deploys.items, live),
        revision: deploys.revision,
    };
    let now = session.now;
    session
        .output
        .show(&deploys, |deploys| deploy_table::table(&deploys.items, now))
}

/// The release that an app serves, or would serve if it were not asleep.
async fn live_release(session: &Session<'_>, app: &str) -> Result<Option<u64>> {
    let app = session.client.app_get(app).await?.value;
    Ok(app.serving.release.filter(|_| app.running))
}

async fn failures(session: &mut Session<'_>, ListOf { app, limit }: ListOf) -> Result {
    let failures = session
        .list(limit, async |client, page| client.app_failures(&app, page).await)
        .await?;
    let data = session.client.app_get(&app).await?.value.data;
    if let Some(waits) = data.as_ref().and_then(tables::waits) {
        session.output.message(&format!("app {app} {waits}"));
    }
    let (wide, color) = (session.output.wide(), session.output.color());
    session
        .output
        .show(&failures, |failures| failures_view(&failures.items, wide, color))
}

async fn instances(session: &mut Session<'_>, ListOf { app, limit }: ListOf) -> Result {
    let instances = session
        .list(limit, async |client, page| client.app_instances(&app, page).await)
        .await?;
    session
        .output
        .show(&instances, |instances| tables::instance_table(&instances.items))
}

async fn releases(session: &mut Session<'_>, ListOf { app, limit }: ListOf) -> Result {
    let now = session.now;
    let releases = session
        .list(limit, async |client, page| client.release_list(&app, page).await)
        .await?;
    let live = live_release(session, &app).await?;
    session.output.show(&releases, |releases| {
        tables::release_table(&releases.items, live, now)
    })
}

async fn builds(session: &mut Session<'_>, ListOf { app, limit }: ListOf) -> Result {
    let now = session.now;
    let builds = session
        .list(limit, async |client, page| client.build_list(&app, page).await)
        .await?;
    session
        .output
        .show(&builds, |builds| tables::build_table(&builds.items, now))
}
