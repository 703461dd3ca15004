//! The rollouts of groups. A group's rollout begins those of its services in the same revision, and ends after them.

use super::request::{last_change, rollback_target};
use super::{ATTEMPTS_MAX, Code, Command, Kind, Rollout, Serving, Step, is_complete, needs_deploy, query};
use crate::core::{Fault, View};
use crate::deployments::apps::{self, App, Name, Spec};
use crate::deployments::{builds, data, releases};
use crate::{Command as AnyCommand, secrets, system};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

/// The fields of a service's manifest that take effect without a deploy.
const LIVE_FIELDS: [&str; 12] = [
    "auth",
    "backup",
    "every_node",
    "hung_after_s",
    "ingress",
    "log_requests",
    "placement",
    "ports",
    "publish_at",
    "replicas",
    "route_options",
    "single",
];

/// The attempts of a service that exits while others start. With their backoff, they take about 25 minutes.
const EARLY_ATTEMPTS_MAX: u32 = 15;

/// Why a rollout in a group cannot continue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Obstacle {
    Waiting(Name),
    Failed {
        app: Name,
        reason: String,
    },
    /// The service with this name has no app, is stopped, or has not got its rollout.
    Missing(String),
}

impl Obstacle {
    /// `None` if waiting may help.
    pub fn failure(&self) -> Option<String> {
        match self {
            Obstacle::Waiting(_) => None,
            Obstacle::Failed { app, reason } => Some(format!("app `{app}` failed: {reason}")),
            Obstacle::Missing(service) => Some(format!(
                "service `{service}` is missing, stopped or not deployed; deploy its app to see why, or run `onward compose up`"
            )),
        }
    }
}

/// A service with its rollout.
pub struct Member {
    pub app: Name,
    pub row: App,
    pub serving: Serving,
    pub rollout: Option<Rollout>,
    is_complete: bool,
}

impl Member {
    pub fn all(view: &dyn View, group: &Name) -> Result<Vec<Member>, Fault> {
        let mut all = Vec::new();
        for (app, row) in apps::members(view, group)? {
            let serving = query::serving(view, &app)?.unwrap_or_default();
            let rollout = serving
                .rollout
                .map_or(Ok(None), |number| query::rollout(view, &app, number))?;
            all.push(Member {
                is_complete: is_complete(view, &app)?,
                app,
                row,
                serving,
                rollout,
            });
        }
        Ok(all)
    }

    /// Whether it should have a replica, but has none.
    pub fn is_down(&self) -> bool {
        self.row.running
            && self.row.spec.has_replicas()
            && self.serving.release.is_some()
            && self.serving.active.is_empty()
            && !self.is_complete
    }

    fn is_named_in(&self, names: &BTreeSet<String>) -> bool {
        self.row
            .spec
            .service
            .as_ref()
            .is_some_and(|it| names.contains(&it.name))
    }

    /// Whether its next replica has yet to make its first attempt.
    fn is_about_to_start(&self) -> bool {
        let is_early = |it: &Rollout| {
            it.failures == 0
                && matches!(
                    it.step,
                    Step::Queued | Step::Fetching | Step::Building | Step::Starting
                )
        };
        self.rollout.as_ref().map_or(self.is_down(), is_early)
    }

    /// A restart is retried forever. It counts as failed after as many attempts as a deploy has.
    pub fn restart_failure(&self) -> Option<Obstacle> {
        self.rollout
            .as_ref()
            .filter(|it| it.failures >= ATTEMPTS_MAX && it.kind.runs_again())
            .map(|it| self.failed(it))
    }

    fn failed(&self, rollout: &Rollout) -> Obstacle {
        Obstacle::Failed {
            app: self.app.clone(),
            reason: rollout.reason.clone().unwrap_or_default(),
        }
    }

    fn is_building(&self, view: &dyn View, with: &Rollout) -> Result<bool, Fault> {
        let Some(rollout) = self
            .rollout
            .as_ref()
            .filter(|it| it.created == with.created && it.release.is_none())
        else {
            return Ok(false);
        };
        let build = rollout
            .build
            .map_or(Ok(None), |number| builds::get(view, &self.app, number))?;
        Ok(!build.is_some_and(|it| matches!(it.state, builds::State::Succeeded { .. })))
    }

