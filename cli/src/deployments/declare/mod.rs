//! `onward app set` and `app scale`: changing what is named of a declaration, and rolling that out.

mod edit;

use super::follow::{Wait, follow};
use crate::documents;
use crate::shell::{Failure, LabelChange, Result, Session, label_change, printable, unique};
use clap::Args;
use edit::{changed, parsed, put};
use onward_api_client::client::{Error, Paging};
use onward_api_client::wire::latest::apps::{App, Previews, PublishedPort, Spec};
use onward_api_client::wire::rollouts::NewRelease;
use serde_json::{Map, Value, json};
use std::path::PathBuf;

/// The fields that say which code runs, and how it is built.
const OF_CODE: [&str; 7] = [
    "source",
    "build",
    "build_env",
    "build_secrets",
    "dockerfile",
    "base_image",
    "static",
];
/// The fields that take effect without a release.
const WITHOUT_RELEASE: [&str; 14] = [
    "replicas",
    "single",
    "paused",
    "placement",
    "ports",
    "publish_at",
    "every_node",
    "hung_after_s",
    "log_requests",
    "backup",
    "route_options",
    "push",
    "environments",
    "previews",
];

const CRLF_ADVICE: &str =
    "if it comes from a file with Windows line endings, remove them: $(tr -d '\\r' < .env)";

