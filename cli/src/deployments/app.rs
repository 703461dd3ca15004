//! `onward app`, `release` and `build`: declared apps, and their releases and builds.

use super::follow::{Wait, follow};
use super::reason::failures_view;
use super::tables;
use crate::documents;
use crate::shell::{Failure, Result, Session, commands, examples, pair, unique};
use clap::Args;
use onward_api::wire::latest::apps::{Protocol, PublishedPort, Route, Spec};
use serde_json::json;
use std::path::PathBuf;

commands! {
    /// Commands on apps.
    Command by run {
        /// List apps
        #[command(visible_alias = "ls", after_help = examples!["app list", "app list -o wide"])]
        List(()) => list,
        /// Show an app
        #[command(after_help = examples!["app get hello", "app get hello -o yaml"])]
        Get(Name) => get,
        /// Declare an app, or change its declaration
        #[command(after_help = examples![
            "app set hello --repository https://git.example/hello.git --run './serve' --route hello.example/",
            "app set shop --image registry.example/shop:1.4 --route shop.example",
            "app set blog --archive blog.tar.gz --run './serve'   for `onward deploy blog --from FOLDER`",
            "app set docs --archive docs.tar.gz --static . --route docs.example   for `onward deploy docs --from FOLDER`",
            "app set hello -f hello.yaml",
        ])]
        Set(Box<Set>) => set,
        /// Stop and delete an app
        #[command(visible_alias = "rm", after_help = examples!["app delete hello --yes"])]
        Delete(Delete) => delete,
        /// Start an app
        #[command(after_help = examples!["app start hello", "app start hello --without-data"])]
        Start(Start) => start,
        /// Stop an app
        #[command(after_help = examples!["app stop hello --yes"])]
        Stop(Delete) => stop,
        /// Change how many copies of an app run
        #[command(after_help = examples!["app scale hello 3"])]
        Scale(Scale) => scale,
        /// Restart the current release of an app
        #[command(after_help = examples!["app restart hello", "app restart hello --reason 'new certificates'"])]
        Restart(Restart) => restart,
        /// List the instances of an app
        #[command(after_help = examples!["app instances hello", "app instances hello -o wide"])]
        Instances(ListOf) => instances,
        /// Cancel the current rollout; the release that serves continues to serve
        #[command(after_help = examples!["app cancel hello"])]
        Cancel(Name) => cancel,
        /// Print the output of an app, as `onward logs` does
        #[command(after_help = examples!["app logs hello", "app logs hello -f"])]
        Logs(super::logs::Logs) => super::logs::run,
        /// List failed rollout steps and crashed instances, newest first
        #[command(after_help = examples!["app failures hello", "app failures hello --limit 5 -o wide"])]
        Failures(ListOf) => failures,
    }
}

