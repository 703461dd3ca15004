//! Declares a group with its services, as `onward compose up` and a push of a Compose file do.

use super::routes::{check_stale, shown};
use super::{Draft, Manifest, draft, prepare, tried};
use crate::convert::ConvertFrom;
use crate::deployments::apps::repository_manifest;
use crate::server::access::Kind;
use crate::server::answer::{Done, ReadResult};
use crate::server::app::App;
use crate::server::names::stored_name;
use crate::server::problem::{self, Problem};
use crate::server::request::{Call, Fresh};
use crate::wire::Invalid;
use crate::wire::latest::apps::Spec;
use crate::wire::manifest::GroupPlan;
use onward_compose::Deployed;
use onward_statemachine::deployments::apps::{self, EnvValue, Name, SourceId};
use onward_statemachine::deployments::instances::groups::Member;
use onward_statemachine::deployments::instances::{self, Code, Step};
use onward_statemachine::deployments::{data, pushes, releases};
use onward_statemachine::teams::{self, Owned};
use onward_statemachine::{Command, Fault, Outcome, View, files, system};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// Merges the apps of a manifest into their declarations, as a push does with `onward.yaml`. A pushed group
/// is already merged with that file.
async fn merged(
    app: &App,
    mut objects: Vec<Value>,
    is_pushed: bool,
) -> Result<(Name, ReadResult<Draft>), Problem> {
    let secrets = prepare(app, &mut objects).await?;
    let group = objects
        .first()
        .filter(|first| first["spec"]["services"].is_array())
        .and_then(|first| first["name"].as_str());
    let group = Name(
        group
            .ok_or_else(|| Invalid::new("objects[0]", "expected an app with `services`"))?
            .to_owned(),
    );
    let dropped = dropped_with_auth(app, &group, &objects).await?;
    let (mut files, mut warnings) = (BTreeMap::new(), Vec::new());
    for object in objects.iter_mut().skip(usize::from(is_pushed)) {
        let (Some(name), Some(file)) = (object["name"].as_str(), object["spec"].as_object()) else {
            return Err(Invalid::new("objects", "expected apps and secrets").into());
        };
        let name = Name(name.to_owned());
        let stored = app
            .read(Fresh::default(), |view| {
                Ok(apps::get(view, &name)?.filter(|_| view.may_read(Kind::App, name.0.as_bytes())))
            })
            .await?
            .value;
        if let Some((known, former)) = &dropped
            && !known.contains(&name)
            && !file.contains_key("auth")
            && !declares_access(file)
            && file.get("protocol").is_some_and(|protocol| protocol == "http")
        {
            let reason = format!(
                "the new service `{name}` has no sign-in rules or restrictions, but may replace `{former}`, which has; set \
                 `auth` or `ingress` in its `x-onward`, or `auth: {{}}` to make it public"
            );
            return Err(Invalid::new("auth", reason).into());
        }
        files.insert(name.clone(), object["spec"].to_string());
        if let Some(row) = stored {
            if row.spec.is_group() && row.spec.source.pushed_to().is_some() {
                return Err(Invalid::new(
                    "name",
                    format!(
                        "group `{name}` is deployed with `git push`; push the change, or choose another name"
                    ),
                )
                .into());
            }
            let (spec, overridden) = repository_manifest::merge_generated(&row.spec, file);
            repository_manifest::check_generated_ports(&row.spec, file, &spec)
                .map_err(|reason| Invalid::new("ports", format!("{name}: {reason}")))?;
            warnings.extend(overridden.iter().map(|it| format!("{name}: {it}")));
            object["spec"] = spec;
        }
    }
    let manifest = Manifest::read(objects)?;
    let mut seen = shown(
        app,
        app.read(Fresh::default(), |view| draft(view, &manifest)).await?,
    )?;
    for command in &mut seen.value.commands {
        if let Command::Apps(apps::Command::Set { name, spec, .. }) = command {
            spec.repository_manifest = files.remove(name);
        }
    }
    seen.value.add_secrets(secrets);
    seen.value.plan.warnings.extend(warnings);
    Ok((group, seen))
}

/// Whether the ingress rules of a service say who may get in.
fn declares_access(file: &serde_json::Map<String, Value>) -> bool {
    let mut rules = file
        .get("ingress")
        .and_then(Value::as_object)
        .into_iter()
        .flatten();
    rules.any(|(_, rule)| !rule["allow_from"].is_null() || !rule["basic_auth"].is_null())
}

