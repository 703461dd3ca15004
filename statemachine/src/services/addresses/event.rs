use super::types::*;
use crate::core::{Context, Fault, NodeId, Txn};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::IpAddr;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    Set {
        spec: Spec,
    },
    Deleted {
        address: IpAddr,
    },
    HolderChanged {
        address: IpAddr,
        holder: Holder,
    },
    Reported {
        address: IpAddr,
        node: NodeId,
        problem: Option<String>,
    },
}

impl Event {
    pub fn address(&self) -> IpAddr {
        match self {
            Event::Set { spec } => spec.address,
            Event::Deleted { address }
            | Event::HolderChanged { address, .. }
            | Event::Reported { address, .. } => *address,
        }
    }
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    let address = event.address();
    let row = match event {
        Event::Deleted { .. } => {
            ADDRESSES.delete(txn, &address);
            return Ok(());
        }
        Event::Set { spec } => match ADDRESSES.get(txn, &address)? {
            Some(row) => ServiceAddress {
                spec: spec.clone(),
                modified: ctx.revision,
                ..row
            },
            // The address may have been deleted a moment ago, while a server held it.
            None => ServiceAddress {
                spec: spec.clone(),
                holder: Holder::Unknown,
                holder_changed: ctx.revision,
                reports: BTreeMap::new(),
                created: ctx.revision,
                modified: ctx.revision,
            },
        },
        Event::HolderChanged { holder, .. } => ServiceAddress {
            holder: *holder,
            holder_changed: ctx.revision,
            ..ADDRESSES.expect(txn, &address)?
        },
        Event::Reported { node, problem, .. } => {
            let mut row = ADDRESSES.expect(txn, &address)?;
            row.reports.insert(*node, problem.clone());
            row
        }
    };
    ADDRESSES.put(txn, &address, &row);
    Ok(())
}
