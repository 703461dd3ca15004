//! `/v1/apps/{app}/data/plan`, and the checks that precede every replacement of an app's data.
//!
//! A request is tried on a copy of the state, which yields the state machine's refusals and the operation's first step. The
//! checks here add what only the nodes know.

use super::copies::{self, Servers};
use crate::convert::time;
use crate::operations::step_name;
use crate::server::answer::{Answer, ReadResult};
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::query;
use crate::server::problem::{
    self, DESTINATION_FULL, DESTINATION_UNAVAILABLE, DESTINATION_UNSUITABLE, Problem, QUERY_INVALID,
};
use crate::server::request::{Call, Fresh, Params, Path};
use crate::wire::Time;
use crate::wire::operations::Plan;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::data::{
    self, BackupCommand, DirectoryCommand, LoadStep, Operation, Purpose,
};
use onward_statemachine::deployments::nodes::{self, Requirements};
use onward_statemachine::deployments::{addons, agents, instances, releases};
use onward_statemachine::machines::registry::Selector;
use onward_statemachine::operations::{self, Step};
use onward_statemachine::{Command, Fault, Millis, NodeId, Outcome, Refusal, View, idempotency};
use uuid::Uuid;

endpoints! {
    tag "deployments";

    /// Get what a restore, recovery, undo, move or switch would do, or the reason why it would be refused
    APP_DATA_PLAN => plan, Named(Write, App), query<WhichPlan>, answer<Plan>;
}

query! {
    WhichPlan {
        /// `restore`, `recovery`, `undo`, `move` or `switch`.
        kind: Option<String>,
        /// The backup of a restore.
        backup: Option<u64>,
        /// The time of a recovery.
        to: Option<Time>,
        /// The destination of a restore, recovery or move.
        node: Option<u64>,
        /// The copy of a switch.
        copy: Option<String>,
    }
}

/// The result of trying a request.
#[derive(Default)]
struct Trial {
    plan: Plan,
    /// The node and the directory that a move copies.
    source: Option<(NodeId, Uuid)>,
    /// Whether the request names its destination. Otherwise the scheduler chooses another one if it has to.
    is_destination_fixed: bool,
    /// Whether the destination reports its disks, as agents of 0.2.0 do not.
    reports_disks: bool,
    obstacle: Option<Problem>,
}

fn cannot_go(app: &Name, node: u64, reason: &str) -> String {
    format!("cannot put the data of app `{app}` on node {node}: {reason}; nothing was changed")
}

fn unreachable(app: &Name, node: u64) -> Problem {
    DESTINATION_UNAVAILABLE.because(cannot_go(
        app,
        node,
        "the node is unreachable; start it, or choose another node",
    ))
}

fn steps(first: &Operation) -> &'static [Step] {
    use Step::{Loading, Saving, Starting, Switching, Unpacking};
    match first {
        Operation::SaveCopy(_)
        | Operation::Unpack {
            purpose: Purpose::Move,
        } => &[Saving, Unpacking, Switching, Starting],
        Operation::Unpack { .. } => &[Unpacking, Switching, Starting],
        Operation::Switch { .. } => &[Switching, Starting],
        Operation::Load(load) if load.step == LoadStep::Saving => &[Saving, Loading],
        Operation::Load(_) => &[Loading],
        Operation::Trial { .. } | Operation::Revert { .. } => &[Step::Reverting],
    }
}

/// Why a node that does not have an app's data yet cannot run the app. Its selector does not matter, because the app follows
/// its data.
fn unsuitability(view: &dyn View, name: &Name, node: NodeId) -> Result<Option<String>, Fault> {
    if agents::kubernetes::get(view, node)?.is_some() {
        return Ok(Some("Onward cannot copy data to Kubernetes".to_owned()));
    }
    let Some(app) = apps::get(view, name)?.filter(|app| app.running) else {
        return Ok(None);
    };
    let spec = match instances::serving(view, name)?.and_then(|it| it.release) {
        Some(number) => releases::get(view, name, number)?.map_or(app.spec, |release| release.spec),
        None => app.spec,
    };
    if spec.needs_current_agent() && agents::get(view, node)?.is_some_and(|it| it.is_outdated()) {
        return Ok(Some(nodes::Exclusion::Outdated.text().to_owned()));
    }
    let profile = nodes::places(view)?.remove(&node).unwrap_or_default();
    let fit = Requirements::of(&spec).fit(&Selector::default(), &profile, false);
    Ok(fit.err().map(|why| why.text().to_owned()))
}

