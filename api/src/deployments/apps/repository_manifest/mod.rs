//! Configures an app from the files in its source, before a deploy: `onward.yaml`, and for a new app `app.json`.

mod changes;
mod generate;
mod merge;
mod routes;

pub(crate) use merge::{check_generated_ports, merge_generated, owned_fields};
pub(crate) use routes::routes;

use crate::deployments::missing;
use crate::server::app::App;
use crate::server::problem::{CONTENT_INVALID, Problem};
use crate::server::request::{Call, Fresh};
use merge::{Merge, Names};
use onward_node::SourceFiles;
use onward_runner_detect::AppJson;
use onward_servers_git::Applied;
use onward_statemachine::deployments::apps::{self, AuthMode, Name, SourceId, Spec};
use onward_statemachine::deployments::{addons, instances};
use onward_statemachine::{Actor, Command, Fault, Revision, View, access, teams};

const MANIFEST: &str = "onward.yaml";
/// Heroku generates as many digits.
const APP_JSON_SECRET_DIGITS: u8 = 64;

pub(crate) enum Error {
    /// Why `onward.yaml` cannot be applied.
    File(String),
    Other(Problem),
}

impl From<Problem> for Error {
    fn from(problem: Problem) -> Self {
        Error::Other(problem)
    }
}

impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        match error {
            Error::File(why) => CONTENT_INVALID.because(format!("{MANIFEST}: {why}")),
            Error::Other(problem) => problem,
        }
    }
}

/// Who can have written the files.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Author {
    Caller,
    /// Anybody who may commit to a repository on another server. They get only the permissions of a token for the app.
    Upstream,
}

/// Adds to `applied` what has changed. The caller's permissions apply.
pub(crate) async fn apply(
    app: &App,
    actor: &Actor,
    name: &Name,
    (files, author): (SourceFiles, Author),
    applied: &mut Applied,
) -> Result<(), Error> {
    let messages = &mut applied.messages;
    if files.has_misnamed_manifest {
        messages.push(format!("warning: onward.yml is ignored; rename it to {MANIFEST}"));
    }
    let team = app.dependencies.reader.read(|view| teams::team_of(view, name));
    let merge_into = |stored: &Spec| {
        let names = Names {
            app: name,
            team: &team,
            resolve: &|spec| app.resolve_spec(name, spec),
        };
        merge::merge(&names, stored, files.manifest.as_deref()).map_err(Error::File)
    };

    // What comes before the merge outlasts a rejected push, whose release command may have used it.
    let mut row = stored(app, name).await?;
    let Merge {
        spec, mut generate, ..
    } = merge_into(&row.spec)?;
    check_author(app, name, author, &row.spec, &spec)?;
    let is_new = app
        .dependencies
        .reader
        .read(|view| instances::rollouts(view, name, None, 1))
        .items
        .is_empty();
    if let Some(app_json) = files.app_json.as_deref().and_then(AppJson::parse)
        && is_new
    {
        let mut needs = app_json.addons;
        needs.retain(|kind| {
            app.dependencies
                .reader
                .read(|view| lacks_addon(view, name, &spec, kind))
        });
        if !needs.is_empty() {
            messages.push(format!("{name}: app.json needs the add-ons {}", needs.join(", ")));
            row.spec.needs.extend(needs.into_iter().map(str::to_owned));
            set(app, actor, name, row.spec, row.modified).await?;
            row = stored(app, name).await?;
        }
        for variable in app_json.generated {
            generate.entry(variable).or_insert(APP_JSON_SECRET_DIGITS);
        }
    }
    generate.retain(|variable, _| !spec.env.contains_key(variable));
    if !generate.is_empty() {
        messages.extend(generate::add_variables(app, name, row, &generate).await?);
        row = stored(app, name).await?;
    }

    let Merge { spec, warnings, .. } = merge_into(&row.spec)?;
    messages.extend(warnings.iter().map(|it| format!("warning: {MANIFEST}: {it}")));
    let mut before = row.spec;
    before.approved_hosts.clone_from(&spec.approved_hosts);
    if spec == before {
        return Ok(());
    }
    check_author(app, name, author, &before, &spec)?;
    let changes = changes::changes(&before, &spec);
    let is_restricted = spec.is_restricted() || spec.auth.values().any(|it| it.mode == AuthMode::Hard);
    let revision = set(app, actor, name, spec, row.modified).await?;
    messages.push(format!("{name}: applied {MANIFEST}"));
    messages.extend(changes.iter().map(|it| format!("{name}:   {it}")));
    // Before the first release, a revert would protect nothing, and leave previews without the file's restrictions.
    let serving = app
        .dependencies
        .reader
        .read(|view| instances::serving(view, name));
    if is_restricted && serving.is_none_or(|it| it.release.is_none()) {
        return Ok(());
    }
    // A declaration without a manifest would keep the new one.
    before.repository_manifest.get_or_insert_with(|| "{}".to_owned());
    applied.undo = Some((before, revision));
    Ok(())
}

