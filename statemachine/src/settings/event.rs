use super::query::site;
use super::types::*;
use crate::core::{Context, Fault, NodeId, Txn};
use serde::{Deserialize, Serialize};

/// What happened to settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// Settings of the site changed.
    Changed { changes: Changes },
    /// A server could not take the last change; `changes` undo it.
    Reverted { changes: Changes, objection: Objection },
    /// A server reported; without a report, it has left the cluster.
    Reported { node: NodeId, report: Option<Report> },
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    match event {
        Event::Changed { changes } => {
            let before = site(txn)?;
            let values = before.with(changes);
            // The changes of one batch are reverted together.
            let previous = match before.modified == ctx.revision {
                true => before.previous,
                false => Some(Previous {
                    values: before.values,
                    modified: before.modified,
                    until: ctx.now,
                }),
            };
            SITE.put(
                txn,
                &(),
                &Site {
                    values,
                    modified: ctx.revision,
                    previous,
                    objection: None,
                },
            );
        }
        Event::Reverted { changes, objection } => {
            let reverted = Site {
                values: site(txn)?.with(changes),
                modified: ctx.revision,
                previous: None,
                objection: Some(objection.clone()),
            };
            SITE.put(txn, &(), &reverted);
        }
        Event::Reported {
            node,
            report: Some(report),
        } => REPORTS.put(txn, &node.0, report),
        Event::Reported { node, report: None } => REPORTS.delete(txn, &node.0),
    }
    Ok(())
}
