//! Invariants of rollouts and instances.

use super::types::*;
use crate::core::{Fault, Order, Range, View, Violation};
use crate::deployments::apps::{self, Name};
use crate::deployments::releases;
use std::collections::BTreeSet;
use std::ops::ControlFlow;

/// Every app has at most one unfinished rollout and one active instance, and its summary says what the rows say.
pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let mut names = BTreeSet::new();
    let mut broken = Vec::new();
    if !super::served::is_index_correct(view)? {
        broken.push("the index of served routes does not match the active replicas".to_owned());
    }
    if !super::private::is_index_correct(view)? {
        broken.push("the index of private ports does not match the apps".to_owned());
    }
    SERVING.scan(view, &Range::all(), Order::Ascending, |app, serving| {
        let mut of_app = Vec::new();
        if apps::get(view, &app)?.is_none() {
            of_app.push("rollout data is stored for this app, but the app does not exist".to_owned());
        }
        check_rollouts(view, &app, &serving, &mut of_app)?;
        check_instances(view, &app, &serving, &mut of_app)?;
        let failures = FAILURES.list(view, &Range::within(&app), usize::MAX)?;
        if failures.len() as u64 > FAILURES_KEPT_MAX
            || failures.last().map_or(0, |((_, number), _)| *number) != serving.last_failure
        {
            of_app.push(format!(
                "the stored history of app failures is inconsistent: it has {} entries, but the latest \
                 failure is number {}",
                failures.len(),
                serving.last_failure
            ));
        }
        broken.extend(of_app.into_iter().map(|what| format!("app `{app}`: {what}")));
        names.insert(app);
        Ok(ControlFlow::Continue(()))
    })?;
    let mut owned = |app: &Name, what: &str| {
        if !names.contains(app) {
            broken.push(format!(
                "stored rollout data is inconsistent: {what} is recorded for app `{app}`, but the app has \
                 no deployment status"
            ));
        }
    };
    for ((app, _), _) in ROLLOUTS.list(view, &Range::all(), usize::MAX)? {
        owned(&app, "a rollout");
    }
    for ((app, _, _), _) in INSTANCES.list(view, &Range::all(), usize::MAX)? {
        owned(&app, "an instance");
    }
    for ((app, _), _) in FAILURES.list(view, &Range::all(), usize::MAX)? {
        owned(&app, "a failure");
    }
    for (app, _) in super::scaling::SCALING.list(view, &Range::all(), usize::MAX)? {
        owned(&app, "a replica count");
    }
    for (app, _) in super::scaling::PENDING.list(view, &Range::all(), usize::MAX)? {
        owned(&app, "a pending replica");
    }
    let mut ports = BTreeSet::new();
    for (app, private) in super::private::PORTS.list(view, &Range::all(), usize::MAX)? {
        if !(names.contains(&app)
            || crate::deployments::addons::replication::is_port_name(&app)
            || crate::deployments::buckets::exists(view, &app)?)
            || !private
                .own
                .into_iter()
                .chain([private.port])
                .all(|port| ports.insert(port))
        {
            broken.push(format!(
                "stored port assignments are inconsistent: app `{app}` has ports for connections from \
                 other apps ({private:?}), but it was never deployed or one of the ports is assigned twice"
            ));
        }
    }
    violations.extend(broken.into_iter().map(|what| Violation::new("instances", what)));
    super::reservations::check(view, violations)
}

