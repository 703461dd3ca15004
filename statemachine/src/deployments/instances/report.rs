//! Reports of appliers: deciding the next step of a rollout.
//!
//! Texts that this file puts into refusals or events are frozen: see `compat::wording`.

use super::command::{Fence, Progress, Refusal, refuse};
use super::placement::place;
use super::types::*;
use super::wanted::running_as;
use super::{Event, batch, groups, query, switch};
use crate::core::{Accepted, Context, Decision, Fault, NodeId, Stop, View};
use crate::deployments::apps::{Detection, Name};
use crate::deployments::{builds, data, releases};
use crate::log::system;

/// The rollout of a report, if it is where the report says.
pub(super) fn fenced(view: &dyn View, fence: &Fence) -> Result<Rollout, Stop<Refusal>> {
    let rollout = existing(view, &fence.app, fence.rollout)?;
    if rollout.step == fence.step
        && rollout.attempt == fence.attempt
        && rollout.node == Some(fence.node)
        && !rollout.step.is_end()
    {
        return Ok(rollout);
    }
    stale(&fence.app, fence.rollout, &rollout)
}

pub(super) fn existing(view: &dyn View, app: &Name, number: RolloutNumber) -> Result<Rollout, Stop<Refusal>> {
    match query::rollout(view, app, number)? {
        Some(rollout) => Ok(rollout),
        None => refuse(Refusal::NotFound {
            app: app.clone(),
            rollout: number,
        }),
    }
}

pub(super) fn stale<T>(app: &Name, number: RolloutNumber, rollout: &Rollout) -> Result<T, Stop<Refusal>> {
    refuse(Refusal::Stale {
        app: app.clone(),
        rollout: number,
        step: rollout.step,
        attempt: rollout.attempt,
    })
}

pub(super) fn assign(
    view: &dyn View,
    app: &Name,
    number: RolloutNumber,
    node: NodeId,
    instead_of: Option<NodeId>,
) -> Decision<Event, Refusal, Reply> {
    let rollout = existing(view, app, number)?;
    if rollout.step.is_end()
        || rollout.step == Step::Draining
        || rollout.node != instead_of
        || !batch::launched(view, app, &rollout)?.is_empty()
    {
        return stale(app, number, &rollout);
    }
    if rollout.node == Some(node) {
        return Ok(Accepted::unchanged());
    }
    let mut events = Vec::new();
    let name = current_instance(view, app, &rollout)?.map(|row| row.process_name);
    let exists = name.is_some();
    let spec = running_as(view, app, rollout.release)?;
    if spec.process(&name.unwrap_or_default()).is_single() {
        // The instance may run until its lease is over.
        events.extend(let_go(view, app, &rollout)?);
    } else if let (Some(release), Some(ordinal), Some(lost)) =
        (rollout.release, rollout.instance, rollout.node)
        && exists
    {
        events.push(Event::Ended {
            app: app.clone(),
            release,
            ordinal,
            ending: Ending::Lost,
            reason: format!("node {lost} was out of contact"),
            restart_at: None,
        });
    }
    events.push(Event::Assigned {
        app: app.clone(),
        rollout: number,
        node,
    });
    Ok(Accepted::events(events))
}

pub(super) fn advance(
    view: &dyn View,
    fence: &Fence,
    progress: &Progress,
) -> Decision<Event, Refusal, Reply> {
    let rollout = fenced(view, fence)?;
    let out_of_place = || {
        refuse(Refusal::OutOfPlace {
            app: fence.app.clone(),
            rollout: fence.rollout,
            step: rollout.step,
        })
    };
    let (app, number) = (fence.app.clone(), fence.rollout);
    // An ended instance makes no progress, whatever a late report says.
    let has_ended = rollout.instance.is_some()
        && current_instance(view, &app, &rollout)?.is_none_or(|row| row.state.is_end());
    if has_ended && matches!(rollout.step, Step::Starting | Step::Checking | Step::Switching) {
        return out_of_place();
    }
    match (rollout.step, progress) {
        (Step::Fetching, Progress::Fetched { commit, build }) => {
            let built = builds::get(view, &app, *build)?.map(|row| row.inputs);
            let known = rollout.commit.as_ref().is_none_or(|known| known == commit);
            // The build of an old release may be forgotten by now; its inputs are in the release.
            if !known || built.as_ref().is_some_and(|built| built.commit != *commit) {
                return out_of_place();
            }
            // A late report may be about a deleted app of this name, whose rollouts had the same numbers.
            if let (Kind::Deploy { spec: Some(spec), .. }, None) = (&rollout.kind, rollout.release)
                && built.is_some_and(|built| built != spec.inputs(commit.clone()))
                && system::gate(view)?.feature_level >= data::SAFEGUARDS_FEATURE_LEVEL
            {
                return out_of_place();
            }
            Ok(Accepted::event(Event::Fetched {
                app,
                rollout: number,
                commit: commit.clone(),
                build: *build,
            }))
        }
        (Step::Building | Step::Fetching, Progress::Built { release }) => {
            let made = releases::get(view, &app, *release)?;
            let matches = match rollout.release {
                Some(known) => known == *release && made.is_some(),
                None => rollout.step == Step::Building && made.is_some_and(|row| row.rollout == number),
            };
            if !matches {
                return out_of_place();
            }
            Ok(Accepted::events(place(view, fence, *release, rollout)?))
        }
        (Step::Starting, Progress::Started { process }) => Ok(Accepted::event(Event::Started {
            app,
            rollout: number,
            process: process.clone(),
        })),
        (Step::Checking, Progress::Checked) => Ok(Accepted::event(Event::Checked { app, rollout: number })),
        (Step::Switching, Progress::Switched) if data::may_serve_on(view, &app, fence.node)? => {
            switch::switch(view, app, number, &rollout)
        }
        _ => out_of_place(),
    }
}

