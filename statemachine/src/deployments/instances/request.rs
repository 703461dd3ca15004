//! Requests of users: deciding which rollout to queue.
//!
//! Texts that this file puts into refusals or events are frozen: see `compat::wording`.

use super::code::{self, Chosen, Code};
use super::command::{Refusal, refuse};
use super::types::*;
use super::{Event, query, scaling, switch};
use crate::core::{Accepted, Context, Decision, Fault, Millis, Order, Range, Stop, View};
use crate::deployments::apps::{self, App, Name, Spec};
use crate::deployments::data;
use crate::deployments::nodes::{self, Offer};
use crate::deployments::pools;
use crate::deployments::releases::{self, Release};
use crate::log::system;
use std::ops::ControlFlow;

/// From this level on, a rollout that only replaces missing replicas cannot be canceled.
const REPAIRS_FEATURE_LEVEL: u32 = 12;

pub(super) fn deploy(
    view: &dyn View,
    name: &Name,
    reference: Option<&str>,
) -> Decision<Event, Refusal, Reply> {
    let app = running(view, name)?;
    let chosen = code::newest(view, name, &app.spec, reference)?;
    queue_deploy(view, name, &app, chosen)
}

pub(super) fn release(
    view: &dyn View,
    ctx: &Context,
    name: &Name,
    code: &Code,
) -> Decision<Event, Refusal, Reply> {
    let app = running(view, name)?;
    let mut chosen = code::choose(view, ctx, name, &app.spec, code)?;
    // They mark a rollout of `record_services`, which this one may supersede.
    chosen.lineage.members.clear();
    queue_deploy(view, name, &app, chosen)
}

/// The rollout begins with the present releases of the services, which tells it from a deploy of the whole group.
pub(super) fn record_services(
    view: &dyn View,
    ctx: &Context,
    name: &Name,
) -> Decision<Event, Refusal, Reply> {
    let app = running(view, name)?;
    let mut chosen = code::choose(view, ctx, name, &app.spec, &Code::Present)?;
    chosen.lineage.members = super::groups::member_releases(view, name, &app.spec)?;
    if chosen.lineage.members.is_empty() {
        return refuse(Refusal::NoRelease { app: name.clone() });
    }
    queue_deploy(view, name, &app, chosen)
}

fn queue_deploy(view: &dyn View, name: &Name, app: &App, chosen: Chosen) -> Decision<Event, Refusal, Reply> {
    let of_bucket = crate::deployments::buckets::exists(view, name)?
        .then(|| "it is a bucket, whose changes need no deploy".to_owned());
    if let Some(reason) = of_bucket.or(nowhere(view, &app.spec)?) {
        let app = name.clone();
        return refuse(Refusal::NoPlace { app, reason });
    }
    let mut spec = app.spec.clone();
    // A preview that was derived at an earlier feature level must not run new code with production's variables.
    if apps::enforces_isolation(view)?
        && let Some(derived) = apps::rederived(view, name, &spec)?
    {
        spec = derived;
    }
    spec.lineage = chosen.lineage;
    if let Some(detection) = spec.lineage.detection.take()
        && spec.lineage.taken.is_some()
    {
        spec = spec.with_detection(*detection);
    }
    let kind = Kind::Deploy {
        reference: chosen.reference,
        spec: Some(Box::new(spec)),
    };
    let mut accepted = queue(view, name, app, kind, None, Millis(0))?;
    if let Some(Event::Queued { commit, .. }) = accepted.events.last_mut() {
        *commit = chosen.commit;
    }
    Ok(accepted)
}