commands! {
    /// Commands on releases.
    ReleaseCommand by run_release {
        /// List the releases of an app, newest first
        #[command(visible_alias = "ls", after_help = examples!["release list hello", "release list hello -o json"])]
        List(ListOf) => releases,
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

/// Arguments of `app delete` and `app stop`.
#[derive(Debug, Args)]
pub struct Delete {
    /// The name of the app
    app: String,
    /// Only if the app was last modified at this revision
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
    /// Skip the confirmation
    #[arg(short, long)]
    yes: bool,
}

/// Arguments of `release list` and `build list`.
#[derive(Debug, Args)]
pub struct ListOf {
    /// The name of the app
    app: String,
    /// The most items to list
    #[arg(long, value_name = "COUNT")]
    limit: Option<usize>,
}

/// Arguments of `app set`.
#[derive(Debug, Args)]
pub struct Set {
    /// The name of the app
    app: String,
    /// The whole declaration, in YAML or JSON; `-` reads standard input
    #[arg(short, long, value_name = "FILE", conflicts_with_all = ["repository", "image", "archive", "run"])]
    file: Option<PathBuf>,
    /// The Git repository: a URL, user@host:path, or an absolute path
    #[arg(long, value_name = "URL", required_unless_present_any = ["file", "image", "archive"])]
    repository: Option<String>,
    /// The image that the app runs in a container, instead of a repository
    #[arg(long, value_name = "NAME[:TAG]", conflicts_with_all = ["repository", "build", "dockerfile"])]
    image: Option<String>,
    /// The file of the cluster that has the source, instead of a repository: `onward deploy APP --from FOLDER` puts it there
    #[arg(long, value_name = "NAME", conflicts_with_all = ["repository", "image"])]
    archive: Option<String>,
    /// The file in the repository that makes the image of the app
    #[arg(long, value_name = "PATH", conflicts_with = "build")]
    dockerfile: Option<String>,
    /// Build and run the source on this image, without a Dockerfile: node:22
    #[arg(long, value_name = "NAME[:TAG]", conflicts_with_all = ["image", "dockerfile"])]
    base_image: Option<String>,
    /// The port that the image listens on [default: the one that it exposes]
    #[arg(long)]
    port: Option<u16>,
    /// The branch, tag or commit that `onward deploy` uses by default
    #[arg(
        long = "ref",
        value_name = "REF",
        default_value = "main",
        conflicts_with_all = ["image", "archive"]
    )]
    reference: String,
    /// The shell command that builds the app
    #[arg(long, value_name = "COMMAND")]
    build: Option<String>,
    /// The shell command that runs the app, which listens on $PORT; an image has its own
    #[arg(long, value_name = "COMMAND", required_unless_present_any = ["file", "image", "dockerfile", "static_folder"])]
    run: Option<String>,
    /// Serve this folder of what is built, and run nothing; `.` is all of it
    #[arg(long = "static", value_name = "FOLDER", conflicts_with_all = ["run", "image"])]
    static_folder: Option<String>,
    /// Answer paths without a file with the `index.html` of the folder, as single-page apps need it
    #[arg(long, requires = "static_folder")]
    spa: bool,
    /// The shell command that runs once before the first instance of a new release: migrations
    #[arg(long, value_name = "COMMAND")]
    before: Option<String>,
    /// A shell command that runs at times, as cron has them, in UTC: `--job backup '0 3 * * *' ./backup.sh`; may be repeated
    #[arg(long, num_args = 3, value_names = ["NAME", "SCHEDULE", "COMMAND"])]
    job: Vec<String>,
    /// An environment variable of the running app; may be repeated
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = pair)]
    env: Vec<(String, String)>,
    /// An environment variable that gets the value of a secret; may be repeated
    #[arg(long, value_name = "NAME=SECRET", value_parser = pair)]
    secret: Vec<(String, String)>,
    /// Route requests for this host, and for paths below this one, to the app; may be repeated
    #[arg(long, value_name = "HOST[/PATH]")]
    route: Vec<String>,
    /// Check the health of instances with GET of this path; by default an instance is healthy when it accepts a connection
    #[arg(long, value_name = "PATH")]
    health: Option<String>,
    /// The app speaks another protocol than HTTP, and has no routes
    #[arg(long, conflicts_with_all = ["route", "health"])]
    tcp: bool,
    /// The most memory that a container of the app may take, in MiB
    #[arg(long, value_name = "MIB")]
    memory: Option<u32>,
    /// The most processors that a container of the app may take: 0.5 for half of one
    #[arg(long, value_name = "COUNT")]
    cpus: Option<f64>,
    /// A folder of the image that lasts, as $DATA_DIR does: `--volume uploads=/var/www/uploads`; may be repeated
    #[arg(long, value_name = "NAME=PATH", value_parser = pair)]
    volume: Vec<(String, String)>,
    /// How many copies of the app run, over the nodes
    #[arg(long, value_name = "COUNT", default_value_t = 1)]
    replicas: u32,
    /// Never run two instances at once, not even during a deploy, as databases need it; this is so for apps with a `--volume`,
    /// unless it is `false`
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    single: Option<bool>,
    /// Listen on this port of every node, for any protocol over TCP, and lead it to a port of the container: 2222:22; without one,
    /// to the port that the app serves on; may be repeated
    #[arg(long, value_name = "LISTEN[:PORT]", value_parser = published)]
    publish: Vec<PublishedPort>,
    /// Run the app only on nodes with these labels: gpu, zone in (a, b), !old
    #[arg(long, value_name = "SELECTOR", default_value = "")]
    on: String,
    /// Spread the copies over the values of this label of nodes
    #[arg(long, value_name = "LABEL")]
    spread: Option<String>,
    /// Only if the app was last modified at this revision; 0 for "does not exist"
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
}

/// Arguments of `app scale`.
#[derive(Debug, Args)]
pub struct Scale {
    /// The name of the app
    app: String,
    /// How many copies are to run
    replicas: u32,
}

/// Arguments of `app start`.
#[derive(Debug, Args)]
pub struct Start {
    /// The name of the app
    app: String,
    /// Start on any node with an empty data folder, because the node that has the data is lost permanently
    #[arg(long)]
    without_data: bool,
}

/// Arguments of `app restart`.
#[derive(Debug, Args)]
pub struct Restart {
    /// The name of the app
    app: String,
    /// The reason, which is recorded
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
    session.output.show(&apps, |apps| tables::apps(&apps.items, now))
}

async fn get(session: &mut Session<'_>, Name { app }: Name) -> Result {
    let app = session.client.app_get(&app).await?;
    session.output.show(&app, |app| tables::details(&app.value))
}