/// Arguments of `app set`.
#[derive(Debug, Args)]
pub struct Set {
    /// The name of the app
    app: String,
    /// Environment variables, as with `--env`
    #[arg(value_name = "NAME=VALUE", value_parser = change)]
    variables: Vec<LabelChange>,
    /// The whole declaration, in YAML or JSON; `-` reads standard input
    #[arg(short, long, value_name = "FILE", conflicts_with_all = ["repository", "image", "archive", "run"])]
    file: Option<PathBuf>,
    /// The Git repository: a URL, user@host:path, an absolute path, or `onward:APP` for what is pushed to the cluster
    #[arg(long, value_name = "URL")]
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
    /// The branch, tag or commit that `onward deploy` uses by default [default: main]
    #[arg(long = "ref", value_name = "REF", conflicts_with_all = ["image", "archive"])]
    reference: Option<String>,
    /// The shell command that builds the app
    #[arg(long, value_name = "COMMAND")]
    build: Option<String>,
    /// An environment variable of the build; `NAME-` removes it; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = change)]
    build_env: Vec<LabelChange>,
    /// The shell command that runs the app, which listens on $PORT [default: that of the image, or of the Procfile]
    #[arg(long, value_name = "COMMAND")]
    run: Option<String>,
    /// The shell command of a worker, which opens no port; `NAME-` removes it; may be repeated
    #[arg(long, value_name = "NAME=COMMAND", value_parser = change)]
    process: Vec<LabelChange>,
    /// Serve this folder of what is built, and run nothing; `.` is all of it
    #[arg(long = "static", value_name = "FOLDER", conflicts_with_all = ["run", "image"])]
    static_folder: Option<String>,
    /// Answer paths without a file with the `index.html` of the folder, as single-page apps need it
    #[arg(long)]
    spa: bool,
    /// The shell command that runs once before the first instance of a new release: migrations
    #[arg(long, value_name = "COMMAND")]
    before: Option<String>,
    /// A shell command that runs at times, as cron has them, in UTC: `--job backup '0 3 * * *' ./backup.sh`; may be repeated
    #[arg(long, num_args = 3, value_names = ["NAME", "SCHEDULE", "COMMAND"])]
    job: Vec<String>,
    /// An environment variable of the running app; `NAME-` removes it; may be repeated
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = change)]
    env: Vec<LabelChange>,
    /// An environment variable that gets the value of a secret; `NAME-` removes it; may be repeated
    #[arg(long, value_name = "NAME=SECRET", value_parser = change)]
    secret: Vec<LabelChange>,
    /// A secret for the build: a variable, or in a Dockerfile `RUN --mount=type=secret,id=NAME`; may be repeated
    #[arg(long, value_name = "NAME=SECRET", value_parser = change)]
    build_secret: Vec<LabelChange>,
    /// Leave out the ENTRYPOINT of the image, which otherwise gets the app's own commands, or its HEALTHCHECK
    #[arg(long, value_name = "WHAT", value_delimiter = ',', value_parser = ["entrypoint", "healthcheck"])]
    ignore: Option<Vec<String>>,
    /// Lead each client to the copy that it had before, by a cookie
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    sticky: Option<bool>,
    /// Ask copies by HTTP/2; calls of gRPC are passed on so by themselves
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    http2: Option<bool>,
    /// Redirect requests without TLS to HTTPS
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    https_only: Option<bool>,
    /// Have browsers use nothing but HTTPS for so long; 0 makes them forget
    #[arg(long, value_name = "SECONDS")]
    hsts: Option<u32>,
    /// Deploy each new commit of the ref: at once after a hook (`onward app hook`), and else within minutes
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    deploy_on_push: Option<bool>,
    /// Refuse a `git push` to the cluster whose deploy fails
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    refuse_failed: Option<bool>,
    /// Tell this kind of git server how the deploy of each commit went
    #[arg(long, value_name = "KIND", value_parser = ["github", "gitea", "forgejo", "gitlab"])]
    report: Option<String>,
    /// Give each other branch a preview, at this host: '{branch}.shop.example'; `--unset previews` ends that
    #[arg(long, value_name = "HOST")]
    previews: Option<String>,
    /// Give previews the app's plain variables, release command and workers, and so access to production's data
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    preview_inherit: Option<bool>,
    /// Set NAME_HOST and NAME_PORT only for these apps; '' for none [default: all apps]
    #[arg(long, value_name = "APP", value_delimiter = ',')]
    uses: Option<Vec<String>>,
    /// Refuse requests with a larger body; `route_options` of a manifest has limits by path
    #[arg(long, value_name = "MIB")]
    max_body: Option<u32>,
    /// Refuse the requests of a client beyond so many a second
    #[arg(long, value_name = "COUNT")]
    max_rate: Option<u32>,
    /// Route requests for this host, and for paths below this one, to the app; with `-` at its end, no longer; may be repeated
    #[arg(long, value_name = "HOST[/PATH]")]
    route: Vec<String>,
    /// Check the health of instances with GET of this path; by default an instance is healthy when it accepts a connection
    #[arg(long, value_name = "PATH")]
    health: Option<String>,
    /// The app speaks another protocol than HTTP, and has no routes
    #[arg(long, conflicts_with_all = ["route", "health"])]
    tcp: bool,
    /// The most memory that a copy of the app may take, in MiB
    #[arg(long, value_name = "MIB")]
    memory: Option<u32>,
    /// The most processors that a container of the app may take: 0.5 for half of one
    #[arg(long, value_name = "COUNT")]
    cpus: Option<f64>,
    /// A folder of the image that lasts, as $DATA_DIR does: `--volume uploads=/var/www/uploads`; may be repeated
    #[arg(long, value_name = "NAME=PATH", value_parser = change)]
    volume: Vec<LabelChange>,
    /// How many copies of the app run, over the nodes [default: 1]
    #[arg(long, value_name = "COUNT")]
    replicas: Option<u32>,
    /// Never run two instances at once, not even during a deploy, as databases need it; this is so for apps with a `--volume`,
    /// unless it is `false`
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    single: Option<bool>,
    /// Listen on this port of every node, for any protocol over TCP, and lead it to a port of the container: 2222:22; without one,
    /// to the port that the app serves on; `LISTEN-` closes it; may be repeated
    #[arg(long, value_name = "LISTEN[:PORT]", value_parser = published)]
    publish: Vec<(PublishedPort, bool)>,
    /// Listen on published ports only at the nodes' addresses in this network [default: the address of the ingress]
    #[arg(long, value_name = "NETWORK")]
    publish_at: Option<String>,
    /// Keep a log of the requests that the ingress serves, for `onward logs APP --requests`
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    log_requests: Option<bool>,
    /// Run the app only on nodes with these labels: gpu, zone in (a, b), !old
    #[arg(long, value_name = "SELECTOR")]
    on: Option<String>,
    /// Spread the copies over the values of this label of nodes
    #[arg(long, value_name = "LABEL")]
    spread: Option<String>,
    /// Take a field of the declaration back to its default, as `app get -o yaml` names it: before, jobs.nightly; may be repeated
    #[arg(long, value_name = "FIELD")]
    unset: Vec<String>,
    /// Only declare: the next deploy rolls it out
    #[arg(long)]
    no_deploy: bool,
    /// Only if the app was last modified at this revision; 0 for "does not exist"
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
    #[command(flatten)]
    wait: Wait,
}

