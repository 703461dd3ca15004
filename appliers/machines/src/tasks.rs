//! Moves the tasks of machines forward: drains a machine, restarts it from the network, and notices success and timeouts.

use crate::agents::{DRAIN_ALARM_MS, Workload};
use crate::reboots::may_restart;
use onward_node::alarms::SiteAlarm;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::deployments::agents::{self, Agent};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::deleted_apps_on;
use onward_statemachine::deployments::nodes;
use onward_statemachine::machines::power::{self, Action};
use onward_statemachine::machines::provisioning::{self, Kind, Phase, Record, Report, Task};
use onward_statemachine::machines::registry::{self, Machine};
use onward_statemachine::{Actor, Command, Fault, Millis, NodeId, View};
use std::collections::BTreeSet;
use std::time::Duration;

/// A machine that already runs the service image starts its task within this time, and needs no restart.
const POLL_MS: u64 = 15_000;
/// How long a boot or a step may take.
const STEP_MS: u64 = 30 * 60_000;
const WIPE_STEP_MS: u64 = 24 * 3_600_000;

pub struct Tasks;

impl Applier for Tasks {
    const NAME: &'static str = "machine tasks";
    const ACTOR: &'static str = "applier:machine-tasks";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let (commands, alarms) = pass.read(|view| plan(view, pass.now()));
        pass.set_alarms(alarms);
        for command in commands {
            pass.propose(command).await?;
        }
        Ok(Next::new("watching the tasks of machines"))
    }
}

fn plan(view: &dyn View, now: Millis) -> Result<(Vec<Command>, Vec<SiteAlarm>), Fault> {
    let (mut commands, mut alarms, mut busy) = (Vec::new(), Vec::new(), BTreeSet::new());
    for (serial, record) in provisioning::open(view)? {
        alarms.extend(alarms_of(&serial.to_string(), &record, now));
        if let Some((task, machine)) = record.active_task().zip(registry::get(view, &serial)?) {
            let agents = provisioning::agents_on(view, &machine)?;
            busy.extend(agents.iter().map(|(node, _)| *node));
            commands.extend(
                Progress {
                    view,
                    machine,
                    record: &record,
                    task,
                    agents,
                    now,
                }
                .next()?,
            );
        }
    }
    for (node, drain) in nodes::drained(view)? {
        if drain.by == Actor::new(Tasks::ACTOR) && !busy.contains(&node) {
            commands.push(Command::Nodes(nodes::Command::Resume { node }));
        }
    }
    Ok((commands, alarms))
}

fn alarms_of(serial: &str, record: &Record, now: Millis) -> Vec<SiteAlarm> {
    let serial = || serial.to_owned();
    // Machines choose these texts.
    let line = |text: &str| text.replace(char::is_control, " ");
    let mut alarms = Vec::new();
    alarms.extend(record.conflict.as_ref().map(|it| SiteAlarm::MachineConflict {
        serial: serial(),
        detail: it.detail.clone(),
    }));
    alarms.extend(
        record
            .boot_failure
            .as_ref()
            .map(|it| SiteAlarm::MachineBootFailed {
                serial: serial(),
                reason: line(it),
            }),
    );
    match &record.task {
        Some(Task {
            phase: Phase::Failed,
            kind,
            failure: Some(reason),
            ..
        }) => {
            alarms.push(SiteAlarm::MachineTaskFailed {
                serial: serial(),
                task: kind.to_string(),
                reason: line(reason),
            });
        }
        Some(Task {
            phase: Phase::Waiting,
            kind,
            since,
            ..
        }) if now.since(*since) > DRAIN_ALARM_MS => {
            alarms.push(SiteAlarm::MachineTaskWaiting {
                serial: serial(),
                task: kind.to_string(),
            });
        }
        _ => {}
    }
    alarms
}

struct Progress<'a> {
    view: &'a dyn View,
    machine: Machine,
    record: &'a Record,
    task: &'a Task,
    agents: Vec<(NodeId, Agent)>,
    now: Millis,
}