/// The services that a group has had, and one with sign-in rules that `objects` lack. It may have been renamed, and its data stays
/// with the group, also after `onward compose down`.
async fn dropped_with_auth(
    app: &App,
    group: &Name,
    objects: &[Value],
) -> Result<Option<(BTreeSet<Name>, Name)>, Problem> {
    let found = app.read(Fresh::default(), |view| {
        if !view.may_read(Kind::App, group.0.as_bytes()) {
            return Ok(None);
        }
        let row = apps::get(view, group)?;
        let mut have_rules = apps::deleted_services(view, group)?;
        for Member { app, row: own, .. } in Member::all(view, group)? {
            let has_rules = !own.spec.auth.is_empty() || own.spec.is_restricted();
            if has_rules || row.as_ref().is_some_and(|row| row.spec.lists(&own.spec)) {
                have_rules.insert(app, has_rules);
            }
        }
        let is_dropped = |app: &Name| objects.iter().all(|object| object["name"] != app.0);
        let dropped = have_rules
            .iter()
            .find(|(app, has_rules)| **has_rules && is_dropped(app));
        Ok(dropped.map(|(app, _)| (have_rules.keys().cloned().collect(), app.clone())))
    });
    Ok(found.await?.value)
}

/// The plan for a group, and the commands that declare and deploy it. There are none if it already runs as declared.
pub(super) async fn plan(
    app: &App,
    manifest: crate::wire::manifest::Manifest,
) -> Result<ReadResult<(GroupPlan, Vec<Command>)>, Problem> {
    let (group, seen) = merged(app, manifest.objects, false).await?;
    check_stale(&seen.value, manifest.expect_revision)?;
    let Draft {
        plan, mut commands, ..
    } = seen.value;
    let mut result = GroupPlan {
        plan,
        ..GroupPlan::default()
    };
    let is_changed = !commands.is_empty();
    commands.push(Command::Apps(apps::Command::Start {
        name: group.clone(),
        expect: None,
    }));
    app.check(&Command::Batch(commands.clone()))?;
    app.read(Fresh::default(), |view| {
        let (then, outcome) = tried(view, Command::Batch(commands.clone()))?;
        if let Outcome::Refused { refusal, .. } = outcome {
            result.plan.refused = Some(*problem::refused(seen.revision, &refusal).0);
        } else if let Some(reference) = review(view, &then, &group, &mut result)? {
            commands.push(Command::Instances(instances::Command::Deploy {
                app: group,
                reference: Some(reference),
            }));
        } else if !is_changed {
            commands.clear();
        }
        Ok((result, commands))
    })
    .await
}

/// Adds to a plan what a deploy does to each service. Returns the ref to deploy, if the group needs a deploy.
fn review(
    now: &dyn View,
    then: &dyn View,
    group: &Name,
    result: &mut GroupPlan,
) -> Result<Option<String>, Fault> {
    let Some(row) = apps::get(then, group)? else {
        return Ok(None);
    };
    let last = instances::rollouts(then, group, None, 1)?.items.pop();
    let mut is_due =
        last.is_none_or(|(_, it)| it.step != Step::Done) || instances::needs_deploy(then, group, &row.spec)?;
    let volumes = |members: &[Member]| {
        let mounts = members.iter().filter(|it| it.row.running).flat_map(|it| {
            it.row
                .spec
                .container
                .options
                .mounts
                .clone()
                .into_iter()
                .map(|(path, mount)| ((it.app.clone(), path), mount.volume))
        });
        BTreeMap::from_iter(mounts)
    };
    let members = Member::all(then, group)?;
    let mounted = volumes(&members);
    for ((app, path), volume) in volumes(&Member::all(now, group)?) {
        if let Some(name) = &volume
            && mounted.values().all(|other| *other != volume)
        {
            result.plan.warnings.push(format!(
                "{app}: {path} no longer has volume `{name}`; its files are kept until you mount it again"
            ));
        }
    }
    for member in members {
        if let Some(step) = result
            .plan
            .steps
            .iter_mut()
            .find(|it| it.kind == "app" && it.name == member.app.0)
        {
            step.needs_deploy = member.is_outdated(then)?;
            is_due |= step.needs_deploy || member.is_down() || member.rollout.is_some();
        } else if member.row.running && !row.spec.lists(&member.row.spec) {
            result.stopped.push(member.app.0);
        }
    }
    if let Some(step) = result
        .plan
        .steps
        .iter_mut()
        .find(|it| it.kind == "app" && it.name == group.0)
    {
        step.needs_deploy = is_due;
    }
    Ok(is_due.then(|| row.spec.source.reference().to_owned()))
}

