//! The steps in the life of a pool's machine. Each is checked against the current state, so a former leader cannot act on an
//! outdated plan.

use super::command::{Refusal, refuse};
use super::types::*;
use super::{Change, Event, query};
use crate::access::Hash;
use crate::core::{Fault, NodeId, Stop, View, check_label, check_length};
use crate::deployments::nodes;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// Record the intent to create a machine.
    Request {
        token: Hash,
    },
    /// The provider has a machine with this name and ID. If no request accounts for it, it is to be terminated.
    Observe {
        id: String,
    },
    /// The machine's agent is ready.
    Join {
        node: NodeId,
    },
    Drain,
    /// Cancel a drain.
    Resume,
    /// Record the intent to terminate a machine.
    Terminate {
        cause: Cause,
    },
    /// Remove the row of a machine that no longer exists, or that the provider refused to create.
    Forget,
}

pub(super) fn decide(
    view: &dyn View,
    pool: &Pool,
    machine: &str,
    step: &Step,
) -> Result<Option<Event>, Stop<Refusal>> {
    let name = pool.spec.name.clone();
    let invalid = |error: crate::core::NameError| {
        Stop::Refuse(Refusal::Invalid {
            reason: error.to_string(),
        })
    };
    let machines = query::machines(view, &name)?;
    let active = machines.values().filter(|it| it.phase == Phase::Active).count();
    let mut key = machine.to_owned();
    let change = match (step, machines.get(machine)) {
        (Step::Request { token }, None) if pool.missing(&machines) > 0 => {
            check_label("machine name", machine).map_err(invalid)?;
            Change::Requested { token: *token }
        }
        (Step::Observe { id }, row) => {
            check_length("machine ID", id, ID_BYTES_MAX).map_err(invalid)?;
            if machines.values().any(|it| it.id.as_ref() == Some(id)) {
                return Ok(None);
            }
            if row.is_some_and(|row| row.id.is_none()) {
                Change::Created { id: id.clone() }
            } else {
                // Requested names have no colon.
                key = format!("stray:{id}");
                Change::Discovered { id: id.clone() }
            }
        }
        (&Step::Join { node }, Some(row)) if row.node.is_none() && !row.is_terminating() => {
            let profile = if row.created > pool.modified {
                profile(view, node)?
            } else {
                None
            };
            Change::Joined { node, profile }
        }
        (Step::Drain, Some(row)) if row.phase == Phase::Active => Change::Draining,
        (Step::Resume, Some(row)) if row.phase == Phase::Draining && active < pool.size as usize => {
            Change::Resumed
        }
        (&Step::Terminate { cause }, Some(row)) if applies(cause, row, active > pool.size as usize) => {
            Change::Terminating { cause }
        }
        (Step::Forget, Some(row)) if row.is_terminating() || (row.id.is_none() && row.node.is_none()) => {
            Change::Forgotten
        }
        _ => return refuse(Refusal::Outdated { name }),
    };
    Ok(Some(Event::Machine {
        name,
        machine: key,
        change,
    }))
}

/// Whether a machine can still be terminated for a cause, as far as the log can tell.
fn applies(cause: Cause, row: &Machine, has_surplus: bool) -> bool {
    let holds = match cause {
        Cause::Surplus => row.phase == Phase::Draining || (has_surplus && row.node.is_none()),
        Cause::Unconfirmed => row.id.is_none() && row.node.is_none(),
        Cause::NeverJoined => row.node.is_none(),
        Cause::Lost | Cause::Vanished | Cause::Removed => row.node.is_some(),
        Cause::Stray => false,
    };
    holds && !row.is_terminating()
}

fn profile(view: &dyn View, node: NodeId) -> Result<Option<MachineProfile>, Fault> {
    let offer = nodes::places(view)?.get(&node).and_then(|it| it.offer);
    let reported = offer.zip(nodes::capacity(view, node)?);
    Ok(reported.map(|(offer, capacity)| MachineProfile::new(offer, &capacity)))
}
