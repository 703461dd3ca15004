use super::types::*;
use crate::core::{Context, Fault, Txn};
use crate::machines::registry::{MacAddress, Serial};
use serde::{Deserialize, Serialize};

/// Events of boot progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// A machine reached a step.
    Progressed { serial: Serial, step: Step },
    /// An unregistered machine reached a step.
    Discovered {
        mac: MacAddress,
        serial: Option<String>,
        step: Step,
    },
    /// A discovered machine was registered, or dismissed.
    Forgotten { mac: MacAddress },
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    let count = COUNT.get(txn, &())?.unwrap_or(0);
    match event {
        Event::Progressed { serial, step } => PROGRESS.put(txn, &serial.0, step),
        Event::Discovered { mac, serial, step } => {
            let before = DISCOVERED.get(txn, mac)?;
            if before.is_none() {
                COUNT.put(txn, &(), &(count + 1));
            }
            let known = before.as_ref().and_then(|before| before.serial.clone());
            let row = Discovered {
                step: step.clone(),
                serial: serial.clone().or(known),
                since: before.map_or(ctx.now, |before| before.since),
                modified: ctx.revision,
            };
            DISCOVERED.put(txn, mac, &row);
        }
        Event::Forgotten { mac } => {
            DISCOVERED.delete(txn, mac);
            COUNT.put(txn, &(), &count.saturating_sub(1));
        }
    }
    Ok(())
}
