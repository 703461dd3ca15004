use super::types::*;
use crate::core::{Fault, Order, Page, Range, View};
use crate::deployments::apps::Name;
use crate::deployments::releases;
use std::collections::{BTreeMap, BTreeSet};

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

/// The instances of an app that are starting or draining.
pub(super) fn inactive(
    view: &dyn View,
    app: &Name,
    serving: &Serving,
) -> Result<BTreeMap<Ordinal, Instance>, Fault> {
    let active = BTreeSet::from_iter(serving.active.iter().map(|active| active.ordinal));
    let others = serving
        .live
        .iter()
        .filter(|(_, ordinal)| !active.contains(ordinal));
    others
        .map(|&(release, ordinal)| Ok((ordinal, INSTANCES.expect(view, &(app.clone(), release, ordinal))?)))
        .collect()
}
