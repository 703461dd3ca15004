use super::query;
use super::types::*;
use crate::core::{Context, Fault, NodeId, Txn};
use crate::log::system;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    Started {
        release: Release,
        options: Options,
    },
    PhaseChanged {
        phase: Phase,
    },
    Ordered {
        nodes: Vec<NodeId>,
    },
    Waiting {
        reason: String,
    },
    Reported {
        node: NodeId,
        progress: Progress,
    },
    /// The node will be ordered again.
    StepReset {
        node: NodeId,
    },
    ContentReported {
        progress: Progress,
    },
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    let mut upgrade = match event {
        Event::Started { release, options } => return start(txn, ctx, release, *options),
        _ => UPGRADE.expect(txn, &())?,
    };
    match event {
        Event::Started { .. } => {}
        Event::PhaseChanged { phase } => {
            upgrade.phase = *phase;
            upgrade.phase_at = ctx.now;
            upgrade.phase_revision = ctx.revision;
            upgrade.modified = ctx.revision;
            upgrade.waiting = None;
            if *phase == Phase::Confirmed {
                upgrade.last_confirmed = Some(upgrade.id);
            }
        }
        Event::Ordered { nodes } => {
            let step = Step {
                goal: upgrade.phase.goal(),
                ordered: ctx.revision,
                progress: Progress::Pending,
                at: ctx.now,
                modified: ctx.revision,
            };
            for node in nodes {
                STEPS.put(txn, &node.0, &step);
            }
            upgrade.modified = ctx.revision;
            upgrade.waiting = None;
        }
        Event::Waiting { reason } => upgrade.waiting = Some(reason.clone()),
        Event::Reported { node, progress } => {
            let step = Step {
                progress: progress.clone(),
                at: ctx.now,
                modified: ctx.revision,
                ..STEPS.expect(txn, &node.0)?
            };
            STEPS.put(txn, &node.0, &step);
        }
        Event::StepReset { node } => STEPS.delete(txn, &node.0),
        Event::ContentReported { progress } => upgrade.content = progress.clone(),
    }
    UPGRADE.put(txn, &(), &upgrade);
    Ok(())
}

fn start(txn: &mut Txn<'_>, ctx: &Context, release: &Release, options: Options) -> Result<(), Fault> {
    for node in query::steps(txn)?.into_keys() {
        STEPS.delete(txn, &node.0);
    }
    let upgrade = Upgrade {
        id: ctx.revision,
        version: release.version.clone(),
        options,
        phase: Phase::Upgrading,
        held_level: system::gate(txn)?.feature_level,
        waiting: None,
        content: Progress::Pending,
        last_confirmed: query::get(txn)?.and_then(|last| last.last_confirmed),
        started_at: ctx.now,
        phase_at: ctx.now,
        phase_revision: ctx.revision,
        modified: ctx.revision,
    };
    UPGRADE.put(txn, &(), &upgrade);
    RELEASE.put(txn, &(), release);
    Ok(())
}