/// An agent that has failed together with many others neither stops its replicas nor is given up.
fn unstoppable(view: &dyn View, name: &Name) -> Result<Option<Problem>, Fault> {
    for active in instances::serving(view, name)?.unwrap_or_default().active {
        let node = active.node;
        if agents::get(view, node)?.is_some_and(|it| it.is_unreachable && it.lost_since.is_none()) {
            return Ok(Some(DESTINATION_UNAVAILABLE.because(format!(
                "cannot stop app `{name}`: node {node} is unreachable, and does not count as lost; start or remove that node, or \
                 raise `apps.lost_agents_max_percent`; nothing was changed"
            ))));
        }
    }
    Ok(None)
}

fn rehearse(
    servers: &Servers,
    view: &dyn View,
    name: &Name,
    command: Command,
) -> Result<Result<Trial, Refusal>, Fault> {
    let (then, outcome) = onward_node::tried(view, command)?;
    if let Outcome::Refused { refusal, .. } = outcome {
        return Ok(Err(refusal));
    }
    let (before, after) = (data::directories(view, name)?, data::directories(&then, name)?);
    let continuing = operations::in_progress(&then, name)?;
    let ended = operations::in_progress(view, name)?
        .into_iter()
        .filter(|it| !continuing.contains(it));
    let mut trial = Trial::default();
    trial.plan.ends = ended.map(|(id, _)| id.0).collect();
    let Some(first) = after
        .operation
        .as_ref()
        .filter(|_| after.operation != before.operation)
    else {
        return Ok(Ok(trial));
    };
    let plan = &mut trial.plan;
    plan.steps = steps(first).iter().map(|it| step_name(*it).to_owned()).collect();

    let backups = data::backups(&then, name)?;
    let home = data::get(view, name)?.map(|data| data.node);
    let available_home = match home {
        Some(node) if servers.is_in_service(view, node)? => home,
        _ => None,
    };
    let restoring = backups.restoring.as_ref();
    let destination = restoring.and_then(|it| it.node).or(available_home);
    plan.node = destination.map(|node| node.0);
    plan.backup = after
        .load()
        .map_or(restoring.and_then(|it| it.backup), data::Load::backup);
    let backup = plan.backup.and_then(|number| backups.get(number));
    plan.replays_wal = matches!(first, Operation::Unpack { .. }) && after.replay.is_some();
    let is_usable = available_home.is_some() && before.problem().is_none();
    let mut as_of = after
        .replay
        .as_ref()
        .map(|it| it.until)
        .or(backup.map(|it| it.at));
    let present_data = match first {
        // A cancellation needs no check.
        Operation::Trial { .. } | Operation::Revert { .. } => return Ok(Ok(trial)),
        Operation::Unpack {
            purpose: Purpose::Move,
        }
        | Operation::Switch {
            purpose: Purpose::Move,
            ..
        } => {
            as_of = None;
            trial.source = home
                .zip(before.current.map(|it| it.id))
                .filter(|_| matches!(first, Operation::Unpack { .. }));
            "moved"
        }
        Operation::Load(_) => "kept_as_backup",
        _ if is_usable => "kept_as_copy",
        _ => "unavailable",
    };
    match first {
        Operation::Unpack { .. } => plan.required_bytes = backup.map(|it| it.size),
        Operation::Switch { to: Some(id), .. } => {
            let usage = after.copy(*id).and_then(|copy| copy.observed.usage);
            as_of = usage.map(|it| it.written_at).filter(|at| *at != Millis(0));
        }
        _ => {}
    }
    let versions = data::versions(view, name)?;
    let server = match first {
        Operation::Switch { to: Some(id), .. } => versions.of_copy(*id),
        _ => plan.backup.and_then(|number| versions.of_backup(number)),
    };
    if let Some((server, id)) = server.zip(addons::served_by(view, name)?) {
        let present = addons::configuration(view, &id)?.applied.version;
        plan.version = Some(server.version.clone()).filter(|it| Some(it) != present.as_ref());
    }
    plan.as_of = as_of.map(time);
    plan.present_data = Some(present_data.to_owned());

    if let Some(node) = destination.filter(|_| restoring.is_some()) {
        trial.is_destination_fixed = restoring.is_some_and(|it| it.node.is_some());
        trial.reports_disks = agents::get(view, node)?.is_none_or(|it| !it.is_outdated());
        if !servers.is_in_service(view, node)? {
            trial.obstacle = Some(unreachable(name, node.0));
        } else if let Some(problem) = unstoppable(view, name)? {
            trial.obstacle = Some(problem);
        } else if destination != home
            && let Some(reason) = unsuitability(view, name, node)?
        {
            trial.obstacle = Some(DESTINATION_UNSUITABLE.because(cannot_go(name, node.0, &reason)));
        }
    }
    Ok(Ok(trial))
}

