//! `onward compose`: deploys, converts and removes Compose projects.

use super::follow::{Wait, follow, urls};
use super::logs::{self, LogOptions};
use crate::files::put::put;
use crate::manifest::diff;
use crate::shell::{Cell, Failure, Result, Session, Table, commands, count, examples, without_batch, yaml};
use clap::Args;
use onward_api_client::wire::latest::apps::{App, AppName};
use onward_api_client::wire::manifest::{Action, GroupPlan, Manifest};
use onward_api_client::wire::rollouts::{AppDeploy, Queued};
use onward_api_client::wire::{self, Batch, Stamped};
use onward_compose::{Archive, Deployed, Options, Project};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// How long `down` waits for the services to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(600);

commands! {
    /// Commands on Compose projects.
    Command by run {
        /// Deploy a Compose project as a group of apps; unchanged services keep running
        #[command(after_help = examples!["compose up", "compose up --dry-run", "compose up web", "compose up -f compose.yaml -f compose.prod.yaml -p shop"])]
        Up(Up) => up,
        /// Pull the images of a project's services again, and restart the services with them
        #[command(after_help = examples!["compose pull", "compose pull db --yes"])]
        Pull(Pull) => pull,
        /// Remove the services of a project, and keep its data, backups and secrets
        #[command(after_help = examples!["compose down", "compose down -p shop --yes", "compose down --volumes"])]
        Down(Down) => down,
        /// List the services of a project, with their states and URLs
        #[command(after_help = examples!["compose ps", "compose ps -p shop"])]
        Ps(Files) => ps,
        /// Print the logs of a project's services
        #[command(after_help = examples!["compose logs -f", "compose logs web --project-name shop"])]
        Logs(Logs) => show_logs,
        /// Print a Compose project as manifests, without its passwords; needs no cluster
        #[command(after_help = examples!["compose convert > apps.yaml", "compose convert -f deploy/compose.yaml -o json"])]
        Convert(Files) => convert,
    }
}

/// Selects a project. In a manifest, this is an object of the kind `compose_inputs`.
#[derive(Debug, Default, Args, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Files {
    /// A Compose file; later ones override earlier ones [default: compose.yaml and compose.override.yaml]
    #[arg(short, long = "file", value_name = "FILE")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    files: Vec<PathBuf>,
    /// The name of the group [default: `name` in the file, or the name of its directory]
    #[arg(short = 'p', long = "project-name", value_name = "NAME")]
    name: Option<String>,
    /// A file with variables for interpolation; may be repeated [default: .env]
    #[arg(long = "env-file", value_name = "FILE")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    env_files: Vec<PathBuf>,
    /// A Compose profile to activate; may be repeated
    #[arg(long = "profile", value_name = "NAME")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    profiles: Vec<String>,
    #[arg(skip)]
    #[serde(default)]
    directory: PathBuf,
}

/// Arguments of `compose up`.
#[derive(Debug, Args)]
pub struct Up {
    /// Change only these services, and those that they depend on [default: all]
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    #[command(flatten)]
    files: Files,
    /// Show what would change without deploying it
    #[arg(long)]
    dry_run: bool,
    /// Accepted for compatibility with `docker compose up -d`
    #[arg(short, long, hide = true)]
    detach: bool,
    /// Accepted for compatibility; changed services are always built
    #[arg(long, hide = true)]
    build: bool,
    #[command(flatten)]
    wait: Wait,
}

/// Arguments of `compose pull`.
#[derive(Debug, Args)]
pub struct Pull {
    /// The services [default: all that have an image]
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    #[command(flatten)]
    files: Files,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    wait: Wait,
}

