use super::types::*;
use crate::core::{Fault, Order, Range, View, Violation};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

/// Exactly the running jobs have a row without an end.
pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let mut open: BTreeMap<_, BTreeSet<Number>> = BTreeMap::new();
    let mut broken = |what: String| violations.push(Violation::new("jobs", what));
    RUNS.scan(view, &Range::all(), Order::Ascending, |(app, number), run| {
        if run.created > run.modified || number == Number(0) {
            broken(format!(
                "job run {number} of app `{app}` has inconsistent fields: {run:?}"
            ));
        }
        if run.end.is_none() {
            open.entry(app).or_default().insert(number);
        }
        Ok(ControlFlow::Continue(()))
    })?;
    TIMES.scan(view, &Range::all(), Order::Ascending, |app, times| {
        let running = running(view, &app)?;
        let open = open.remove(&app).unwrap_or_default();
        if running != open || open.last().is_some_and(|last| *last > times.last) {
            broken(format!(
                "stored job data is inconsistent: the scheduling state of app `{app}` ({times:?}) does not \
                 match its unfinished job runs ({open:?})"
            ));
        }
        Ok(ControlFlow::Continue(()))
    })?;
    for (app, open) in open {
        broken(format!(
            "stored job data is inconsistent: app `{app}` has job runs ({open:?}) but no scheduling state"
        ));
    }
    for (app, queues) in super::all_queues(view)? {
        let tasks = super::tasks(view, &app, None, usize::MAX)?.items;
        for (job, queue) in &queues.jobs {
            let waiting = super::waiting(view, &app, job, usize::MAX)?.len();
            let listed = waiting + queue.running.len() + queue.succeeded.len() + queue.failed.len();
            if waiting != queue.waiting as usize
                || listed != tasks.iter().filter(|(_, task)| task.job == *job).count()
            {
                broken(format!(
                    "the queue of job `{job}` of app `{app}` does not match its tasks: {queue:?}"
                ));
            }
        }
    }
    Ok(())
}
