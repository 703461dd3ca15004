//! Builds of apps.

mod convert;
mod routes;

use crate::convert::shown;
use crate::deployments::PARTS_MAX;
use crate::server::access::Kind;
use crate::server::problem::codes;
use crate::subjects::{BuildId, HistoryObject, Subject};
use convert::wire_build;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::builds::{self, Number};
use onward_statemachine::{Fault, View};
pub(crate) use routes::routes;
use serde_json::{Value, json};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

codes!(builds::Refusal {
    /// The app does not exist.
    AppNotFound => 404 "build_app_not_found",
    /// The build does not exist.
    NotFound => 404 "build_not_found",
    /// The commit is not a full commit hash.
    Commit => 400 "build_commit",
    /// The build has already succeeded.
    Succeeded => 409 "build_succeeded",
    /// A progress report for the build is outdated.
    Stale => 409 "build_stale",
    /// An app's builds cannot be removed until the app is deleted.
    Kept => 409 "build_kept",
});

/// A command's reply as JSON.
pub(crate) fn reply(builds::Reply::Number(number): &builds::Reply) -> Value {
    json!({"build": number.0})
}

impl HistoryObject for BuildId {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "build/{}/{}", self.0, self.1)
    }
    fn access_key(&self) -> (Kind, Cow<'_, [u8]>) {
        (Kind::App, self.0.0.as_bytes().into())
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        let (app, number) = (&self.0, Number(self.1));
        Ok(builds::get(view, app, number)?.map(|row| shown(&wire_build(app, number, row))))
    }
}

/// Finds the builds of an app.
pub(crate) fn find(view: &dyn View, app: &Name, found: &mut BTreeSet<Subject>) -> Result<(), Fault> {
    let listing = builds::list(view, app, None, PARTS_MAX)?;
    let numbers = listing.items.into_iter().map(|(number, _)| number.0);
    found.extend(numbers.map(|number| Subject::Build(BuildId(app.clone(), number))));
    Ok(())
}