    fn release(&self, view: &dyn View) -> Result<Option<releases::Release>, Fault> {
        self.serving
            .release
            .map_or(Ok(None), |number| releases::get(view, &self.app, number))
    }

    /// Whether a deploy of its group would change it.
    pub fn is_outdated(&self, view: &dyn View) -> Result<bool, Fault> {
        let mut is_outdated = !self.row.running || needs_deploy(view, &self.app, &self.row.spec)?;
        if let Some(release) = self.release(view)? {
            for (_, name) in release.spec.secrets() {
                is_outdated |=
                    secrets::get(view, name)?.is_some_and(|secret| secret.modified > release.created);
            }
        }
        Ok(is_outdated)
    }
}

/// What the rollout of a group or of a service has to wait for before it starts anything.
pub fn obstacle(
    view: &dyn View,
    app: &Name,
    spec: &Spec,
    rollout: &Rollout,
) -> Result<Option<Obstacle>, Fault> {
    let needed = match &spec.service {
        Some(service) => &service.depends_on,
        None if spec.is_group() => &spec.services,
        None => return Ok(None),
    };
    let mut others = Member::all(view, spec.data_owner(app))?;
    others.retain(|member| member.app != *app);
    // A service that ran before must come back even if its dependencies do not.
    let is_strict =
        matches!(rollout.kind, Kind::Deploy { .. }) || (spec.is_group() && !rollout.kind.runs_again());
    if is_strict && let Some(failure) = first_failure(view, &others, rollout)? {
        return Ok(Some(failure));
    }
    if is_record(view, app, rollout)? {
        let is_changing = |it: &Member| it.rollout.as_ref().is_some_and(|it| !it.kind.runs_again());
        return Ok(others
            .into_iter()
            .find(is_changing)
            .map(|it| Obstacle::Waiting(it.app)));
    }
    let earlier = spec.service.iter().map(|it| &it.lifecycle.starts_after);
    for names in earlier {
        let is_awaited = |it: &&Member| it.is_named_in(names) && it.is_about_to_start();
        if let Some(member) = others.iter().find(is_awaited) {
            return Ok(Some(Obstacle::Waiting(member.app.clone())));
        }
    }
    let mut needed = Vec::from_iter(needed);
    let mut seen = BTreeSet::new();
    while let Some(name) = needed.pop() {
        if !seen.insert(name) {
            continue;
        }
        let is_named =
            |it: &&Member| it.row.running && it.row.spec.service.as_ref().is_some_and(|it| it.name == *name);
        let found = match others.iter().find(is_named) {
            None => Some(Obstacle::Missing(name.clone())),
            Some(member) => {
                // A one-off service does not run again in a restart, so it does not wait for its own dependencies.
                let one_off = member.row.spec.service.iter().filter(|it| it.is_one_off);
                needed.extend(one_off.flat_map(|it| &it.depends_on));
                let is_awaited = member
                    .rollout
                    .as_ref()
                    .is_some_and(|it| is_strict || it.created == rollout.created);
                if is_awaited || member.is_down() {
                    member
                        .restart_failure()
                        .or(Some(Obstacle::Waiting(member.app.clone())))
                } else {
                    (!is_deployed(view, (app, spec), rollout, member)?)
                        .then(|| Obstacle::Missing(name.clone()))
                }
            }
        };
        if found
            .as_ref()
            .is_some_and(|it| is_strict || matches!(it, Obstacle::Waiting(_)))
        {
            return Ok(found);
        }
    }
    for member in others {
        let is_stopping = !member.row.running && !member.serving.live.is_empty();
        if is_stopping || member.is_building(view, rollout)? {
            return Ok(Some(Obstacle::Waiting(member.app)));
        }
    }
    Ok(None)
}

/// Whether a group's rollout only records a change of one of its services, and so needs nothing of the others.
fn is_record(view: &dyn View, group: &Name, rollout: &Rollout) -> Result<bool, Fault> {
    Ok(match (&rollout.kind, rollout.release) {
        (Kind::Deploy { spec: Some(spec), .. }, _) => !spec.lineage.members.is_empty(),
        // Its release has recorded the services.
        (Kind::Deploy { .. }, Some(number)) => {
            releases::get(view, group, number)?.is_some_and(|it| it.spec.is_group())
                && system::gate(view)?.feature_level >= data::SAFEGUARDS_FEATURE_LEVEL
        }
        _ => false,
    })
}