/// Applies the files at a ref of an app's repository on another server, by default at the declared one. Returns the commit to
/// deploy, unless the app does not read such files, or the deploy will skip the commit because it was rolled back.
pub(crate) async fn apply_upstream(
    app: &App,
    actor: &Actor,
    name: &Name,
    reference: Option<&str>,
    applied: &mut Applied,
) -> Result<Option<SourceId>, Problem> {
    let found = app.read(Fresh::default(), |view| {
        let row = apps::get(view, name)?.filter(|row| row.running && row.spec.fetches_manifest(name));
        row.map(|row| Ok((row.spec, instances::rolled_back(view, name)?)))
            .transpose()
    });
    let (Some((spec, rolled_back)), Some(upstreams)) = (found.await?.value, &app.dependencies.upstreams)
    else {
        return Ok(None);
    };
    let named = reference.unwrap_or(spec.source.reference());
    if apps::check_reference(named).is_err() {
        // The deploy is refused.
        return Ok(None);
    }
    let read = upstreams.read(name, &spec, named).await;
    let (commit, files) = read.map_err(Error::File)?;
    if reference.is_none() && rolled_back.contains(&commit) {
        return Ok(None);
    }
    apply(app, actor, name, (files, Author::Upstream), applied).await?;
    Ok(Some(commit))
}

/// [`apply_upstream`] for a command that deploys new code. The command then names the commit whose files were applied.
pub(crate) async fn before_deploy(app: &App, call: &Call, command: &mut Command) -> Result<(), Problem> {
    let Command::Instances(
        instances::Command::Deploy { app: name, reference }
        | instances::Command::Release {
            app: name,
            code: instances::Code::Anew { reference },
        },
    ) = command
    else {
        return Ok(());
    };
    let mut applied = Applied::default();
    if let Some(commit) = apply_upstream(app, &call.actor, name, reference.as_deref(), &mut applied).await? {
        *reference = Some(commit.to_string());
    }
    Ok(())
}

async fn stored(app: &App, name: &Name) -> Result<apps::App, Problem> {
    let found = app.read(Fresh::default(), |view| apps::get(view, name)).await?;
    Ok(found.or_else(|| missing(name))?.value)
}

fn set_command(name: &Name, spec: Spec, expect: Option<Revision>) -> Command {
    Command::Apps(apps::Command::Set {
        name: name.clone(),
        spec: Box::new(spec),
        expect,
    })
}

async fn set(
    app: &App,
    actor: &Actor,
    name: &Name,
    spec: Spec,
    expect: Revision,
) -> Result<Revision, Problem> {
    let call = Call {
        command_id: None,
        actor: actor.clone(),
    };
    Ok(app
        .propose(call, set_command(name, spec, Some(expect)))
        .await?
        .revision)
}

/// Whether an app has neither this kind of add-on, nor any other database in its place.
fn lacks_addon(view: &dyn View, name: &Name, spec: &Spec, kind: &str) -> Result<bool, Fault> {
    let variable = match kind {
        "redis" => "REDIS_URL",
        "mongodb" => "MONGODB_URI",
        _ => "DATABASE_URL",
    };
    Ok(spec.needs.is_empty()
        && !spec.env.contains_key(variable)
        && addons::used_by(view, name)?
            .iter()
            .all(|(id, ..)| id.kind != kind))
}

fn check_author(app: &App, name: &Name, author: Author, stored: &Spec, spec: &Spec) -> Result<(), Error> {
    let is_unchanged = changes::differences(stored, spec).is_empty();
    if author == Author::Caller || is_unchanged {
        return Ok(());
    }
    let excess = app.dependencies.reader.read(|view| {
        let grants = access::grants_for_app(view, name)?;
        let missing = access::missing(view, &grants, &set_command(name, spec.clone(), None))?;
        let host = apps::host_refusal(view, &grants, name, stored, spec)?;
        Ok(missing
            .map(|it| format!("it requires the permission `{it}`"))
            .or(host.map(|it| it.to_string())))
    });
    excess.map_or(Ok(()), |why| {
        Err(Error::File(
            format!("{why}; a file on another Git server may change only its own app, so first make this change with `onward app set {name}`"),
        ))
    })
}
