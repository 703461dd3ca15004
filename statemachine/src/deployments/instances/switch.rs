//! The copies of an app: deciding which serve.

use super::command::{Refusal, refuse};
use super::types::*;
use super::wanted::{Parted, running_as, wanted};
use super::{Event, query, report, request};
use crate::core::{Accepted, Decision, Fault, Stop, View};
use crate::deployments::apps::{self, Name, ProcessName};

/// The switch: one more instance becomes active. Earlier instances drain: all of them with the last copy, else only the
/// surplus of its process. If nothing drains after the last copy, the rollout is done.
pub(super) fn switch(
    view: &dyn View,
    app: Name,
    number: RolloutNumber,
    rollout: &Rollout,
) -> Decision<Event, Refusal, Reply> {
    let row = report::current_instance(view, &app, rollout)?;
    let Some(Instance {
        state: State::Healthy,
        process_name: name,
        node,
        ..
    }) = row
    else {
        let step = rollout.step;
        let rollout = number;
        return refuse(Refusal::OutOfPlace { app, rollout, step });
    };
    let (serving, spec) = (
        SERVING.expect(view, &app)?,
        running_as(view, &app, rollout.release)?,
    );
    let parted = Parted::of(view, &app, &serving, (number, &rollout.kind))?;
    let short = parted.short(&spec, &serving, Some(&name));
    let is_last = short.is_empty() || matches!(rollout.kind, Kind::Add { .. });
    let mut before = parted.leaving;
    if !is_last {
        before.retain(|active| active.process_name == name);
    }
    if short.contains(&name) && !matches!(rollout.kind, Kind::Fill { .. }) {
        match spec.process(&name).every_node {
            true => before.retain(|active| active.node == node),
            false => {
                let copies = serving.copies_of(&name).count() + 1;
                before.truncate(copies.saturating_sub(wanted(&spec, &serving, &name)));
            }
        }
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
    let inactive = query::inactive(view, app, serving)?;
    Ok(inactive.values().any(|row| row.state == State::Draining))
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
        None if apps::get(view, name)?.is_none() => true,
        None => {
            let spec = running_as(view, name, serving.release)?;
            let lacks =
                |process: &ProcessName| serving.copies_of(process).count() < wanted(&spec, &serving, process);
            spec.process_names().iter().any(lacks)
        }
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
    let mut events = Vec::new();
    if !serving.active.is_empty() {
        let spec = running_as(view, name, serving.release)?;
        for process in spec.process_names() {
            let surplus = serving
                .copies_of(&process)
                .skip(wanted(&spec, &serving, &process));
            events.extend(surplus.map(|active| drain(name, active)));
        }
    }
    Ok(Accepted::events(events))
}

pub(super) fn add(
    view: &dyn View,
    app: &Name,
    process: &ProcessName,
    reason: &str,
) -> Decision<Event, Refusal, Reply> {
    let serving = query::serving(view, app)?.unwrap_or_default();
    if serving.copies_of(process).next().is_none() {
        return refuse(Refusal::NotActive { app: app.clone() });
    }
    let (reason, process) = (bounded(reason, REASON_BYTES_MAX), process.clone());
    request::run_again(view, app, &serving, Kind::Add { reason, process })
}

/// The summary of an app, and its active copy of this number.
fn active(view: &dyn View, app: &Name, ordinal: Ordinal) -> Result<(Serving, Active), Stop<Refusal>> {
    let serving = query::serving(view, app)?.unwrap_or_default();
    match serving
        .active
        .iter()
        .find(|active| active.ordinal == ordinal)
        .cloned()
    {
        Some(active) => Ok((serving, active)),
        None => refuse(Refusal::NotActive { app: app.clone() }),
    }
}

pub(super) fn retire(view: &dyn View, app: &Name, ordinal: Ordinal) -> Decision<Event, Refusal, Reply> {
    Ok(Accepted::event(drain(app, &active(view, app, ordinal)?.1)))
}

/// Takes a copy out of service. The last one of `web` stays until another is healthy: the fault may not be its own.
pub(super) fn unwell(
    view: &dyn View,
    app: &Name,
    ordinal: Ordinal,
    reason: &str,
) -> Decision<Event, Refusal, Reply> {
    let (serving, active) = active(view, app, ordinal)?;
    let reason = bounded(&format!("{UNWELL}{reason}"), REASON_BYTES_MAX);
    let mut accepted = match active.process_name.is_web() && serving.web().count() == 1 {
        true => fill(view, app, Some(ordinal), &reason)?,
        false => Accepted::event(drain(app, &active)),
    };
    let unwell = Event::Unwell {
        app: app.clone(),
        release: active.release,
        ordinal,
        reason,
    };
    accepted.events.insert(0, unwell);
    Ok(accepted)
}