/// Why no node can run an app, judging by the offers that nodes reported.
fn nowhere(view: &dyn View, spec: &Spec) -> Result<Option<String>, Fault> {
    let places = nodes::places(view)?;
    let selector = spec.placement.selector();
    // The replicas stay pending until a pool has added a machine, about which nothing is known yet.
    let has_pool = pools::may_supply(view, &selector)?;
    if selector.needs_labels()
        && !places
            .values()
            .any(|place| selector.matches_labels(&place.labels))
    {
        return Ok((!has_pool).then(|| format!(
            "none has the labels `{selector}`, which its placement asks for: `onward node label NODE LABEL=VALUE` gives them"
        )));
    }
    // A node that has not reported its offer may still have the feature.
    let lack = |lacks: &dyn Fn(&Offer) -> bool| {
        !places.is_empty()
            && places
                .values()
                .all(|place| place.offer.as_ref().is_some_and(lacks))
    };
    if (spec.is_contained() || spec.is_group()) && !has_pool && lack(&|offer| !offer.containers) {
        let reason = "it takes a container engine, and none has one: install Docker or Podman, or set `docker_host` in `[apps]`";
        return Ok(Some(reason.to_owned()));
    }
    if spec.runs_processes() && !spec.needs_detection() && !has_pool && lack(&|offer| !offer.processes) {
        let reason = "all run containers alone (`driver` in `[apps]`): give the app an `image`, a `dockerfile` or a `base_image`";
        return Ok(Some(reason.to_owned()));
    }
    let memory = spec.container.memory_mib.unwrap_or(0);
    Ok(lack(&|offer| offer.memory_mib < memory)
        .then(|| format!("it is to have {memory} MiB of memory, which none has")))
}

pub(super) fn rollback(
    view: &dyn View,
    name: &Name,
    release: Option<releases::Number>,
) -> Decision<Event, Refusal, Reply> {
    let app = running(view, name)?;
    let serving = query::serving(view, name)?.unwrap_or_default();
    let Some(number) = rollback_target(view, name, &serving, release)? else {
        return refuse(Refusal::NoEarlierRelease { app: name.clone() });
    };
    if let Some((app, release)) = super::groups::lost_release(view, name, number)? {
        return refuse(Refusal::ReleaseNotFound { app, release });
    }
    if (release.is_none() || app.spec.service.is_some()) && serving.release == Some(number) {
        return keep(view, name, &app, &serving, number);
    }
    let release = existing_release(view, name, number)?;
    for route in &release.spec.routes {
        let mut owner = apps::route_owner(view, route)?.filter(|owner| owner != name);
        if owner.is_none() && apps::enforces_isolation(view)? {
            owner = apps::foreign_owner(view, name, &app.spec, route)?;
        }
        if let Some(owner) = owner {
            return refuse(Refusal::RouteTaken {
                app: name.clone(),
                release: number,
                route: route.clone(),
                owner,
            });
        }
    }
    queue(
        view,
        name,
        &app,
        Kind::Rollback,
        Some((number, release)),
        Millis(0),
    )
}

/// The release that a rollback returns to. After a deploy that does not serve, that is the one which still does.
pub(super) fn rollback_target(
    view: &dyn View,
    name: &Name,
    serving: &Serving,
    named: Option<releases::Number>,
) -> Result<Option<releases::Number>, Fault> {
    let (None, Some(present)) = (named, serving.release) else {
        return Ok(named);
    };
    let does_not_serve = |row: Rollout| {
        let is_undecided = !row.step.is_end() && row.step != Step::Draining;
        matches!(row.kind, Kind::Deploy { .. }) && (is_undecided || row.step == Step::Failed)
    };
    if system::gate(view)?.feature_level >= FEATURE_LEVEL
        && last_change(view, name)?.is_some_and(does_not_serve)
    {
        return Ok(Some(present));
    }
    let replaced = releases::get(view, name, present)?.and_then(|present| present.spec.lineage.replaces);
    Ok(replaced.or(serving.good.range(..present).next_back().copied()))
}

/// The last deploy or rollback that was requested.
pub(crate) fn last_change(view: &dyn View, name: &Name) -> Result<Option<Rollout>, Fault> {
    let mut found = None;
    ROLLOUTS.scan(view, &Range::within(name), Order::Descending, |_, row| {
        if row.kind.runs_again() {
            return Ok(ControlFlow::Continue(()));
        }
        found = Some(row);
        Ok(ControlFlow::Break(()))
    })?;
    Ok(found)
}