/// Arguments of `app scale`.
#[derive(Debug, Args)]
pub struct Scale {
    /// The name of the app
    app: String,
    /// How many copies are to run, of `web` unless a process is named; `all` is one on every node
    #[arg(required = true, value_name = "[PROCESS=]COUNT", value_parser = copies)]
    copies: Vec<(String, Option<u32>)>,
}

fn change(text: &str) -> std::result::Result<LabelChange, String> {
    label_change(text).map_err(|_| {
        if text.ends_with('\r') {
            format!("it ends with a carriage return; {CRLF_ADVICE}")
        } else {
            "write NAME=VALUE to set it, NAME- to remove it".to_owned()
        }
    })
}

/// A port, and whether it is to be open.
fn published(text: &str) -> std::result::Result<(PublishedPort, bool), String> {
    let number = |text: &str| text.parse().map_err(|_| format!("`{text}` is no port"));
    let ports = text.strip_suffix('-').unwrap_or(text);
    let (listen, port) = ports
        .split_once(':')
        .map_or((ports, None), |(listen, to)| (listen, Some(to)));
    let (listen, port) = (number(listen)?, port.map(number).transpose()?);
    Ok((PublishedPort { listen, port }, ports == text))
}

/// A process and its number of copies; `None` for one on every node.
fn copies(text: &str) -> std::result::Result<(String, Option<u32>), String> {
    let (process, count) = text.split_once('=').unwrap_or(("web", text));
    let number = (count != "all").then(|| count.parse()).transpose();
    Ok((
        process.to_owned(),
        number.map_err(|_| format!("`{count}` is neither a number nor `all`"))?,
    ))
}

pub(super) async fn scale(session: &mut Session<'_>, Scale { app, copies }: Scale) -> Result {
    let App {
        mut spec, modified, ..
    } = session.client.app_get(&app).await?.value;
    let mut said = Vec::new();
    for (name, count) in unique("process", copies)? {
        let number = count.map_or("one copy on every node".to_owned(), |count| {
            format!("{count} copies")
        });
        if name == "web" {
            (spec.replicas, spec.every_node) = (count.unwrap_or(1), count.is_none());
            said.push(number);
        } else {
            said.push(format!("{number} of {name}"));
            let process = spec.processes.entry(name).or_default();
            (process.replicas, process.every_node) = (count, count.is_none());
        }
    }
    let done = session.client.app_set(&app, &spec, Some(modified)).await?;
    session.output.done(&done, |done| {
        format!(
            "app {app}: {} requested at revision {}",
            said.join(", "),
            done.revision
        )
    })
}