fn deployed(view: &dyn View, group: &Name, stored: &apps::Spec) -> Result<Deployed, Fault> {
    let members = apps::members(view, group)?.into_iter();
    let members = Vec::from_iter(members.filter(|(_, row)| stored.lists(&row.spec) && !row.deleting));
    let mut services = members.iter().filter_map(|(_, row)| row.spec.service.as_ref());
    Ok(Deployed {
        archives: members
            .iter()
            .flat_map(|(_, row)| row.spec.archives())
            .map(str::to_owned)
            .collect(),
        has_former_lifecycle: services.any(|it| it.lifecycle.restart.is_none()),
        services: stored.services.clone(),
        volume_names: stored.volume_names.clone(),
        is_on_former_release: system::gate(view)?.feature_level < data::SAFEGUARDS_FEATURE_LEVEL,
    })
}

/// The commit that a command deploys.
#[derive(Clone, Copy)]
enum Commit<'a> {
    Serving,
    /// Of the declared ref, unless that was rolled back.
    Newest,
    Named(&'a str),
}

fn deployed_commit(command: &Command) -> Option<(&Name, Commit<'_>)> {
    match command {
        Command::Instances(
            instances::Command::Deploy { app, reference }
            | instances::Command::Release {
                app,
                code: Code::Anew { reference },
            },
        ) => Some((app, reference.as_deref().map_or(Commit::Newest, Commit::Named))),
        Command::Instances(instances::Command::Release { app, .. }) => Some((app, Commit::Serving)),
        _ => None,
    }
}

/// Brings the services up to date if a command deploys a pushed project.
pub(crate) async fn before_deploy(app: &App, call: &Call, command: &Command) -> Result<(), Problem> {
    match deployed_commit(command) {
        Some((group, commit)) if is_pushed(app, group) => declare_again(app, call, group, commit).await,
        _ => Ok(()),
    }
}

/// Changes an app and deploys it. That is one revision, unless the services of a pushed project must be declared in between.
pub(crate) async fn set_and_deploy(
    app: &App,
    call: Call,
    set: Command,
    deploy: Command,
) -> Result<Done, Problem> {
    if !deployed_commit(&deploy).is_some_and(|(group, _)| is_pushed(app, group)) {
        return app.propose_together(call, vec![set, deploy]).await;
    }
    app.propose(without_id(&call), set).await?;
    before_deploy(app, &call, &deploy).await?;
    app.propose_together(call, vec![deploy]).await
}

/// Proposes a command. If that rolls back a pushed project, the same revision restores the project's passwords.
pub(crate) async fn propose_with_secrets(app: &App, call: Call, command: Command) -> Result<Done, Problem> {
    let mut commands = restored_secrets(app, &command).await?;
    // A retry may find nothing left to restore, and must still be recognized as the same request.
    if !is_rollback_of_pushed(app, &command) {
        return app.propose(call, command).await;
    }
    commands.push(command);
    app.propose_together(call, commands).await
}

pub(crate) fn is_rollback_of_pushed(app: &App, command: &Command) -> bool {
    matches!(command, Command::Instances(instances::Command::Rollback { app: group, .. }) if is_pushed(app, group))
}

/// The services of a pushed project get its passwords from secrets, which are not part of a release. These commands return them to
/// what the commit and the variables of a rollback's target yield.
pub(crate) async fn restored_secrets(app: &App, command: &Command) -> Result<Vec<Command>, Problem> {
    let Command::Instances(instances::Command::Rollback { app: group, .. }) = command else {
        return Ok(Vec::new());
    };
    if !is_pushed(app, group) {
        return Ok(Vec::new());
    }
    let target = app.read(Fresh::default(), |view| {
        let (then, outcome) = tried(view, command.clone())?;
        let last = instances::rollouts(&then, group, None, 1)?.items.pop();
        let number = last
            .and_then(|(_, it)| it.release)
            .filter(|_| matches!(outcome, Outcome::Accepted { .. }));
        number.map_or(Ok(None), |number| releases::get(view, group, number))
    });
    let Some(release) = target.await?.value else {
        return Ok(Vec::new());
    };
    let checkout = app.git.check_out(group, &release.commit).await?;
    let project = translate(app, (group, &release.spec), checkout.path().join("tree")).await;
    let project = project.map_err(|why| Invalid::new("compose", why))?;
    Ok(prepare(app, &mut [project.apps, project.secrets].concat())
        .await?
        .commands)
}

/// For a command that precedes the one that a request's ID stands for.
fn without_id(call: &Call) -> Call {
    Call {
        command_id: None,
        actor: call.actor.clone(),
    }
}

