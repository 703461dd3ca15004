//! Takes rounds of reboots forward, while this node leads: has machines rebooted, a few at a time, and sees when they are up again.
//! A machine with an agent is drained first.

use crate::agents::{DRAIN_ALARM_MS, Workload};
use onward_node::alarms::SiteAlarm;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::apply::rehearse;
use onward_statemachine::deployments::addons::replication;
use onward_statemachine::deployments::{agents, data, nodes};
use onward_statemachine::machines::power::{self, Action, Device};
use onward_statemachine::machines::progress::{self, Stage};
use onward_statemachine::machines::provisioning::{self, Kind, Phase, Request};
use onward_statemachine::machines::reboots::{self, Command, Member, Plan, Round, State};
use onward_statemachine::machines::registry::{self, Serial, State as Life};
use onward_statemachine::{Actor, Command as AnyCommand, Fault, Millis, NodeId, Revision, Stop, View};
use std::collections::BTreeSet;
use std::time::Duration;

/// Takes the running rounds forward.
pub struct Reboots;

impl Applier for Reboots {
    const NAME: &'static str = "reboots";
    const ACTOR: &'static str = "applier:reboots";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Outside;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let (rounds, now) = (pass.read(reboots::running), pass.now());
        let drains = pass.read(|view| plan_drains(view, &rounds, now));
        pass.set_alarms(drains.alarms);
        for command in drains.commands {
            pass.propose(AnyCommand::Nodes(command)).await?;
        }
        for (number, round) in &rounds {
            for command in pass.read(|view| plan(view, *number, round, now)) {
                if let AnyCommand::Reboots(Command::End {
                    round,
                    serial,
                    failure,
                }) = &command
                {
                    tracing::info!(round, %serial, ?failure, "finished processing a machine in a rolling reboot");
                }
                pass.propose(command)
                    .await
                    .map_err(|error| format!("rolling reboot {number}: {error}"))?;
            }
        }
        Ok(match rounds.len() {
            0 => Next::new("waiting for a rolling reboot to be requested"),
            1 => Next::new("running 1 rolling reboot"),
            count => Next::new(format!("running {count} rolling reboots")),
        })
    }
}

#[derive(Default)]
struct Drains {
    commands: Vec<nodes::Command>,
    alarms: Vec<SiteAlarm>,
}

/// Drains the agents of the machines that are next, and resumes those that this applier has drained once they are done.
fn plan_drains(view: &dyn View, rounds: &[(u64, Round)], now: Millis) -> Result<Drains, Fault> {
    let mut due = BTreeSet::new();
    let mut rebooting = BTreeSet::new();
    for (number, round) in rounds {
        let members = reboots::members(view, *number)?;
        due.extend(next(round, &members));
        let under_way = members
            .into_iter()
            .filter(|(_, member)| matches!(member, Member::UnderWay { .. }));
        rebooting.extend(under_way.map(|(serial, _)| serial));
    }
    let drained = nodes::drained(view)?;
    let mut drains = Drains::default();
    for (node, agent) in agents::list(view)? {
        let Some(serial) = agent.machine else { continue };
        match drained.get(&node) {
            None if due.contains(&serial) => drains.commands.push(nodes::Command::Drain { node }),
            Some(row) if due.contains(&serial) => {
                let is_overdue = now.since(row.since) > DRAIN_ALARM_MS && !is_drained(view, &serial, now)?;
                if is_overdue {
                    drains.alarms.push(SiteAlarm::RebootWaiting {
                        serial: serial.to_string(),
                        apps: Workload::of(view, node)?.movable,
                    });
                }
            }
            Some(row) if row.by == Actor::new(Reboots::ACTOR) && !rebooting.contains(&serial) => {
                drains.commands.push(nodes::Command::Resume { node });
            }
            _ => {}
        }
    }
    Ok(drains)
}

/// Whether a machine runs no app that could move, and no database member that is needed. Other apps with data cannot move, and
/// are down during the reboot.
fn is_drained(view: &dyn View, serial: &Serial, now: Millis) -> Result<bool, Fault> {
    match agents::of_machine(view, serial)? {
        Some((node, agent)) if agent.is_ready() => may_restart(view, node, now),
        _ => Ok(true),
    }
}

