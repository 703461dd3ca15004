//! The replica count that autoscaling has chosen for an app, and why replicas of an app are pending.

use super::command::{Refusal, refuse};
use super::types::*;
use super::{Event, query, switch};
use crate::core::{Accepted, Decision, Fault, Millis, Table, View};
use crate::deployments::apps::{self, App, Name};
use crate::deployments::jobs;
use crate::keys;
use serde::{Deserialize, Serialize};

/// The last decision of the autoscaler.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scaling {
    /// The number of `web` replicas; 0 while the app sleeps.
    pub replicas: u32,
    pub reason: String,
    pub since: Millis,
}

pub(super) const SCALING: Table<Name, Scaling> = Table::new(keys::APP_SCALING, "app scaling");
pub(super) const PENDING: Table<Name, String> = Table::new(keys::PENDING_REPLICAS, "pending replicas");

pub fn scaling(view: &dyn View, app: &Name) -> Result<Option<Scaling>, Fault> {
    SCALING.get(view, app)
}

/// Why replicas of an app fit on no node, if there are any.
pub fn pending(view: &dyn View, app: &Name) -> Result<Option<String>, Fault> {
    PENDING.get(view, app)
}

/// Whether an app has been scaled to zero, so that the next request wakes it.
pub fn is_asleep(view: &dyn View, name: &Name, app: &App) -> Result<bool, Fault> {
    Ok(app.running && app.spec.may_sleep() && scaling(view, name)?.is_some_and(|it| it.replicas == 0))
}

/// The event that wakes an app, if it sleeps.
pub(super) fn waking(view: &dyn View, name: &Name, app: &App, cause: &str) -> Result<Option<Event>, Fault> {
    Ok(is_asleep(view, name, app)?.then(|| Event::Scaled {
        app: name.clone(),
        replicas: Some(1),
        reason: bounded(&format!("woken by {cause}"), REASON_BYTES_MAX),
    }))
}

pub(super) fn wake(view: &dyn View, name: &Name, cause: &str) -> Decision<Event, Refusal, Reply> {
    let Some(app) = apps::get(view, name)? else {
        return refuse(Refusal::AppNotFound { app: name.clone() });
    };
    Ok(Accepted::events(Vec::from_iter(waking(view, name, &app, cause)?)))
}

/// Sets the number of `web` replicas, and drains the surplus in the same revision, so that every ingress knows of an app that
/// it has either a replica or sleeps.
pub(super) fn scale(
    view: &dyn View,
    name: &Name,
    from: Option<u32>,
    to: Option<u32>,
    reason: &str,
) -> Decision<Event, Refusal, Reply> {
    let app = name.clone();
    let (Some(row), Some(serving)) = (apps::get(view, name)?, query::serving(view, name)?) else {
        return refuse(Refusal::NoRelease { app });
    };
    let to = row.spec.scale.zip(to).map(|(scale, to)| scale.clamp(to));
    // The decision was made for another count, as when a request has woken the app meanwhile.
    if scaling(view, name)?.map(|it| it.replicas) != from || from == to {
        return Ok(Accepted::unchanged());
    }
    if to == Some(0) && (serving.rollout.is_some() || !jobs::running(view, name)?.is_empty()) {
        return Ok(Accepted::unchanged());
    }
    let mut events = vec![Event::Scaled {
        app,
        replicas: to,
        reason: bounded(reason, REASON_BYTES_MAX),
    }];
    if let (Some(to), None) = (to, serving.rollout) {
        events.extend(
            serving
                .web()
                .skip(to as usize)
                .map(|active| switch::drain(name, active)),
        );
    }
    Ok(Accepted::events(events))
}

pub(super) fn set_pending(
    view: &dyn View,
    name: &Name,
    reason: Option<&str>,
) -> Decision<Event, Refusal, Reply> {
    let app = name.clone();
    if !SERVING.contains(view, name)? {
        return refuse(Refusal::NoRelease { app });
    }
    let reason = reason.map(|reason| bounded(reason, REASON_BYTES_MAX));
    if pending(view, name)? == reason {
        return Ok(Accepted::unchanged());
    }
    Ok(Accepted::event(Event::PendingChanged { app, reason }))
}
