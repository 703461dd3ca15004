//! Commands that follow from others, in the same revision. An operation that spans two areas therefore does not depend on a
//! client that sends the second step.

use crate::Command;
use crate::core::{Fault, View};
use crate::deployments::apps::{self, Name};
use crate::deployments::{addons, data, instances, trash};
use crate::log::system;
use crate::recovery;

pub(crate) const FEATURE_LEVEL: u32 = 12;

/// The commands that run once `command` is accepted. `view` has the state before it. If a follow-up is refused, `command`
/// still stands.
pub(crate) fn of(view: &dyn View, command: &Command) -> Result<Vec<Command>, Fault> {
    if let Some(commands) = instances::groups::follow_ups(view, command)? {
        return Ok(commands);
    }
    let mut commands = of_area(view, command)?;
    commands.extend(instances::groups::record(view, command)?);
    Ok(commands)
}

fn of_area(view: &dyn View, command: &Command) -> Result<Vec<Command>, Fault> {
    match command {
        Command::Instances(instances::Command::Rollback { app, release }) if is_enabled(view)? => {
            let restored = instances::restored_configuration(view, app, *release)?;
            Ok(Vec::from_iter(restored.map(|spec| {
                Command::Apps(apps::Command::Set {
                    name: app.clone(),
                    spec: Box::new(spec),
                    expect: None,
                })
            })))
        }
        Command::Addons(addons::Command::Report {
            id,
            report: addons::Report::Ensured { .. },
            ..
        }) if addons::deploys_when_ready(view, id)? => pass_on_variables(view, id),
        Command::Addons(addons::Command::Share {
            app, access: Some(_), ..
        }) => release(view, app).map(Vec::from_iter),
        // The archive may have commits that the promoted member lacks. They stay recoverable in a period of their own.
        Command::Addons(addons::Command::Replication {
            id,
            command: addons::replication::Command::Promote { .. },
        }) => {
            let service = addons::get(view, id)?.and_then(|addon| addon.service);
            Ok(Vec::from_iter(
                service.map(|it| data::DirectoryCommand::CloseChain.on(&it.app)),
            ))
        }
        Command::Apps(_) | Command::Trash(_) => trash::follow_ups(view, command),
        Command::Operations(command) => crate::operations::site::follow_ups(view, command),
        Command::AppData(data::Command::GiveUp { app }) => end_stranded_replicas(view, app),
        Command::Recovery(recovery::Command::Cancel { id }) if id == recovery::TOKENS => {
            recovery::token_revocations(view)
        }
        Command::Teams(command) => Ok([
            crate::teams::follow_ups(view, command)?,
            trash::team_follow_ups(view, command)?,
        ]
        .concat()),
        _ => crate::machines::provisioning::follow_ups(view, command),
    }
}

pub(crate) fn is_enabled(view: &dyn View) -> Result<bool, Fault> {
    Ok(system::gate(view)?.feature_level >= FEATURE_LEVEL)
}

/// If the unreachable node with an app's data returned before its replicas were replaced, they would continue to write to the
/// directory that was given up. A lease ends a single instance, and Patroni a member of a database.
fn end_stranded_replicas(view: &dyn View, app: &Name) -> Result<Vec<Command>, Fault> {
    let Some(data) = data::get(view, app)?.filter(|it| it.waiting_since.is_some()) else {
        return Ok(Vec::new());
    };
    if system::gate(view)?.feature_level < data::SAFEGUARDS_FEATURE_LEVEL
        || addons::served_by(view, app)?.is_some()
        || apps::get(view, app)?.is_none_or(|row| row.spec.is_single())
    {
        return Ok(Vec::new());
    }
    let active = instances::serving(view, app)?
        .unwrap_or_default()
        .active
        .into_iter();
    let end = |it: instances::Active| {
        Command::Instances(instances::Command::ReportEnded {
            app: app.clone(),
            release: it.release,
            ordinal: it.ordinal,
            node: it.node,
            ending: instances::Ending::Stopped,
            reason: "its data was given up".to_owned(),
        })
    };
    Ok(active.filter(|it| it.node == data.node).map(end).collect())
}

/// Rolls out the apps that get the variables of an add-on. Whoever changes the add-on may have no other permission for them.
fn pass_on_variables(view: &dyn View, id: &addons::Id) -> Result<Vec<Command>, Fault> {
    let has_new_password = addons::rotation(view, id)?.requested.is_some();
    let roll_out = if has_new_password { restart } else { release };
    let mut commands = Vec::from_iter(roll_out(view, &id.app)?);
    for (app, _) in addons::shares_of(view, id)? {
        if addons::used_by(view, &app)?.iter().any(|(it, ..)| it == id) {
            commands.extend(roll_out(view, &app)?);
        }
    }
    Ok(commands)
}

/// Unlike a new release, a restart does not fail on a mistake in the configuration that is not deployed yet.
fn restart(view: &dyn View, app: &Name) -> Result<Option<Command>, Fault> {
    let serving = instances::serving(view, app)?.unwrap_or_default();
    match serving.active.first() {
        Some(active) if serving.rollout.is_none() => {
            Ok(Some(Command::Instances(instances::Command::Restart {
                app: app.clone(),
                replaces: Some(active.ordinal),
                reason: "an add-on has a new password".to_owned(),
            })))
        }
        _ => release(view, app),
    }
}

/// Rolls out the code that serves, if any does.
fn release(view: &dyn View, app: &Name) -> Result<Option<Command>, Fault> {
    let serving = instances::serving(view, app)?.and_then(|serving| serving.release);
    Ok(serving.map(|_| {
        Command::Instances(instances::Command::Release {
            app: app.clone(),
            code: instances::Code::Present,
        })
    }))
}
