use super::Work;
use super::types::*;
use crate::core::{Context, Fault, Txn};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    Began { recovery: Recovery },
    DrillEnded,
    Paused { work: Work },
    Resumed { work: Work },
    Cancelled { work: Work },
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    // The appliers of apps plan again only after a change to deployments.
    crate::deployments::touch(txn, ctx);
    match event {
        Event::Began { recovery } => {
            RECOVERIES.put(txn, &recovery.revision.0, &recovery.shared);
            LAST.put(txn, &(), recovery);
        }
        Event::DrillEnded => {
            let drill = LAST.expect(txn, &())?;
            let recovery = Recovery {
                drill: None,
                in_service: ctx.now,
                serial: drill.serial.wrapping_add(drill.serial_lag(ctx.now)),
                ..drill
            };
            LAST.put(txn, &(), &recovery);
        }
        Event::Paused { work } | Event::Cancelled { work } => {
            let row = PausedWork {
                work: work.clone(),
                is_cancelled: matches!(event, Event::Cancelled { .. }),
            };
            PAUSED.put(txn, &work.id(), &row);
        }
        Event::Resumed { work } => PAUSED.delete(txn, &work.id()),
    }
    Ok(())
}