pub(crate) fn may_restart(view: &dyn View, node: NodeId, now: Millis) -> Result<bool, Fault> {
    let Some(drained) = nodes::drained(view)?.remove(&node) else {
        return Ok(false);
    };
    Ok(Workload::of(view, node)?.movable.is_empty()
        && replication::before_restart(view, &[node], drained.since, now)?.is_none())
}

/// Why a machine must not be reinstalled by the user's template, which may erase its disks.
fn data_at_risk(view: &dyn View, serial: &Serial) -> Result<Option<String>, Fault> {
    const KEEPS_DATA: &str = "If your template keeps the data, use `onward machine reboot start --boot pxe`";
    let Some(machine) = registry::get(view, serial)? else {
        return Ok(None);
    };
    if machine.is_server() {
        return Ok(Some(format!("it is an Onward server. {KEEPS_DATA}")));
    }
    for (node, _) in provisioning::agents_on(view, &machine)? {
        let mut apps = Workload::of(view, node)?.with_data;
        apps.extend(data::deleted_apps_on(view, node)?);
        if let Some(app) = apps.first() {
            return Ok(Some(format!(
                "it stores the data of app `{app}`; move it with `onward node drain {node} --move-data`. {KEEPS_DATA}"
            )));
        }
    }
    Ok(None)
}

/// The commands that end the reboots which are over, and begin the next ones.
fn plan(view: &dyn View, number: u64, round: &Round, now: Millis) -> Result<Vec<AnyCommand>, Fault> {
    let members = reboots::members(view, number)?;
    let mut commands = Vec::new();
    for (serial, member) in &members {
        if let Member::UnderWay { since, order, .. } = member
            && let Some(end) = outcome(view, serial, *since, *order, &round.plan, now)?
        {
            commands.push(AnyCommand::Reboots(Command::End {
                round: number,
                serial: serial.clone(),
                failure: end.err(),
            }));
        }
    }
    for serial in next(round, &members) {
        if !is_drained(view, &serial, now)? {
            continue;
        }
        let order = power::Command::Order {
            serial: serial.clone(),
            action: Action::Cycle,
            device: round.plan.device,
            reason: format!("rolling reboot {number}: {}", round.plan.reason),
        };
        let update = registry::Command::SetState {
            serial: serial.clone(),
            state: Life::Updating,
            reason: format!("being reinstalled by rolling reboot {number}"),
            expect: None,
        };
        let may_update = |machine: registry::Machine| {
            matches!(
                machine.status.state,
                Life::Healthy | Life::Unhealthy | Life::Unreachable
            )
        };
        let machine = registry::get(view, &serial)?;
        let update =
            (round.plan.update && machine.is_some_and(may_update)).then_some(AnyCommand::Registry(update));
        let begin = AnyCommand::Reboots(Command::Begin {
            round: number,
            serial: serial.clone(),
        });
        let record = provisioning::get(view, &serial)?;
        // One revision tells which order or task belongs to the round.
        let mut batch = vec![begin.clone()];
        if round.plan.update && record.system.is_some() {
            let request = Request {
                kind: Kind::Reinstall,
                device: round.plan.device.unwrap_or(Device::Pxe),
                reason: format!("update {number}: {}", round.plan.reason),
                ..Request::default()
            };
            batch.push(AnyCommand::Provisioning(provisioning::Command::Request {
                serial: serial.clone(),
                request,
            }));
        } else {
            batch.push(AnyCommand::Power(order));
            batch.extend(update);
        }
        let failure = match (
            record.active_task(),
            rehearse(view, now, &Actor::new(Reboots::ACTOR), &batch[1]),
        ) {
            (Some(task), _) => Some(format!("its {} task is {}", task.kind, task.phase)),
            (None, Err(Stop::Refuse(refusal))) => Some(refusal.to_string()),
            _ if round.plan.update && record.system.is_none() => data_at_risk(view, &serial)?,
            _ => None,
        };
        if failure.is_some() {
            batch = vec![
                begin,
                AnyCommand::Reboots(Command::End {
                    round: number,
                    serial,
                    failure,
                }),
            ];
        }
        commands.push(AnyCommand::Batch(batch));
    }
    Ok(commands)
}

