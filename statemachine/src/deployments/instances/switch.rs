//! The copies of an app: deciding which serve.

use super::command::{Refusal, refuse};
use super::types::*;
use super::{Event, query, report, request};
use crate::core::{Accepted, Decision, Fault, Stop, View};
use crate::deployments::apps::{self, Name};

/// How many copies of an app are to run.
fn wanted(view: &dyn View, app: &Name) -> Result<usize, Fault> {
    Ok(apps::get(view, app)?.map_or(1, |app| app.spec.replicas as usize))
}

/// Whether an app never has two instances at once.
pub(super) fn is_single(view: &dyn View, app: &Name) -> Result<bool, Fault> {
    Ok(apps::get(view, app)?.is_some_and(|app| app.spec.is_single()))
}

/// The switch: one more instance becomes active. Earlier instances drain: all of them with the last copy, else only the
/// surplus. If nothing drains after the last copy, the rollout is done.
pub(super) fn switch(
    view: &dyn View,
    app: Name,
    number: RolloutNumber,
    rollout: &Rollout,
) -> Decision<Event, Refusal, Reply> {
    let row = report::current_instance(view, &app, rollout)?;
    if row.is_none_or(|row| row.state != State::Healthy) {
        let step = rollout.step;
        let rollout = number;
        return refuse(Refusal::OutOfPlace { app, rollout, step });
    }
    let serving = SERVING.expect(view, &app)?;
    let wanted = wanted(view, &app)?;
    let (mut before, mut stay) = (Vec::new(), 0);
    for active in &serving.active {
        let row = INSTANCES.expect(view, &(app.clone(), active.release, active.ordinal))?;
        let stays = match &rollout.kind {
            Kind::Fill { replaces, .. } => *replaces != Some(active.ordinal),
            Kind::Deploy { .. } | Kind::Rollback | Kind::Restart { .. } => row.rollout == number,
        };
        match stays {
            true => stay += 1,
            false => before.push(active),
        }
    }
    let is_last = stay + 1 >= wanted;
    if !is_last && !matches!(rollout.kind, Kind::Fill { .. }) {
        before.truncate((serving.active.len() + 1).saturating_sub(wanted));
    }
    let drains = !before.is_empty() || draining(view, &app, &serving)?;
    let mut events: Vec<Event> = before.into_iter().map(|active| drain(&app, active)).collect();
    let (rollout, name) = (number, app.clone());
    if !is_last {
        events.push(Event::CopySwitched { app, rollout });
        return Ok(Accepted::events(events));
    }
    events.push(Event::Switched { app, rollout });
    if !drains {
        events.push(Event::Finished { app: name, rollout });
    }
    Ok(Accepted::events(events))
}

/// Whether an instance of the app is still to stop.
pub(super) fn draining(view: &dyn View, app: &Name, serving: &Serving) -> Result<bool, Fault> {
    for (release, ordinal) in &serving.live {
        let row = INSTANCES.expect(view, &(app.clone(), *release, *ordinal))?;
        if row.state == State::Draining {
            return Ok(true);
        }
    }
    Ok(false)
}

pub(super) fn drain(app: &Name, active: &Active) -> Event {
    Event::Draining {
        app: app.clone(),
        release: active.release,
        ordinal: active.ordinal,
    }
}

/// Stops the copies of a release that did not reach all copies.
pub(super) fn take_back(app: &Name, serving: &Serving) -> impl Iterator<Item = Event> {
    let others = |active: &&Active| Some(active.release) != serving.release;
    serving
        .active
        .iter()
        .filter(others)
        .map(|active| drain(app, active))
}

/// Asks for the copies that are missing.
pub(super) fn fill(
    view: &dyn View,
    name: &Name,
    replaces: Option<Ordinal>,
    reason: &str,
) -> Decision<Event, Refusal, Reply> {
    let serving = query::serving(view, name)?.unwrap_or_default();
    let is_active = |ordinal| serving.active.iter().any(|active| active.ordinal == ordinal);
    let missing = match replaces {
        Some(ordinal) => is_active(ordinal),
        None => serving.active.len() < wanted(view, name)?,
    };
    if !missing {
        return refuse(Refusal::NotActive { app: name.clone() });
    }
    let reason = bounded(reason, REASON_BYTES_MAX);
    request::run_again(view, name, &serving, Kind::Fill { reason, replaces })
}

/// Stops surplus copies, the newest first.
pub(super) fn trim(view: &dyn View, name: &Name) -> Decision<Event, Refusal, Reply> {
    let serving = query::serving(view, name)?.unwrap_or_default();
    if let Some(rollout) = serving.rollout {
        let app = name.clone();
        return Err(Stop::Refuse(Refusal::Busy { app, rollout }));
    }
    let surplus = serving.active.iter().skip(wanted(view, name)?);
    Ok(Accepted::events(
        surplus.map(|active| drain(name, active)).collect(),
    ))
}
