use super::types::*;
use crate::core::{Context, Fault, Txn};
use crate::machines::registry;
use serde::{Deserialize, Serialize};

/// Events of the address plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// The plan was set.
    PlanSet {
        /// The whole plan.
        plan: AddressPlan,
    },
    /// The plan was cleared.
    PlanCleared,
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    match event {
        Event::PlanSet { plan } => {
            let before = PLAN.get(txn, &())?;
            let stored = StoredPlan {
                plan: plan.clone(),
                created: before.map_or(ctx.revision, |stored| stored.created),
                modified: ctx.revision,
            };
            PLAN.put(txn, &(), &stored);
            registry::readdress(txn, ctx, plan)?;
        }
        Event::PlanCleared => PLAN.delete(txn, &()),
    }
    Ok(())
}