/// Arguments of `compose down`.
#[derive(Debug, Args)]
pub struct Down {
    #[command(flatten)]
    files: Files,
    /// Also empty all volumes; `onward app restore PROJECT --undo` brings the data back
    #[arg(short = 'v', long)]
    volumes: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

/// Arguments of `compose logs`.
#[derive(Debug, Args)]
pub struct Logs {
    /// The service [default: all]
    service: Option<String>,
    /// The name of the group [default: `name` in compose.yaml, or the name of its directory]
    #[arg(long = "project-name", value_name = "NAME")]
    name: Option<String>,
    #[command(flatten)]
    options: LogOptions,
}

impl Files {
    fn options(&self, base: &Path) -> Options {
        let variables = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
        Options {
            directory: base.join(&self.directory),
            files: self.files.clone(),
            env_files: self.env_files.clone(),
            profiles: self.profiles.clone(),
            name: self.name.clone(),
            variables: variables.collect(),
            ..Options::default()
        }
    }

    pub(crate) fn read(&self, base: &Path) -> Result<Project> {
        onward_compose::convert(&self.options(base)).map_err(|errors| Failure::usage(errors.to_string()))
    }

    fn read_for(&self, deployed: Deployed) -> Result<Project> {
        let options = Options {
            deployed,
            ..self.options(Path::new("."))
        };
        onward_compose::convert(&options).map_err(|errors| Failure::usage(errors.to_string()))
    }

    fn project_name(&self) -> Result<String> {
        onward_compose::project_name(&self.options(Path::new(".")))
            .map_err(|errors| Failure::usage(errors.to_string()))
    }