impl Progress<'_> {
    fn report(&self, report: Report) -> Option<Command> {
        Some(report.of(&self.machine.serial, self.task.id))
    }

    fn fail(&self, reason: &str) -> Option<Command> {
        self.report(Report::Failed {
            reason: reason.to_owned(),
        })
    }

    fn note(&self, mut text: String) -> Option<Command> {
        text.truncate(text.floor_char_boundary(provisioning::TEXT_BYTES_MAX));
        if self.task.steps.last().is_some_and(|step| step.text == text) {
            return None;
        }
        self.report(Report::Step {
            text,
            output: String::new(),
        })
    }

    fn next(&self) -> Result<Option<Command>, Fault> {
        let task = self.task;
        let idle_ms = self.now.since(
            task.steps
                .last()
                .map_or(task.since, |step| step.at.max(task.since)),
        );
        let is_overdue = idle_ms
            > if task.kind == Kind::Wipe {
                WIPE_STEP_MS
            } else {
                STEP_MS
            };
        Ok(match task.phase {
            Phase::Waiting | Phase::Armed if self.now >= task.expires => self.fail("it expired before the machine started it"),
            Phase::Waiting => self.drain()?,
            Phase::Armed => self.restart()?,
            Phase::Joining if self.agents.iter().any(|(_, agent)| agent.is_ready()) => self.report(Report::Joined),
            Phase::Running if is_overdue => self.fail(provisioning::TIMED_OUT),
            Phase::Booting if is_overdue => self.fail("the installed system did not report within 30 minutes; check the machine's console and boot order"),
            Phase::Joining if is_overdue => self.fail("the installed system runs, but its agent did not connect within 30 minutes"),
            _ => None,
        })
    }

    fn drain(&self) -> Result<Option<Command>, Fault> {
        let listed =
            |apps: &BTreeSet<Name>| Vec::from_iter(apps.iter().map(|app| format!("`{app}`"))).join(", ");
        let erases = self.task.kind.erases_data();
        for &(node, ref agent) in &self.agents {
            if !nodes::drained(self.view)?.contains_key(&node) {
                return Ok(Some(Command::Nodes(nodes::Command::Drain { node })));
            }
            let Workload { movable, with_data } = Workload::of(self.view, node)?;
            if erases && !with_data.is_empty() {
                return Ok(self.note(format!("waiting, because the machine stores the data of {}; move it with `onward node drain {node} --move-data`, or cancel the task", listed(&with_data))));
            } else if agent.is_ready() && !movable.is_empty() {
                return Ok(self.note(format!(
                    "waiting for {} to move to another node, or to be stopped",
                    listed(&movable)
                )));
            } else if erases && let Some(app) = deleted_apps_on(self.view, node)?.first() {
                return Ok(self.note(format!("waiting, because the machine has the only data of the deleted app `{app}`; delete it (see `onward app data list {app}`), give it up with `onward node remove {node}`, or cancel the task")));
            } else if erases {
                return Ok(Some(agents::removal(node)));
            } else if agent.is_ready() && !may_restart(self.view, node, self.now)? {
                return Ok(
                    self.note("waiting for a replicated database to do without this machine".to_owned())
                );
            }
        }
        Ok(self.report(Report::Drained))
    }

    fn restart(&self) -> Result<Option<Command>, Fault> {
        let task = self.task;
        if self.record.blocking_conflict().is_some() {
            return Ok(self.note(
                "waiting, because the machine's identity is in conflict; see `onward status`".to_owned(),
            ));
        }
        if task.plan.image.is_some() && self.now.since(task.since) < POLL_MS {
            return Ok(None);
        }
        if self.machine.bmc.as_ref().is_none_or(|bmc| bmc.address.is_none()) {
            return Ok(
                self.note("the machine has no BMC; restart it, and boot it from the network".to_owned())
            );
        }
        let order = power::get(self.view, &self.machine.serial)?.map(|power| power.order);
        // A later order of an operator is not overruled.
        let Some(order) =
            order.filter(|it| it.created == task.id || (it.created > task.id && it.at >= task.since))
        else {
            return Ok(Some(Command::Power(power::Command::Order {
                serial: self.machine.serial.clone(),
                action: Action::Cycle,
                device: Some(task.device),
                reason: format!("{} task", task.kind),
            })));
        };
        Ok(match order.state {
            power::State::Failed { reason } => {
                self.fail(&format!("the BMC did not restart the machine: {reason}"))
            }
            power::State::Pending {
                failure: Some(why), ..
            } => self.note(format!(
                "retrying the BMC ({why}); you can also boot the machine from the network yourself"
            )),
            power::State::Pending { .. } => None,
            power::State::Done if self.now.since(order.at.max(task.since)) > STEP_MS => {
                self.fail("the machine did not boot from the network within 30 minutes; check its console")
            }
            power::State::Done => self.note("waiting for the machine to boot from the network".to_owned()),
        })
    }
}