pub(super) async fn set(session: &mut Session<'_>, arguments: Box<Set>) -> Result {
    let (app, wait, no_deploy) = (arguments.app.clone(), arguments.wait.clone(), arguments.no_deploy);
    let whole = arguments
        .file
        .as_ref()
        .map(|file| read(session, file))
        .transpose()?;
    let present = match session.client.app_get(&app).await {
        Err(error) if has_code(&error, &["not_found"]) => None,
        found => Some(found?.value),
    };
    let before = present.as_ref().map(|present| fields(&present.spec));
    let is_sourced = arguments
        .repository
        .as_ref()
        .or(arguments.image.as_ref())
        .or(arguments.archive.as_ref())
        .is_some();
    let base = whole
        .as_ref()
        .map(fields)
        .or(before.clone())
        .or(is_sourced.then(|| json!({})));
    let base = base.ok_or_else(|| {
        Failure::usage(format!(
            "there is no app `{app}` yet: say where its code is, by --repository, --archive or --image"
        ))
    })?;
    let expect = arguments
        .expect
        .or(Some(present.as_ref().map_or(0, |present| present.modified)));
    let spec = changed(base, *arguments)?;
    let done = session.client.app_set(&app, &spec, expect).await?;
    let mut declared = format!("app {app} declared at revision {}", done.revision);
    let changes = before
        .map(|before| differences(&before, &fields(&spec)))
        .unwrap_or_default();
    if !changes.is_empty() {
        declared += &format!(": {}", changes.join(", "));
    }
    // Either change can give previews the address of production's database.
    let concerns_previews = |change: &String| change.starts_with("previews") || change.starts_with("env");
    if spec.previews.is_some() && (present.is_none() || changes.iter().any(concerns_previews)) {
        warn_of_inheritance(session, &app).await;
    }
    let notes = present.as_ref().map_or(&[][..], |present| &present.notes);
    warn_of_consequences(session, &app, &spec, &changes, notes).await;
    let has_served = present.is_some_and(|present| present.running && present.serving.release.is_some());
    let takes_release = |change: &String| {
        !WITHOUT_RELEASE
            .iter()
            .any(|field| change.split([' ', '.']).next() == Some(field))
    };
    if has_served
        && !no_deploy
        && changes.iter().any(takes_release)
        && session.client.app_get(&app).await?.value.needs_deploy
    {
        if has_same_code(session, &app, &spec).await? {
            match session.client.app_release(&app, &NewRelease::default()).await {
                Err(error) if is_too_old(&error) => {}
                queued => {
                    session.output.message(&declared);
                    return follow(session, &app, queued?, &wait).await;
                }
            }
        }
        declared += &format!("; `onward deploy {app}` rolls it out");
    }
    session.output.done(&done, |_| declared)
}

/// How long a server usually takes to open an app's ports.
const PORTS_DELAY: std::time::Duration = std::time::Duration::from_millis(300);

/// Prints the warnings that `changes` have caused. `earlier` has the app's notes before them.
async fn warn_of_consequences(
    session: &mut Session<'_>,
    app: &str,
    spec: &Spec,
    changes: &[String],
    earlier: &[String],
) {
    let has_changed = |field: &str| changes.iter().any(|change| change.starts_with(field));
    if has_changed("uses") {
        for used in spec.uses.iter().flatten() {
            if session
                .client
                .app_get(used)
                .await
                .is_err_and(|error| has_code(&error, &["not_found"]))
            {
                session.output.message(&format!(
                    "warning: `uses` names `{used}`, but there is no such app"
                ));
            }
        }
    }
    if has_changed("ports") {
        tokio::time::sleep(PORTS_DELAY).await;
    } else if !has_changed("previews") {
        return;
    }
    let Ok(found) = session.client.app_get(app).await else {
        return;
    };
    let inheritance = Previews::inheritance_warning(app);
    for note in &found.value.notes {
        if note.starts_with("warning: ") && !earlier.contains(note) && !note.ends_with(&inheritance) {
            session.output.message(&printable(note));
        }
    }
}

/// Prints the server's warning if the previews of an app are not isolated.
async fn warn_of_inheritance(session: &mut Session<'_>, app: &str) {
    let warning = format!("warning: {}", Previews::inheritance_warning(app));
    let found = session.client.app_get(app).await;
    if found.is_ok_and(|found| found.value.notes.contains(&warning)) {
        session.output.message(&warning);
    }
}

