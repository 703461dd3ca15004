//! The settings of the site, and how each server stands to them.

pub(crate) mod alarms;
pub(crate) mod check;
mod convert;
mod manifest;
mod routes;
pub(crate) mod values;

use crate::server::problem::codes;
use crate::subjects::{self, AffectedObjects, Subject};
use onward_statemachine::settings;
pub(crate) use routes::routes;
use std::collections::BTreeSet;

codes!(settings::Refusal {
    Name => 400 "settings_name",
    TooLarge => 400 "settings_too_large",
    RevisionMismatch => 412 "settings_revision_mismatch",
    TooLate => 409 "settings_revert_too_late",
});

impl AffectedObjects for settings::Event {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        if !matches!(self, settings::Event::Reported { .. }) {
            found.insert(Subject::Settings(subjects::Settings));
        }
    }
}
