//! Reports that instances have ended.

use super::command::{Refusal, refuse};
use super::types::*;
use super::wanted::running_as;
use super::{Command, Event, LAUNCH_MAX, query, switch};
use crate::core::{Accepted, Context, Decision, Fault, NodeId, Table, View};
use crate::deployments::apps::Name;
use crate::deployments::{knows_processes, releases};
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The most crashes that delay the restarts of an app with several processes, all of which wait for the one that crashes.
const SHARED_CRASHES_MAX: u32 = 7;

pub(super) const COMPLETED: Table<Name, ()> = Table::new(keys::COMPLETED_SERVICES, "completed services");

/// Whether a service has exited successfully, and needs no replica until its next rollout.
pub fn is_complete(view: &dyn View, app: &Name) -> Result<bool, Fault> {
    COMPLETED.contains(view, app)
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndReport {
    pub release: releases::Number,
    pub ordinal: Ordinal,
    pub node: NodeId,
    pub ending: Ending,
    /// The cause as readable text; cut at [`REASON_BYTES_MAX`].
    pub reason: String,
}

impl Command {
    /// The commands that report these endings: in batches if the feature level has them.
    pub fn endings(app: &Name, reports: Vec<EndReport>, can_batch: bool) -> Vec<Command> {
        if can_batch {
            let batch = |reports: &[EndReport]| Command::ReportEndings {
                app: app.clone(),
                reports: reports.to_vec(),
            };
            return reports.chunks(LAUNCH_MAX).map(batch).collect();
        }
        let single = |EndReport {
                          release,
                          ordinal,
                          node,
                          ending,
                          reason,
                      }| Command::ReportEnded {
            app: app.clone(),
            release,
            ordinal,
            node,
            ending,
            reason,
        };
        reports.into_iter().map(single).collect()
    }
}

impl EndReport {
    fn instance(&self, view: &dyn View, app: &Name) -> Result<Option<Instance>, Fault> {
        Ok(query::instance(view, app, self.release, self.ordinal)?.filter(|row| row.node == self.node))
    }

    /// An active instance is replaced before it is given up.
    fn is_premature(&self, row: &Instance) -> bool {
        row.state == State::Active && self.ending == Ending::Lost
    }
}

pub(super) fn report_one(
    view: &dyn View,
    ctx: &Context,
    app: &Name,
    report: &EndReport,
) -> Decision<Event, Refusal, Reply> {
    let &EndReport {
        release,
        ordinal,
        node,
        ..
    } = report;
    match report.instance(view, app)? {
        None => refuse(Refusal::InstanceNotFound {
            app: app.clone(),
            release,
            ordinal,
            node,
        }),
        Some(row) if report.is_premature(&row) => refuse(Refusal::StillActive {
            app: app.clone(),
            ordinal,
        }),
        Some(_) => report_all(view, ctx, app, std::slice::from_ref(report)),
    }
}

/// Whether a successful exit completes a service: its replica is the only one, and no other is on its way.
fn completes(view: &dyn View, app: &Name, serving: &Serving, report: &EndReport) -> Result<bool, Fault> {
    let is_replaced = match serving.rollout {
        Some(number) => ROLLOUTS.expect(view, &(app.clone(), number))?.step != Step::Draining,
        None => false,
    };
    Ok(
        matches!(&serving.active[..], [only] if only.ordinal == report.ordinal)
            && !is_replaced
            && running_as(view, app, Some(report.release))?.may_complete(),
    )
}

/// Outdated reports are ignored, so that one of them does not discard the others.
pub(super) fn report_all(
    view: &dyn View,
    ctx: &Context,
    app: &Name,
    reports: &[EndReport],
) -> Decision<Event, Refusal, Reply> {
    let mut ended = BTreeMap::new();
    for report in reports {
        if let Some(row) = report.instance(view, app)?
            && !row.state.is_end()
            && !report.is_premature(&row)
        {
            ended.insert(report.ordinal, (report, row));
        }
    }
    if ended.is_empty() {
        return Ok(Accepted::unchanged());
    }
    let mut serving = SERVING.expect(view, app)?;
    let mut events = Vec::new();
    for (report, row) in ended.values() {
        let ending = match report.ending.clone() {
            Ending::Completed if !completes(view, app, &serving, report)? => Ending::Stopped,
            ending => ending,
        };
        let was_halted = matches!(ending, Ending::Stopped | Ending::Completed) && knows_processes(view)?;
        let mut restart_at = None;
        if row.state == State::Active && !was_halted {
            let is_alone = running_as(view, app, Some(report.release))?.process_names().len() == 1;
            let crashes = crashes_with(&serving, row, ctx.now);
            let counted = if is_alone {
                crashes
            } else {
                crashes.min(SHARED_CRASHES_MAX)
            };
            restart_at = Some(ctx.now.plus(backoff_ms(counted)));
        }
        events.push(Event::Ended {
            app: app.clone(),
            release: report.release,
            ordinal: report.ordinal,
            ending,
            reason: bounded(&report.reason, REASON_BYTES_MAX),
            restart_at,
        });
    }
    serving.live.retain(|(_, ordinal)| !ended.contains_key(ordinal));
    if let Some(rollout) = serving.rollout
        && ROLLOUTS.expect(view, &(app.clone(), rollout))?.step == Step::Draining
        && !switch::draining(view, app, &serving)?
    {
        events.push(Event::Finished {
            app: app.clone(),
            rollout,
        });
    }
    Ok(Accepted::events(events))
}
