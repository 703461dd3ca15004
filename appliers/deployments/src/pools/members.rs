//! Combines the rows of a pool's machines with their agents and the apps on them.

use crate::desired::{Desired, Nodes};
use onward_statemachine::deployments::agents::{self, Agent};
use onward_statemachine::deployments::pools::{
    self, Cause, Machine, MachineProfile, Machines, Phase, Pool, Step,
};
use onward_statemachine::deployments::{data, nodes};
use onward_statemachine::machines::registry::Selector;
use onward_statemachine::{Command, Millis, NodeId};
use std::collections::BTreeMap;

/// What would be interrupted or lost if a node were terminated.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Workload {
    pub(super) has_data: bool,
    /// Replicas, job runs, builds and restores. A process that runs on every node does not count.
    pub(super) tasks: usize,
}

pub(super) struct Site<'a> {
    pub(super) now: Millis,
    nodes: &'a Nodes,
    workloads: BTreeMap<NodeId, Workload>,
    /// The selectors of the apps that are being built, and so are about to need a node.
    pub(super) building: Vec<&'a Selector>,
}

/// A machine of a pool.
#[derive(Debug, Clone)]
pub(super) struct Member<'a> {
    pub(super) name: &'a str,
    pub(super) row: &'a Machine,
    pub(super) agent: Option<(NodeId, &'a Agent)>,
    pub(super) labels: Option<&'a BTreeMap<String, String>>,
    /// `None` unless its agent is ready and has reported what it can run.
    pub(super) profile: Option<MachineProfile>,
    pub(super) is_drained: bool,
    pub(super) workload: Workload,
}

impl<'a> Site<'a> {
    pub(super) fn new(desired: &'a Desired, now: Millis) -> Self {
        let mut workloads: BTreeMap<NodeId, Workload> = BTreeMap::new();
        let mut building = Vec::new();
        for app in desired.apps().values() {
            let replicas = app
                .live
                .iter()
                .filter(|(_, row)| !app.process(&row.process_name).every_node);
            let nodes = replicas
                .map(|(_, row)| row.node)
                .chain(app.runs.iter().map(|(_, node)| *node))
                .chain(app.rollout.as_ref().and_then(|(_, rollout)| rollout.node))
                .chain(
                    app.backups
                        .restoring
                        .as_ref()
                        .and_then(|restoring| restoring.node),
                );
            for node in nodes {
                workloads.entry(node).or_default().tasks += 1;
            }
            let data = app.data.as_ref().filter(|_| !app.is_external);
            for node in data::needed_nodes(data, &app.directories, &app.backups) {
                workloads.entry(node).or_default().has_data = true;
            }
            if app
                .rollout
                .as_ref()
                .is_some_and(|(_, rollout)| rollout.release.is_none() && rollout.node.is_some())
            {
                building.push(&app.selector);
            }
        }
        Site {
            now,
            nodes: &desired.nodes,
            workloads,
            building,
        }
    }

    pub(super) fn members(&self, machines: &'a Machines) -> Vec<Member<'a>> {
        machines
            .iter()
            .map(|(name, row)| self.member(name, row))
            .collect()
    }

    fn member(&self, name: &'a str, row: &'a Machine) -> Member<'a> {
        let nodes = self.nodes;
        // The join token fixes the agent's name.
        let node = row
            .node
            .or_else(|| Some(*nodes.agents.iter().find(|(_, agent)| agent.name == name)?.0));
        let agent = node.and_then(|node| Some((node, nodes.agents.get(&node)?)));
        let profile = agent.filter(|(_, agent)| agent.is_ready()).and_then(|(node, _)| {
            Some(MachineProfile::new(
                nodes.offer(node)?,
                nodes.capacities.get(&node)?,
            ))
        });
        Member {
            name,
            row,
            agent,
            labels: node.map(|node| nodes.labels(node)),
            profile,
            is_drained: node.is_some_and(|node| nodes.drained.contains(&node)),
            workload: node
                .and_then(|node| self.workloads.get(&node).copied())
                .unwrap_or_default(),
        }
    }
}

/// The command for one step of a machine.
pub(super) fn step(pool: &Pool, machine: &str, step: Step) -> Command {
    Command::Pools(pools::Command::Machine {
        name: pool.spec.name.clone(),
        machine: machine.to_owned(),
        step,
    })
}

impl Member<'_> {
    pub(super) fn is_active(&self) -> bool {
        self.row.phase == Phase::Active
    }

    pub(super) fn is_empty(&self) -> bool {
        self.workload == Workload::default()
    }

    pub(super) fn lost_since(&self) -> Option<Millis> {
        self.agent.and_then(|(_, agent)| agent.lost_since)
    }

    pub(super) fn drain(&self, pool: &Pool) -> Vec<Command> {
        let drain = self
            .agent
            .map(|(node, _)| Command::Nodes(nodes::Command::Drain { node }));
        [step(pool, self.name, Step::Drain)]
            .into_iter()
            .chain(drain)
            .collect()
    }

    pub(super) fn terminate(&self, pool: &Pool, cause: Cause) -> Command {
        self.with_revocation(step(pool, self.name, Step::Terminate { cause }))
    }

    /// Also removes an agent that joined while the termination was being proposed.
    pub(super) fn forget(&self, pool: &Pool) -> Command {
        self.with_revocation(step(pool, self.name, Step::Forget))
    }

    /// Revokes the machine's token and its agent atomically with a step.
    fn with_revocation(&self, step: Command) -> Command {
        let mut commands = vec![step];
        commands.extend(
            self.row
                .token
                .map(|token| Command::Agents(agents::Command::Revoke { token })),
        );
        if let Some((node, _)) = self.agent {
            commands.extend(agents::removal_steps(node));
        }
        Command::Batch(commands)
    }
}