async fn delete(session: &mut Session<'_>, arguments: Delete) -> Result {
    let Delete { app, expect, yes } = arguments;
    session.output.confirm(&format!("delete app {app}"), yes)?;
    let data = session.client.app_get(&app).await?.value.data;
    let done = session.client.app_delete(&app, expect).await?;
    session.output.done(&done, |done| {
        let deleted = format!("app {app}: deletion requested at revision {}", done.revision);
        match data {
            None => deleted,
            Some(data) => format!(
                "{deleted}; its data stay in {} on node {}: remove them there once nobody needs them",
                data.path, data.node
            ),
        }
    })
}

async fn start(session: &mut Session<'_>, arguments: Start) -> Result {
    let Start { app, without_data } = arguments;
    if without_data {
        session.client.app_data_give_up(&app).await?;
    }
    let done = session.client.app_start(&app, None).await?;
    session.output.done(&done, |done| {
        format!("app {app}: start requested at revision {}", done.revision)
    })
}

async fn stop(session: &mut Session<'_>, arguments: Delete) -> Result {
    let Delete { app, expect, yes } = arguments;
    session.output.confirm(&format!("stop app {app}"), yes)?;
    let done = session.client.app_stop(&app, expect).await?;
    session.output.done(&done, |done| {
        format!("app {app}: stop requested at revision {}", done.revision)
    })
}

async fn scale(session: &mut Session<'_>, Scale { app, replicas }: Scale) -> Result {
    let found = session.client.app_get(&app).await?.value;
    let mut spec = found.spec;
    spec.replicas = replicas;
    let done = session.client.app_set(&app, &spec, Some(found.modified)).await?;
    session.output.done(&done, |done| {
        format!(
            "app {app}: {replicas} copies requested at revision {}",
            done.revision
        )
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
    session
        .output
        .show(&releases, |releases| tables::release_table(&releases.items, now))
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

async fn set(session: &mut Session<'_>, mut arguments: Box<Set>) -> Result {
    let (app, expect) = (std::mem::take(&mut arguments.app), arguments.expect);
    let spec = match &arguments.file {
        Some(file) => documents::read_one(session.output, file)?,
        None => spec(*arguments)?,
    };
    let done = session.client.app_set(&app, &spec, expect).await?;
    session.output.done(&done, |done| {
        format!("app {app} declared at revision {}", done.revision)
    })
}

fn published(text: &str) -> std::result::Result<PublishedPort, String> {
    let port = |text: &str| text.parse().map_err(|_| format!("`{text}` is no port"));
    Ok(match text.split_once(':') {
        Some((listen, to)) => PublishedPort {
            listen: port(listen)?,
            port: Some(port(to)?),
        },
        None => PublishedPort {
            listen: port(text)?,
            port: None,
        },
    })
}

/// The app declaration built from the arguments; omitted fields get the same defaults as in a manifest.
fn spec(arguments: Set) -> Result<Spec> {
    let jobs = arguments.job.chunks(3).filter_map(|job| match job {
        [name, schedule, run] => Some((name.clone(), json!({"schedule": schedule, "run": run}))),
        _ => None,
    });
    let mut spec = json!({
        "image": arguments.image,
        "archive": arguments.archive,
        "dockerfile": arguments.dockerfile,
        "base_image": arguments.base_image,
        "port": arguments.port,
        "replicas": arguments.replicas,
        "single": arguments.single,
        "resources": {
            "memory_mib": arguments.memory,
            "cpu_milli": arguments.cpus.map(|cpus| (cpus * 1000.0).round() as u32),
        },
        "run": arguments.run.unwrap_or_default(),
        "volumes": unique("volume", arguments.volume)?,
        "placement": {"selector": arguments.on, "spread": arguments.spread},
        "ports": arguments.publish,
        "static": arguments.static_folder,
        "spa": arguments.spa,
        "before": arguments.before,
        "jobs": unique("job", jobs.collect())?,
        "env": unique("environment variable", arguments.env)?,
        "secrets": unique("environment variable", arguments.secret)?,
        "routes": arguments.route.iter().map(|route| self::route(route)).collect::<Vec<_>>(),
        "protocol": if arguments.tcp { Protocol::Tcp } else { Protocol::Http },
        "health": {"http_path": arguments.health},
    });
    if let Some(repository) = arguments.repository {
        spec["source"] = json!({"repository": repository, "ref": arguments.reference});
    }
    if let Some(build) = arguments.build {
        spec["build"] = build.into();
    }
    serde_json::from_value(spec).map_err(|error| Failure::usage(format!("the declaration: {error}")))
}

fn route(text: &str) -> Route {
    let (host, path) = text.find('/').map_or((text, "/"), |slash| text.split_at(slash));
    Route {
        host: host.to_owned(),
        path: path.to_owned(),
    }
}