/// A whole declaration: by itself, in a manifest, or as `app get` prints it.
fn read(session: &mut Session<'_>, file: &std::path::Path) -> Result<Spec> {
    let declaration = read_declaration(session, file);
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    if declaration.is_err() && file.exists() && (name.starts_with(".env") || name.ends_with(".env")) {
        return Err(Failure::usage(format!(
            "cannot read `{}`: --file takes an app declaration in YAML or JSON, and .env files are not supported; pass the \
             variables as arguments: `onward app set APP NAME=VALUE ...`",
            file.display()
        )));
    }
    declaration
}

fn read_declaration(session: &mut Session<'_>, file: &std::path::Path) -> Result<Spec> {
    let mut document = documents::only(session.output, file)?;
    if let Some(spec) = document.value.get_mut("spec") {
        document.value = without_repeated_source(spec.take());
    }
    documents::read_as(&document)
}

/// A declaration in which `source` does not repeat `image` or `archive`, so that a change of one of these counts.
pub(crate) fn without_repeated_source(mut spec: Value) -> Value {
    let is_repeated = !(spec["image"].is_null() && spec["archive"].is_null());
    if let Some(fields) = spec.as_object_mut().filter(|_| is_repeated) {
        fields.remove("source");
    }
    spec
}

fn fields(spec: &Spec) -> Value {
    without_repeated_source(json!(spec))
}

fn has_code(error: &Error, codes: &[&str]) -> bool {
    error
        .problem()
        .is_some_and(|problem| codes.contains(&problem.code.as_str()))
}

/// Whether the cluster knows no releases of settings yet.
pub(super) fn is_too_old(error: &Error) -> bool {
    has_code(error, &["route_not_found", "system_feature_level_too_low"])
}

/// Whether a declaration says of its code what the last release said.
async fn has_same_code(session: &Session<'_>, app: &str, spec: &Spec) -> Result<bool> {
    let newest = session
        .client
        .release_list(
            app,
            Paging {
                limit: Some(1),
                cursor: None,
            },
        )
        .await?;
    let (declared, made) = (
        json!(spec),
        json!(newest.value.items.first().map(|release| &release.spec)),
    );
    let (declared, made) = (without_repeated_source(declared), without_repeated_source(made));
    Ok(OF_CODE
        .iter()
        .chain(&["image", "archive"])
        .all(|field| declared[field] == made[field]))
}

/// The declaration of a release, with all that takes no release as it is declared now.
pub(super) fn with_settings_of(release: &Spec, declared: &Spec) -> Result<Spec> {
    let (mut spec, now) = (fields(release), fields(declared));
    for field in WITHOUT_RELEASE {
        put(&mut spec, field, now[field].clone());
    }
    let mut spec = parsed(spec)?;
    for (name, now) in &declared.processes {
        if now.run.is_none() || spec.processes.contains_key(name) {
            let process = spec.processes.entry(name.clone()).or_default();
            (process.replicas, process.every_node, process.single) =
                (now.replicas, now.every_node, now.single);
        }
    }
    Ok(spec)
}

/// What differs between two declarations, without the values: those of variables may be passwords.
pub(super) fn differences(before: &Value, after: &Value) -> Vec<String> {
    let empty = Map::new();
    let [before, after] = [before, after].map(|value| value.as_object().unwrap_or(&empty));
    let names: std::collections::BTreeSet<&String> = before.keys().chain(after.keys()).collect();
    let mut found = Vec::new();
    for name in names {
        let [old, new] = [before, after].map(|fields| fields.get(name).unwrap_or(&Value::Null));
        let within = differences(old, new);
        match (old, new) {
            _ if old == new => {}
            _ if !within.is_empty() => found.extend(within.iter().map(|change| format!("{name}.{change}"))),
            (Value::Null, _) => found.push(format!("{name} added")),
            (_, Value::Null) => found.push(format!("{name} removed")),
            _ => found.push(format!("{name} changed")),
        }
    }
    found
}