    async fn group(&self, session: &Session<'_>) -> Result<App> {
        let name = self.project_name()?;
        let group = session.client.app_get(&name).await?.value;
        if group.spec.services.is_empty() {
            return Err(Failure::Refused(format!("app `{name}` is not a Compose project")));
        }
        Ok(group)
    }
}

fn warn(session: &mut Session<'_>, project: &Project) {
    for warning in &project.warnings {
        session.output.message(&format!("warning: {warning}"));
    }
}

/// The apps of a group's services.
pub(super) async fn services(session: &Session<'_>, group: &App) -> Result<Vec<App>> {
    let mut services = Vec::new();
    for name in &group.children {
        match session.client.app_get(name).await {
            Err(error) if error.is_not_found() => {}
            found => services.push(found?.value),
        }
    }
    Ok(services)
}

/// The name of a service in its group.
pub(super) fn service_name(app: &App) -> &str {
    app.spec.service.as_ref().map_or(&app.name, |it| &it.name)
}

async fn deployed(session: &Session<'_>, name: &str) -> Result<Deployed> {
    let group = match session.client.app_get(name).await {
        Err(error) if error.is_not_found() => return Ok(Deployed::default()),
        found => found?.value,
    };
    let mut apps = services(session, &group).await?;
    apps.retain(|app| !app.deleting && group.spec.services.contains(service_name(app)));
    let services = apps.iter().filter_map(|app| app.spec.service.as_ref());
    let mounts = apps
        .iter()
        .flat_map(|app| &app.spec.container)
        .flat_map(|it| it.mounts.values());
    let archives = mounts.filter_map(|mount| Some(mount.archive.as_ref()?.rsplit_once('@')?.0.to_owned()));
    Ok(Deployed {
        has_former_lifecycle: services.clone().any(|it| it.restart.is_none()),
        services: services.map(|it| it.name.clone()).collect(),
        archives: archives.collect(),
        volume_names: group.spec.volume_names,
        is_on_former_release: false,
    })
}

async fn ps(session: &mut Session<'_>, files: Files) -> Result {
    let services = services(session, &files.group(session).await?).await?;
    let mut table = Table::new(&["SERVICE", "APP", "STATE", "URL"], &[]);
    for app in &services {
        let addresses = session.client.app_addresses(&app.name).await?.value;
        table.push(vec![
            Cell::from(service_name(app)),
            Cell::from(&app.name),
            Cell::from(if !app.running && app.serving.live > 0 {
                "stopping".to_owned()
            } else {
                app.condition().0
            }),
            Cell::maybe(urls(addresses).first()),
        ]);
    }
    session.output.show(&json!({"items": services}), |_| table)
}

fn unknown_service(group: &App, service: &str) -> Failure {
    let known = Vec::from_iter(group.spec.services.iter().map(String::as_str)).join(", ");
    Failure::Refused(format!(
        "project `{}` has no service `{service}`; it has {known}",
        group.name
    ))
}

async fn pull(session: &mut Session<'_>, arguments: Pull) -> Result {
    let group = arguments.files.group(session).await?;
    let named = &arguments.services;
    if let Some(unknown) = named.iter().find(|it| !group.spec.services.contains(*it)) {
        return Err(unknown_service(&group, unknown));
    }
    let mut apps = services(session, &group).await?;
    apps.retain(|app| {
        app.running
            && app.spec.image.is_some()
            && (named.is_empty() || named.iter().any(|it| it == service_name(app)))
    });
    if apps.is_empty() {
        return Err(Failure::Refused(
            "nothing to pull: these services are stopped, or are built from source; run `onward compose up`"
                .to_owned(),
        ));
    }
    let names = Vec::from_iter(apps.iter().map(service_name)).join(", ");
    session.output.confirm(
        &format!("restart {names} with the latest image of each tag"),
        arguments.yes,
    )?;
    // In one revision, the services keep their order, and one rollback of the project undoes the pull.
    let deploy = |app: &App| {
        wire::Command::AppDeploy(AppDeploy {
            app: app.name.clone(),
            reference: None,
        })
    };
    let done = session
        .client
        .batch(&Batch {
            commands: apps.iter().map(deploy).collect(),
        })
        .await?;
    for (app, result) in apps.iter().zip(&done.value.results) {
        let rollout = result["rollout"].as_u64();
        let rollout =
            rollout.ok_or_else(|| Failure::Refused("the server did not report a rollout".to_owned()))?;
        let queued = Stamped {
            value: Queued { rollout },
            revision: done.revision,
            age_ms: None,
        };
        follow(session, &app.name, queued, &arguments.wait).await?;
    }
    Ok(())
}

async fn show_logs(
    session: &mut Session<'_>,
    Logs {
        service,
        name,
        options,
    }: Logs,
) -> Result {
    let files = Files {
        name,
        ..Files::default()
    };
    let group = files.group(session).await?;
    let Some(service) = service else {
        return logs::run_for(session, group.name, options).await;
    };
    let mut all = services(session, &group).await?.into_iter();
    let Some(app) = all.find(|it| service_name(it) == service) else {
        return Err(unknown_service(&group, &service));
    };
    logs::run_for(session, app.name, options).await
}

/// Translates a project for this cluster, and plans its deploy.
async fn plan(
    session: &Session<'_>,
    Up { files, services, .. }: &Up,
) -> Result<(Project, Manifest, Stamped<GroupPlan>)> {
    let mut deployed = deployed(session, &files.project_name()?).await?;
    loop {
        let mut project = files.read_for(deployed.clone())?;
        if !services.is_empty() {
            project.select(services, &deployed).map_err(Failure::usage)?;
        }
        let manifest = Manifest {
            objects: [&project.apps[..], &project.secrets].concat(),
            expect_revision: None,
        };
        let planned = session.client.group_plan(&manifest).await;
        // A server of 0.3.0 does not know the newer fields, and an upgraded one refuses them below feature level 13.
        let is_refused = planned.as_ref().is_ok_and(|it| it.value.plan.refused.is_some()) || planned.is_err();
        if is_refused && !deployed.is_on_former_release && super::is_below_level_13(session).await {
            deployed.is_on_former_release = true;
            continue;
        }
        return Ok((project, manifest, planned?));
    }
}

pub(crate) async fn upload(session: &mut Session<'_>, archives: &[Archive]) -> Result {
    for archive in archives {
        put(session, &archive.name, &archive.file, None).await?;
    }
    Ok(())
}

#[allow(clippy::unused_async)] // all commands are async
async fn convert(session: &mut Session<'_>, mut files: Files) -> Result {
    let project = files.read(Path::new("."))?;
    warn(session, &project);
    let Project { name, mut apps, .. } = project;
    files.name = Some(name);
    files.directory = std::env::current_dir()?;
    let mut inputs = serde_json::to_value(files).map_err(std::io::Error::from)?;
    inputs["kind"] = json!("compose_inputs");
    apps.push(inputs);
    if session.output.json() {
        return session.output.show(&apps, |_| String::new());
    }
    let documents = apps.iter().map(yaml).collect::<Result<Vec<_>>>()?;
    session.output.bytes(documents.join("---\n").as_bytes())
}

fn describe(planned: &GroupPlan, group: &str, color: bool) -> String {
    let mut plan = planned.plan.clone();
    // The source of a group is only a checksum of its services.
    plan.steps[0].fields.retain(|it| it.field != "spec.source.ref");
    let mut text = diff::steps(&plan, color);
    for app in &planned.stopped {
        text += &format!("- app {app} is no longer in the project; it is stopped, and its data is kept\n");
    }
    let deployed = Vec::from_iter(
        plan.steps[1..]
            .iter()
            .filter(|it| it.needs_deploy)
            .map(|it| it.name.as_str()),
    );
    if !deployed.is_empty() {
        text += &format!("to deploy: {}\n", deployed.join(", "));
    } else if !plan.steps[0].needs_deploy {
        text += &format!("{group}: all services are up to date\n");
    }
    text
}

async fn up(session: &mut Session<'_>, arguments: Up) -> Result {
    let (project, mut manifest, planned) = plan(session, &arguments).await?;
    warn(session, &project);
    if let Some(problem) = &planned.value.plan.refused {
        return Err(Failure::Refused(without_batch(&problem.detail).to_owned()));
    }
    if arguments.dry_run || !session.output.structured() {
        let color = session.output.color();
        session
            .output
            .show(&planned, |it| describe(&it.value, &project.name, color))?;
    }
    if arguments.dry_run {
        return Ok(());
    }
    upload(session, &project.archives).await?;
    manifest.expect_revision = Some(planned.revision);
    let done = session.client.group_deploy(&manifest).await?;
    let Some(rollout) = done.value.rollout else {
        return session.output.show(&done, |_| String::new());
    };
    let queued = Stamped {
        value: Queued { rollout },
        revision: done.revision,
        age_ms: None,
    };
    let changed = done
        .value
        .plan
        .steps
        .iter()
        .filter(|it| it.kind == "secret" && it.action == Action::Update);
    let changed = Vec::from_iter(changed.map(|it| it.name.as_str())).join(", ");
    let result = follow(session, &project.name, queued, &arguments.wait).await;
    if result.is_err() && !changed.is_empty() {
        session.output.message(&format!("warning: a rollback does not undo the change to {changed}, and each service gets the new value when it restarts. To keep them consistent, correct the files and run `onward compose up` again"));
    }
    result
}

async fn down(session: &mut Session<'_>, Down { files, volumes, yes }: Down) -> Result {
    let group = files.group(session).await?;
    let name = group.name.clone();
    let services = count(group.children.len() as u64, "service");
    let data = if volumes { ", and empty all volumes" } else { "" };
    session.output.confirm(
        &format!(
            "remove {services} of {name}, with their releases and what `onward app set` added to them{data}"
        ),
        yes,
    )?;
    let named = |name| AppName {
        name,
        expect_revision: None,
    };
    let mut commands = vec![wire::Command::AppStop(named(group.name))];
    commands.extend(
        group
            .children
            .into_iter()
            .map(named)
            .map(wire::Command::AppDelete),
    );
    let done = session.client.batch(&Batch { commands }).await?;
    let began = Instant::now();
    while let Some(left) = session.client.app_get(&name).await?.value.children.first() {
        if began.elapsed() > STOP_TIMEOUT {
            return Err(Failure::Unknown(format!(
                "app `{left}` has not stopped yet; see `onward app get {left}`"
            )));
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    if volumes && group.data.is_some() {
        super::volumes::empty_all(session, &name).await?;
        return session.output.done(&done, |_| {
            format!(
                "{name}: removed {services} and emptied the volumes; the data stays on its node as a copy. Return to it with \
                 `onward app restore {name} --undo`, or delete it with `onward app data delete`"
            )
        });
    }
    session.output.done(&done, |_| {
        format!("{name}: removed {services}; app `{name}` keeps their data and backups for the next deploy")
    })
}
