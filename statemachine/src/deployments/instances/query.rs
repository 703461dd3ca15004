use super::condition::is_being_replaced;
use super::types::*;
use super::wanted::running_as;
use crate::core::{Fault, Order, Page, Range, Revision, View};
use crate::deployments::apps::{self, Name, Route};
use crate::deployments::releases;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

/// A rollout of an app.
pub fn rollout(view: &dyn View, app: &Name, number: RolloutNumber) -> Result<Option<Rollout>, Fault> {
    ROLLOUTS.get(view, &(app.clone(), number))
}

/// The rollouts of an app before `before`, newest first, at most `limit`.
pub fn rollouts(
    view: &dyn View,
    app: &Name,
    before: Option<RolloutNumber>,
    limit: usize,
) -> Result<Page<(RolloutNumber, Rollout), RolloutNumber>, Fault> {
    ROLLOUTS.newest_first(view, app, before, limit)
}

/// The failures of an app before `before`, newest first, at most `limit`.
pub fn failures(
    view: &dyn View,
    app: &Name,
    before: Option<u64>,
    limit: usize,
) -> Result<Page<(u64, Failure), u64>, Fault> {
    FAILURES.newest_first(view, app, before, limit)
}

/// An instance of an app.
pub fn instance(
    view: &dyn View,
    app: &Name,
    release: releases::Number,
    ordinal: Ordinal,
) -> Result<Option<Instance>, Fault> {
    INSTANCES.get(view, &(app.clone(), release, ordinal))
}

/// App, release and ordinal of an instance.
pub type InstanceCursor = (Name, releases::Number, Ordinal);

/// The instances of an app, or of all apps, after `after`, at most `limit`; those that ended are among them for a
/// while.
pub fn instances(
    view: &dyn View,
    app: Option<&Name>,
    after: Option<&InstanceCursor>,
    limit: usize,
) -> Result<Page<(InstanceCursor, Instance), InstanceCursor>, Fault> {
    let range = app.map_or(Range::all(), Range::within);
    INSTANCES.page(view, range, Order::Ascending, after, limit)
}

/// The summary of an app's rollout and serving instances; `None` before its first rollout.
pub fn serving(view: &dyn View, app: &Name) -> Result<Option<Serving>, Fault> {
    SERVING.get(view, app)
}

/// The serving summaries of the apps after `after`, at most `limit`.
pub fn serving_page(
    view: &dyn View,
    after: Option<&Name>,
    limit: usize,
) -> Result<Page<(Name, Serving), Name>, Fault> {
    SERVING.page(view, Range::all(), Order::Ascending, after, limit)
}

/// The whole routing table, for an ingress to cache.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Routing {
    /// The last change to deployments that it shows.
    pub revision: Revision,
    /// Every route that is declared, or served by a release that had it.
    pub routes: BTreeMap<Route, Target>,
    /// The active instances of `web`, of every app that has some.
    pub active: BTreeMap<Name, Vec<Active>>,
    /// Apps without an active instance that will have the next in a moment.
    pub replaced: BTreeSet<Name>,
    /// The other HTTP apps that were deployed and have no active instance: stopped, failed or restarting.
    pub unavailable: BTreeSet<Name>,
    /// Of the apps in `active` that have some.
    pub options: BTreeMap<Name, BTreeMap<Route, apps::RouteOptions>>,
    /// The sign-in rules of the apps in `active` that have some.
    pub auth: BTreeMap<Name, BTreeMap<Route, apps::Auth>>,
}

/// The target of a route.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Target {
    pub app: Name,
    /// Whether the app's active release has the route; one that was declared since waits for a deploy.
    pub released: bool,
}

/// Whether an app serves HTTP when it runs.
fn is_web_app(view: &dyn View, app: &Name, serving: &Serving) -> Result<bool, Fault> {
    if apps::get(view, app)?.is_none_or(|row| row.deleting) {
        return Ok(false);
    }
    let spec = running_as(view, app, serving.release)?;
    Ok(spec.protocol == apps::Protocol::Http && spec.process_names()[0].is_web())
}

/// The routing table as of this view. Its size is that of all routes, so it is for keeping, not for each request.
pub fn routing(view: &dyn View) -> Result<Routing, Fault> {
    let mut routing = Routing {
        revision: crate::deployments::changed(view)?,
        ..Routing::default()
    };
    for (route, app) in apps::routes(view)? {
        let released = false;
        routing.routes.insert(route, Target { app, released });
    }
    SERVING.scan(view, &Range::all(), Order::Ascending, |app, serving| {
        let web: Vec<Active> = serving.web().cloned().collect();
        if web.is_empty() {
            if is_being_replaced(view, &app, &serving)? {
                routing.replaced.insert(app);
            } else if is_web_app(view, &app, &serving)? {
                routing.unavailable.insert(app);
            }
            return Ok(ControlFlow::Continue(()));
        }
        for route in serving.active.iter().flat_map(|active| &active.routes) {
            let target = routing.routes.entry(route.clone()).or_insert(Target {
                app: app.clone(),
                released: true,
            });
            target.released |= target.app == app;
        }
        if let Some(apps::App { spec, .. }) = apps::get(view, &app)? {
            if !spec.route_options.is_empty() {
                routing.options.insert(app.clone(), spec.route_options);
            }
            if !spec.auth.is_empty() {
                routing.auth.insert(app.clone(), spec.auth);
            }
        }
        routing.active.insert(app, web);
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(routing)
}