/// Declares the services of a pushed project again, with the group's present variables.
async fn declare_again(app: &App, call: &Call, group: &Name, commit: Commit<'_>) -> Result<(), Problem> {
    let due = app.read(Fresh::default(), |view| {
        let Some(apps::App { spec, .. }) = apps::get(view, group)? else {
            return Ok(None);
        };
        let serving = instances::serving(view, group)?.and_then(|it| it.release);
        let Some(release) = serving.map_or(Ok(None), |number| releases::get(view, group, number))? else {
            return Ok(None);
        };
        let refs = pushes::repository(view, group)?.refs;
        let resolve = |name: &str| {
            let mut candidates = [pushes::BRANCHES, "refs/tags/", ""].into_iter();
            let found = candidates.find_map(|prefix| refs.get(&format!("{prefix}{name}")).cloned());
            found.or_else(|| SourceId::parse(name))
        };
        let rolled_back = instances::rolled_back(view, group)?;
        let commit = match commit {
            Commit::Serving => None,
            Commit::Newest => resolve(spec.source.reference()).filter(|it| !rolled_back.contains(it)),
            Commit::Named(name) => resolve(name),
        };
        Ok(Some((spec, commit.unwrap_or(release.commit))))
    });
    let Some((spec, commit)) = due.await?.value else {
        return Ok(());
    };
    let checkout = app.git.check_out(group, &commit).await?;
    let declared = declare_pushed(
        app,
        without_id(call),
        (group, &spec),
        checkout.path().join("tree"),
    )
    .await;
    declared
        .map(drop)
        .map_err(|why| Invalid::new("compose", why).into())
}

/// Whether an app is a group whose services come from a pushed Compose project.
fn is_pushed(app: &App, group: &Name) -> bool {
    let spec = app
        .dependencies
        .reader
        .read(|view| apps::get(view, group))
        .map(|row| row.spec);
    spec.is_some_and(|it| it.is_group() && it.detect && it.source.pushed_to().as_ref() == Some(group))
}

/// Translates a pushed Compose project. The group's variables are the project's.
async fn translate(
    app: &App,
    (group, stored): (&Name, &apps::Spec),
    checkout: PathBuf,
) -> Result<onward_compose::Project, String> {
    let team = app.dependencies.reader.read(|view| teams::team_of(view, group));
    let directory = PathBuf::from(stored.directory.clone().unwrap_or_default());
    let mut options = onward_compose::Options {
        directory: checkout,
        is_confined: true,
        files: stored.compose.iter().map(|file| directory.join(file)).collect(),
        name: Some(teams::short_name(&team, &group.0).unwrap_or(&group.0).to_owned()),
        deployed: app.dependencies.reader.read(|view| deployed(view, group, stored)),
        ..Default::default()
    };
    // An administrator's names are not resolved within the team.
    if options
        .name
        .as_ref()
        .is_some_and(|name| app.stored_app(name) != group.0)
    {
        options.name = Some(group.0.clone());
    }
    for (name, value) in stored.env.clone() {
        match value {
            EnvValue::Plain(text) => options.variables.insert(name, text),
            EnvValue::Secret(secret) => options.secret_variables.insert(name, secret),
        };
    }
    let converted = tokio::task::spawn_blocking(move || onward_compose::convert(&options)).await;
    converted
        .map_err(|error| error.to_string())?
        .map_err(|errors| errors.to_string())
}

/// Declares the services of a pushed Compose project, and returns its warnings.
pub(crate) async fn declare_pushed(
    app: &App,
    call: Call,
    (group, stored): (&Name, &apps::Spec),
    checkout: PathBuf,
) -> Result<Vec<String>, String> {
    let mut project = translate(app, (group, stored), checkout).await?;
    let mut spec = json!(Spec {
        previews: None,
        ..Spec::convert_from(stored.clone())
    });
    for (field, value) in project.apps[0]["spec"].as_object().into_iter().flatten() {
        match (field.as_str(), value.as_object()) {
            ("source", _) => {}
            ("secrets", Some(secrets)) => secrets
                .iter()
                .for_each(|(variable, name)| spec[field][variable] = name.clone()),
            _ => spec[field] = value.clone(),
        }
    }
    project.apps[0]["spec"] = spec;
    let (_, seen) = merged(app, [project.apps, project.secrets].concat(), true)
        .await
        .map_err(|problem| problem.0.detail)?;
    let Draft {
        plan, mut commands, ..
    } = seen.value;

    let store = app
        .dependencies
        .files
        .as_ref()
        .ok_or("this server has no file store")?;
    for archive in &project.archives {
        let (digest, size) = store
            .add(&archive.file)
            .await
            .map_err(|error| error.to_string())?;
        let name = stored_name(&app.session, Owned::File, &archive.name);
        commands.insert(
            0,
            Command::Files(files::Command::Put {
                name,
                digest,
                size,
                expect: None,
                quota: store.quota(),
            }),
        );
    }
    app.propose_together(call, commands)
        .await
        .map_err(|problem| problem.0.detail)?;
    Ok(project
        .warnings
        .iter()
        .map(ToString::to_string)
        .chain(plan.warnings)
        .collect())
}
