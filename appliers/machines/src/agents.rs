//! Keeps machines and their agents in step. An agent inherits its machine's name and labels, a lost agent makes its machine
//! unreachable, and a retiring machine's agent is drained and then removed.

use crate::set_state;
use onward_node::alarms::SiteAlarm;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::deployments::agents::{self, Agent};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::{data, instances, nodes};
use onward_statemachine::machines::provisioning::{self, Phase};
use onward_statemachine::machines::registry::{self, Machine, Serial, State};
use onward_statemachine::{Command, Fault, Millis, NodeId, View, recovery};
use std::collections::BTreeSet;
use std::time::Duration;

/// The reason by which this applier recognizes the state that it has set.
const LOST: &str = "its agent is unreachable";

pub struct MachineAgents;

/// The apps on a node.
#[derive(Debug, Default)]
pub(crate) struct Workload {
    /// The apps that have instances on the node, and can run elsewhere.
    pub(crate) movable: BTreeSet<Name>,
    /// The apps whose data directory is on the node, whether they run or not.
    pub(crate) with_data: BTreeSet<Name>,
}

impl Workload {
    pub(crate) fn of(view: &dyn View, node: NodeId) -> Result<Self, Fault> {
        let stranded = data::stranded(view, &BTreeSet::from([node]))?;
        let mut workload = Workload {
            with_data: stranded.into_iter().map(|data| data.app).collect(),
            ..Workload::default()
        };
        for (app, _) in apps::list(view, None, usize::MAX)?.items {
            if workload.with_data.contains(&app) {
                continue;
            }
            for (release, ordinal) in instances::serving(view, &app)?.unwrap_or_default().live {
                if instances::instance(view, &app, release, ordinal)?.is_some_and(|row| row.node == node) {
                    workload.movable.insert(app.clone());
                }
            }
        }
        Ok(workload)
    }
}

/// How long a drain may take before it raises an alarm.
pub(crate) const DRAIN_ALARM_MS: u64 = 300_000;

/// The retiring machines that must not be switched off or wiped yet, because they still have agents.
pub(crate) fn not_yet_drained(view: &dyn View) -> Result<BTreeSet<Serial>, Fault> {
    let mut serials = BTreeSet::new();
    for serial in agents::list(view)?
        .into_values()
        .filter_map(|agent| agent.machine)
    {
        // A rescue may be the way to get the data off the machine.
        let is_armed = provisioning::get(view, &serial)?
            .task
            .is_some_and(|task| task.phase == Phase::Armed);
        if registry::get(view, &serial)?.is_some_and(|machine| machine.status.state == State::Retiring)
            && !is_armed
        {
            serials.insert(serial);
        }
    }
    Ok(serials)
}

#[derive(Default)]
struct Plan {
    commands: Vec<Command>,
    alarms: Vec<SiteAlarm>,
}

impl Applier for MachineAgents {
    const NAME: &'static str = "agents of machines";
    const ACTOR: &'static str = "applier:machines";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let plan = pass.read(|view| plan(view, pass.now()));
        pass.set_alarms(plan.alarms);
        for command in plan.commands {
            pass.propose(command).await?;
        }
        Ok(Next::new("watching machines that have agents"))
    }
}

fn plan(view: &dyn View, now: Millis) -> Result<Plan, Fault> {
    let mut plan = Plan::default();
    for (node, agent) in agents::list(view)? {
        let Some(serial) = &agent.machine else { continue };
        match registry::get(view, serial)? {
            Some(machine)
                if machine.status.state == State::Retiring && recovery::pauses_machine(view, &machine)? => {}
            Some(machine) if machine.status.state == State::Retiring => {
                retire(view, &mut plan, (node, &agent), serial, now)?;
            }
            Some(machine) if machine.status.state != State::Retired => {
                let (name, labels) = agents::inheritance(view, &machine)?;
                if name != agent.name || labels != agent.labels {
                    plan.commands
                        .push(Command::Agents(agents::Command::Inherit { node }));
                }
                // A task takes the agent down on purpose.
                if provisioning::get(view, serial)?.active_task().is_none() {
                    plan.commands.extend(machine_state(&agent, machine));
                }
            }
            _ => plan.commands.push(agents::removal(node)),
        }
    }
    Ok(plan)
}

fn machine_state(agent: &Agent, machine: Machine) -> Option<Command> {
    let status = &machine.status;
    match (agent.lost_since, status.state) {
        // A state that someone has set since the loss stays.
        (Some(lost), State::Healthy | State::Unhealthy) if status.since <= lost => {
            Some(set_state(machine, State::Unreachable, LOST.to_owned()))
        }
        (None, State::Unreachable) if status.reason == LOST => Some(set_state(
            machine,
            State::Healthy,
            "its agent has returned".to_owned(),
        )),
        _ => None,
    }
}

fn retire(
    view: &dyn View,
    plan: &mut Plan,
    (node, agent): (NodeId, &Agent),
    serial: &Serial,
    now: Millis,
) -> Result<(), Fault> {
    let Some(drained) = nodes::drained(view)?.remove(&node) else {
        plan.commands.push(Command::Nodes(nodes::Command::Drain { node }));
        return Ok(());
    };
    let Workload { movable, with_data } = Workload::of(view, node)?;
    let deleted = data::deleted_apps_on(view, node)?;
    if !with_data.is_empty() {
        plan.alarms.push(SiteAlarm::RetiringWithData {
            serial: serial.to_string(),
            node,
            apps: with_data,
        });
    } else if !deleted.is_empty() {
        // Once the agent is removed, nothing would hold up a later wipe.
        plan.alarms.push(SiteAlarm::RetiringWithDeletedApps {
            serial: serial.to_string(),
            node,
            apps: deleted,
        });
    } else if movable.is_empty() || !agent.is_ready() {
        plan.commands.push(agents::removal(node));
    } else if now.since(drained.since) > DRAIN_ALARM_MS {
        plan.alarms.push(SiteAlarm::RetiringWithApps {
            serial: serial.to_string(),
            node,
            apps: movable,
        });
    }
    Ok(())
}
