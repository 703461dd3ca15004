use super::types::*;
use crate::core::{Context, Fault, Millis, NodeId, Range, Txn};
use crate::deployments::apps::Name;
use crate::deployments::releases;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// A node is to run a job.
    Started {
        app: Name,
        number: Number,
        job: String,
        release: releases::Number,
        node: NodeId,
        due: Option<Millis>,
    },
    /// A job was due while it still ran.
    Skipped { app: Name, job: String, due: Millis },
    /// A run ended.
    Ended {
        app: Name,
        number: Number,
        failure: Option<String>,
    },
    /// All runs of an app were forgotten.
    Forgotten { app: Name },
}

impl Event {
    /// The app that the event is about.
    pub fn app(&self) -> &Name {
        match self {
            Event::Started { app, .. }
            | Event::Skipped { app, .. }
            | Event::Ended { app, .. }
            | Event::Forgotten { app } => app,
        }
    }
}

/// Forgets long-removed jobs: an app never has this many at a time.
fn forget_oldest(times: &mut Times) {
    while times.due.len() > 2 * JOBS_MAX {
        let oldest = times.due.iter().min_by_key(|(_, due)| **due);
        let Some(oldest) = oldest.map(|(job, _)| job.clone()) else {
            return;
        };
        times.due.remove(&oldest);
    }
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    crate::deployments::touch(txn, ctx);
    let mut times = times(txn, event.app())?;
    match event {
        Event::Started {
            app,
            number,
            job,
            release,
            node,
            due,
        } => {
            let run = Run {
                job: job.clone(),
                release: *release,
                node: *node,
                due: *due,
                started_at: ctx.now,
                end: None,
                created: ctx.revision,
                modified: ctx.revision,
            };
            RUNS.put(txn, &(app.clone(), *number), &run);
            times.last = *number;
            times.running.insert(job.clone(), *number);
            if let Some(due) = due {
                times.due.insert(job.clone(), *due);
            }
            forget_oldest(&mut times);
            // A run in progress keeps its row until it ends.
            let old = number.0.checked_sub(RUNS_KEPT_MAX).map(Number);
            if let Some(old) = old.filter(|old| !times.running.values().any(|running| running == old)) {
                RUNS.delete(txn, &(app.clone(), old));
            }
        }
        Event::Skipped { job, due, .. } => {
            times.due.insert(job.clone(), *due);
        }
        Event::Ended { app, number, failure } => {
            let key = (app.clone(), *number);
            let mut run = RUNS.expect(txn, &key)?;
            times.running.retain(|_, running| running != number);
            run.end = Some(End {
                at: ctx.now,
                failure: failure.clone(),
            });
            run.modified = ctx.revision;
            if number.0 + RUNS_KEPT_MAX <= times.last.0 {
                RUNS.delete(txn, &key);
            } else {
                RUNS.put(txn, &key, &run);
            }
        }
        Event::Forgotten { app } => {
            for (key, _) in RUNS.list(txn, &Range::within(app), usize::MAX)? {
                RUNS.delete(txn, &key);
            }
            TIMES.delete(txn, app);
            return Ok(());
        }
    }
    TIMES.put(txn, event.app(), &times);
    Ok(())
}
