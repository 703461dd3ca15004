use super::types::*;
use crate::core::{Context, Fault, Millis, Txn};
use crate::machines::registry::Serial;
use serde::{Deserialize, Serialize};

/// Events of machine power.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// An order was given.
    Ordered {
        serial: Serial,
        action: Action,
        device: Option<Device>,
        reason: String,
    },
    /// An attempt has ended.
    Reported {
        serial: Serial,
        /// The new state of the order.
        state: State,
        /// Whether the machine is on.
        on: Option<bool>,
    },
}

impl Event {
    /// The machine.
    pub fn serial(&self) -> &Serial {
        match self {
            Event::Ordered { serial, .. } | Event::Reported { serial, .. } => serial,
        }
    }
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    let serial = &event.serial().0;
    let before = POWER.get(txn, serial)?;
    let power = match event {
        Event::Ordered {
            action,
            device,
            reason,
            ..
        } => Power {
            order: Order {
                action: *action,
                device: *device,
                state: State::Pending {
                    failures: 0,
                    next_attempt_at: Millis(0),
                    failure: None,
                },
                reason: reason.clone(),
                by: ctx.actor.clone(),
                at: ctx.now,
                created: ctx.revision,
            },
            seen: before.and_then(|before| before.seen),
            modified: ctx.revision,
        },
        Event::Reported { state, on, .. } => {
            let mut power = POWER.expect(txn, serial)?;
            power.order.state = state.clone();
            power.seen = on.map(|on| (on, ctx.now)).or(power.seen);
            power.modified = ctx.revision;
            power
        }
    };
    POWER.put(txn, serial, &power);
    Ok(())
}
