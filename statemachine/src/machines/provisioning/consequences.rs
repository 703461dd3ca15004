//! How tasks and conflicts affect the commands of other areas, and the reverse.

use super::command::check_identity;
use super::request::has_wipe_template;
use super::types::*;
use super::{Command, Refusal, Report, Request, query};
use crate::core::{Fault, Stop, View};
use crate::machines::registry::{self, Machine, Serial, State};
use crate::machines::{boots, power, progress};
use crate::{Command as Any, recovery};

/// A machine whose identity is in conflict gets no power command, secret or one-time document.
pub(crate) fn check_command(view: &dyn View, command: &Any) -> Result<(), Stop<Refusal>> {
    if let Any::Power(power::Command::Order { serial, .. })
    | Any::Boots(boots::Command::Give { serial, .. } | boots::Command::GiveOnce { serial, .. }) = command
        && let Some((machine, record)) = find(view, serial)?
    {
        check_identity(&machine.serial, &record)?;
    }
    Ok(())
}

fn find(view: &dyn View, serial: &Serial) -> Result<Option<(Machine, Record)>, Fault> {
    if !query::is_enabled(view)? {
        return Ok(None);
    }
    let machine = registry::by_serial(view, serial)?;
    machine
        .map(|machine| query::get(view, &machine.serial).map(|record| (machine, record)))
        .transpose()
}

/// `view` has the state before `command`.
pub(crate) fn follow_ups(view: &dyn View, command: &Any) -> Result<Vec<Any>, Fault> {
    let forget = |mac| Any::Provisioning(Command::SetDiscoveredHardware { mac, hardware: None });
    let mut commands = Vec::new();
    match command {
        Any::Provisioning(Command::Request { serial, request }) if request.kind == Kind::Wipe => {
            commands.extend(retire_if_armed(view, serial, &request.reason)?);
        }
        Any::Provisioning(
            Command::Retry { serial, .. }
            | Command::Report {
                serial,
                report: Report::Drained,
                ..
            },
        ) => {
            if let Some((_, Record { task: Some(task), .. })) = find(view, serial)?
                && task.kind == Kind::Wipe
            {
                commands.extend(retire_if_armed(view, serial, &task.reason)?);
            }
        }
        Any::Provisioning(Command::Report { serial, report, .. }) => {
            if let Some((machine, Record { task: Some(task), .. })) = find(view, serial)?
                && task.phase.is_open()
            {
                match report {
                    Report::Started { .. } => {
                        commands.extend(end_power_order(view, &machine, &task, None)?);
                        // A template reports no steps, and the last one would still be the advice to restart the machine.
                        if task.plan.image.is_none() {
                            let step = Report::Step {
                                text: "the machine has requested its wipe template".to_owned(),
                                output: String::new(),
                            };
                            commands.push(step.of(serial, task.id));
                        }
                    }
                    Report::Failed { .. } | Report::Restored => commands.extend(end_power_order(
                        view,
                        &machine,
                        &task,
                        Some("its task has failed"),
                    )?),
                    Report::Finished if task.kind == Kind::Wipe => commands.push(set_state(
                        serial,
                        State::Retired,
                        "the machine reported that its disks are wiped",
                    )),
                    Report::Booted if task.phase == Phase::Booting => {
                        if machine.status.state == State::Updating {
                            commands.push(set_state(
                                serial,
                                State::Uninitialized,
                                "the machine was installed",
                            ));
                        }
                        commands.push(set_state(serial, State::Healthy, "the machine was installed"));
                    }
                    _ => {}
                }
            }
        }
        // The service image checks the disks, but a template would wipe whichever hardware is accepted.
        Any::Provisioning(Command::ResolveConflict { serial, accept: true }) => {
            if let Some((_, record)) = find(view, serial)?
                && record.conflict.is_some()
                && let Some(task) = record.active_task().filter(|task| task.plan.image.is_none())
            {
                let reason = "the machine's identity changed after the wipe was confirmed".to_owned();
                commands.push(Report::Failed { reason }.of(serial, task.id));
            }
        }
        Any::Provisioning(Command::Cancel { serial }) => {
            if let Some((machine, record)) = find(view, serial)?
                && let Some(task) = record.active_task()
            {
                commands.extend(end_power_order(
                    view,
                    &machine,
                    task,
                    Some("its task was canceled"),
                )?);
            }
        }
        Any::Power(power::Command::Order {
            serial,
            device: Some(device),
            reason,
            ..
        }) if reason == WIPE_REASON => {
            if let Some((machine, _)) = find(view, serial)?
                && machine.status.state == State::Retiring
                && has_wipe_template(view, &machine)?
            {
                let request = Request {
                    kind: Kind::Wipe,
                    device: *device,
                    ..Request::default()
                };
                commands.push(Any::Provisioning(Command::Request {
                    serial: machine.serial,
                    request,
                }));
            }
        }
        Any::Registry(registry::Command::SetState { serial, state, .. }) => {
            if let Some((machine, record)) = find(view, serial)?
                && machine.status.state != *state
            {
                commands.push(Any::Provisioning(Command::SetBootFailure {
                    serial: serial.clone(),
                    failure: None,
                }));
                // A retired machine loses its agent even if that has data, and one that returns to service must not be wiped.
                let is_overruled = |task: &Task| {
                    task.kind.erases_data() && [machine.status.state, *state].contains(&State::Retired)
                };
                if record.task.as_ref().is_some_and(is_overruled) {
                    commands.push(Any::Provisioning(Command::Cancel {
                        serial: machine.serial,
                    }));
                }
            }
        }
        Any::Registry(registry::Command::Delete { serial, .. }) => {
            if let Some((machine, _)) = find(view, serial)? {
                commands.extend(machine.macs.into_iter().map(forget));
                commands.push(Any::Provisioning(Command::Forget {
                    serial: machine.serial,
                }));
            }
        }
        Any::Progress(progress::Command::Forget { mac })
            if query::is_enabled(view)? && registry::by_mac(view, *mac)?.is_none() =>
        {
            commands.push(forget(*mac));
        }
        Any::Recovery(recovery::Command::Begin { .. }) => {
            for (serial, record) in query::open(view)? {
                commands.extend(record.task.map(|task| Report::Restored.of(&serial, task.id)));
            }
        }
        _ => {}
    }
    Ok(commands)
}

