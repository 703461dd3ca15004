//! Maintains the number and placement of an app's replicas while no rollout is in progress.

use super::placement::candidates;
use super::plan::Observed;
use crate::state::{App, Demand, Desired};
use onward_statemachine::NodeId;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::{Active, Command};

/// The next step towards that.
pub(super) fn next(desired: &Desired, observed: &Observed, name: &Name, app: &App) -> Option<Command> {
    let active = &app.serving.active;
    if active.is_empty() {
        let reason = "no replicas are running".to_owned();
        return app.serving.release.map(|_| Command::Restart {
            app: name.clone(),
            replaces: None,
            reason,
        });
    }
    let lost = |copy: &Active| {
        (!observed.in_contact(copy.node)).then(|| format!("node {} is unreachable", copy.node))
    };
    let leaving = active.iter().find_map(|copy| Some((copy, lost(copy)?)));
    let leaving = leaving.or_else(|| {
        active
            .iter()
            .find_map(|copy| Some((copy, misplaced(desired, observed, app, copy.node)?)))
    });
    let Some((copy, reason)) = leaving else {
        return app
            .processes
            .iter()
            .find_map(|process| number(desired, observed, (name, app), process));
    };
    let (name, replaces, process) = (name.clone(), Some(copy.ordinal), app.process(&copy.process_name));
    Some(
        if process.every_node && app.serving.copies_of(&process.name).count() > 1 {
            Command::Retire {
                app: name,
                ordinal: copy.ordinal,
            }
        } else if active.len() == 1
            && app
                .processes
                .iter()
                .map(|process| process.replicas)
                .sum::<usize>()
                <= 1
        {
            Command::Restart {
                app: name,
                replaces,
                reason,
            }
        } else {
            Command::Fill {
                app: name,
                replaces,
                reason,
            }
        },
    )
}

/// Why a copy is to leave its node, if it is. An engine that is away for a while is no reason.
fn misplaced(desired: &Desired, observed: &Observed, app: &App, node: NodeId) -> Option<String> {
    match &app.data {
        Some(data) => (data.node != node).then(|| format!("the app's data is on node {}", data.node)),
        None if desired.drained.contains(&node) => Some(format!("node {node} is drained")),
        None if desired.is_spared(observed, node) => Some(format!(
            "node {node} is a server, and `apps.run_on_servers` is false"
        )),
        None if app.selector.matches_labels(&desired.labels(node)) => None,
        None => Some(format!("node {node} does not match the app's node selector")),
    }
}

/// The step that brings a process to its number of copies.
fn number(
    desired: &Desired,
    observed: &Observed,
    (name, app): (&Name, &App),
    process: &Demand,
) -> Option<Command> {
    let copies: Vec<&Active> = app.serving.copies_of(&process.name).collect();
    let (count, wanted) = (copies.len(), process.replicas);
    if count < wanted {
        let of = if process.name.is_web() {
            String::new()
        } else {
            format!(" of `{}`", process.name)
        };
        let reason = format!("only {count} of {wanted} replicas{of} are running");
        return Some(Command::Fill {
            app: name.clone(),
            replaces: None,
            reason,
        });
    }
    if !process.every_node {
        return (count > wanted).then(|| Command::Trim { app: name.clone() });
    }
    let first_on = |node: NodeId| {
        copies
            .iter()
            .find(|copy| copy.node == node)
            .map(|copy| copy.ordinal)
    };
    if let Some(second) = copies
        .iter()
        .find(|copy| first_on(copy.node) != Some(copy.ordinal))
    {
        return Some(Command::Retire {
            app: name.clone(),
            ordinal: second.ordinal,
        });
    }
    let lacking =
        candidates(desired, observed, app).find(|node| app.data.is_none() && first_on(*node).is_none())?;
    let reason = format!("node {lacking} has no replica of `{}`", process.name);
    Some(Command::Add {
        app: name.clone(),
        process: process.name.clone(),
        reason,
    })
}
