use super::query;
use super::types::*;
use crate::access::Hash;
use crate::core::{Context, Fault, NodeId, Txn};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// Also moves the size within the new limits.
    Set {
        spec: Box<Spec>,
    },
    /// Also resumes a paused pool. `reason` is `None` if a user set the size.
    Resized {
        name: String,
        size: u32,
        reason: Option<String>,
    },
    DeletionStarted {
        name: String,
    },
    Deleted {
        name: String,
    },
    /// Also cancels a deletion, so that a user can resume the pool.
    Paused {
        name: String,
    },
    Reported {
        name: String,
        error: Option<String>,
    },
    Machine {
        name: String,
        machine: String,
        change: Change,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Requested {
        token: Hash,
    },
    Created {
        id: String,
    },
    /// The provider listed a stray machine.
    Discovered {
        id: String,
    },
    Joined {
        node: NodeId,
        profile: Option<MachineProfile>,
    },
    Draining,
    Resumed,
    Terminating {
        cause: Cause,
    },
    Forgotten,
}

impl Event {
    /// The name of the pool.
    pub fn name(&self) -> &String {
        match self {
            Event::Set { spec } => &spec.name,
            Event::Resized { name, .. }
            | Event::DeletionStarted { name }
            | Event::Deleted { name }
            | Event::Paused { name }
            | Event::Reported { name, .. }
            | Event::Machine { name, .. } => name,
        }
    }
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    let name = event.name();
    let mut pool = match (POOLS.get(txn, name)?, event) {
        (Some(pool), _) => pool,
        (None, Event::Set { spec }) => Pool {
            spec: Spec::clone(spec),
            size: 0,
            is_deleting: false,
            is_paused: false,
            was_used: false,
            is_checked: false,
            error: None,
            failed_joins: 0,
            profile: None,
            created_at: ctx.now,
            created: ctx.revision,
            modified: ctx.revision,
        },
        (None, _) => return Err(Fault::corrupt("an event refers to a missing node pool")),
    };
    match event {
        Event::Set { spec } => {
            if !spec.builds_like(&pool.spec) {
                pool.profile = None;
            }
            pool.spec = Spec::clone(spec);
            pool.is_checked = false;
            pool.error = None;
            pool.failed_joins = 0;
            pool.modified = ctx.revision;
        }
        Event::Resized { size, reason, .. } => {
            if reason.is_none() {
                pool.error = None;
                pool.failed_joins = 0;
            }
            pool.size = *size;
            pool.is_paused = false;
        }
        Event::DeletionStarted { .. } => {
            pool.is_deleting = true;
            pool.error = None;
            pool.failed_joins = 0;
        }
        Event::Deleted { .. } => {
            for machine in query::machines(txn, name)?.into_keys() {
                MACHINES.delete(txn, &(name.clone(), machine));
            }
            POOLS.delete(txn, name);
            return Ok(());
        }
        Event::Paused { .. } => {
            pool.is_paused = true;
            pool.is_deleting = false;
        }
        Event::Reported { error, .. } => {
            pool.is_checked = true;
            pool.error.clone_from(error);
        }
        Event::Machine { machine, change, .. } => {
            evolve_machine(txn, ctx, &(name.clone(), machine.clone()), change)?;
            match change {
                Change::Requested { .. } => pool.was_used = true,
                Change::Joined { profile, .. } => {
                    pool.profile = profile.or(pool.profile);
                    pool.failed_joins = 0;
                }
                Change::Terminating {
                    cause: Cause::NeverJoined,
                } => {
                    pool.failed_joins = pool.failed_joins.saturating_add(1);
                }
                _ => {}
            }
        }
    }
    pool.size = if pool.is_deleting {
        0
    } else {
        pool.size.clamp(pool.spec.min, pool.spec.max)
    };
    POOLS.put(txn, name, &pool);
    Ok(())
}

fn evolve_machine(
    txn: &mut Txn<'_>,
    ctx: &Context,
    key: &(String, String),
    change: &Change,
) -> Result<(), Fault> {
    let mut row = match change {
        Change::Requested { .. } | Change::Discovered { .. } => Machine {
            phase: Phase::Active,
            since: ctx.now,
            id: None,
            node: None,
            token: None,
            requested_at: ctx.now,
            created: ctx.revision,
        },
        _ => MACHINES.expect(txn, key)?,
    };
    let before = row.phase;
    match change {
        Change::Requested { token } => row.token = Some(*token),
        Change::Created { id } => row.id = Some(id.clone()),
        Change::Discovered { id } => {
            row.id = Some(id.clone());
            row.phase = Phase::Terminating(Cause::Stray);
        }
        Change::Joined { node, .. } => row.node = Some(*node),
        Change::Draining => row.phase = Phase::Draining,
        Change::Resumed => row.phase = Phase::Active,
        Change::Terminating { cause } => row.phase = Phase::Terminating(*cause),
        Change::Forgotten => {
            MACHINES.delete(txn, key);
            return Ok(());
        }
    }
    if row.phase != before {
        row.since = ctx.now;
    }
    MACHINES.put(txn, key, &row);
    Ok(())
}
