//! Starts the waiting tasks of an app's jobs.

use super::plan::{Planner, Shortage};
use crate::desired::Usage;
use crate::state::{App, Backlog};
use onward_statemachine::deployments::apps::{Name, Reserve};
use onward_statemachine::deployments::jobs;
use onward_statemachine::{Command, NodeId};

pub(super) fn plan(planner: &mut Planner<'_>, name: &Name, app: &App) {
    // Restored data is on trial until a replica is healthy, and a revert would delete what a task has written.
    let is_restoring =
        app.backups.restoring.is_some() || app.group.as_ref().is_some_and(|group| group.is_restoring);
    if !app.running || is_restoring {
        return;
    }
    let now = planner.observed.now;
    for backlog in &app.backlogs {
        let due = Vec::from_iter(
            backlog
                .next
                .iter()
                .take_while(|(at, _)| *at <= now)
                .map(|(_, task)| *task),
        );
        if let Some((at, _)) = backlog.next.get(due.len()) {
            planner.wake(*at);
        }
        if due.is_empty() {
            continue;
        }
        let nodes = nodes(planner, (name, app), backlog);
        let mut tasks = Vec::new();
        for task in due {
            let Some(&node) = nodes.iter().min_by_key(|node| planner.placer.usage(**node).runs) else {
                break;
            };
            planner.placer.add(
                node,
                Usage {
                    runs: 1,
                    ..Usage::default()
                },
            );
            tasks.push((task, node));
        }
        if !tasks.is_empty() {
            planner.push(
                name,
                Command::Jobs(jobs::Command::Dispatch {
                    app: name.clone(),
                    job: backlog.job.clone(),
                    tasks,
                }),
            );
        }
    }
}

/// The nodes that may run a job. Without a placement of its own, it prefers the nodes of the app's replicas, which have the build.
fn nodes(planner: &mut Planner<'_>, (name, app): (&Name, &App), backlog: &Backlog) -> Vec<NodeId> {
    let mut choice = match &backlog.selector {
        Some(selector) => planner.placer.candidates(app, selector, None),
        None => planner.placer.candidates(app, &app.selector, app.home()),
    };
    let has_replica = |node: &NodeId| app.serving.active.iter().any(|active| active.node == *node);
    if backlog.selector.is_none() && choice.nodes.iter().any(has_replica) {
        choice.nodes.retain(has_replica);
    }
    if choice.nodes.is_empty() {
        if backlog.selector.is_some() || app.home().is_none() {
            let selector = backlog.selector.as_ref().unwrap_or(&app.selector).clone();
            let shortage = Shortage {
                selector,
                runtime: app.requirements.runtime,
                reserve: Reserve::default(),
                count: 1,
            };
            planner
                .plan
                .shortages
                .insert((name.clone(), format!("job {}", backlog.job)), shortage);
        }
        planner.pending.push(format!(
            "no node for the tasks of job `{}`: {}",
            backlog.job, choice.excluded
        ));
    }
    choice.nodes
}