/// The machines that may begin now: of the group that is under way, or else of the first one that waits.
fn next(round: &Round, members: &[(Serial, Member)]) -> Vec<Serial> {
    if round.state != State::Running {
        return Vec::new();
    }
    let under_way = members.iter().find_map(|(_, member)| match member {
        Member::UnderWay { group, .. } => Some(group),
        _ => None,
    });
    let waiting = members.iter().filter_map(|(serial, member)| match member {
        Member::Waiting { group } => Some((group, serial)),
        _ => None,
    });
    let group = under_way.or_else(|| waiting.clone().map(|(group, _)| group).min());
    let free = round.plan.at_once.saturating_sub(round.under_way) as usize;
    let own = waiting.filter(|(own, _)| Some(*own) == group);
    own.map(|(_, serial)| serial.clone()).take(free).collect()
}

/// How a machine under way has ended, if it has.
fn outcome(
    view: &dyn View,
    serial: &Serial,
    since: Millis,
    order: Revision,
    plan: &Plan,
    now: Millis,
) -> Result<Option<Result<(), String>>, Fault> {
    let failed = |why: &str| Ok(Some(Err(why.to_owned())));
    let Some(machine) = registry::get(view, serial)? else {
        return failed("the machine was deleted");
    };
    if let Some(task) = provisioning::get(view, serial)?
        .task
        .filter(|task| task.id == order)
    {
        return match task.phase {
            Phase::Done => Ok(Some(Ok(()))),
            Phase::Failed | Phase::Canceled => {
                failed(task.failure.as_deref().unwrap_or("its task was canceled"))
            }
            _ if plan.ready_ms.is_some_and(|limit| now.since(since) >= limit) => {
                failed("its task did not finish in time")
            }
            _ => Ok(None),
        };
    }
    let power = power::get(view, serial)?.filter(|power| power.order.created == order);
    let Some(power) = power else {
        return failed("the reboot was superseded by another power request");
    };
    match &power.order.state {
        power::State::Pending { .. } => return Ok(None),
        power::State::Failed { reason } => return failed(reason),
        power::State::Done => {}
    }
    let Some(ready_ms) = plan.ready_ms else {
        return Ok(Some(Ok(())));
    };
    let up_from = power.seen.map_or(since, |(_, at)| at);
    let step = progress::get(view, &machine)?.filter(|step| step.at > up_from);
    match step {
        Some(step) if step.stage == Stage::Ready => Ok(Some(Ok(()))),
        Some(step) if step.stage == Stage::Failed => {
            failed(&format!("the machine reported a failure: {}", step.text))
        }
        _ if now.since(since) >= ready_ms => failed(&format!(
            "the machine did not report ready within {} s",
            ready_ms / 1000
        )),
        _ => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_statemachine::Actor;

    #[test]
    fn one_group_begins_after_the_other() {
        let round = |under_way| Round {
            plan: Plan {
                device: None,
                at_once: 2,
                failures_max: 0,
                ready_ms: None,
                by_label: Some("rack".into()),
                update: false,
                reason: String::new(),
            },
            state: State::Running,
            waiting: 0,
            under_way,
            done: 0,
            failed: 0,
            by: Actor::new("test"),
            at: Millis(0),
            modified: Revision(1),
        };
        let waiting = |serial: &str, group: &str| {
            let group = group.to_owned();
            (Serial::new(serial), Member::Waiting { group })
        };
        let members = [
            waiting("A", "2"),
            waiting("B", "1"),
            waiting("C", "1"),
            waiting("D", "1"),
        ];
        let names = |serials: Vec<Serial>| serials.iter().map(|serial| serial.0.clone()).collect::<Vec<_>>();
        assert_eq!(names(next(&round(0), &members)), ["B", "C"]);
        let under_way = Member::UnderWay {
            group: "1".into(),
            since: Millis(0),
            order: Revision(1),
        };
        let last = [waiting("A", "2"), (Serial::new("D"), under_way)];
        assert_eq!(names(next(&round(1), &last)), [""; 0]);
        assert_eq!(names(next(&round(0), &last[..1])), ["A"]);
        let paused = Round {
            state: State::Cancelled,
            ..round(0)
        };
        assert_eq!(names(next(&paused, &members)), [""; 0]);
    }
}