fn check_rollouts(
    view: &dyn View,
    app: &Name,
    serving: &Serving,
    broken: &mut Vec<String>,
) -> Result<(), Fault> {
    let rows = ROLLOUTS.list(view, &Range::within(app), usize::MAX)?;
    if rows.len() as u64 > ROLLOUTS_KEPT_MAX
        || rows.last().map(|((_, number), _)| *number) != Some(serving.last_rollout)
    {
        broken.push(format!(
            "the stored rollout history is inconsistent: it has {} entries, but the latest rollout is \
             number {}",
            rows.len(),
            serving.last_rollout
        ));
    }
    for ((_, number), row) in rows {
        if row.step.is_end() == (serving.rollout == Some(number)) {
            broken.push(format!(
                "stored rollout data is inconsistent: rollout {number} is at step {}, but the rollout \
                 recorded as in progress is {:?}",
                row.step, serving.rollout
            ));
        }
        if row.trail.last().map(|passage| passage.step) != Some(row.step) || row.trail.len() > TRAIL_MAX {
            broken.push(format!(
                "stored rollout data is inconsistent: rollout {number} is at step {}, but its history ends \
                 with a different step or is too long",
                row.step
            ));
        }
        let is_batch = row.node.is_none()
            && row.release.is_some()
            && matches!(row.step, Step::Starting | Step::Draining);
        let working = !is_batch
            && matches!(
                row.step,
                Step::Starting | Step::Checking | Step::Switching | Step::Draining
            );
        if working && (row.instance.is_none() || row.release.is_none() || row.node.is_none()) {
            broken.push(format!(
                "stored rollout data is inconsistent: rollout {number} is at step {} but has no app \
                 instance",
                row.step
            ));
        }
        if let (true, Some(release), Some(ordinal)) = (working, row.release, row.instance) {
            let instance = INSTANCES.get(view, &(app.clone(), release, ordinal))?;
            let fits = instance.is_some_and(|instance| {
                let expected = match row.step {
                    Step::Starting | Step::Checking => State::Starting,
                    Step::Switching => State::Healthy,
                    _ => State::Active,
                };
                // The instance may have crashed, or been stopped with its app, before its rollout reflects that.
                instance.rollout == number
                    && (instance.state == expected || instance.state.is_end() || row.step == Step::Draining)
            });
            if !fits {
                broken.push(format!(
                    "stored rollout data is inconsistent: rollout {number} is at step {}, which does not \
                     match the state of the app instance it deploys",
                    row.step
                ));
            }
        }
    }
    Ok(())
}

fn check_instances(
    view: &dyn View,
    app: &Name,
    serving: &Serving,
    broken: &mut Vec<String>,
) -> Result<(), Fault> {
    let rows = INSTANCES.list(view, &Range::within(app), usize::MAX)?;
    let numbers = |end: bool| -> BTreeSet<_> {
        let some = rows.iter().filter(|(_, row)| row.state.is_end() == end);
        some.map(|((_, release, ordinal), _)| (*release, *ordinal))
            .collect()
    };
    let (live, ended) = (
        serving.live.iter().copied().collect(),
        serving.ended.iter().copied().collect(),
    );
    if numbers(false) != live || numbers(true) != ended || ended.len() > ENDED_KEPT_MAX {
        broken.push(format!(
            "stored app data is inconsistent: the instances listed as live ({live:?}) and ended \
             ({ended:?}) do not match the state of each instance"
        ));
    }
    let active = rows.iter().filter(|(_, row)| row.state == State::Active);
    let mut active: Vec<_> = active
        .map(|((_, release, ordinal), row)| {
            let process = row.process.as_ref();
            let place = process.map(|process| (process.address.clone(), process.port));
            (*release, *ordinal, row.node, place)
        })
        .collect();
    let said = serving.active.iter().map(|said| {
        let place = Some((said.address.clone(), said.port));
        (said.release, said.ordinal, said.node, place)
    });
    let mut said: Vec<_> = said.collect();
    active.sort();
    said.sort();
    // A rollout of several copies replaces them one by one.
    let mixed = |(release, ..): &(releases::Number, _, _, _)| serving.release != Some(*release);
    if active != said || (serving.rollout.is_none() && said.iter().any(mixed)) {
        broken.push(format!(
            "the stored list of active app instances is incorrect: found {said:?}, expected {active:?}"
        ));
    }
    for ((_, release, ordinal), row) in &rows {
        let consistent = row.ended_at.is_some() == row.state.is_end()
            && (row.state != State::Healthy || row.process.is_some())
            && (row.state != State::Active || row.active_from.is_some())
            && (row.state != State::Draining || row.draining_from.is_some())
            && *ordinal <= serving.last_ordinal;
        if !consistent {
            broken.push(format!(
                "instance {ordinal} of release {release} has inconsistent fields: {row:?}"
            ));
        }
    }
    Ok(())
}