pub(super) fn detected(
    view: &dyn View,
    fence: &Fence,
    detection: &Detection,
) -> Decision<Event, Refusal, Reply> {
    let rollout = fenced(view, fence)?;
    if rollout.step != Step::Fetching || !matches!(rollout.kind, Kind::Deploy { spec: Some(_), .. }) {
        return refuse(Refusal::OutOfPlace {
            app: fence.app.clone(),
            rollout: fence.rollout,
            step: rollout.step,
        });
    }
    Ok(Accepted::event(Event::Detected {
        app: fence.app.clone(),
        rollout: fence.rollout,
        detection: Box::new(detection.clone()),
    }))
}

pub(super) fn fail(
    view: &dyn View,
    ctx: &Context,
    fence: &Fence,
    reason: &str,
    permanent: bool,
) -> Decision<Event, Refusal, Reply> {
    let rollout = fenced(view, fence)?;
    let (app, number) = (fence.app.clone(), fence.rollout);
    if rollout.step == Step::Draining {
        let step = rollout.step;
        let rollout = number;
        return refuse(Refusal::OutOfPlace { app, rollout, step });
    }
    let failures = rollout.failures.saturating_add(1);
    // The leader asks for a missing worker again, after it has seen to what else the app lacks.
    let is_worker = current_instance(view, &app, &rollout)?.is_some_and(|row| !row.process_name.is_web());
    let again = match rollout.kind.runs_again() {
        true => !is_worker || failures < ATTEMPTS_MAX,
        false => !permanent && (failures < ATTEMPTS_MAX || groups::may_lack_service(view, &app, &rollout)?),
    };
    let mut events = let_go(view, &app, &rollout)?;
    if !again {
        events.extend(switch::take_back(&app, &SERVING.expect(view, &app)?));
    }
    events.push(Event::Failed {
        app: app.clone(),
        rollout: number,
        reason: bounded(reason, REASON_BYTES_MAX),
        next_attempt_at: again.then(|| ctx.now.plus(backoff_ms(failures))),
    });
    if let (true, Step::Starting | Step::Checking | Step::Switching, Some(release)) =
        (again, rollout.step, rollout.release)
    {
        events.extend(place(view, fence, release, Rollout { failures, ..rollout })?);
    }
    Ok(Accepted::events(events))
}

pub(super) fn finish(view: &dyn View, app: &Name, number: RolloutNumber) -> Decision<Event, Refusal, Reply> {
    let rollout = existing(view, app, number)?;
    if rollout.step != Step::Draining {
        return stale(app, number, &rollout);
    }
    Ok(Accepted::event(Event::Finished {
        app: app.clone(),
        rollout: number,
    }))
}

/// Stops the instances of a rollout that will not become active.
pub(super) fn let_go(view: &dyn View, app: &Name, rollout: &Rollout) -> Result<Vec<Event>, Fault> {
    let Some(release) = rollout.release else {
        return Ok(Vec::new());
    };
    let is_live = current_instance(view, app, rollout)?.is_some_and(|row| !row.state.is_end());
    let mut ordinals = Vec::from_iter(batch::launched(view, app, rollout)?.into_keys());
    if is_live {
        ordinals.extend(rollout.instance);
    }
    let drain = |ordinal| Event::Draining {
        app: app.clone(),
        release,
        ordinal,
    };
    Ok(ordinals.into_iter().map(drain).collect())
}

pub(super) fn current_instance(
    view: &dyn View,
    app: &Name,
    rollout: &Rollout,
) -> Result<Option<Instance>, Fault> {
    match (rollout.release, rollout.instance) {
        (Some(release), Some(ordinal)) => query::instance(view, app, release, ordinal),
        _ => Ok(None),
    }
}