/// The declaration that a rollback restores if it undoes a change of the configuration alone, so that the next deploy does not
/// bring that change back. Changes that were saved since, and are not deployed yet, are never discarded.
pub(crate) fn restored_configuration(
    view: &dyn View,
    name: &Name,
    release: Option<releases::Number>,
) -> Result<Option<Spec>, Fault> {
    let serving = query::serving(view, name)?.unwrap_or_default();
    let spec_of = |number: Option<_>| number.map_or(Ok(None), |number| releases::get(view, name, number));
    let (Some(App { spec: declared, .. }), Some(undone), Some(target)) = (
        apps::get(view, name)?,
        last_change(view, name)?,
        spec_of(rollback_target(view, name, &serving, release)?)?,
    ) else {
        return Ok(None);
    };
    let undone_spec = match (spec_of(undone.release)?, undone.kind) {
        (Some(release), _) => Some(release.spec),
        (None, Kind::Deploy { spec, .. }) => spec.map(|spec| *spec),
        (None, _) => None,
    };
    let is_restored = undone.commit.as_ref() == Some(&target.commit)
        && undone_spec.is_some_and(|spec| spec.runs_as(&declared))
        && !target.spec.runs_as(&declared);
    let keeps_volumes = apps::keeps_later_volumes(view)?;
    let former = apps::FormerHosts::read(view, name)?;
    Ok(is_restored.then(|| {
        target
            .spec
            .with_later_volumes(&declared, |_| keeps_volumes)
            .to_declaration(&declared, &former)
    }))
}

/// A rollback to the release that served last: done at once where it still serves.
fn keep(
    view: &dyn View,
    name: &Name,
    app: &App,
    serving: &Serving,
    number: releases::Number,
) -> Decision<Event, Refusal, Reply> {
    let release = existing_release(view, name, number)?;
    let mut accepted = queue(
        view,
        name,
        app,
        Kind::Rollback,
        Some((number, release)),
        Millis(0),
    )?;
    accepted.events.extend(switch::take_back(name, serving));
    if serving.active.iter().any(|active| active.release == number) {
        accepted.events.push(Event::Finished {
            app: name.clone(),
            rollout: serving.last_rollout.next(),
        });
    }
    Ok(accepted)
}

pub(super) fn cancel(view: &dyn View, ctx: &Context, name: &Name) -> Decision<Event, Refusal, Reply> {
    if apps::get(view, name)?.is_none() {
        return refuse(Refusal::AppNotFound { app: name.clone() });
    }
    let serving = query::serving(view, name)?.unwrap_or_default();
    let app = name.clone();
    let Some(rollout) = serving.rollout else {
        return refuse(Refusal::NothingUnderWay { app });
    };
    let row = ROLLOUTS.expect(view, &(app.clone(), rollout))?;
    if row.step == Step::Draining {
        return refuse(Refusal::ServesAlready { app, rollout });
    }
    if row.kind.runs_again() && serving.active.is_empty() {
        return refuse(Refusal::Restarts { app, rollout });
    }
    // The scheduler would request such a rollout again. One follows each canceled canary.
    if !row.kind.replaces_all() && system::gate(view)?.feature_level >= REPAIRS_FEATURE_LEVEL {
        return refuse(Refusal::NothingUnderWay { app });
    }
    let mut events: Vec<Event> = switch::take_back(name, &serving).collect();
    events.extend(end_unfinished(
        view,
        name,
        rollout,
        &format!("cancelled by {}", ctx.actor),
    )?);
    let reply = Some(Reply::Rollout(rollout));
    Ok(Accepted { events, reply })
}

pub(super) fn restart(
    view: &dyn View,
    name: &Name,
    replaces: Option<Ordinal>,
    reason: &str,
) -> Decision<Event, Refusal, Reply> {
    let serving = query::serving(view, name)?.unwrap_or_default();
    let fits = match replaces {
        Some(ordinal) => serving.active.iter().any(|active| active.ordinal == ordinal),
        None => serving.active.is_empty(),
    };
    if !fits && serving.rollout.is_none() && running(view, name).is_ok() {
        return refuse(Refusal::NotActive { app: name.clone() });
    }
    let reason = bounded(reason, REASON_BYTES_MAX);
    let mut accepted = run_again(view, name, &serving, Kind::Restart { reason })?;
    accepted.events.splice(
        ..0,
        scaling::waking(view, name, &running(view, name)?, "a restart")?,
    );
    Ok(accepted)
}

/// Restarts the current release of an app.
pub(super) fn run_again(
    view: &dyn View,
    name: &Name,
    serving: &Serving,
    kind: Kind,
) -> Decision<Event, Refusal, Reply> {
    let app = running(view, name)?;
    if let Some(rollout) = serving.rollout {
        let app = name.clone();
        return refuse(Refusal::Busy { app, rollout });
    }
    let Some(number) = serving.release else {
        return refuse(Refusal::NoRelease { app: name.clone() });
    };
    let release = existing_release(view, name, number)?;
    queue(
        view,
        name,
        &app,
        kind,
        Some((number, release)),
        serving.restart_at,
    )
}