/// Asks the destination for its free space, which also shows that it responds, and the source for the size of the data.
async fn check(app: &App, name: &Name, trial: Trial) -> Result<Plan, Problem> {
    let mut plan = trial.plan;
    if let Some(problem) = trial.obstacle {
        return Err(problem);
    }
    let (Some(apps), Some(node), true) = (&app.dependencies.apps, plan.node, trial.reports_disks) else {
        return Ok(plan);
    };
    let Some(disks) = apps.disks(NodeId(node)).await else {
        if trial.is_destination_fixed {
            return Err(unreachable(name, node));
        }
        (plan.node, plan.present_data) = (None, Some("unavailable".to_owned()));
        return Ok(plan);
    };
    plan.free_bytes = disks
        .file_systems
        .iter()
        .find(|it| it.has_app_data)
        .map(|it| it.free_bytes);
    if let Some((home, directory)) = trial.source {
        plan.required_bytes = apps
            .data_usage(home, name.clone())
            .await
            .get(&directory)
            .map(|it| it.bytes);
    }
    match plan.required_bytes.zip(plan.free_bytes) {
        Some((required, free)) if free < required => {
            let reason = format!(
                "the data needs at least {} MiB, and the node has {} MiB free; delete copies that `onward app data list {name}` \
                 shows, or choose another node",
                required.div_ceil(1 << 20),
                free >> 20
            );
            Err(DESTINATION_FULL.because(cannot_go(name, node, &reason)))
        }
        _ => Ok(plan),
    }
}

/// Proposes a replacement of an app's data, unless its plan shows that it cannot finish.
pub(crate) async fn begin(app: &App, call: Call, name: &Name, command: Command) -> Answer {
    app.session.permit(&command)?;
    let servers = Servers::of(app);
    let tried = app.read(Fresh::default(), |view| {
        // A repeated request gets its first response.
        if let Some(id) = call.command_id
            && idempotency::outcome(view, id)?.is_some()
        {
            return Ok(None);
        }
        Ok(rehearse(&servers, view, name, command.clone())?.ok())
    });
    if let Some(trial) = tried.await?.value {
        check(app, name, trial).await?;
    }
    app.propose(call, command).await?.answer_receipt()
}

/// The command for a restore. By default, a database whose node has failed is recovered with its archived writes, and the state
/// machine learns of that failure only some seconds later.
pub(crate) async fn restore(
    app: &App,
    name: &Name,
    backup: Option<u64>,
    node: Option<NodeId>,
) -> Result<Command, Problem> {
    let restore = BackupCommand::Restore { backup, node }.on(name);
    let (Some(apps), None) = (&app.dependencies.apps, backup) else {
        return Ok(restore);
    };
    app.session.permit(&restore)?;
    let home = app.read(Fresh::default(), |view| {
        let Some(home) = data::get(view, name)?.map(|data| data.node) else {
            return Ok(None);
        };
        let reports_disks = agents::get(view, home)?.is_none_or(|it| !it.is_outdated());
        let is_archived = data::directories(view, name)?.default_time(None).is_some();
        Ok((reports_disks && is_archived).then_some(home))
    });
    if let Some(home) = home.await?.value
        && apps.disks(home).await.is_none()
    {
        let (source, target) = (name.clone(), None);
        return Ok(DirectoryCommand::Recover { source, target, node }.on(name));
    }
    Ok(restore)
}

pub(crate) fn recovery_target(to: Option<Time>) -> Option<Millis> {
    to.map(|time| Millis(time.0.timestamp_millis().try_into().unwrap_or(0)))
}

async fn plan(app: App, Path(name): Path<String>, Params(which): Params<WhichPlan>) -> Answer {
    let name = Name(name);
    let WhichPlan {
        kind,
        backup,
        to,
        node,
        copy,
    } = which;
    let command = match (kind.as_deref(), node.map(NodeId), copy) {
        (Some("restore"), node, _) => restore(&app, &name, backup, node).await?,
        (Some("recovery"), node, _) => {
            let (source, target) = (name.clone(), recovery_target(to));
            DirectoryCommand::Recover { source, target, node }.on(&name)
        }
        (Some("undo"), ..) => DirectoryCommand::Undo.on(&name),
        (Some("move"), Some(node), _) => BackupCommand::Move { node }.on(&name),
        (Some("switch"), _, Some(copy)) => {
            let id = copies::find(&app, &name, &copy).await?.id();
            DirectoryCommand::Use { id }.on(&name)
        }
        _ => {
            return Err(QUERY_INVALID.because(
                "query parameter `kind` must be `restore`, `recovery`, `undo`, `move` (with `node`) or `switch` (with `copy`)",
            ));
        }
    };
    let servers = Servers::of(&app);
    let tried = app.read(Fresh::default(), |view| rehearse(&servers, view, &name, command));
    let ReadResult {
        value,
        revision,
        age_ms,
    } = tried.await?;
    let trial = value.map_err(|refusal| problem::refused(revision, &refusal))?;
    let value = check(&app, &name, trial).await?;
    ReadResult {
        value,
        revision,
        age_ms,
    }
    .answer()
}