/// A wipe that is canceled while it still waits leaves the machine in service.
fn retire_if_armed(view: &dyn View, serial: &Serial, reason: &str) -> Result<Option<Any>, Fault> {
    let Some(machine) = registry::by_serial(view, serial)? else {
        return Ok(None);
    };
    let reason = reason.replace(char::is_control, " ");
    let reason = &reason[..reason.floor_char_boundary(registry::REASON_BYTES_MAX)];
    Ok(query::agents_on(view, &machine)?
        .is_empty()
        .then(|| set_state(serial, State::Retiring, reason)))
}

fn set_state(serial: &Serial, state: State, reason: &str) -> Any {
    Any::Registry(registry::Command::SetState {
        serial: serial.clone(),
        state,
        reason: reason.to_owned(),
        expect: None,
    })
}

/// A BMC that recovers later must not restart a machine whose task has started or ended.
fn end_power_order(
    view: &dyn View,
    machine: &Machine,
    task: &Task,
    failure: Option<&str>,
) -> Result<Option<Any>, Fault> {
    let order = power::get(view, &machine.serial)?.map(|power| power.order);
    Ok(order
        .filter(|it| it.created >= task.id && it.device == Some(task.device))
        .map(|order| {
            Any::Power(power::Command::Report {
                serial: machine.serial.clone(),
                order: order.created,
                on: failure.is_none().then_some(true),
                failure: failure.map(str::to_owned),
                permanent: true,
            })
        }))
}
