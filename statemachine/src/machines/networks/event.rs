use super::types::*;
use crate::core::{Context, Fault, Txn};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    Set { spec: Spec },
    Deleted { name: String },
}

impl Event {
    pub fn name(&self) -> &String {
        match self {
            Event::Set { spec } => &spec.name,
            Event::Deleted { name } => name,
        }
    }
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    let name = event.name();
    let before = NETWORKS.get(txn, name)?;
    if let Some(before) = &before {
        STARTS.delete(txn, &before.spec.cidr.network());
    }
    match event {
        Event::Set { spec } => {
            let network = Network {
                spec: spec.clone(),
                created: before.map_or(ctx.revision, |before| before.created),
                modified: ctx.revision,
            };
            NETWORKS.put(txn, name, &network);
            STARTS.put(txn, &spec.cidr.network(), name);
        }
        Event::Deleted { .. } => NETWORKS.delete(txn, name),
    }
    Ok(())
}