/// Queues a rollout, after ending the one that is not finished.
fn queue(
    view: &dyn View,
    name: &Name,
    app: &App,
    kind: Kind,
    release: Option<(releases::Number, Release)>,
    not_before: Millis,
) -> Decision<Event, Refusal, Reply> {
    let serving = query::serving(view, name)?.unwrap_or_default();
    let number = serving.last_rollout.next();
    let mut events = Vec::new();
    // A new release has to prove healthy, even if the app sleeps.
    if !kind.runs_again() {
        events.extend(scaling::waking(view, name, app, &format!("rollout {number}"))?);
    }
    if let Some(unfinished) = serving.rollout {
        events.extend(end_unfinished(
            view,
            name,
            unfinished,
            &format!("superseded by rollout {number}"),
        )?);
    }
    events.push(Event::Queued {
        app: name.clone(),
        rollout: number,
        kind,
        generation: app.generation,
        release: release.as_ref().map(|(number, _)| *number),
        commit: release.as_ref().map(|(_, release)| release.commit.clone()),
        build: release.map(|(_, release)| release.build),
        not_before,
    });
    let reply = Some(Reply::Rollout(number));
    Ok(Accepted { events, reply })
}

/// Ends a rollout that is no longer needed. A rollout that has already switched has served its purpose.
fn end_unfinished(
    view: &dyn View,
    app: &Name,
    number: RolloutNumber,
    reason: &str,
) -> Result<Vec<Event>, Stop<Refusal>> {
    let rollout = ROLLOUTS.expect(view, &(app.clone(), number))?;
    if rollout.step == Step::Draining {
        return Ok(vec![Event::Finished {
            app: app.clone(),
            rollout: number,
        }]);
    }
    let mut events = super::report::let_go(view, app, &rollout)?;
    events.push(Event::Superseded {
        app: app.clone(),
        rollout: number,
        reason: reason.to_owned(),
    });
    Ok(events)
}

pub(super) fn halt(view: &dyn View, name: &Name) -> Decision<Event, Refusal, Reply> {
    let Some(app) = apps::get(view, name)? else {
        return refuse(Refusal::AppNotFound { app: name.clone() });
    };
    if app.running && !data::backups(view, app.spec.data_owner(name))?.holds_app() {
        return refuse(Refusal::AppRunning { app: name.clone() });
    }
    let serving = query::serving(view, name)?.unwrap_or_default();
    let mut events = Vec::new();
    if let Some(unfinished) = serving.rollout {
        events.extend(end_unfinished(view, name, unfinished, "the app was stopped")?);
    }
    events.extend(serving.active.iter().map(|active| switch::drain(name, active)));
    Ok(Accepted::events(events))
}

pub(super) fn forget(view: &dyn View, name: &Name) -> Decision<Event, Refusal, Reply> {
    let deleting = apps::get(view, name)?.is_some_and(|app| app.deleting);
    let serving = query::serving(view, name)?;
    let idle = serving
        .as_ref()
        .is_none_or(|serving| serving.live.is_empty() && serving.rollout.is_none());
    if !deleting || !idle {
        return refuse(Refusal::Kept { app: name.clone() });
    }
    Ok(match serving {
        Some(_) => Accepted::event(Event::Forgotten { app: name.clone() }),
        None => Accepted::unchanged(),
    })
}

fn running(view: &dyn View, name: &Name) -> Result<App, Stop<Refusal>> {
    match apps::get(view, name)? {
        None => refuse(Refusal::AppNotFound { app: name.clone() }),
        Some(app) if !app.running || app.deleting => refuse(Refusal::AppStopped { app: name.clone() }),
        Some(app) => Ok(app),
    }
}

pub(super) fn existing_release(
    view: &dyn View,
    app: &Name,
    number: releases::Number,
) -> Result<Release, Stop<Refusal>> {
    match releases::get(view, app, number)? {
        Some(release) => Ok(release),
        None => refuse(Refusal::ReleaseNotFound {
            app: app.clone(),
            release: number,
        }),
    }
}
