use super::types::*;
use crate::core::{Fault, Order, Page, Range, View};
use crate::deployments::apps::{Name, SourceId};
use std::ops::ControlFlow;

/// A build of an app.
pub fn get(view: &dyn View, app: &Name, number: Number) -> Result<Option<Build>, Fault> {
    BUILDS.get(view, &(app.clone(), number))
}

/// The last build of an app.
pub fn newest(view: &dyn View, app: &Name) -> Result<Option<(Number, Build)>, Fault> {
    let last = BUILDS.last(view, &Range::within(app))?;
    Ok(last.map(|((_, number), build)| (number, build)))
}

/// The builds of an app before `before`, newest first, at most `limit`.
pub fn list(
    view: &dyn View,
    app: &Name,
    before: Option<Number>,
    limit: usize,
) -> Result<Page<(Number, Build), Number>, Fault> {
    BUILDS.newest_first(view, app, before, limit)
}

/// The newest build of these inputs, unless it failed.
pub fn of_inputs(view: &dyn View, app: &Name, inputs: &Inputs) -> Result<Option<Number>, Fault> {
    let mut found = None;
    BUILDS.scan(
        view,
        &Range::within(app),
        Order::Descending,
        |(_, number), build| {
            if build.inputs != *inputs {
                return Ok(ControlFlow::Continue(()));
            }
            if !matches!(build.state, State::Failed { .. }) {
                found = Some(number);
            }
            Ok(ControlFlow::Break(()))
        },
    )?;
    Ok(found)
}

/// The description of a commit that an app has deployed.
pub fn commit(view: &dyn View, app: &Name, commit: &SourceId) -> Result<Option<Commit>, Fault> {
    COMMITS.get(view, &(app.clone(), commit.to_string()))
}
