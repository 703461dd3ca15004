//! Releases of apps.

mod convert;
mod routes;

use crate::convert::shown;
use crate::deployments::PARTS_MAX;
use crate::server::access::Kind;
use crate::server::problem::codes;
use crate::subjects::{HistoryObject, ReleaseId, Subject};
use convert::wire_release;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::releases::{self, Number};
use onward_statemachine::{Fault, View};
pub(crate) use routes::routes;
use serde_json::{Value, json};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

codes!(releases::Refusal {
    /// The rollout does not exist or is not at the step that creates a release.
    Rollout => 409 "release_rollout",
    /// The build has not succeeded or does not match the release.
    Build => 409 "release_build",
    /// An app's releases cannot be removed until the app is deleted.
    Kept => 409 "release_kept",
});

/// A command's reply as JSON.
pub(crate) fn reply(releases::Reply::Number(number): &releases::Reply) -> Value {
    json!({"release": number.0})
}

impl HistoryObject for ReleaseId {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "release/{}/{}", self.0, self.1)
    }
    fn access_key(&self) -> (Kind, Cow<'_, [u8]>) {
        (Kind::App, self.0.0.as_bytes().into())
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        let (app, number) = (&self.0, Number(self.1));
        Ok(releases::get(view, app, number)?.map(|row| shown(&wire_release(app, number, row))))
    }
}

/// Finds the releases of an app.
pub(crate) fn find(view: &dyn View, app: &Name, found: &mut BTreeSet<Subject>) -> Result<(), Fault> {
    let listing = releases::list(view, app, None, PARTS_MAX)?;
    let numbers = listing.items.into_iter().map(|(number, _)| number.0);
    found.extend(numbers.map(|number| Subject::Release(ReleaseId(app.clone(), number))));
    Ok(())
}
