use super::types::*;
use crate::core::{Fault, Order, Page, Range, View};
use crate::deployments::apps::{self, Name, Spec};
use std::collections::BTreeSet;
use std::ops::ControlFlow;

/// A release of an app.
pub fn get(view: &dyn View, app: &Name, number: Number) -> Result<Option<Release>, Fault> {
    RELEASES.get(view, &(app.clone(), number))
}

/// The last release of an app.
pub fn newest(view: &dyn View, app: &Name) -> Result<Option<(Number, Release)>, Fault> {
    let last = RELEASES.last(view, &Range::within(app))?;
    Ok(last.map(|((_, number), release)| (number, release)))
}

/// The secrets that an app is given, by its declaration or by a release that it can run again.
pub fn secrets_of(view: &dyn View, app: &Name) -> Result<BTreeSet<String>, Fault> {
    let names = |spec: &Spec| -> Vec<String> { spec.secrets().map(|(_, name)| name.to_owned()).collect() };
    let mut found = BTreeSet::new();
    found.extend(apps::get(view, app)?.iter().flat_map(|app| names(&app.spec)));
    RELEASES.scan(view, &Range::within(app), Order::Ascending, |_, release| {
        found.extend(names(&release.spec));
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(found)
}

/// The releases of an app before `before`, newest first, at most `limit`.
pub fn list(
    view: &dyn View,
    app: &Name,
    before: Option<Number>,
    limit: usize,
) -> Result<Page<(Number, Release), Number>, Fault> {
    RELEASES.newest_first(view, app, before, limit)
}
