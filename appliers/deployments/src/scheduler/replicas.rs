//! Maintains the number and placement of an app's replicas while no rollout is in progress.

use super::placement::Placer;
use super::plan::Planner;
use super::rollouts;
use crate::state::{App, Demand};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::{Active, Command};
use onward_statemachine::deployments::nodes::Exclusion;
use onward_statemachine::{Command as AnyCommand, NodeId};
use std::collections::BTreeSet;

/// A command, and the number of new replicas of a process that it requires.
struct Need<'a> {
    command: Command,
    process: &'a Demand,
    count: usize,
}

/// Plans the most urgent change for which there is a node.
pub(super) fn plan(planner: &mut Planner<'_>, name: &Name, app: &App) {
    if app.serving.release.is_none() || app.is_complete {
        return;
    }
    let placer = &planner.placer;
    let unreachable =
        |node: NodeId| (!placer.observed.in_contact(node)).then(|| format!("node {node} is unreachable"));
    let replacing = |why: &dyn Fn(NodeId) -> Option<String>| {
        Vec::from_iter(
            app.processes
                .iter()
                .filter_map(|process| replacement(planner.can_batch, (name, app), process, why)),
        )
    };
    let mut needs = replacing(&unreachable);
    needs.extend(replacing(&|node| misplaced(placer, app, node)));
    needs.extend(
        app.processes
            .iter()
            .filter_map(|process| number(placer, (name, app), process)),
    );
    let mut blocked = BTreeSet::new();
    for Need {
        command,
        process,
        count,
    } in needs
    {
        let choice = match command {
            Command::Trim { .. } => return planner.push_instances(name, command),
            Command::Retire { .. } => planner.placer.candidates(app, &app.selector, app.home()),
            _ => planner.placer.one(app, process, app.home()),
        };
        if !choice.nodes.is_empty() {
            return propose(planner, (name, app), process, command);
        }
        if count > 0 && blocked.insert(&process.name) {
            planner.note_pending((name, app), process, count, &choice.excluded);
        }
    }
}

/// A request waits for an app that wakes, so its replica is launched in the entry that begins the rollout.
fn propose(planner: &mut Planner<'_>, (name, app): (&Name, &App), process: &Demand, command: Command) {
    let is_waking = app.may_sleep() && process.name.is_web() && app.serving.web().next().is_none();
    if is_waking
        && !process.single
        && app.backups.restoring.is_none()
        && app.serving.restart_at <= planner.observed.now
    {
        let nodes = planner.placer.many(app, process, 1).nodes;
        if !nodes.is_empty() {
            let launch = rollouts::launch(
                planner,
                (name, app),
                app.serving.last_rollout.next(),
                process,
                nodes,
            );
            return planner
                .plan
                .launches
                .push(AnyCommand::Batch(vec![AnyCommand::Instances(command), launch]));
        }
    }
    planner.push_instances(name, command);
}

/// The step that moves the replicas of a process away from the nodes for which `why` has a reason.
fn replacement<'a>(
    can_batch: bool,
    (name, app): (&Name, &App),
    process: &'a Demand,
    why: &dyn Fn(NodeId) -> Option<String>,
) -> Option<Need<'a>> {
    let leaving = Vec::from_iter(
        app.serving
            .copies_of(&process.name)
            .filter_map(|replica| Some((replica, why(replica.node)?))),
    );
    let (first, reason) = leaving.first().cloned()?;
    let replaces = Some(first.ordinal);
    let replicas = app.serving.copies_of(&process.name).count();
    let is_only =
        app.serving.active.len() == 1 && app.processes.iter().map(|it| it.replicas).sum::<usize>() <= 1;
    let app = name.clone();
    let mut count = leaving.len();
    let command =
        if replicas > process.replicas.max(1) && !process.every_node || process.every_node && replicas > 1 {
            count = 0;
            Command::Retire {
                app,
                ordinal: first.ordinal,
            }
        } else if can_batch && count > 1 {
            let others = BTreeSet::from_iter(leaving.iter().map(|(replica, _)| replica.node)).len() - 1;
            let reason = if others == 0 {
                reason
            } else {
                format!("{reason}; replicas on {others} more nodes are replaced too")
            };
            Command::Replace {
                app,
                replaces: leaving.iter().map(|(replica, _)| replica.ordinal).collect(),
                reason,
            }
        } else if is_only {
            Command::Restart {
                app,
                replaces,
                reason,
            }
        } else {
            Command::Fill {
                app,
                replaces,
                reason,
            }
        };
    Some(Need {
        command,
        process,
        count,
    })
}

/// Why a replica is to leave its node, if it is. A container runtime that is away for a while is no reason.
fn misplaced(placer: &Placer<'_>, app: &App, node: NodeId) -> Option<String> {
    match app.home() {
        Some(home) => (home != node).then(|| format!("the app's data is on node {home}")),
        None if placer.nodes.drained.contains(&node) => Some(format!("node {node} is drained")),
        None if placer.observed.observers.contains(&node) => Some(format!("node {node} is an observer")),
        None if placer.is_spared(node) => Some(format!(
            "node {node} is a server, and `apps.run_on_servers` is false"
        )),
        None if placer.nodes.fit(node, app.requirements, &app.selector) != Err(Exclusion::Selector) => None,
        None => Some(format!("node {node} does not match the app's node selector")),
    }
}

/// The step that brings a process to its number of replicas.
fn number<'a>(placer: &Placer<'_>, (name, app): (&Name, &App), process: &'a Demand) -> Option<Need<'a>> {
    let replicas: Vec<&Active> = app.serving.copies_of(&process.name).collect();
    let (running, wanted) = (replicas.len(), process.replicas);
    let need = |command, count| {
        Some(Need {
            command,
            process,
            count,
        })
    };
    if running < wanted {
        return need(fill(name, app, process, running), wanted - running);
    }
    if !process.every_node {
        // The autoscaler starts from the replicas that run.
        let is_undecided = process.name.is_web() && app.scale.is_some() && app.scaling.is_none();
        return need(Command::Trim { app: name.clone() }, 0).filter(|_| running > wanted && !is_undecided);
    }
    let mut occupied = BTreeSet::new();
    if let Some(second) = replicas.iter().find(|replica| !occupied.insert(replica.node)) {
        return need(
            Command::Retire {
                app: name.clone(),
                ordinal: second.ordinal,
            },
            0,
        );
    }
    let mut lacking = placer.candidates(app, &app.selector, None).nodes;
    lacking.retain(|node| app.data.is_none() && !occupied.contains(node));
    let reason = format!("node {} has no replica of `{}`", lacking.first()?, process.name);
    need(
        Command::Add {
            app: name.clone(),
            process: process.name.clone(),
            reason,
        },
        lacking.len(),
    )
}

fn fill(name: &Name, app: &App, process: &Demand, running: usize) -> Command {
    // A restart would wake the `web` process of an app that only lacks a worker.
    if app.serving.active.is_empty() && !app.may_sleep() {
        return Command::Restart {
            app: name.clone(),
            replaces: None,
            reason: "no replicas are running".to_owned(),
        };
    }
    let reason = match &app.scaling {
        Some(scaling) if process.name.is_web() && app.is_scaling_up => scaling.reason.clone(),
        _ if process.name.is_web() => format!("only {running} of {} replicas are running", process.replicas),
        _ => format!(
            "only {running} of {} replicas of `{}` are running",
            process.replicas, process.name
        ),
    };
    Command::Fill {
        app: name.clone(),
        replaces: None,
        reason,
    }
}
