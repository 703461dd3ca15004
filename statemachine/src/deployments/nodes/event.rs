use super::types::*;
use crate::core::{Context, Fault, NodeId, Txn};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Events of nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// A node runs no apps from here on.
    Drained {
        node: NodeId,
    },
    /// A node takes apps again.
    Resumed {
        node: NodeId,
    },
    /// A node has these labels from here on.
    Relabelled {
        node: NodeId,
        labels: BTreeMap<String, String>,
    },
    /// A node offers this.
    OfferReported {
        node: NodeId,
        offer: Offer,
    },
    /// The rows of a removed node were deleted.
    Forgotten {
        node: NodeId,
    },
    CapacityReported {
        node: NodeId,
        capacity: Capacity,
    },
    DiskReported {
        node: NodeId,
        is_full: bool,
    },
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    crate::deployments::touch(txn, ctx);
    match event {
        Event::Drained { node } => {
            let drained = Drained {
                since: ctx.now,
                by: ctx.actor.clone(),
                modified: ctx.revision,
            };
            DRAINED.put(txn, &node.0, &drained);
        }
        Event::Resumed { node } => DRAINED.delete(txn, &node.0),
        Event::Forgotten { node } => {
            DRAINED.delete(txn, &node.0);
            PLACES.delete(txn, &node.0);
            CAPACITIES.delete(txn, &node.0);
            // Below the level of this table, a deletion would change the hash that replicas compare.
            if FULL.contains(txn, &node.0)? {
                FULL.delete(txn, &node.0);
            }
        }
        Event::DiskReported { node, is_full: true } => FULL.put(txn, &node.0, &()),
        Event::DiskReported { node, is_full: false } => FULL.delete(txn, &node.0),
        Event::CapacityReported { node, capacity } => CAPACITIES.put(txn, &node.0, capacity),
        Event::Relabelled { node, labels } => {
            let known = PLACES.get(txn, &node.0)?.unwrap_or_default();
            let place = NodeProfile {
                labels: labels.clone(),
                modified: ctx.revision,
                ..known
            };
            PLACES.put(txn, &node.0, &place);
        }
        Event::OfferReported { node, offer } => {
            let known = PLACES.get(txn, &node.0)?.unwrap_or_default();
            let place = NodeProfile {
                offer: Some(*offer),
                modified: ctx.revision,
                ..known
            };
            PLACES.put(txn, &node.0, &place);
        }
    }
    Ok(())
}
