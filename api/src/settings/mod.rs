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
    /// A setting's name is invalid.
    Name => 400 "settings_name",
    /// The site settings exceed the limit on their number or total size.
    TooLarge => 400 "settings_too_large",
    /// The settings are not at the expected revision.
    RevisionMismatch => 412 "settings_revision_mismatch",
    /// The settings change is too old to revert, or is not the latest change.
    TooLate => 409 "settings_revert_too_late",
});

impl AffectedObjects for settings::Event {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        if !matches!(self, settings::Event::Reported { .. }) {
            found.insert(Subject::Settings(subjects::Settings));
        }
    }
}