/// Whether the replica of a service may have exited only because another service was not ready. Compose projects rely on restarts
/// for that.
pub(super) fn may_lack_service(view: &dyn View, app: &Name, rollout: &Rollout) -> Result<bool, Fault> {
    let service = apps::get(view, app)?.and_then(|row| row.spec.service);
    let Some(service) = service.filter(|it| it.lifecycle.restart.is_some()) else {
        return Ok(false);
    };
    let instance = super::report::current_instance(view, app, rollout)?;
    let Some(instance) = instance.filter(|_| rollout.failures + 1 < EARLY_ATTEMPTS_MAX) else {
        return Ok(false);
    };
    for other in Member::all(view, &service.group)?
        .iter()
        .filter(|it| it.app != *app)
    {
        let Some(last) = query::rollout(view, &other.app, other.serving.last_rollout)? else {
            continue;
        };
        let follows_this =
            other.row.spec.service.as_ref().is_some_and(|it| {
                it.lifecycle.starts_after.contains(&service.name) && it.depends_on.is_empty()
            });
        let was_unready = match last.step {
            Step::Done => last.modified > instance.created,
            Step::Failed | Step::Superseded => false,
            _ if other.is_named_in(&service.lifecycle.starts_after) => true,
            _ => last.failures == 0 && (last.instance.is_some() || follows_this),
        };
        if was_unready {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The first to fail of the rollouts that began with this one. The others only repeat its reason.
fn first_failure(view: &dyn View, members: &[Member], rollout: &Rollout) -> Result<Option<Obstacle>, Fault> {
    let mut failures = BTreeMap::new();
    for member in members {
        let last = last_change(view, &member.app)?.filter(|it| it.created == rollout.created);
        let failed = last.filter(|it| matches!(it.step, Step::Failed | Step::Superseded));
        failures.extend(failed.map(|it| (it.modified, member.failed(&it))));
    }
    Ok(failures.into_values().next())
}

/// The request for a service's rollout may have been refused, which must not pass for success.
fn is_deployed(
    view: &dyn View,
    (app, spec): (&Name, &Spec),
    rollout: &Rollout,
    member: &Member,
) -> Result<bool, Fault> {
    match rollout.release {
        _ if !spec.is_group() => Ok(member.serving.release.is_some()),
        None => Ok(!needs_deploy(view, &member.app, &member.row.spec)?),
        Some(number) => {
            let wanted = recorded_release(view, releases::get(view, app, number)?.as_ref(), member)?;
            Ok(wanted.is_some_and(|(number, _)| Some(number) == member.serving.release))
        }
    }
}

/// The release of a service in a release of its group. An app that was created again has reused the numbers.
fn recorded_release(
    view: &dyn View,
    group: Option<&releases::Release>,
    member: &Member,
) -> Result<Option<(releases::Number, Spec)>, Fault> {
    let group = group.filter(|it| it.created > member.row.created);
    let Some(&number) = group.and_then(|it| it.spec.lineage.members.get(&member.app)) else {
        return Ok(None);
    };
    Ok(releases::get(view, &member.app, number)?.map(|release| (number, release.spec)))
}

/// A service whose part of a group's release no longer exists, with the number that it had.
pub(super) fn lost_release(
    view: &dyn View,
    group: &Name,
    number: releases::Number,
) -> Result<Option<(Name, releases::Number)>, Fault> {
    let release = releases::get(view, group, number)?;
    let mut lost = release
        .as_ref()
        .map(|it| it.spec.lineage.members.clone())
        .unwrap_or_default();
    for member in Member::all(view, group)? {
        if recorded_release(view, release.as_ref(), &member)?.is_some() {
            lost.remove(&member.app);
        }
    }
    Ok(lost.pop_first())
}

/// The releases that a new release of a group records.
pub(crate) fn member_releases(
    view: &dyn View,
    group: &Name,
    spec: &Spec,
) -> Result<BTreeMap<Name, releases::Number>, Fault> {
    let listed = Member::all(view, group)?
        .into_iter()
        .filter(|it| spec.lists(&it.row.spec));
    Ok(listed
        .filter_map(|it| Some((it.app, it.serving.release?)))
        .collect())
}

fn set_running(member: &Member, is_running: bool) -> AnyCommand {
    let name = member.app.clone();
    AnyCommand::Apps(if is_running {
        apps::Command::Start { name, expect: None }
    } else {
        apps::Command::Stop { name, expect: None }
    })
}

/// What a command on a group means for its services. `None` if it is not about a group.
pub(crate) fn follow_ups(view: &dyn View, command: &AnyCommand) -> Result<Option<Vec<AnyCommand>>, Fault> {
    use apps::Command::{Delete, DeleteLastCopy, Start, Stop};
    let (AnyCommand::Apps(
        Delete { name: app, .. }
        | DeleteLastCopy { name: app, .. }
        | Start { name: app, .. }
        | Stop { name: app, .. },
    )
    | AnyCommand::Instances(
        Command::Deploy { app, .. }
        | Command::Release { app, .. }
        | Command::Rollback { app, .. }
        | Command::Cancel { app }
        | Command::Restart { app, .. },
    )) = command
    else {
        return Ok(None);
    };
    let Some(group) = apps::get(view, app)?.filter(|row| row.spec.is_group()) else {
        return Ok(None);
    };
    let members = Member::all(view, app)?;
    if let AnyCommand::Instances(Command::Rollback { release, .. }) = command {
        return roll_back(view, (app, &group.spec), *release, &members).map(Some);
    }
    let mut commands = Vec::new();
    for member in &members {
        let app = member.app.clone();
        match command {
            AnyCommand::Apps(Delete { .. } | DeleteLastCopy { .. }) => {
                commands.push(AnyCommand::Apps(Delete {
                    name: app,
                    expect: None,
                }));
            }
            AnyCommand::Apps(other) => commands.push(set_running(member, matches!(other, Start { .. }))),
            AnyCommand::Instances(Command::Cancel { .. }) => {
                commands.push(AnyCommand::Instances(Command::Cancel { app }));
            }
            AnyCommand::Instances(Command::Restart { reason, .. }) => {
                commands.push(AnyCommand::Instances(Command::Restart {
                    app,
                    replaces: member.serving.active.first().map(|active| active.ordinal),
                    reason: reason.clone(),
                }));
            }
            _ if !group.spec.lists(&member.row.spec) => commands.push(set_running(member, false)),
            _ => {
                let is_rebuild = matches!(
                    command,
                    AnyCommand::Instances(Command::Release {
                        code: Code::Anew { .. },
                        ..
                    })
                );
                commands.push(set_running(member, true));
                commands.extend(deploy(view, member, is_rebuild)?.map(AnyCommand::Instances));
            }
        }
    }
    Ok(Some(commands))
}

/// The release of its group that follows from a command on a service, so that a rollback of the group undoes just that.
pub(crate) fn record(view: &dyn View, command: &AnyCommand) -> Result<Option<AnyCommand>, Fault> {
    let AnyCommand::Instances(
        Command::Deploy { app, .. } | Command::Release { app, .. } | Command::Rollback { app, .. },
    ) = command
    else {
        return Ok(None);
    };
    let Some(service) = apps::get(view, app)?.and_then(|row| row.spec.service) else {
        return Ok(None);
    };
    // A rollout in progress records the services when it ends.
    let serving = query::serving(view, &service.group)?.unwrap_or_default();
    let is_due = serving.release.is_some()
        && serving.rollout.is_none()
        && data::get(view, &service.group)?.is_some()
        && system::gate(view)?.feature_level >= data::SAFEGUARDS_FEATURE_LEVEL;
    Ok(is_due.then_some(AnyCommand::Instances(Command::RecordServices {
        app: service.group,
    })))
}

fn deploy(view: &dyn View, member: &Member, is_rebuild: bool) -> Result<Option<Command>, Fault> {
    let (app, spec) = (member.app.clone(), &member.row.spec);
    // Unless its ref is named, code that was rolled back is skipped.
    let reference = Some(spec.source.reference().to_owned());
    let is_deploying = member.rollout.as_ref().is_some_and(|it| it.release.is_none());
    Ok(if is_rebuild {
        Some(Command::Release {
            app,
            code: Code::Anew { reference },
        })
    } else if !(spec.is_one_off() || is_deploying || member.is_outdated(view)?) {
        None
    } else if member
        .release(view)?
        .is_some_and(|it| it.spec.source == spec.source)
    {
        Some(Command::Release {
            app,
            code: Code::Present,
        })
    } else {
        Some(Command::Deploy { app, reference })
    })
}

/// The file from which the next merge tells manual changes apart. A rollback restores the values of the release's file, but keeps
/// the latest one's values of the fields that need no deploy.
fn merge_base(released: &Spec, declared: &Spec) -> Option<String> {
    let parse =
        |spec: &Spec| serde_json::from_str::<Map<String, Value>>(spec.repository_manifest.as_deref()?).ok();
    let (Some(mut base), Some(mut latest)) = (parse(released), parse(declared)) else {
        return released.repository_manifest.clone();
    };
    for field in LIVE_FIELDS {
        base.remove(field);
        base.extend(latest.remove_entry(field));
    }
    Some(Value::Object(base).to_string())
}

/// The declaration of a service without the routes and UDP ports that a rollback returns to the `others`. Even a stopped service
/// owns them.
fn yield_routes<'a>(member: &Member, others: impl Iterator<Item = &'a Spec>) -> Spec {
    let mut spec = member.row.spec.clone();
    for other in others {
        spec.routes.retain(|route| !other.routes.contains(route));
        let ports = &mut spec.container.options.udp_ports;
        ports.retain(|port, _| !other.container.options.udp_ports.contains_key(port));
    }
    spec.drop_rules_of_lost_hosts(&member.row.spec);
    spec
}

fn roll_back(
    view: &dyn View,
    (group, declared): (&Name, &Spec),
    named: Option<releases::Number>,
    members: &[Member],
) -> Result<Vec<AnyCommand>, Fault> {
    let target = rollback_target(
        view,
        group,
        &query::serving(view, group)?.unwrap_or_default(),
        named,
    )?;
    let target = target.map_or(Ok(None), |number| releases::get(view, group, number))?;
    let set = |name: &Name, spec: Spec| {
        AnyCommand::Apps(apps::Command::Set {
            name: name.clone(),
            spec: Box::new(spec),
            expect: None,
        })
    };
    let restore = |name: &Name, released: &Spec, declared: &Spec| {
        let mut spec = released
            .clone()
            .with_later_volumes(declared, |_| true)
            .to_declaration(declared, &apps::FormerHosts::read(view, name)?);
        spec.repository_manifest = merge_base(released, declared);
        Ok::<_, Fault>(set(name, spec))
    };
    let mut commands = Vec::new();
    if let Some(target) = &target {
        commands.push(restore(group, &target.spec, declared)?);
    }
    let recorded = members
        .iter()
        .map(|member| recorded_release(view, target.as_ref(), member))
        .collect::<Result<Vec<_>, _>>()?;
    let mut yielded = Vec::new();
    for member in members {
        let others = members
            .iter()
            .zip(&recorded)
            .filter(|(other, _)| other.app != member.app);
        let others = others.filter_map(|(_, recorded)| recorded.as_ref().map(|(_, spec)| spec));
        let spec = yield_routes(member, others);
        if spec != member.row.spec {
            commands.push(set(&member.app, spec.clone()));
        }
        yielded.push(spec);
    }
    for ((member, recorded), mut declared) in members.iter().zip(recorded).zip(yielded) {
        commands.push(set_running(member, recorded.is_some()));
        let Some((number, spec)) = recorded else { continue };
        // A route that returns to this service stays behind the sign-in of the service that has it now.
        if declared.auth.is_empty()
            && let Some(owner) = members.iter().map(|other| &other.row.spec).find(|other| {
                !other.auth.is_empty() && other.routes.iter().any(|route| spec.routes.contains(route))
            })
        {
            declared.auth.clone_from(&owner.auth);
        }
        for other in members.iter().map(|other| &other.row.spec) {
            if other.is_restricted() && other.routes.iter().any(|route| spec.routes.contains(route)) {
                declared.inherit_access(&other.ingress);
            }
        }
        commands.push(restore(&member.app, &spec, &declared)?);
        let app = member.app.clone();
        let has_failed = last_change(view, &app)?.is_some_and(|it| it.step == Step::Failed);
        let is_current = member.serving.release == Some(number);
        if !is_current || has_failed || member.rollout.is_some() {
            commands.push(AnyCommand::Instances(Command::Rollback {
                app,
                release: Some(number),
            }));
        }
    }
    Ok(commands)
}
